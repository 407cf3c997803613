#!/usr/bin/env bash
# Raises and clears the health code of tables that fill up.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

for number in $(seq 51); do dfs feed add "feed-$number" "$M" > /dev/null; done
lacks LIMIT_NEAR
dfs feed add last "$M" > /dev/null; raised LIMIT_NEAR
says '52 of at most 64 feeds' dfs health detail
dfs feed remove last > /dev/null; cleared LIMIT_NEAR
