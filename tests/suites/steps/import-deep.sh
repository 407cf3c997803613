#!/usr/bin/env bash
# `write` makes a file with two names below a path of 6,000 bytes, and `read` shows it.
set -euo pipefail

for _ in $(seq 30); do d=$(printf 'd%.0s' $(seq 200)); mkdir -p "$d"; cd "$d"; done
case $1 in
write) echo deep > one; ln one two ;;
read) cat two; stat -c %h one ;;
esac
