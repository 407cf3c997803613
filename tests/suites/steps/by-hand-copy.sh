#!/usr/bin/env bash
# Writes, copies and moves a file in the directory `$1`.
set -euo pipefail

cd "$1"
head -c 20000000 /dev/urandom > random
cp random copy
sync
cmp random copy
mkdir d
mv copy d/
ls -l d
