#!/usr/bin/env bash
# The files and the first session have survived the lies.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

cmp <(seq 300000) "$M/kept"; cmp <(seq 300000) <(anew cat kept); is "$(anew cat v/log | wc -l)" 40
dfs session list -o json | jq -e 'any(.session == 1)' > /dev/null
