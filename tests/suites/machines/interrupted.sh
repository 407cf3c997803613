#!/bin/bash
# Joins that are killed at any moment, and two at once.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"

up 1 2 3
token=$(on 1 'timeout -s KILL .3 dfs bootstrap --disk disk1 || dfs bootstrap --disk disk1')
fails 'belongs to a cluster already' on 1 dfs bootstrap
fails 'no such directory' on 2 dfs join "$token" --disk disk3
on 2 'echo /dev/none /srv/disk2 ext4 nofail > /etc/fstab'
fails 'in /etc/fstab but not mounted' on 2 dfs join "$token" --disk disk2
fails 'address of the same kind' on 2 dfs join "$token" --address fd00::2

for n in 2 3; do
    on $n "for time in .02 .05 .1 .2 .3 .5 .8 1.2; do timeout -s KILL \$time dfs join $token --disk disk1 || true; done 2> /dev/null
        dfs join $token --disk disk1" &
    joins+=($!)
done
for join in "${joins[@]}"; do wait "$join"; done
soon is_spread 3
holds 3 '[.meta.members, .keys, .storage | map(.machine) | sort == ["m1", "m2", "m3"]] | all'

token=$(on 2 dfs machine add)
# A file that names a stand-in would mislead when there is no leader to ask.
soon on 2 'dfs machine tokens; ! grep -E ":7[13]0[12]" /etc/dfs/cluster.toml'
fails 'has the store of storage-' on 3 dfs join "$token" --disk disk1
on 3 dfs join "$token" --disk disk2
soon holds 1 '[.storage[] | select(.machine == "m3" and .state == "up")] | length == 2'

off 1 2 3
up 1 2 3
for n in 1 2 3; do on $n dfs machine start; done
soon is_spread 1

# A server that an interrupted command has told to stop does not count as running.
on 2 'pid=$(cat /var/lib/dfs/storage-*.pid); kill -STOP $pid; timeout -s KILL 1 dfs machine stop || true
    (sleep 2; kill -CONT $pid) & dfs machine start; wait; [ $(cat /var/lib/dfs/storage-*.pid) != $pid ]'
soon is_spread 1
