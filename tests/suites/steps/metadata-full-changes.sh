#!/usr/bin/env bash
# Makes changes that take no room on the metadata servers.
set -euo pipefail

for i in $(seq 20); do rm "file-$i"; done
mv file-21 moved
rmdir old
chmod 600 moved
echo more >> file-22
sync file-22
