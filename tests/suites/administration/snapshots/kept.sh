#!/usr/bin/env bash
# Snapshots keep a tree through changes a resync and rotations.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/trees.sh"

V=$M/v; dfs volume create "$V"; fill "$V"; cp -a "$V" first; mkdir two; dfs mount two
exec 3> two/v/open; echo buffered >&3; cp -a "$V/open" first; touch -r "$V" first
dfs snapshot create "$V/d" --name 'the first'; S="$V/.snapshots/the first"; echo later >&3; exec 3>&-
fails already dfs snapshot create "$V" --name 'the first'; fails 'not a name' dfs snapshot create "$V" --name a/b
alter two/v; cp -a "$V" second; dfs snapshot create "$V" --name second; rm -r "${V:?}"/*
is "$(ls -A "$V")" ""
# shellcheck disable=SC2012 # These names are plain.
is "$(ls two/v/.snapshots | paste -sd,)" 'second,the first'
same first "$S"; same second two/v/.snapshots/second
for line in 'echo x >> large' 'rm large' 'mkdir x' 'chmod 600 none' 'touch none' 'mv none x' 'setfattr -n user.x -v y d'; do
    (cd "$S"; fails Read-only bash -c "$line")
done
fails busy rmdir "$V"; fails 'has snapshots' dfs volume remove "$V" --with-files
says 'renamed  d/e -> moved/' dfs snapshot diff "$V" 'the first' second
is "$(dfs inventory "$V" --name second | jq -s 'map(select(.path == "large"))[0].size')" 6000000

stop storage-1; rm -r "$D/nodes/storage-1/data"; start storage-1; dfs keys rotate "$V"; dfs keys rotate "$V"
soon dfs health; stop storage-2 storage-3; start storage-2 storage-3; soon dfs health
dfs snapshot hold "$S" --until 1h; fails held dfs snapshot remove "$S"
dfs snapshot restore "$V" --name second --no-snapshot; same second two/v
# The chunks of removed files count once they are purged.
soon sh -c 'dfs status -o json | jq -e ".orphans == 0"'
# Heads count it, and those still change after the restarts.
steady() { before=$(held); sleep 1; [ "$before" -gt 0 ] && is "$(held)" "$before"; }; soon steady
dfs snapshot remove "$V" --name second; less() { [ "$(held)" -lt "$before" ] || { echo "$(held) of $before" >&2; false; }; }; soon less
mkdir three; dfs mount three; same first "three/v/.snapshots/the first"
dfs snapshot restore "$S/d/text" --to "$V/copy"; cmp first/d/text two/v/copy
dfs snapshot restore "$S"; same first two/v; cmp first/d/text "$V/.snapshots/before-restore-"*/copy
dfs volume create "$M/k" --bytes 10M; cp first/large "$M/k/a"; mkdir "$M/k/one" "$M/k/two"; ln -s one "$M/k/link"
dfs snapshot create "$M/k" --name k; ln -sfn two "$M/k/link"; touch "$M/k/two/new"; mv "$M/k/a" "$M/k/z"
dfs snapshot restore "$M/k/link/" --name k; is "$(readlink "$M/k/link") $(ls "$M/k/two")" 'one new'
dfs snapshot restore "$M/k" --name k; cmp first/large "$M/k/a"
dfs shred --yes "$S/large"; fails . anew md5sum "v/.snapshots/the first/large"
