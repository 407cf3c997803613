# shellcheck shell=bash disable=SC2016
# Containers with systemd as process 1, one on each of machines 1 to 3.

# Each systemd needs control groups of its own.
GROUPS_AT=$(awk -v name="${T##*/}" '$3 == "cgroup2" || $4 ~ /name=systemd/ {print $2 "/" name}' /proc/mounts)
trap 'finish; for at in $GROUPS_AT; do find "$at" -depth -type d -delete; done' EXIT

has_booted() { pgrep --ns "$(cat "$T/$1/pid")" --nslist net -x systemd -o > "$T/$1/systemd"; }
inside() {
    nsenter -t "$(cat "$T/$1/systemd")" -a --root --wd env -i HOME=/root PATH=/usr/sbin:/usr/bin \
        bash -euo pipefail -c "${*:2}"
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

# Installs a package on them, and makes a healthy cluster with two disks each: found_with_systemd PACKAGE
found_with_systemd() {
    local n token
    mmdebstrap --quiet --variant=apt --include=adduser,python3,systemd,systemd-sysv "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$T/root"
    rm "$T/root/etc/hostname"
    cp "$1" "$T/root/dfs.deb"
    DFS_PACKAGE='' up 1 2 3
    for n in 1 2 3; do
        cp -a "$T/root" "$T/$n/srv/root"
        boot $n
        inside $n 'dpkg --install /dfs.deb > /dev/null; mkdir /srv/disk1 /srv/disk2; install -d -o dfs /srv/keys'
    done
    token=$(inside 1 dfs bootstrap --disk /srv/disk1 --disk /srv/disk2)
    for n in 2 3; do inside $n dfs join "$token" --disk /srv/disk1 --disk /srv/disk2; done
    soon inside 1 "dfs health && test \$($ACTIVE) = 4"
}

mount_by_fstab() {
    inside "$1" 'echo "/etc/dfs/cluster.toml /mnt dfs _netdev 0 0" >> /etc/fstab; systemctl daemon-reload; systemctl start mnt.mount'
}
