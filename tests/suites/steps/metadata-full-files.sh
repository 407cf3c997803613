#!/usr/bin/env bash
# Makes the files that metadata-full-changes.sh changes.
set -euo pipefail

for i in $(seq 40); do echo "$i" > "file-$i"; done
mkdir old
sync -f .
