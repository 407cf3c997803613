#!/bin/bash
# Measures what a storage node, a mount, a file and a chunk cost, for docs/guides/sizing.md.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"
IDLE_SECONDS=15

# For a server: its ticks of processor time, its memory and disk in KiB, and its machine's packets.
counters() {
    on "$1" "pid=\$(cat /var/lib/dfs/$2.pid)
        echo \$(awk '{print \$14 + \$15}' /proc/\$pid/stat) \$(awk '/RssAnon/ {print \$2}' /proc/\$pid/status) \
            \$(du -sk /var/lib/dfs/$2 | cut -f 1) \$(awk '/eth0/ {print \$3 + \$11}' /proc/net/dev)"
}
# Prints the change between two readings for each of COUNT things: each NAME COUNT BEFORE AFTER
each() {
    awk -v name="$1" -v count="$2" '{ printf "%s: %.3f ms of CPU, %.0f bytes of memory, %.0f bytes of disk, %.2f packets\n",
        name, ($5 - $1) * 10 / count, ($6 - $2) * 1024 / count, ($7 - $3) * 1024 / count, ($8 - $4) / count }' <<< "$3 $4"
}
# The leader's counters, with ticks and packets for each idle second.
idle() {
    sleep 12
    echo "$(counters "$leader" "meta-$leader") $(sleep $IDLE_SECONDS; counters "$leader" "meta-$leader")" |
        awk -v seconds=$IDLE_SECONDS '{print ($5 - $1) / seconds, $6, $7, ($8 - $4) / seconds}'
}
make_files() {
    on 9 "mkdir mnt/$1; python3 -c \"for n in range($2): open(f'mnt/$1/file-{n:09}', 'w').write('$3')\"; dfs sync mnt"
    sleep 5
}

up 1 2 3 4 5 6 9
token=$(on 1 dfs bootstrap --no-disk --count 5)
for n in 2 3; do on $n dfs join "$token" --no-disk; done
for n in 4 5 6; do on $n dfs join "$token"; done
on 9 dfs join "$(on 1 dfs client token)"
soon is_spread 1
on 9 dfs mount mnt
leader=$(on 1 dfs status -o json | jq -r '.meta.leader[5:]')

make_files first 20000 x
before=$(counters "$leader" "meta-$leader")
make_files empty 100000 ''
each 'a file, at the metadata leader' 100000 "$before" "$(counters "$leader" "meta-$leader")"
before=$(counters 4 storage-1) used=$(on 1 dfs node list -o json | jq '.[0].used_bytes')
make_files small 40000 x
each 'a chunk of one byte, at a storage node' 40000 "$before" "$(counters 4 storage-1)"
echo "  in its log: $(on 1 dfs node list -o json | jq "(.[0].used_bytes - $used) / 40000 | round") bytes"

before=$(idle)
on 9 'for n in $(seq 20); do mkdir m$n; dfs mount m$n; done'
mounted=$(idle)
each 'an idle mount, at the leader, each second' 20 "$before" "$mounted"

on 1 dfs resync pause
for n in 4 5 6; do
    on $n 'mkdir d{1..4}; dfs join' "$(on 1 dfs machine add)" '--disk=d{1..4}' 2> /dev/null
done
sleep 10
each 'an idle storage node, at the leader, each second' 12 "$mounted" "$(idle)"
is "$(on 1 dfs status -o json | jq -r .meta.leader)" "meta-$leader"
