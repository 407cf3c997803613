#!/bin/bash
# From 3 nodes to 24 of two sizes: new data follows capacity, and old files stay readable.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"

# Mounts disks in memory, alternately of 1 and 2 GiB, and prints their options: disks N FIRST LAST
disks() {
    for disk in $(seq "$2" "$3"); do
        on "$1" "mkdir d$disk; mount -t tmpfs -o size=$((1 + (disk + $1) % 2))G none d$disk"
        echo -n " --disk d$disk"
    done
}
used() { sleep 3; on 1 dfs node list -o json; }

up 1 2 3 4 5 6
token=$(on 1 dfs bootstrap --count 5 "$(disks 1 1 1)")
for n in 2 3; do on $n dfs join "$token" "$(disks $n 1 1)"; done
soon is_spread 1
on 1 'dfs mount mnt; head -c 20M /dev/urandom > old; cp old mnt; sync mnt/old'
load 1
for n in 4 5 6; do on $n dfs join "$token" "$(disks $n 1 4)"; done
for n in 1 2 3; do on $n dfs join "$(on 1 dfs machine add)" "$(disks $n 2 4)"; done
soon holds 1 '(.storage | length) == 24 and (.chains | length) > 240'
is_calm() { local before; before=$(on 1 dfs chain list -o json | jq -c 'map(.members | map(.name) | sort)'); sleep 5
    is "$(on 1 dfs chain list -o json | jq -c 'map(.members | map(.name) | sort)')" "$before" 2> /dev/null && is_spread 1; }
PATIENCE=600 soon is_calm
unload 1

# Writes 16 KiB into each chunk of new files, and compares what each node has got with its share.
# Whole chunks would not fit in memory: spread FILES CHUNKS
spread() {
    used > "$T/before"
    on 1 "python3 -c \"import os
for n in range($1):
    file = os.open(f'mnt/new-$2-{n}', os.O_WRONLY | os.O_CREAT)
    for chunk in range($2): os.pwrite(file, os.urandom(16384), chunk << 22)
    os.close(file)\"; dfs sync mnt"
    used > "$T/after"
    jq -ers --arg files "$1 files of $2 chunks" '[transpose[] | {size: .[1].total_bytes, new: (.[1].used_bytes - .[0].used_bytes)}]
        | ((map(.new) | add) / (map(.size) | add)) as $fair | map((.new / .size / $fair - 1) * 100 | round)
        | "\($files): percent above the share of each node: \(sort)", (map(fabs) | max <= 15)' "$T/before" "$T/after"
}
echo "calm after $SECONDS s"
spread 1500 1
spread 600 3
spread 100 40
on 1 cmp old mnt/old
