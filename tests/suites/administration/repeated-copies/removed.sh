#!/usr/bin/env bash
# Nobody gets the name or the number of one who was removed before the backup.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/repository.sh"

printf 'name\nstay\nleft\nleaver\n' | dfs user import -; uid=$(dfs user show leaver -o json | jq .uid)
dfs role add payroll; dfs group add audit; dfs role remove payroll; dfs group remove audit
dfs user remove left; dfs user remove leaver
mkdir "$M/v"; dfs backup init "$R"; dfs backup create "$M/v" --to "$R"
export DFS_CLUSTER=$OTHER_DATA/cluster.toml
dfs backup restore "$R" "$OTHER/v"; dfs backup restore "$R" "$OTHER/again"
for noun_and_name in user:leaver user:left role:payroll group:audit; do
    fails "${noun_and_name#*:}" dfs "${noun_and_name%:*}" add "${noun_and_name#*:}"
done
fails leaver dfs user enable leaver
echo $'name\nnew' | dfs user import -; is "$(dfs user show new -o json | jq .uid)" $((uid + 1))
