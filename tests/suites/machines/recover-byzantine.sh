#!/bin/bash
# Two of four machines in Byzantine mode are lost.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"
ASKED=3

up 1 2 3 4 5 6
found 4 --byzantine
on 3 'dfs mount mnt; dfs policy set mnt --write all; for n in {1..20}; do seq $n 9999 > mnt/$n; done; sync mnt/*; dfs umount mnt'
off 1 2
PATIENCE=15 soon says '^failed' on 3 dfs health
says 'replace meta-4 too' on 3 dfs recover --dry-run
# Files of which only m4 has a copy cannot be read yet.
shown 3 dfs recover --yes || is $? 3
token=$(on 3 dfs machine add --count 3)
shown 4 dfs join "$token" --no-disk
for n in 5 6; do shown $n dfs join "$token" --disk disk1; done
PATIENCE=120 soon is_spread 3
off 3
on 5 'dfs mount mnt; for n in {1..20}; do cmp <(seq $n 9999) mnt/$n; done; echo new > mnt/new; sync mnt/new'
