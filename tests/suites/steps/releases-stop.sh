#!/usr/bin/env bash
# Unmounts the mounts of users and stops the cluster.
set -euo pipefail

for at in alice bob site; do dfs umount $at; done && dfs dev down
