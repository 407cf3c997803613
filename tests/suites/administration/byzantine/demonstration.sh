#!/usr/bin/env bash
# The demonstration bans and replaces a twin.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/twins.sh"

dfs plan demo --data "$D" | tee timeline
grep -q '^byzantine .* 0 of' timeline; grep -q 'signed a proposal' timeline
