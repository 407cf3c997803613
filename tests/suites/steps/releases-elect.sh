#!/usr/bin/env bash
# Makes the metadata server `$1` miss a change and restarts the leader `$2`, so that the third
# server is elected.
set -euo pipefail

dfs dev kill "$1"
touch mnt
sync mnt
dfs dev kill "$2"
dfs dev start "$1"
dfs volume list
dfs dev start "$2"
