#!/usr/bin/env bash
# Puts the text `$1` into small files and into a name.
set -euo pipefail

sync . && for i in $(seq 1 50); do echo "$1" > "f$i"; done
mv f1 "$1-moved"
