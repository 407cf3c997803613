#!/usr/bin/env bash
# A file has had more bases than a storage node remembers capabilities for.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

dfs user add alice --to alice; dfs volume create "$M/v" --owner alice
mkdir one two; for at in one two; do dfs mount --cluster alice/cluster.toml "$L/$at"; done
head -c 1100000 /dev/urandom > model; cp model one/v/a
for n in $(seq 70); do
    echo "$n" | dd of=two/v/a conv=notrunc status=none
    dfs clone two/v/a two/v/b > /dev/null; cmp two/v/a two/v/b; rm two/v/b
done
# Now the file has its own data id among its bases.
cp one/v/a model; dfs clone one/v/a one/v/b; cp one/v/b one/v/a
is "$(getfattr --only-values -n user.dfs.shared one/v/a)" 1100000
cmp model one/v/a
