#!/usr/bin/env bash
# Raises and clears the health codes of snapshots and backups.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/codes.sh"

echo 'a long passphrase' > pass; export DFS_PASSPHRASE_FILE=$L/pass; dfs backup init repository; mkdir "$M/copy"
dfs backup create "$M" --to repository --max-age 1s; survives BACKUP_OLD; dfs backup stop "$M" --to repository; cleared BACKUP_OLD
rmdir "$M/copy"; dfs backup restore repository "$M" --follow --max-age 1s & survives STANDBY_BEHIND; dfs backup promote
cleared STANDBY_BEHIND
for n in $(seq 512); do dfs snapshot create "$M" --name "$n" > /dev/null; done; dfs snapshot schedule "$M" --keep hourly=2
sleep 180; survives SNAPSHOT_LATE; dfs snapshot remove "$M" --name 1; cleared SNAPSHOT_LATE
