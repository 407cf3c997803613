#!/usr/bin/env bash
# One file brings back the keys and the administration.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

backup() { echo 'a long passphrase' | dfs keys backup "$@"; }
restore() { echo 'a long passphrase' | dfs keys restore "$@"; }
dfs volume create "$M/volume"; echo old > "$M/volume/old"; echo secret > "$M/secret"; chmod -R a+rX "$M"
dfs user add alice --to alice; mkdir user; dfs mount --cluster alice/cluster.toml user; cat user/volume/old; dfs umount user
raised NO_KEY_BACKUP; fails 'in the cluster' backup "$M/first"; backup first
fails 'not the passphrase' dfs keys restore --rehearse first <<< 'another passphrase'

# Nothing that the backup lacks is needed for the files in it.
dfs user disable alice; raised KEY_BACKUP_STALE; soon says 'a backup of the new key' dfs keys list
fails '' says destroy-keys dfs audit search
backup --automatic "$L/automatic"; cleared KEY_BACKUP_STALE
dfs keys rotate /volume --wait; says "backup of the keys at .*$L/first" dfs shred "$M/secret"
echo new > "$M/volume/new"; dfs umount "$M"; backup second
restore second office --no-servers; test ! -e office/nodes; dfs user add carol --to carol --cluster office/cluster.toml

stop keys-1 keys-2 keys-3; raised KEYS_UNAVAILABLE
rm -r "$D/nodes/keys-"? "$D"/{ca,root.key,admin,credentials}
restore automatic site --keys 1="127.0.0.1:$(port)" --keys 2="127.0.0.1:$(port)"
export DFS_CLUSTER=$L/site/cluster.toml
for server in site/nodes/*; do serve "$server"; done
soon dfs health; is "$(anew cat volume/old volume/new | xargs)" 'old new'
soon test ! -e site/nodes/keys-1/credentials/restored.keys
dfs user add bob --to bob; dfs keys rotate --all --wait; dfs node add site 4="127.0.0.1:$(port)"
fails disabled dfs mount --cluster alice/cluster.toml user

# The first backup is older than the keys of all files.
# shellcheck disable=SC2046 # Split into words on purpose.
kill -9 $(jobs -p); wait
restore first site; for server in site/nodes/keys-?; do serve "$server"; done
raised 'volume 1 has 2 files whose key no key server has'
fails 'keys that the key servers have lost' backup second
says KEYS_LOST dfs health; mkdir lost; dfs mount lost; fails 'old: cannot be read' dfs verify lost
echo later > lost/volume/later; rm lost/volume/{old,new}; cleared KEYS_LOST; is "$(anew cat volume/later)" later
