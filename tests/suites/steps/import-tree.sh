#!/usr/bin/env bash
# Makes a tree of what every release can store.
set -euo pipefail

umask 022
mkdir -p many empty deep/er closed
for n in $(seq 200); do echo "$n" > "many/$n"; done
head -c 9000000 /dev/urandom > large
: > nothing
echo odd > $'na\xffme with\nodd bytes'
echo long > "$(printf 'n%.0s' $(seq 255))"
for block in 0 300 5000; do dd if=/dev/urandom of=sparse bs=4096 seek=$block count=1 status=none; done
truncate -s 30000000 sparse
ln large deep/hard && ln large deep/er/hard && ln many/1 many/linked
ln -s ../large deep/soft && ln -s /missing dangling
mkfifo fifo && mknod device c 1 3
echo program > setuid && chown 1234:5678 setuid && chmod 4750 setuid
chown -h 11:12 dangling deep
setfattr -n user.colour -v blue large && setfattr -n trusted.bytes -v 0x00ff deep && setfattr -n user.top -v 1 .
echo inside > closed/file && chmod 400 closed/file && chmod 500 closed
touch -h -d '2001-02-03 04:05:06.789123456' nothing dangling deep
