#!/usr/bin/env bash
# Evicts every session but that of the mount at ./mnt.
set -euo pipefail

for dead in $(dfs session list -o json | jq '.[] | select(.mount | endswith(env.PWD + "/mnt") | not).session'); do
    dfs session evict "$dead" || true
done
