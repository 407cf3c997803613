#!/usr/bin/env bash
# A backup has the directory of that name and nothing that was removed.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/repository.sh"

newest() { rm -rf out; dfs backup restore "$R" out && is "$(cat out/f)" "$1"; }
dfs backup init "$R"; mkdir "$M/site"; echo old > "$M/site/f"
dfs backup create "$M/site" --to "$R" --every 1s > log 2>&1 & soon newest old
mv "$M/site" "$M/site.old"; mkdir "$M/site"; echo new > "$M/site/f"; soon newest new; kill $!; wait $!

echo private > "$M/site/mistake"; id=$(dfs backup create "$M/site" --to "$R" -o json | jq -r .id); rm "$M/site/mistake"
dfs backup prune "$R" --remove "$id"; dfs backup create "$M/site" --to "$R"
fails 'no such backup' dfs backup restore "$R" removed --backup "$id"

rm -r "$R/packs"/*; dfs backup create "$M/site" --to "$R"; newest new
truncate -s 1T "$R/config"*; fails config timeout 20 dfs backup list "$R"
