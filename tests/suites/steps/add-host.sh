#!/usr/bin/env bash
# Makes the network namespace `$1` with the address `$4`, on port `$3` of the bridge in the
# namespace `$2`.
set -euo pipefail

name=$1 bridge=$2 number=$3 address=$4
ip netns add "$name"
ip link add eth0 netns "$name" type veth peer name "p$number" netns "$bridge"
ip -n "$bridge" link set "p$number" master br0 up
ip -n "$name" addr add "$address/24" dev eth0
ip -n "$name" link set eth0 up
ip -n "$name" link set lo up
