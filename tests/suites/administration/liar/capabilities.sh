#!/usr/bin/env bash
# A user reads new files, each of which needs a capability.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

mkdir -p user; dfs mount --cluster alice/cluster.toml user
for n in {1..10}; do echo "$n" > "$M/v/g$n"; sync "$M/v/g$n"; is "$(cat "user/v/g$n")" "$n"; done
