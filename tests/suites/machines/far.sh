#!/bin/bash
# 150 ms between servers, and a client 300 ms away.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"

up 1 2 3 9
for n in 1 2 3; do slow $n 37.5; done
slow 9 112.5
token=$(on 1 dfs bootstrap)
for n in 2 3; do on $n dfs join "$token"; done
on 9 dfs join "$(on 1 dfs client token)"
soon is_spread 1
on 9 dfs mount mnt
load 9
sleep 10
soon is_spread 1

leader=$(on 1 dfs status -o json | jq -r '.meta.members[] | select(.state == "leader").machine[1:]')
ASKED=$((leader % 3 + 1))
began=$(date +%s%N)
off "$leader"
soon holds "$ASKED" '.meta.leader != null'
echo "a new leader has answered after $((($(date +%s%N) - began) / 1000000)) ms"
raised MACHINE_DOWN
sleep 10
unload 9

slow 9 300
raised LINK_SLOW
slow 9 1
cleared LINK_SLOW
