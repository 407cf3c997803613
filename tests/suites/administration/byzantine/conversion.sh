#!/usr/bin/env bash
# A cluster is converted there and back.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

restart() { dfs dev down --force --data "$D" > /dev/null; dfs dev up "$M" --data "$D" > /dev/null; }
seq 100000 > "$M/f"; mkdir "$M/d"; sync "$M/f" "$M/d"
fails 'runs Raft already' dfs meta convert "$D" --raft meta-3
cp "$D/cluster.toml" "$D/raft.toml"; dfs meta convert "$D" --byzantine 4="127.0.0.1:$(port)" > /dev/null
DFS_CLUSTER=$D/raft.toml raised META_FROZEN; restart; cleared META_FROZEN
says byzantine dfs status; stop meta-1
cmp <(seq 100000) "$M/f"; echo byzantine > "$M/d/g"; sync "$M/d/g"
dfs meta convert "$D" --raft meta-1 > /dev/null; restart
# The group is healthy only when it could replace its leader.
for n in 2 3 4; do [ ! -e "$D/nodes/meta-$n/data/raft/joining" ]; done
stop meta-2; echo raft >> "$M/d/g"; sync "$M/d/g"
cmp <(seq 100000) "$M/f"; is "$(anew cat d/g | xargs)" 'byzantine raft'
