#!/usr/bin/env bash
# A restore compares and adds users in batches, and finds a clash in any of them first.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/repository.sh"

crowd() { seq "$1" "$2" | xargs -P4 -I{} dfs user add crowd{} --uid 7000 &> /dev/null; }

crowd 1 1
{ echo name,uid; seq 5001 5800 | sed 's/.*/u&,&/'; } | dfs user import - > /dev/null
dfs user remove u5400; dfs user disable u5600
dfs user add twin --uid 5002
crowd 2 260; crowd 261 261
mkdir "$M/v"; touch "$M/v/"{a,b}; chown 5700 "$M/v/a"; chown 9999 "$M/v/b"
dfs backup init "$R"; dfs backup create "$M/v" --to "$R"
dfs snapshot create "$M/v"
is "$(dfs inventory "$M/v" | jq -sc 'sort_by(.path) | map(.user)')" '["u5700",null]'
users() { dfs user list -o json | jq -c 'map([.name, .uid, .disabled]) | sort'; }
wanted=$(users)

export DFS_CLUSTER=$OTHER_DATA/cluster.toml
# The first batch is there already, and so is one who shares a uid with a user in it.
{ echo name,uid; seq 5001 5300 | sed 's/.*/u&,&/'; } | dfs user import - > /dev/null
dfs user add twin --uid 5002; dfs user add carol --uid 5790
fails 'uid 5790 belongs to u5790' dfs backup restore "$R" "$OTHER/w"
fails u5301 dfs user show u5301
dfs user remove carol
dfs user add u5790 --uid 5790
# The cluster lacks only the last of many who share a uid, and has a stranger among them.
crowd 1 260; dfs user add dave --uid 7000
fails 'uid 7000 belongs to crowd261' dfs backup restore "$R" "$OTHER/w"
dfs user remove dave
dfs backup restore "$R" "$OTHER/w"
is "$(users)" "$wanted"
fails 'never used again' dfs user add u5400
