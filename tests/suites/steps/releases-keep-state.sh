#!/usr/bin/env bash
# Copies the applied state of the metadata server `$1` while it is paused.
set -euo pipefail

pid=$(cat "data/nodes/$1/data/LOCK")
kill -STOP "$pid"
sleep 0.1
cp -a "data/nodes/$1/data/state" "$1"
kill -CONT "$pid"
