#!/usr/bin/env bash
# Health knows a gateway that died with the leader and a leader without majority.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

leads() { dfs status -o json | jq -r "$1[] | select(.state == \"$2\").name"; }
dfs gateway --listen 127.0.0.1:0 > /dev/null 2>&1 & gateway=$!
soon says GATEWAY dfs status; sleep 5
old=$(leads .meta.members leader); kill -9 $gateway
# shellcheck disable=SC2086 # Split into words on purpose.
stop $old; raised GATEWAY_DOWN
# shellcheck disable=SC2046 # Split into words on purpose.
stop $(leads .keys follower); raised KEYS_UNAVAILABLE
# shellcheck disable=SC2046 # Split into words on purpose.
stop $(leads .meta.members follower); raised NO_LEADER; fails ^failed dfs health
