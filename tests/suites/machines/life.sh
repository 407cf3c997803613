#!/bin/bash
# Three machines and a client. Under load, one loses power and is replaced, one is added, one leaves.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"
DISKS='--disk /srv/disk1 --disk /srv/disk2'

up 1 2 3 9
token=$(shown 1 dfs bootstrap "$DISKS")
shown 2 dfs join "$token" "$DISKS"
shown 3 dfs join "$token" "$DISKS"
shown 9 dfs join "$(shown 1 dfs client token)"
shown 9 'mount -t dfs /etc/dfs/cluster.toml mnt && echo hello > mnt/first && cat mnt/first'
soon is_spread 2
shown 2 dfs machine list
soon on 1 '[ $(ls /var/lib/dfs/*/node.toml | wc -l) = 4 ]'
# The answer is no while a node stands aside because the host's disk has stalled.
soon on 3 dfs machine ok-to-stop m1
fails 'metadata servers would have no majority' on 3 dfs machine ok-to-stop m1 m2
fails 'dfs machine replace m2' on 3 dfs machine remove m2
fails 'fewer than three machines' on 3 dfs machine drain m2

BACKUP='echo a long passphrase | dfs keys backup'
fails 'install -d -o dfs' on 1 "$BACKUP" --automatic /srv/missing/keys
for n in 1 2 3; do on $n 'mkdir -m 777 keys'; done
on 1 "$BACKUP" --automatic /srv/keys
# The command waits only for the leader's file.
for n in 1 2 3; do soon on $n test -s keys/keys-$n.backup; done
# Only the first machine has the root key.
fails 'have the root key' on 2 "$BACKUP" --automatic /srv/keys
fails 'has the root key' on 2 "$BACKUP" /srv/keys/keys-2.backup

up 4 5
on 4 'mkdir -m 777 keys'
fails 'has been used' on 4 dfs join "$token" "$DISKS"
load 9
# The first machine, which has made the authority and whose addresses every first file has.
off 1
soon says MACHINE_DOWN on 2 dfs health
shown 4 dfs join "$(shown 2 dfs machine replace m1)" "$DISKS"
on 4 'dfs user add alice --to alice; dfs mount --cluster alice/cluster.toml mnt; cat mnt/first; dfs umount mnt'
token=$(shown 4 dfs machine add)
fails 'has the name m2' on 5 dfs join "$token" --name m2 "$DISKS"
shown 5 dfs join "$token" "$DISKS"
says 'has joined with that token already' on 5 dfs join "$token" "$DISKS"
PATIENCE=180 soon holds 4 '[.storage[].machine] | unique == ["m2", "m3", "m4", "m5"]'
PATIENCE=180 soon is_spread 4
shown 4 dfs machine list
is "$(on 4 dfs machine list -o json | jq -r '[.[].name] | join(" ")')" 'm2 m3 m4 m5'

up 1
fails 'has replaced or removed meta-1, .*keys-1.* erase /etc/dfs, /var/lib/dfs and' on 1 dfs machine start

# After a boot, a disk is missing.
on 4 dfs machine maintenance m5
off 5
soon says 'dfs machine maintenance m5 --end' on 4 dfs health detail
up 5
on 5 'mv disk2 away; mkdir disk2'
fails 'is not mounted, and nothing is written in its place' on 5 dfs machine start
is "$(on 5 ls disk2)" ''
on 5 'rmdir disk2; mv away disk2; dfs machine start'
on 4 dfs machine maintenance m5 --end
shown 4 dfs machine remove m5 --wait
soon is_spread 4
unload 9
