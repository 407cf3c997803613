# shellcheck shell=bash
# `suite NAME` runs a file of tests/suites/s3. Its users alice, bob and carol have keys in
# `USER.json`, and `mount_as USER` mounts at `USER`.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/gateways.sh"
dfs user add carol > /dev/null; dfs s3 key add carol -o json > carol.json
dfs s3 limit set unlimited > /dev/null
mount_as() { dfs user credentials "$1" --to "$1.id" > /dev/null; mkdir "$1"; dfs mount --cluster "$1.id/cluster.toml" "$1"; }
suite() { "$(dirname "$(command -v s3cmd)")/python" -B -u "$SCRIPTS/../s3/$1.py"; }
