#!/usr/bin/env bash
# Exports two mounts through two Sambas and two Ganeshas, with the recipes in packaging/exports, and
# checks them with real clients while a storage node is killed.
#
# Needs root, dfs on PATH, and a development cluster: its file in $DFS_CLUSTER, a mount in $M and its
# data in $D. Logs go to $L. $CHECKS selects among writes, renames, locks and listings (default: all).
# Debian packages: nfs-ganesha nfs-ganesha-vfs samba libnfs13 iproute2. From PyPI: smbprotocol, for
# the interpreter in $PYTHON (default: python3).
set -euo pipefail
: "${DFS_CLUSTER:?}" "${M:?}" "${D:?}" "${L:?}"

# Not below $L: an ordinary user must reach the mounts, and Samba's sockets need short paths.
WORK=$(mktemp -d /tmp/dfs-exports.XXXXXX)
chmod 755 "$WORK"
SHARED=$(mktemp -d "$M/exports.XXXXXX")
export WORK SHARED

finish() {
    local status=$?
    set +e
    for checker in $(jobs -rp); do
        kill "$checker"
        wait "$checker"
    done
    for mount in "$WORK"/{a,b}/mount; do
        if findmnt --mountpoint "$mount" > /dev/null && ! dfs umount "$mount"; then
            umount -l "$mount"
            status=1
        fi
    done
    if [[ -e $WORK/killed ]]; then
        dfs dev start storage-2 --data "$D" || status=1
    fi
    rm -rf --one-file-system "$WORK" "$SHARED"
    exit "$status"
}
trap finish EXIT
trap 'exit 1' INT TERM

for side in a b; do
    mkdir -p "$WORK/$side/mount"
    dfs mount --log-file "$L/mount-$side.log" "$WORK/$side/mount"
done

# Servers and clients get a network of their own. The wait is one that a signal can interrupt.
unshare --net "${PYTHON:-python3}" -B "$(dirname "$0")/check.py" &
wait $!
