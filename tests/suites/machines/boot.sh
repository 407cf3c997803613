#!/bin/bash
# With systemd as process 1, in containers: servers and a mount start now, and after a power cut.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"
. "$HERE/systemd.sh"

found_with_systemd "$DFS_PACKAGE"
inside 1 'echo "correct horse battery staple" | dfs keys backup --automatic /srv/keys'
soon inside 1 'ls /srv/keys/*'
mount_by_fstab 2
inside 2 'echo hello > /mnt/file; sync /mnt/file'

# The mount waits for the machines that boot later.
off 1 2 3
DFS_PACKAGE='' up 1 2 3
boot 2 &
sleep 10
boot 1
boot 3
soon inside 2 'grep hello /mnt/file'
for n in 1 2 3; do soon inside $n "dfs health && test \$($ACTIVE) = 4"; done

# A server that crashes is started again.
inside 3 'systemctl kill --signal KILL dfs@storage-5'
soon inside 3 'systemctl show --property NRestarts dfs@storage-5 | grep =1 && dfs health'

inside 3 "dpkg --remove dfs > /dev/null; test \$($ACTIVE) = 0; dpkg --install /dfs.deb > /dev/null"
soon inside 3 "dfs health && test \$($ACTIVE) = 4"
inside 2 'systemctl poweroff'
PATIENCE=20 soon test ! -e "/proc/$(cat "$T/2/systemd")"
echo "all units have stopped in time"
