#!/usr/bin/env bash
# Makes a plain directory, and a volume with quotas.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

mkdir "$M/plain"; dfs volume create "$M/volume" --bytes 1G; chmod 755 "$M/volume"
for id in 1001 1002 1003; do dfs quota set "$M/volume" --user $id --bytes 8M --inodes 1000; done
