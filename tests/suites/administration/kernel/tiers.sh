#!/usr/bin/env bash
# Makes the same places on seven machines, with rules that move every file at once.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/kernel/places.sh"
. "$SCRIPTS/lib/tiers.sh"

for place in plain volume; do dfs tier add "$M/$place" --to any --erasure-coding --after 1s; done
