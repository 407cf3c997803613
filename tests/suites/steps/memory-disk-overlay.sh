#!/usr/bin/env bash
# Mounts an overlay that skips syncs at `$2`, and detaches `$1/ext4`, which stores it.
set -euo pipefail

ext4=$1/ext4
trap 'umount -l "$ext4"' EXIT
cd "$ext4"
mkdir -m 755 empty files work
mount -t overlay -o volatile,lowerdir=empty,upperdir=files,workdir=work overlay "$2"
