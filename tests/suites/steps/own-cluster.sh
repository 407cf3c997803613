#!/usr/bin/env bash
# An ordinary user runs a development cluster with the program `$DFS`. As on a desktop, everybody
# may open /dev/fuse. This needs mount and PID namespaces, which keep that, and every process and
# mount, within the test.
set -e

chmod 755 . && mount -t tmpfs -o mode=755 tmpfs . && cd "$PWD"
mknod -m 666 fuse c 10 229 && mount --bind fuse /dev/fuse
# fusermount3 needs this link, which a system that has never booted lacks.
if [ ! -e /etc/mtab ]; then
    mkdir upper work && mount -t overlay -o lowerdir=/etc,upperdir=upper,workdir=work overlay /etc
    ln -s /proc/self/mounts /etc/mtab
fi
install -m 755 "$DFS" dfs && install -d -o 65534 -g 65534 home && cd home
# shellcheck disable=SC2016 # The inner shell expands it.
setpriv --reuid 65534 --regid 65534 --clear-groups env -i ${TOKIO_WORKER_THREADS:+TOKIO_WORKER_THREADS=$TOKIO_WORKER_THREADS} HOME="$PWD" PATH="$PATH" bash -ec '
    mkdir mnt
    for round in first second; do
        ../dfs dev up mnt > /dev/null
        mkdir mnt/$round && echo $round >> mnt/file
        [ $round = first ] || { cat mnt/file; stat -c %u:%g mnt mnt/file; }
        ../dfs dev down
    done'
