#!/bin/bash
# With systemd as process 1, in containers: servers and a mount start now, and after a power cut.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"

# Each systemd needs control groups of its own.
GROUPS_AT=$(awk -v name="${T##*/}" '$3 == "cgroup2" || $4 ~ /name=systemd/ {print $2 "/" name}' /proc/mounts)
trap 'finish; for at in $GROUPS_AT; do find "$at" -depth -type d -delete; done' EXIT

has_booted() { pgrep --ns "$(cat "$T/$1/pid")" --nslist net -x systemd -o > "$T/$1/systemd"; }
inside() {
    nsenter -t "$(cat "$T/$1/systemd")" -a env -i HOME=/root PATH=/usr/sbin:/usr/bin bash -euo pipefail -c "${*:2}"
}
boot() {
    (
        for at in $GROUPS_AT; do mkdir -p "$at/$1-$SECONDS"; echo $BASHPID > "$at/$1-$SECONDS/cgroup.procs"; done
        on "$1" systemd-nspawn --boot --quiet --directory /srv/root --register=no --keep-unit --console=passive \
            --hostname "m$1" --bind /dev/fuse --rlimit "RLIMIT_NOFILE=$(ulimit -Hn)" > "$T/$1/systemd.log" 2>&1 || true
    ) &
    soon has_booted "$1"
    soon inside "$1" 'systemctl is-active multi-user.target'
}
ACTIVE='systemctl list-units --plain --no-legend --state=active "dfs@*" | wc -l'

mmdebstrap --quiet --variant=essential --include=adduser,systemd,systemd-sysv "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$T/root"
rm "$T/root/etc/hostname"
cp "$DFS_PACKAGE" "$T/root/dfs.deb"
DFS_PACKAGE='' up 1 2 3
for n in 1 2 3; do
    cp -a "$T/root" "$T/$n/srv/root"
    boot $n
    inside $n 'dpkg --install /dfs.deb > /dev/null; mkdir /srv/disk1 /srv/disk2; install -d -o dfs /srv/keys'
done
token=$(inside 1 dfs bootstrap --disk /srv/disk1 --disk /srv/disk2)
for n in 2 3; do inside $n dfs join "$token" --disk /srv/disk1 --disk /srv/disk2; done
soon inside 1 "dfs health && test \$($ACTIVE) = 4"
inside 1 'echo "correct horse battery staple" | dfs keys backup --automatic /srv/keys'
soon inside 1 'ls /srv/keys/*'
inside 2 'echo "/etc/dfs/cluster.toml /mnt dfs _netdev 0 0" >> /etc/fstab; systemctl daemon-reload; systemctl start mnt.mount
    echo hello > /mnt/file; sync /mnt/file'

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
