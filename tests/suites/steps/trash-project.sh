#!/usr/bin/env bash
# Makes a tree with several kinds of files in `$1`.
set -euo pipefail

mkdir -p "$1/src/deep"
cd "$1"
seq 100000 > large
echo small > src/a
ln -s a src/link
mkfifo src/fifo
chmod 750 src
head -c 3M /dev/urandom > src/deep/random
for i in $(seq 50); do echo "$i" > "src/deep/$i"; done
