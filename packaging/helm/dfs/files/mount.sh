#!/bin/bash
# Serves the node's mount. The arguments are options of `dfs mount`.
set -euo pipefail
point=/var/lib/dfs-csi/mount

# The mount shows every volume, so only root may reach it on the node.
chmod 700 /var/lib/dfs-csi
while grep -qF " $point fuse.dfs " /proc/mounts; do dfs umount --force $point; done
mkdir -p $point

# This pod keeps its image through upgrades, and the cluster may refuse that program by now. The
# driver's pod leaves the current one here.
program=/var/lib/dfs-csi/dfs
$program version > /dev/null 2>&1 || program=dfs
exec $program mount --foreground --cluster /etc/dfs/cluster.toml "$@" $point
