#!/usr/bin/env bash
# A twin is banned and a spare takes its place.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/twins.sh"

echo before > "$M/f"; sync "$M/f"
cp "$DFS_CLUSTER" "$D/old.toml"
dfs meta spare "$D" "127.0.0.1:$(port)" --data "$L/spare" > spare.log 2>&1 & SPARE=$!
soon grep -q waiting spare.log; kill -STOP $SPARE
says 'no metadata server is banned' dfs meta evidence
for _ in 1 2 3; do P=$(primary); twin "$P"; PATIENCE=5 raised META_BANNED && break; kill $TWIN; done
says "$P has signed two statements" dfs health detail; says "$P.*byzantine" dfs risk --live
dfs meta evidence -o json | jq -e ".[0] | .server == \"$P\" and keys == (\"blocks height issue phase proof round server\" | split(\" \"))" > /dev/null
echo during >> "$M/f"; sync "$M/f"
proof=$(dfs audit search | grep -o 'proof [0-9a-f]*' | cut -d' ' -f2)
DFS_CLUSTER=/none says "$P .* proposal" dfs meta evidence --authority "$D/credentials/ca.pem" --proof "$proof"
fails 'proves nothing' dfs meta evidence --proof "${proof:0:40}$(tr 0-9a-f 1-9a-f0 <<< "${proof:40:2}")${proof:42}"
kill "$TWIN"; stop "$P"; kill -CONT $SPARE; cleared META_BANNED; healthy
stop meta-$((${P#meta-} % 4 + 1)); echo after >> "$M/f"; sync "$M/f"
is "$(DFS_CLUSTER=$D/old.toml anew cat f | xargs)" 'before during after'
