#!/usr/bin/env bash
# Renamed volumes keep their snapshots on a standby and can be restored into a volume.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/trees.sh"
. "$SCRIPTS/lib/repository.sh"

standby() { dfs "$@" --cluster "$OTHER_DATA/cluster.toml"; }
followed() { local id; id=$(dfs backup create "$M" --to "$R" -o json | jq -r .id); soon grep -q "$id" log; same "$M" "$OTHER"; }
dfs backup init "$R"; mkdir "$M/home"; dfs user add bob --to bob --role admin; standby backup restore "$R" "$OTHER" --follow > log 2>&1 &
for volume in one two home/own; do dfs volume create "$M/$volume"; echo $volume > "$M/$volume/f"; done; followed
for volume in one two home/own; do standby snapshot create "$OTHER/$volume" --name kept; done
mv "$M/one" "$M/between"; mv "$M/two" "$M/one"; mv "$M/between" "$M/two"; mkdir "$M/new"; mv "$M/home" "$M/new/"; dfs volume create "$M/home"
dfs user add dave --to dave --role admin; dfs user set bob --role analyst; followed
is "$(cat "$OTHER"/{one,two,new/home/own}/.snapshots/kept/f | xargs)" 'two one home/own'
is "$(standby user show bob -o json | jq -c .roles)" '["analyst"]'; standby backup promote; wait

dfs backup restore "$R" "$M/one/back" --path two/f --path new; is "$(cat "$M/one/back"/{two,new/home/own}/f | xargs)" 'one home/own'
