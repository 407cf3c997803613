#!/bin/bash
# Erasure coding on seven machines: the space, the speeds, each pair of machines down, damaged
# shards, a lost machine, power cuts during moves, and `dfs recover`:
# tiering.sh [MIB [POWER_CUTS [PARTS]]]
#
# Machines 1 to 3 have the metadata and the keys, 4 to 10 have a disk each, and 11 is a host.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"
. "$HERE/drives.sh"

MIB=${1:-4096} CUTS=${2:-40} PARTS=${3:-speed,pairs,damage,loss,power}
DISKS=(4 5 6 7 8 9 10) HOST=11 PATIENCE=600 DRIVE_MIB=$((MIB + 3000))
has() { [[ ,$PARTS, = *,$1,* ]]; }

is_whole_without() {
    holds 1 '(.storage[] | select(.machine == "m'"$1"'").name) as $down
        | all(.chains[].members[] | select(.name != $down); .state == "serving" and .complete)'
}
used() { on 1 dfs class list -o json | jq '.[0].used_bytes'; }
stored() { local n; for n in "${DISKS[@]}"; do on "$n" 'du -sB1 disk1 | cut -f 1'; done | jq -s add; }
counted() { local n; for n in "${DISKS[@]}"; do on "$n" "python3 cold.py count $1"; done | jq -s add; }
is_settled() { local before; before=$(used); sleep 1.5; [ "$(used)" = "$before" ]; }
# Stores give free segments back after ten seconds at rest.
is_at_rest() { local before; before=$(stored); sleep 15; [ "$(stored)" = "$before" ]; }
times_size() { jq -n "$1 / $MIB / 1048576 * 1000 | round / 1000"; }
is_small() { [ "$(used)" -le $((MIB * 1048576 * 16 / 10)) ]; }
speed() { echo $(($1 * 1000 / ($(now_ms) - began))); }
# Prints MiB/s. A new mount has nothing cached.
read_all() { on $HOST "umount mnt; dfs mount mnt; python3 cold.py check mnt/$1"; }

boot 1 2 3 "${DISKS[@]}"
up $HOST
for n in "${DISKS[@]}" $HOST; do cp "$HERE/cold.py" "$T/$n/srv"; done
token=$(on 1 dfs bootstrap --no-disk --count 10)
for n in 2 3; do on $n dfs join "$token" --no-disk > /dev/null; done
for n in "${DISKS[@]}"; do on "$n" dfs join "$token" --disk disk1 > /dev/null; done
for n in "${DISKS[@]}"; do
    on "$n" 'sed -i "/^name = /a metrics = \"127.0.0.1:9100\"" /var/lib/dfs/*/node.toml; dfs machine stop; dfs machine start' > /dev/null
done
soon on 1 dfs health
on 1 'tar -cC /etc dfs/{cluster.toml,credentials,admin}' | on $HOST tar -xC /etc
on $HOST "dfs mount mnt; python3 cold.py write mnt/cold $MIB"

began=$(now_ms)
on $HOST dfs tier move mnt/cold --erasure-coding
echo "encoding: $(speed "$MIB") MiB/s"
soon is_small
soon is_at_rest
echo "space: $(times_size "$(used)") times the size in use; the segment files, with the free ones, have $(times_size "$(stored)")"

if has speed; then
    on $HOST "python3 cold.py write mnt/warm $((MIB / 4)); python3 cold.py write mnt/twin $((MIB / 4))"
    on $HOST dfs tier move mnt/twin --erasure-coding
    soon is_at_rest
    for round in $(seq 11); do
        if ((round % 2)); then cold=$(read_all twin) warm=$(read_all warm); else warm=$(read_all warm) cold=$(read_all twin); fi
        echo "$cold $warm"
    done > "$T/speeds"
    jq -Rrs '[splits("\n") | select(. != "") | split(" ") | map(tonumber)] | map(. + [.[0] / .[1]]) | sort_by(.[2])
        | "healthy read, cold and replicated MiB/s: \(map(.[:2])); the median ratio is \(.[5][2] * 100 | round / 100)"' "$T/speeds"
    on $HOST rm -r mnt/warm mnt/twin
    soon is_small
