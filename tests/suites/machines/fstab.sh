#!/bin/bash
# What mount(8) and systemd ask of a mount.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"

up 1
on 1 'mkdir disk3; dfs bootstrap --disk disk1 --disk disk2 --disk disk3 > /dev/null 2>&1; dfs machine stop
    echo "/etc/dfs/cluster.toml /srv/mnt dfs _netdev,x-systemd.automount,context=\"u:r:t:s0:c1,c2\" 0 0" > /etc/fstab'
on 1 mount /srv/mnt &
mounting=$!
sleep 7
on 1 dfs machine start
wait $mounting
on 1 'mkdir mnt/shared; echo text > mnt/shared/file; mount -o remount,ro /srv/mnt'
fails 'Read-only' on 1 touch mnt/other
on 1 ': > /etc/fstab; mount -o remount,rw /srv/mnt; touch mnt/other'

on 1 'mkdir second; dfs user add ann --uid 2000 --to ann; chown -R 2000 mnt/shared
    dfs token issue mnt/shared --as ann --permissions read --for 1h > token
    echo "/srv/ann/cluster.toml /srv/second dfs token=/srv/token 0 0" > /etc/fstab; mount /srv/second'
is "$(on 1 'ls second; umount second')" file

fails '"colour" is not known' on 1 mount -t dfs -o colour /etc/dfs/cluster.toml second
on 1 'mount -s -t dfs -o colour /etc/dfs/cluster.toml second; umount second'

root_of_namespace=$(nsenter -t $$ -m stat -c %d:%i /)
if [ "$root_of_namespace" != "$(stat -c %d:%i /)" ]; then
    echo "SKIPPED: mount -N, which leaves a chroot"
else
    on 1 'unshare -m sleep 100 & sleep .3; mount -N $! -t dfs /etc/dfs/cluster.toml /srv/second
        test -e /proc/$!/root/srv/second/other; test ! -e second/other; umount -N $! /srv/second; kill $!'
fi

on 1 'mkdir -m 755 user; cp -r /etc/dfs/{cluster.toml,credentials} user; cp -L /usr/bin/dfs user; mkdir user/mnt
    chown -R nobody user; : > /etc/fuse.conf; mknod -m 666 /run/fuse c 10 229; mount --bind /run/fuse /dev/fuse'
fails user_allow_other on 1 'HOME=/srv/user setpriv --reuid nobody --regid nogroup --clear-groups \
    user/dfs mount --cluster user/cluster.toml -o allow_other user/mnt'

# The kernel sends a request into the pipe, and lets only this process group pass until it is answered.
if grep -qw autofs /proc/filesystems; then
    on 1 'mkfifo pipe; setsid -w bash -ec "exec 5<> pipe
        mount -t autofs -o fd=5,minproto=5,maxproto=5,direct none second
        timeout --foreground 20 mount -t dfs /etc/dfs/cluster.toml second; test -e second/other"'
fi

on 1 dfs machine stop
fails 'has not answered within 2 s' on 1 mount -t dfs -o wait=2s /etc/dfs/cluster.toml "$(on 1 mktemp -dp /srv)"
