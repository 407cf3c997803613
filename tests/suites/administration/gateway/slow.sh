#!/usr/bin/env bash
# Thousands of slow transfers on one key take little memory and delay nobody.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

ulimit -n "$(ulimit -Hn)"
gateway ONE; dfs s3 limit set unlimited
python3 "$SCRIPTS/../s3/long/slow.py"
