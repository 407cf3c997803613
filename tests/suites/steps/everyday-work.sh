#!/usr/bin/env bash
# The work that is done twice: once on the mount and once on the local disk. `$1` is a file of
# random bytes.
set -euo pipefail

SHARED_RANDOM=$1
umask 022
mkdir -p src && for d in $(seq 1 12); do mkdir -p "src/dir $d/deep/er"; for f in $(seq 1 10); do
  head -c $((f * 997 * d)) /dev/zero | tr '\0' "$(printf %b "\\0$(printf %03o $((64 + d)))")" > "src/dir $d/deep/file-$f"; done; done
: > src/empty
cp -r src copy && tar cf - src | (mkdir untarred && tar xf - -C untarred)
cp "$SHARED_RANDOM" random && dd if=random of=dd bs=64k status=none conv=fsync
mv src/empty renamed && mv "copy/dir 1" moved && mv dd "moved/"
ln random hard && ln -s random soft && ln -s /nonexistent dangling && ln hard moved/hard2
chmod 640 renamed && chmod 4755 hard && chmod 1777 moved && chown 12:34 renamed && chown -h 56:78 soft
mkfifo fifo && mknod device c 1 3 && touch -d '2001-02-03 04:05:06.789012345' renamed "moved/deep/er" && touch -d '1965-01-01' copy
truncate -s 5000 hard && truncate -s 20000000 hard && truncate -s 12345 "copy/dir 2/deep/file-3"
dd if="$SHARED_RANDOM" of=sparse bs=4096 count=3 seek=4000 conv=notrunc status=none && dd if="$SHARED_RANDOM" of=sparse bs=1 count=777 seek=100001 conv=notrunc status=none
for i in $(seq 1 200); do echo "line $i" >> appended; done
dd if="$SHARED_RANDOM" of=patched bs=1M count=8 status=none && for at in 1 4095 4096 4097 65535 1048575 4194303 4194304 5000001; do
  printf 'patch%s' $at | dd of=patched bs=1 seek=$at conv=notrunc status=none; done
rm -rf "copy/dir 3" "untarred/src/dir 4" && mkdir gone && rmdir gone
touch -d '2020-01-01' . src copy moved untarred copy/* untarred/* untarred/src/* moved/*
