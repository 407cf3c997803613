#!/bin/bash
# A cluster of $DFS_RELEASE with two disks a machine is put right under load.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"

up 1 2 3 9
for n in 1 2 3; do
    members+=" --meta $n=10.0.0.$n:7100 --keys $n=10.0.0.$n:7300"
    members+=" --storage $((2 * n - 1))=10.0.0.$n:7200 --storage $((2 * n))=10.0.0.$n:7201"
done
on 9 "$DFS_RELEASE" init /etc/dfs "$members" > /dev/null

# Runs the servers of a machine: serve N PROGRAM
serve() {
    on "$1" "for at in nodes/*; do role=\${at#*/}
        setsid $2 \${role%-*} --config \$at/node.toml >> \$at/log 2>&1 & echo \$! >> pids; done"
}
for n in 1 2 3; do
    mkdir "$T/$n/srv/nodes"
    cp -a "$T/9/etc/upper/dfs/nodes"/{meta-$n,keys-$n,storage-$((2 * n - 1)),storage-$((2 * n))} "$T/$n/srv/nodes"
    serve $n "$DFS_RELEASE"
done
crowded() { on 9 "$1" status -o json | jq '[.chains[].members | map((.name[8:] | tonumber + 1) / 2 | floor) | select(unique != sort)] | length'; }
soon on 9 "$DFS_RELEASE" health
soon on 9 "$DFS_RELEASE status -o json | jq -e '[.chains[].members[].name] | unique | length == 6'"
soon on 9 "$DFS_RELEASE" health
on 9 "$DFS_RELEASE mount mnt; head -c 200M /dev/urandom > large; cp large mnt"
load 9
sleep 5
touch "$T/9/srv/stop"
wait "$LOAD"
on 9 "$DFS_RELEASE" umount mnt
echo "chains with two members on a machine: $(crowded "$DFS_RELEASE")"
[ "$(crowded "$DFS_RELEASE")" -gt 0 ]

for n in 1 2 3; do on $n 'kill $(cat pids); for pid in $(cat pids); do tail --pid $pid -s .1 -f /dev/null; done'; done
for n in 1 2 3; do serve $n dfs; done
on 9 dfs mount mnt -o wait=1m
began=$SECONDS
load 9
PATIENCE=300 soon is_spread 9
echo "after $((SECONDS - began)) s: $(crowded dfs)"
unload 9
on 9 'cmp large mnt/large; dfs chain verify --deep > /dev/null'