fi

if has pairs; then
    for first in "${DISKS[@]::6}"; do
        off "$first"
        if [ "$first" = 4 ]; then
            speed=$(read_all cold)
            echo "without m4: $speed MiB/s"
        fi
        for second in $(seq $((first + 1)) 10); do
            off "$second"
            speed=$(read_all cold)
            echo "without m$first and m$second: $speed MiB/s"
            restart "$second"
            # Otherwise the next machine would be the third that is away.
            soon is_whole_without "$first"
        done
        restart "$first"
        soon is_whole
    done
fi

if has damage; then
    for n in 4 7; do on $n 'dfs machine stop > /dev/null; python3 cold.py rot disk1; dfs machine start > /dev/null'; done
    soon is_whole
    speed=$(read_all cold)
    echo "with damaged shards on two machines: $speed MiB/s"
    on 1 dfs scrub start
    is_scrubbed() { on 1 dfs scrub status -o json | jq -e 'all(.rounds > 0 and .open == 0 and .lost == 0) and any(.mended > 0)'; }
    soon is_scrubbed
    on $HOST 'dfs scrub status; dfs verify mnt/cold'
fi

if has loss; then
    load $HOST
    lost=$(on 1 dfs status -o json | jq '.storage[] | select(.machine == "m10").used_bytes / 1048576 | floor')
    DISKS=("${DISKS[@]::6}")
    before=$(counted dfs_shard_repair_read_bytes) written=$(counted dfs_shard_rebuilt_bytes)
    cut_power 10
    began=$(now_ms)
    soon on 1 dfs machine remove m10 --wait
    soon is_whole
    echo "repair under load: $(speed "$lost") MiB/s for $lost MiB"
    echo "it read $(($(counted dfs_shard_repair_read_bytes) - before >> 20)) MiB from other machines," \
        "and wrote $(($(counted dfs_shard_rebuilt_bytes) - written >> 20)) MiB"
    unload $HOST
    off 4 5
    speed=$(read_all cold)
    echo "rebuilt, and without two more machines: $speed MiB/s"
    restart 4 5
    soon is_whole
fi

if has power; then
    moving=$((MIB < 128 ? MIB : 128))
    on $HOST "python3 cold.py write mnt/moving $moving"
    RANDOM=1 schemes=(--erasure-coding --replicas)
    for cut in $(seq "$CUTS"); do
        soon is_settled
        start=$(used)
        on $HOST "dfs tier move mnt/moving ${schemes[cut % 3 / 2]} --limit $((moving / 4))MiB" > /dev/null 2>&1 &
        MOVER=$!
        # A cut counts only if it hits a move: one that has begun to copy, or has got further.
        until [ "$(used)" -gt $((start + (1 + RANDOM % (moving / 2)) * 1048576)) ] || ! kill -0 $MOVER 2> /dev/null; do sleep .1; done
        case $((cut % 4)) in
            0) victims=(1 2 3 "${DISKS[@]}") ;;
            1) victims=("${DISKS[@]}") ;;
            *) mapfile -t victims < <(shuf -n $((cut % 4)) -e 1 2 3 "${DISKS[@]}") ;;
        esac
        kill -0 $MOVER
        cut_power "${victims[@]}"
        restart "${victims[@]}"
        wait $MOVER || true
        soon is_whole
        speed=$(read_all moving)
        echo "power cut $cut of ${victims[*]}: all files are right"
        # The next move must have work to do.
        soon on $HOST "dfs tier move mnt/moving ${schemes[1 - (cut + 1) % 3 / 2]}"
    done
    on $HOST 'dfs verify mnt/moving; rm -r mnt/moving mnt/file-* 2> /dev/null || true'
    soon is_small
    echo "space after the power cuts: $(times_size "$(used)") times the size"
    speed=$(read_all cold)
fi

if has recover; then
    off 2 3 4 5
    says '0 are damaged, 0 unreadable, .* and 0 have holes' on 1 dfs recover --yes
    on 1 'dfs mount mnt; for file in mnt/cold/*; do cat "$file"; done | wc -c' | grep -x $((MIB << 20))
fi
