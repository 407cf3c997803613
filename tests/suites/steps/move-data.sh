#!/usr/bin/env bash
# Moves a server's data from `$1.moved` to the disk at `$1`, and reserves its segments again.
set -euo pipefail

cp -a "$1.moved/." "$1/"; rm -rf "$1.moved"
# shellcheck disable=SC2044 # These names are plain.
for segment in $(find "$1" -name 'segment-*'); do fallocate -l "$(stat -c %s "$segment")" "$segment"; done
sync -f "$1"
