#!/usr/bin/env bash
# Mounts a new ext4 image of `$2` MiB at `$1/ext4`.
set -euo pipefail

cd "$1"
mkdir ext4
truncate -s "${2}M" image
mkfs.ext4 -qF -m 0 -b 4096 -N 16384 -O ^has_journal,^resize_inode image
mount -o loop,noinit_itable image ext4
