# shellcheck shell=bash
# The users and mounts that the scripts in acknowledged/ start with.
dfs group add lab --gid 3000; dfs user add alice --to alice.id --group lab; dfs user add bob --to bob.id
for name in home project; do dfs volume create "$M/$name" --bytes 100M --owner alice; done
mkdir alice; dfs mount -f --cluster alice.id/cluster.toml alice 2> alice.log &
# shellcheck disable=SC2034 # The calling script uses it.
daemon=$!; soon test -d alice/home
