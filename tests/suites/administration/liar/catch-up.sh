#!/usr/bin/env bash
# An emptied server refuses the snapshot of the liar, and catches up from another one.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

for n in 4 3 2 1; do sed -i 's/^\[node\]/&\nsnapshot_every = 100/' "$D/nodes/meta-$n/node.toml"; stop meta-$n; start meta-$n; soon dfs health; done
for n in {1..120}; do echo "$n" > "$M/f"; sync "$M/f"; done
stop meta-4; rm -rf "$D/nodes/meta-4/data"; : > "$D/log/meta-4.log"
# Two servers must name a snapshot, and the first of them is asked. Without meta-3, that is the liar.
P=$(pid meta-3); kill -STOP "$P"; start meta-4
soon grep -q 'snapshot of this server is not taken.*server=1' "$D/log/meta-4.log"
kill -CONT "$P"
soon grep -q 'replaced by a snapshot' "$D/log/meta-4.log"; soon dfs health
