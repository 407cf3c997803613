#!/usr/bin/env bash
# Works in `$1`, the mount of a token, which shows one file at first.
set -euo pipefail

cd "$1"
# shellcheck disable=SC2012 # These names are plain.
test "$(ls | wc -l)" = 1
mkdir d
seq 9999 > d/a
cp d/a d/b
cmp d/a d/b
mv d/b d/c
cp d/c b
ls -la
