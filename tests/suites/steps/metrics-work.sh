#!/usr/bin/env bash
# Does the operations that the metrics must count.
set -euo pipefail

for i in $(seq 20); do head -c 10K /dev/urandom > "new-$i"; sync "new-$i"; done
mkdir made && mv new-1 made && rm new-2 && ls -l made && cat new-3 && ! cat missing
