#!/usr/bin/env bash
# Clones obey permissions and quotas and shredding names them.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

for name in alice bob; do dfs user add $name --to $name; mkdir $name.mnt; dfs mount --cluster $name/cluster.toml "$L/$name.mnt"; done
V=$M/v; dfs volume create "$V" --owner alice --bytes 25M; chmod 777 "$V"
head -c 10000000 /dev/urandom > large; cp large alice.mnt/v/a; chmod 600 alice.mnt/v/a; echo small > alice.mnt/v/small
fails denied dfs clone bob.mnt/v/a bob.mnt/v/b; fails exists dfs clone "$V/a" "$V/small"; fails 'regular file' dfs clone "$V" "$M/w"
fails 'not on a mount' dfs clone "$V/a" local; fails 'No such file' dfs clone "$V/none" "$V/b"
is "$(dfs clone alice.mnt/v/a alice.mnt/v/b -o json | jq .shared_bytes)" 10000000
chmod 644 alice.mnt/v/b; cmp large bob.mnt/v/b
truncate -s 1 alice.mnt/v/b; fails quota dfs clone alice.mnt/v/a alice.mnt/v/c; test ! -e "$V/c"
says 'are copied' dfs clone "$V/a" "$M"; cmp large "$M/a"
dfs clone "$V/small" "$V/twin"; says '/v/twin (inode' dfs shred "$V/small"; is "$(anew cat v/twin)" small
says '/v/a (inode' dfs shred "$V/b"; anew cmp "$L/large" v/a
says ' clone ' dfs audit search
