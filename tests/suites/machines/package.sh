#!/bin/bash
# $DFS_PACKAGE passes the checks of Debian and systemd. It, and $DFS_IMAGE, run a cluster.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"

lintian --fail-on error --no-cfg "$DFS_PACKAGE"
up 1
on 1 'systemd-analyze verify --man=no dfs@storage-1.service dfs.target
    systemd-analyze security --offline=true --threshold=29 /usr/lib/systemd/system/dfs@.service | tail -n 1'

# Runs a script with nothing but the files below a directory of the machine: within ROOT SCRIPT
within() {
    echo "$2" > "$T/1/srv/$1/script"
    on 1 "mount --bind $1 $1; mount -t proc none $1/proc; mount --rbind /dev $1/dev; mount --rbind /sys $1/sys
        chroot $1 bash -e /script"
}
FIRST_FILE='mkdir -p /srv/1 /srv/2 /srv/3; dfs bootstrap --disk /srv/1 --disk /srv/2 --disk /srv/3 > /dev/null
    dfs mount /mnt; echo hello > /mnt/file; sync /mnt/file; dfs umount /mnt'

mmdebstrap --quiet --variant=apt --include=adduser,mount "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$T/1/srv/fresh"
cp "$DFS_PACKAGE" "$T/1/srv/fresh/dfs.deb"
within fresh "dpkg --install /dfs.deb; $FIRST_FILE
    test \$(stat -c %U /srv/1/storage-1) = dfs
    dpkg --purge dfs; test ! -e /usr/bin/dfs; dpkg --install /dfs.deb; dfs machine start
    mount -t dfs -o _netdev /etc/dfs/cluster.toml /mnt; grep hello /mnt/file; umount /mnt; dfs machine stop"

umoci unpack --image "$DFS_IMAGE:$(umoci ls --layout "$DFS_IMAGE")" "$T/1/srv/image"
within image/rootfs "$FIRST_FILE; dfs health"
