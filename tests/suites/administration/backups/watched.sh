#!/usr/bin/env bash
# A standby has one follower which notices and repairs a difference.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/trees.sh"
. "$SCRIPTS/lib/repository.sh"

back_up() { dfs backup create "$M" --to "$R" --cluster "$D/cluster.toml"; }
dfs backup init "$R"; dfs volume create "$M/v" --bytes 2M; echo one > "$M/v/f"; echo old > "$M/top"; back_up
earlier=$(ls "$R/backups"); echo new > "$M/top"; back_up
export DFS_CLUSTER=$OTHER_DATA/cluster.toml
dfs backup restore "$R" "$OTHER" --follow --check-every 1s > first 2>&1 & soon same "$M" "$OTHER"
fails 'another follower' dfs backup restore "$R" "$OTHER" --follow
kill -9 $!; dfs backup restore "$R" "$OTHER" --follow --check-every 1s > second 2>&1 &

for base in "$M/v/.snapshots"/*; do dfs snapshot remove "$M/v" --name "${base##*/}" --cluster "$D/cluster.toml"; done
rm "$M/v/f"; soon rmdir "$M/v"; mkdir "$M/v"; head -c 3M /dev/urandom > "$M/v/large"; back_up
soon same "$M" "$OTHER"; is "$(dfs volume list | grep -c /v)" 0

dfs backup restore "$R" "$OTHER" --backup "$earlier" --path top --overwrite
PATIENCE=90 raised STANDBY_BEHIND; soon grep -q 'differs from its backup' second
back_up; soon same "$M" "$OTHER"; cleared STANDBY_BEHIND; dfs backup promote; wait $!
