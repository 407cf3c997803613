#!/bin/bash
# The leader's link slows down so gradually that no follower stands for election.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"

up 1 2 3
for n in 1 2 3; do slow $n 0; done
found 3
old=$(leader)
ASKED=$((old % 3 + 1))
on $ASKED dfs mount mnt
load $ASKED
for delay in 10 20 30; do slow "$old" $delay; sleep 1; done
soon holds $ASKED "any(.meta.members[]; .state == \"leader\" and .machine != \"m$old\")"
unload $ASKED
