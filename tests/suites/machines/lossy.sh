#!/bin/bash
# Large files over links with a limited rate, a small queue and loss: this program beside $DFS_RELEASE.
# RATE, QUEUE (as tc takes them) and LOSS (in thousandths) describe each link.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"
: "${RATE:=500mbit}" "${QUEUE:=64kb}" "${LOSS:=10}" "${MIB:=64}" "${ROUNDS:=5}"

# Three servers and a client, whose number ends in 9: cluster TENS PROGRAM
cluster() {
    local token n
    DFS_BINARY=$(readlink -f "$2") up "$1"{1,2,3,9}
    token=$(on "$1"1 dfs bootstrap --disk disk1)
    for n in "$1"{2,3}; do on "$n" dfs join "$token" --disk disk1; done
    on "$1"9 dfs join "$(on "$1"1 dfs client token)"
    soon is_spread "$1"1
    for n in "$1"{1,2,3,9}; do
        # As on a wire, each datagram is queued and lost by itself.
        on "$n" ip link set eth0 gso_max_segs 1
        switch tc qdisc add dev "v$n" root tbf rate "$RATE" burst 16kb limit "$QUEUE"
        on "$n" "nft add table inet lossy
            nft add chain inet lossy arriving '{ type filter hook input priority 0; }'
            nft add rule inet lossy arriving iifname eth0 numgen random mod 1000 '<' $LOSS drop"
    done
}

# Notes how many milliseconds a command takes on a new mount: timed MACHINE NAME COMMAND
timed() {
    local began
    on "$1" dfs mount mnt
    began=$(now_ms)
    on "$1" "$3"
    echo $(($(now_ms) - began)) >> "$T/$2.$1"
    on "$1" umount mnt
}

median() { sort -n "$T/$1" | sed -n "$(((ROUNDS + 1) / 2))p"; }

cluster 1 "$DFS_RELEASE" > /dev/null
cluster 2 "$DFS_BINARY" > /dev/null
head -c "${MIB}M" /dev/urandom | tee "$T/19/srv/file" > "$T/29/srv/file"
for round in $(seq "$ROUNDS"); do
    for client in 19 29; do
        timed $client write "dd if=file of=mnt/$round bs=1M conv=fsync status=none"
        timed $client read "cmp file mnt/$round"
    done
done > /dev/null

slower=
for what in write read; do
    old=$(median $what.19) new=$(median $what.29)
    echo "$what: $((MIB * 1000 / new)) MiB/s, $((old * 100 / new)) % of the release's $((MIB * 1000 / old))"
    # The margin is for noise, since losses are drawn at random.
    [ $((old * 100 / new)) -ge 95 ] || slower+=" $what"
done
is "slower:$slower" slower:
