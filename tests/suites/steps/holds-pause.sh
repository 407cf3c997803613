#!/usr/bin/env bash
# Pauses the process `$1` until the file `$2` exists, for at most ten seconds.
set -euo pipefail

sleep 0.3
kill -STOP "$1"
for _ in {1..200}; do [ -e "$2" ] || sleep 0.05; done
kill -CONT "$1"
