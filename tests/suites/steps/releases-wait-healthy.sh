#!/usr/bin/env bash
# Waits until the cluster is healthy, or prints why it is not.
set -euo pipefail

for _ in $(seq 300); do dfs health > /dev/null && exit; sleep 0.2; done
dfs health detail
