#!/usr/bin/env bash
# Snapshots have the permissions of their time and wait for writers.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

dfs user add alice --to alice --uid 1500; dfs user add bob --to bob --uid 1501; dfs volume create "$M/v" --owner alice
for name in alice bob; do mkdir $name.mnt; dfs mount --cluster $name/cluster.toml "$L/$name.mnt"; done
chmod 755 "$M/v"; echo open > alice.mnt/v/a; (umask 77; echo secret > alice.mnt/v/b)
fails . dfs snapshot create alice.mnt/v --cluster alice/cluster.toml
mkdir -p "$M/later" "$M/old"; dfs snapshot create "$M" --name top; dfs volume create "$M/later"; touch "$M/later/new"
is "$(find "$M/.snapshots/top"/{v,later} -mindepth 1)" ""; mv "$M/v" "$M/old"
dfs snapshot schedule "$M/old/v" --keep hourly=2; soon ls "$M/old/v/.snapshots"; mv "$M/old/v" "$M"; rmdir "$M/old"
S=v/.snapshots/$(ls "$M/v/.snapshots")
chmod 600 alice.mnt/v/a; chmod 644 alice.mnt/v/b; echo other > alice.mnt/v/a
is "$(cat "bob.mnt/$S/a" "alice.mnt/$S/b" | paste -sd,)" open,secret; fails denied cat "bob.mnt/$S/b"
dfs user disable bob; soon fails . cat "bob.mnt/$S/a"

echo x > alice.mnt/v/c; writer=$(pgrep -f "^[^ ]*dfs mount .*$L/alice.mnt( |$)")
# shellcheck disable=SC2086 # Split into words on purpose.
kill -STOP $writer
# shellcheck disable=SC2086 # Split into words on purpose.
fails 'writes to the volume' dfs snapshot create "$M/v" --wait 0 || { kill -CONT $writer; false; }
# shellcheck disable=SC2086 # Split into words on purpose.
kill -CONT $writer
dfs snapshot create "$M/v" --name last; is "$(cat "$M/v/.snapshots/last/c")" x
