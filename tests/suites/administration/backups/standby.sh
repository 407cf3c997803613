#!/usr/bin/env bash
# A standby follows with users and limits and is promoted.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/trees.sh"
. "$SCRIPTS/lib/repository.sh"

dfs user add alice --to alice --uid 1500 --role engineer; dfs volume create "$M/v" --owner alice --bytes 42M; fill "$M/v"
dfs quota set "$M/v" --user alice --inodes 500; dfs acl set "$M/v/d" role:engineer=read; dfs policy set "$M/v/d" --write all
dfs backup init "$R"; dfs backup create "$M" --to "$R" --every 1s & primary=$!; soon says / dfs backup list "$R"
export DFS_CLUSTER=$OTHER_DATA/cluster.toml
dfs backup restore "$R" "$OTHER" --follow & soon same "$M" "$OTHER"; soon fails Read-only touch "$OTHER/v/none"
alter "$M/v"; soon same "$M" "$OTHER"; dfs policy set "$M/v" --trash 1d; mv "$M/v/sparse" "$M/v/moved"; soon same "$M" "$OTHER"
is "$(dfs trash list "$OTHER" -o json | jq length)" 0; kill $primary; wait $primary || true
dfs backup promote; touch "$OTHER/v/none"; wait
for line in 'acl get MOUNT/v/d/text' 'policy get MOUNT/v' 'policy get MOUNT/v/d' 'quota list MOUNT/v' 'volume list'; do
    # shellcheck disable=SC2086 # Split into words on purpose.
    is "$(dfs ${line/MOUNT/$OTHER} | sed "s|$OTHER||; s/inode [0-9]*//")" \
        "$(DFS_CLUSTER=$D/cluster.toml dfs ${line/MOUNT/$M} | sed "s|$M||; s/inode [0-9]*//")"
done
dfs user credentials alice --to again; mkdir alice.mnt; dfs mount --cluster again/cluster.toml alice.mnt
cmp "$M/v/d/text" alice.mnt/v/d/text; fails denied touch alice.mnt/v/d/new; touch alice.mnt/v/new
