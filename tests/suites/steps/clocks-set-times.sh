#!/usr/bin/env bash
# Runs everything that sets a time implicitly, in the new directory `$1`.
set -euo pipefail

mkdir "$1"
echo one > "$1/file"
ln -s x "$1/link"
touch "$1/touched"
cp "$1/file" "$1/copy"
truncate -s 1 "$1/copy"
echo two >> "$1/file"
mv "$1/touched" "$1/moved"
chmod 600 "$1/moved"
sync "$1/file"
