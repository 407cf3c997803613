#!/usr/bin/env bash
# Raises and clears the health codes of disks.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/codes.sh"

write file; soon dfs health; sleep 3; stop storage-2 storage-3; rot storage-1; dfs scrub start --node 1 || true
survives DATA_DAMAGED; start storage-2 storage-3; cleared DATA_DAMAGED
# A new file, because `rot` does not find the repaired block in its small record.
rm "$M/file"; write file; soon dfs health; sleep 3
for node in storage-1 storage-2 storage-3; do rot $node; done; dfs scrub start || true
survives DATA_LOST; stop storage-1 storage-2 storage-3; sleep 3; says DATA_LOST dfs health
start storage-1 storage-2 storage-3; sleep 3; raised DATA_LOST; rm "$M/file"; cleared DATA_LOST

soon dfs health; write file; for node in storage-1 storage-2 storage-3; do stop $node; sleep 2; done
mv "$D/nodes/storage-3/data"{,.kept}; start storage-3; survives DISK_REPLACED
stop storage-3; rm -r "$D/nodes/storage-3/data"; mv "$D/nodes/storage-3/data"{.kept,}; start storage-3 storage-1 storage-2
cleared DISK_REPLACED

soon dfs health; load; inject storage-2 error=EIO; tracer=$!; raised DISK_CONDEMNED; kill $tracer; cleared DISK_CONDEMNED
soon dfs health; inject storage-1 delay_enter=300000; tracer=$!; raised DISK_SLOW; kill $tracer; cleared DISK_SLOW
