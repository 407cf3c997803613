#!/usr/bin/env bash
# The last write of a dead mount is listed saved and undone.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/repository.sh"

dfs backup init "$R"; head -c 2M /dev/zero | tr '\0' o > "$M/f"; mkdir doomed
dfs snapshot create "$M" --name before; dfs backup create "$M" --to "$R"
dfs mount -f doomed 2> /dev/null & soon mountpoint doomed
python3 -c 'import os, sys
file = os.open("doomed/f", os.O_RDWR); os.pwrite(file, b"n" * 4096, 0); os.fdatasync(file); os.kill(int(sys.argv[1]), 9)' $!
umount -l doomed; dfs session evict "$(dfs session list -o json | jq 'map(select(.mount | contains("doomed")))[0].session')"
is "$(head -c1 "$M/f")" n; says 'modified  *f' dfs snapshot diff "$M" before
for base in "$M/.snapshots/backup-"*; do dfs snapshot remove "$M" --name "${base##*/}"; done
dfs backup create "$M" --to "$R"; dfs backup restore "$R" out; is "$(head -c1 out/f)" n
dfs snapshot restore "$M" --name before; is "$(head -c1 "$M/f")" o
