#!/usr/bin/env bash
# Writes the files whose last replicas the test damages.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

for n in {1..24}; do seq 10000 > "$M/f$n"; sync "$M/f$n"; done; sleep 2
