#!/usr/bin/env bash
# Has each script in `$1/features` store its data, and lists them in kept/features.
set -euo pipefail

for script in "$1/features"/*.sh; do $script fill; basename "$script" >> kept/features; done
