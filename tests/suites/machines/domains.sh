#!/bin/bash
# The findings of `dfs health` about machines are raised and cleared.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"

up 1 2 3
token=$(on 1 dfs bootstrap --rack a --disk disk1 --disk disk2)
on 2 dfs join "$token" --rack b --disk disk1
raised FEW_MACHINES
raised MACHINE_ESSENTIAL
fails 'let another machine take' on 1 dfs machine ok-to-stop m1
on 1 'dfs mount mnt; head -c 9M /dev/urandom > mnt/file; sync mnt/file; dfs resync pause'
on 3 dfs join "$token" --rack c --disk disk1
cleared FEW_MACHINES
cleared MACHINE_ESSENTIAL
raised CHAINS_NOT_SPREAD
on 1 dfs resync resume
cleared CHAINS_NOT_SPREAD
soon on 1 dfs machine ok-to-stop rack:a

off 3
raised MACHINE_DOWN
up 3
on 3 'sed -i /^machine/d /var/lib/dfs/*/node.toml; hostname m2; dfs machine start'
cleared MACHINE_DOWN
raised MACHINE_NAME_SHARED
on 3 'dfs machine stop; hostname m3; dfs machine start'
cleared MACHINE_NAME_SHARED
