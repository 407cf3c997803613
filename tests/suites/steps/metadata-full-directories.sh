#!/usr/bin/env bash
# Makes 200 directories with one file each.
set -euo pipefail

for i in $(seq 200); do mkdir "d-$i" && echo "$i" > "d-$i/f"; done
sync -f .
