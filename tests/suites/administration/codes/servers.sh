#!/usr/bin/env bash
# Raises and clears the health codes of servers.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/codes.sh"

stop meta-1; raised META_DOWN; stop meta-2; raised NO_LEADER; start meta-1 meta-2; cleared NO_LEADER; cleared META_DOWN
soon dfs health; stop storage-1; survives NODE_DOWN; raised CHAIN_DEGRADED
dfs node maintenance storage-1; raised NODE_MAINTENANCE; cleared NODE_DOWN
stop storage-2; raised CHAIN_FAILED; dfs resync pause; raised RESYNCS_PAUSED
start storage-1 storage-2; dfs resync resume; dfs node maintenance storage-1 --end
cleared RESYNCS_PAUSED; cleared NODE_MAINTENANCE; cleared CHAIN_FAILED; cleared CHAIN_DEGRADED

soon dfs health; paused=$(pid keys-1); old=$(leader); kill -STOP "$paused"; stop "$old"
raised NOT_REPORTED; raised KEY_SERVER_DOWN; kill -CONT "$paused"; start "$old"; cleared NOT_REPORTED; cleared KEY_SERVER_DOWN

soon dfs health; stop storage-1 storage-2; sleep 3; dfs cert revoke storage-3
survives NODE_LOCKED_OUT; says 'storage-3 is let in again' dfs health detail; lacks 'accept-data-loss storage-3'
fails 'only locked out' dfs node remove storage-3
dfs credentials renew "$D" storage-3 --issue 1; restart storage-3; start storage-1 storage-2; cleared NODE_LOCKED_OUT

soon dfs health; stop meta-3; dfs meta move meta-3 "127.0.0.1:$(port)"; serve "$D/nodes/meta-3"; raised OLD_ADDRESS
restart meta-1; restart meta-2; restart storage-1 storage-2 storage-3 keys-1 keys-2 keys-3; dfs umount "$M"; cleared OLD_ADDRESS

# shellcheck disable=SC2046 # Split into words on purpose.
dfs init young --meta 1="127.0.0.1:$(port)" $(for n in 1 2 3; do echo --storage $n="127.0.0.1:$(port)"; done)
export DFS_CLUSTER=$L/young/cluster.toml; serve young/nodes/meta-1; raised NO_CHAINS
for node in young/nodes/storage-?; do serve "$node"; done; cleared NO_CHAINS
