#!/usr/bin/env bash
# A copy in another cluster is not opened to its users.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/repository.sh"

dfs user add alice --to alice --uid 1500; dfs role add payroll; mkdir -p "$M/v/d"; echo secret > "$M/v/d/f"
dfs acl set "$M/v/d" role:payroll=read; dfs backup init "$R"; dfs backup create "$M/v" --to "$R"
export DFS_CLUSTER=$OTHER_DATA/cluster.toml
fails 'access list of its copy' dfs import "$M/v" "$OTHER/v"; is "$(stat -c %a "$OTHER/v/d"{,/f} | xargs)" '700 600'

dfs user add carol --to carol --uid 1500
fails 'uid 1500 belongs to alice' dfs backup restore "$R" "$OTHER/w"; is "$(ls "$OTHER/w")" ""; fails alice dfs user show alice
dfs backup restore "$R" "$OTHER/numbers" --no-users
dfs user set carol --uid 1501; dfs backup restore "$R" "$OTHER/w"; dfs user show alice
dfs import "$M/v" "$OTHER/v"; is "$(stat -c %a "$OTHER/v/d"{,/f})" "$(stat -c %a "$M/v/d"{,/f})"
