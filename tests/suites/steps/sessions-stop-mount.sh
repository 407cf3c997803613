#!/usr/bin/env bash
# Stops the mount's process `$1` while holder.py has a lock, and records the holder's exit code.
set -euo pipefail

python3 holder.py & holder=$!
while [ ! -e ready ]; do sleep 0.05; done
kill -STOP "$1"
touch stopped
while [ ! -e go ]; do sleep 0.05; done
code=0; wait $holder || code=$?; echo $code > code
