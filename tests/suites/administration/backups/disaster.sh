#!/usr/bin/env bash
# A lost cluster comes back from S3.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/backup-programs.sh"
. "$SCRIPTS/lib/trees.sh"
. "$SCRIPTS/lib/repository.sh"
. "$SCRIPTS/lib/bucket.sh"

mkdir lost; dfs dev up lost --data lost.data > /dev/null; export DFS_CLUSTER=$L/lost.data/cluster.toml
trap 'dfs dev down --force --data $L/lost.data > /dev/null 2>&1 || true; finish' EXIT
dfs user add alice --to alice --uid 1500 --role engineer; dfs user add bob --to bob --uid 1501
dfs volume create lost/v --owner alice --bytes 5G; fill lost/v; chmod 755 lost/v; dfs acl set lost/v/d role:engineer=read
head -c 400M /dev/urandom > lost/v/huge
dfs backup create lost --to "$R" & first=$!; sleep 2; fails 'in use' dfs backup prune "$R"; kill -9 $first
dfs backup create lost --to "$R" & second=$!; kill -STOP $weed; sleep 5; kill -CONT $weed; wait $second
alter lost/v; dfs backup create lost --to "$R"; dfs backup prune "$R" --keep last=1; cp -a lost expected
rights() { for name in alice bob; do for path in v v/d/text v/large; do dfs acl explain "$1/$path" --as $name | head -1; done; done; }
# shellcheck disable=SC2094 # The command does not read that file.
rights "$L/lost" | sed "s|$L/lost/||g" > rights
dfs dev down --data lost.data; rm -r lost.data alice bob

export DFS_CLUSTER=$D/cluster.toml; dfs backup restore "$R" "$M"; same expected "$M"; rights "$M" | sed "s|$M/||g" | diff rights -
for name in alice bob; do dfs user credentials $name --to $name; mkdir $name.mnt; dfs mount --cluster $name/cluster.toml $name.mnt; done
cmp expected/v/d/text alice.mnt/v/d/text; fails denied md5sum bob.mnt/v/d/text; cmp expected/v/large bob.mnt/v/large
dfs backup check "$R"; dfs backup drill "$R"
