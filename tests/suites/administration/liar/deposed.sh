#!/usr/bin/env bash
# The liar is no longer the primary, and has not moved the time ahead.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/primary.sh"

# shellcheck disable=SC2046 # An empty name must fail as a missing argument.
deposed() { isnt $(leader) meta-1; }
PATIENCE=5 soon deposed; mkdir "$M/late"; [ $(($(anew stat -c %Y .) - $(date +%s))) -le 5 ]
