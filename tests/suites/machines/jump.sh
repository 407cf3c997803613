#!/bin/bash
# Near servers become distant, and the leader dies: jump.sh ROUND_TRIP_MS SECONDS_BETWEEN
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"

up 1 2 3
for n in 1 2 3; do slow $n 0; done
found 3
# Followers talk to each other only in an election, and must have learnt that they are near.
old=$(leader)
on "$old" 'kill -9 $(cat /var/lib/dfs/meta-'"$old"'.pid); sleep 2; dfs machine start'
soon is_spread 1
old=$(leader)
ASKED=$((old % 3 + 1))
for n in 1 2 3; do slow $n "$(jq -n "$1 / 4")"; done
sleep "$2"
began=$(now_ms)
off "$old"
PATIENCE=30 soon holds $ASKED '.meta.leader != null'
took=$(($(now_ms) - began))
echo "at $1 ms, a new leader has answered after $took ms"
((took <= 10000))
soon on $ASKED dfs mount mnt
on $ASKED 'echo far > mnt/f; sync mnt/f'
