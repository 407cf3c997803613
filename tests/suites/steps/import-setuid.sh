#!/usr/bin/env bash
# Makes three files, of which one is another user's setuid program.
set -euo pipefail

for n in 1 2 3; do head -c 4000000 /dev/urandom > $n; done
chown 1234 1
chmod 4755 1
