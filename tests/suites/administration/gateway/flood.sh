#!/usr/bin/env bash
# Three gateways hold one rate.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

ulimit -n "$(ulimit -Hn)"
gateway ONE; gateway TWO; gateway THREE
python3 "$SCRIPTS/../s3/long/flood.py"
