#!/usr/bin/env bash
# Makes the changes that are only in the logs when the cluster is killed.
set -euo pipefail

cd mnt/files
seq 500 > late
mv late deep/late
rm fifo
mkfifo pipe
chmod 600 text
echo more >> text
dfs user add dave --to ../../unused/dave --role builder
dfs sync .
