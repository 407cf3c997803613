#!/usr/bin/env bash
# A standby is promoted and a rebuilt primary takes over again.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/backup-programs.sh"
. "$SCRIPTS/lib/trees.sh"
. "$SCRIPTS/lib/repository.sh"
. "$SCRIPTS/lib/bucket.sh"

# `at SITE` chooses the cluster of the next commands. Every site backs up to the same repository.
at() { export DFS_CLUSTER=$L/$1.data/cluster.toml; }
build() { mkdir "$1"; dfs dev up "$1" --data "$1.data" > /dev/null; at "$1"; }
lose() { dfs dev down --force --data "$L/$1.data"; }
# shellcheck disable=SC2154 # The loop sets it.
trap 'for site in first second third; do lose $site > /dev/null 2>&1 || true; done; finish' EXIT
equal() { PATIENCE=120 soon same "$@"; echo "$2 equals $1"; }
settings() { at "$1"; { dfs acl get "$1/v/d/text"; dfs quota list "$1/v"; dfs volume list; } | sed "s|$L/$1||; s|^$1||; s/inode [0-9]*//"; }

build first; dfs user add alice --to alice --uid 1500 --role engineer; dfs volume create first/v --owner alice --bytes 5G
fill first/v; for n in $(seq 10); do mkdir "first/d$n"; echo "$n" | tee "first/f$n" > "first/d$n/f"; done
dfs acl set first/v/d role:engineer=read; dfs quota set first/v --user alice --inodes 500
dfs backup create first --to "$R" --every 2s > /dev/null & backups=$!; soon says / dfs backup list "$R"
build second; dfs backup restore "$R" second --follow > /dev/null & follower=$!; equal first second
alter first/v; mv first/d1 first/v.d1; equal first second; cp -a first expected
# shellcheck disable=SC2094 # The command does not read that file.
settings first > settings
kill -9 $backups; lose first; at second; dfs backup promote; wait $follower; equal expected second; settings second | diff settings -

rm -r second/d2 second/f3; mv second/d4 second/d2; ln second/f5 second/d5/link; dfs volume create second/w; fill second/w
dfs backup create second --to "$R" --every 2s > /dev/null & backups=$!
build third; dfs backup restore "$R" third --follow > /dev/null & follower=$!; equal second third
alter second/w; equal second third; kill $backups; wait $backups
echo last > second/last; at second; dfs backup create second --to "$R"; equal second third
at third; dfs backup promote; wait $follower; equal second third; diff <(settings second) <(settings third)

at third; echo back > third/back; rm -r third/d6; dfs backup create third --to "$R"; dfs backup prune "$R" --keep last=2
dfs backup check "$R"; dfs backup restore "$R" restored; equal third restored
export DFS_CLUSTER=$D/cluster.toml; dfs backup restore "$R" "$M" --follow > /dev/null & equal third "$M"
