#!/usr/bin/env bash
# Enables OpenBao's transit engine once the server answers. The arguments are its client's
# environment and program.
set -euo pipefail

for _ in $(seq 100); do env "$@" secrets enable transit && exit; sleep 0.2; done
false
