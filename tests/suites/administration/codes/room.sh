#!/usr/bin/env bash
# Raises and clears the health codes of room.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/codes.sh"

prlimit --pid "$(pid storage-2)" --nofile=3:4096; write large 275M & writer=$!; raised RESOURCES_SHORT
prlimit --pid "$(pid storage-2)" --nofile=4096:4096; wait $writer; cleared RESOURCES_SHORT

soon dfs health; config=$D/nodes/storage-3/node.toml; sed -i '/^\[node\]/a capacity_bytes = "256 MiB"' "$config"
restart storage-3; survives STORAGE_FULL; sed -i /capacity_bytes/d "$config"; restart storage-3; cleared STORAGE_FULL
soon dfs health; sed -i '/^\[node\]/a capacity_bytes = "448 MiB"' "$config"
restart storage-3; raised STORAGE_NEARLY_FULL; sed -i /capacity_bytes/d "$config"; restart storage-3; cleared STORAGE_NEARLY_FULL

stop meta-3; mkdir small; mount -t tmpfs -o size=400M,mode=700 none small
sed -i "s|^data = .*|data = \"$L/small\"|" "$D/nodes/meta-3/node.toml"; serve "$D/nodes/meta-3"; soon dfs health
fallocate -l $(($(df --output=avail -B1 small | tail -1) - 30000000)) small/filler
raised META_NEARLY_FULL; rm small/filler; cleared META_NEARLY_FULL

dfs feed add late --max-lag 1s; touch "$M/news"; survives FEED_BEHIND; dfs feed remove late; cleared FEED_BEHIND

dfs audit settings --keep 1M; mkdir "$M/many"; seq -f "$M/many/%0200g" 8000 | xargs touch
survives AUDIT_SHORT; dfs audit settings --days 0; cleared AUDIT_SHORT
