#!/bin/bash
# The survivor's metadata is old, its key server is lost, and the command is killed again and again.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"
ASKED=3

up 1 2 3 4 5
found 3
on 1 'dfs mount mnt; dfs policy set mnt --write all; seq 99999 | tee mnt/kept > mnt/removed; sync mnt/*; dfs umount mnt
    echo a long passphrase | dfs keys backup keys.backup'
cp "$T/1/srv/keys.backup" "$T/3/srv"
sleep 1
on 3 'kill -9 $(grep -h . /var/lib/dfs/{meta,keys}-3.pid); rm -r /var/lib/dfs/keys-3'
stopped=$(date +%s)
on 1 'dfs mount mnt; rm mnt/removed; for n in {1..20}; do seq 9999 > mnt/lost-$n; done; sync mnt/*; dfs user add mallory --to mallory'
cp -a "$T/1/srv/mallory" "$T/3/srv"
soon holds 1 '.orphans == 0'
off 1 2

fails 'add --key-backup' on 3 dfs recover --yes
RECOVER='dfs recover --key-backup keys.backup'
plan=$(on 3 "$RECOVER --dry-run <<< 'a long passphrase'")
echo "$plan"
known=$(date +%s -d "$(grep -oP 'changes of metadata after \K[^,]+' <<< "$plan")")
((known <= stopped && known > stopped - 20))
for step in recovery/meta-1 recovery/record.json recovery.json meta-2.pid; do
    on 3 "$RECOVER --yes <<< 'a long passphrase' > /dev/null & until [ -e /var/lib/dfs/$step -o -e /var/lib/dfs/meta-2.pid ]; do kill -0 \$!; done; kill -9 \$!; wait"
done
shown 3 dfs recover || is $? 3
on 3 'grep -Eqx "(damaged|has holes): /removed" /etc/dfs/recovered-files.txt'
fails 'nothing needs to be recovered' on 3 dfs recover

token=$(on 3 dfs machine add --count 2)
for n in 4 5; do on $n dfs join "$token" --disk disk1; done
on 3 'dfs mount mnt; cmp <(seq 99999) mnt/kept; rm mnt/removed; [ $(ls mnt) = kept ]'
# Neither the chunks of lost files nor a lost user's certificate may fit anything new.
on 3 'for n in {1..20}; do echo $n > mnt/new-$n; truncate -s 40000 mnt/new-$n; done; sync mnt/*; dfs user add carol --to carol'
fails 'does not exist' on 3 'mkdir other; dfs mount --cluster mallory/cluster.toml other'
on 4 'dfs mount mnt; [ "$(cat mnt/new-{1..20} | tr -d "\0")" = "$(seq 20)" ]'
PATIENCE=120 soon is_spread 3
on 4 dfs verify mnt
up 1
fails revoked on 1 dfs machine add
