#!/usr/bin/env bash
# Servers catch up from snapshots.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/twins.sh"

for n in 1 2 3 4; do
    sed -i 's/^\[node\]/&\nsnapshot_every = 100/' "$D/nodes/meta-$n/node.toml"; stop meta-$n; start meta-$n; healthy
done
stop meta-4
for n in {1..400}; do echo "$n" > "$M/f$n"; sync "$M/f$n"; done
start meta-4; soon grep -q 'replaced by a snapshot' "$D/log/meta-4.log"; healthy
stop meta-3; rm -rf "$D/nodes/meta-3/data"; start meta-3; soon grep -q 'replaced by a snapshot' "$D/log/meta-3.log"; healthy
stop meta-1 meta-2 meta-3 meta-4; rm -rf "$D/nodes/meta-2/data/state"; start meta-2 meta-3 meta-4
echo 401 > "$M/f401"; sync "$M/f401"; is "$(anew sh -c 'cat f*' | sort -n)" "$(seq 401)"
