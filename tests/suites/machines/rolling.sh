#!/bin/bash
# Under systemd and under load, apt takes a cluster that aee6836f has filled with all its features
# to $DFS_PACKAGE, back, and forward again. $DFS_RELEASE is the program of aee6836f.
#
# Machine 2 has a mount in fstab. Machine 4 has no systemd, and mounts as a host and as a user.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"
. "$HERE/systemd.sh"

RELEASES=$HERE/../../releases PATIENCE=300
LISTS=('user list' 'service list' 'host list' 'role list' 'group list' 'quota list mnt/project'
    'acl get mnt/project/plan' 'trash list mnt/project' 'token list' 'policy floor' 'audit settings' 'keys list')

# The program, units and maintainer scripts of the release, with the documents of today.
pack_old() {
    dpkg-deb --raw-extract "$DFS_PACKAGE" "$T/old"
    git -C "$HERE/../../.." -c 'safe.directory=*' archive aee6836f packaging | tar -xC "$T"
    strip -o "$T/old/usr/bin/dfs" "$DFS_RELEASE"
    rm -f "$T"/old/DEBIAN/md5sums "$T"/old/usr/lib/systemd/system/*
    cp "$T"/packaging/dfs{@.service,-gateway.service,-upgrade.service,.target} "$T/old/usr/lib/systemd/system"
    cp "$T"/packaging/debian/* "$T/old/DEBIAN"
    sed -i "s/^Installed-Size:.*/Installed-Size: $(du -sk "$T/old" | cut -f 1)/" "$T/old/DEBIAN/control"
    dpkg-deb -Znone --build "$T/old" "$T/old.deb" > /dev/null
}

# With the tools of the tests, which the scripts of the release need.
host() { on 4 "PATH=/srv/bin:/usr/bin:$PATH; $*"; }

runs_the_installed_program() {
    "$1" "$2" 'pids=$(pidof dfs); for pid in $pids; do test /proc/$pid/exe -ef /usr/bin/dfs; done'
}

# install_on PACKAGE MACHINE...
install_on() {
    local n
    for n in "${@:2}"; do
        cp "$T/$1.deb" "$T/$n/srv/root/dfs.deb"
        inside "$n" 'apt-get install --yes --no-install-recommends /dfs.deb > /dev/null'
    done
    for n in "${@:2}"; do
        soon inside "$n" 'test "$(systemctl show --value --property ActiveState dfs-upgrade)" = inactive'
        inside "$n" "test \$(sha256sum < /usr/bin/dfs | head -c 64) = $(program_of "$1")"
        runs_the_installed_program inside "$n"
    done
    soon inside 1 dfs health
}

program_of() { dpkg-deb --fsys-tarfile "$T/$1.deb" | tar -xO ./usr/bin/dfs | sha256sum | head -c 64; }

install_on_host() {
    cp "$T/$1.deb" "$T/4/srv/dfs.deb"
    on 4 'dpkg --no-triggers --install dfs.deb > /dev/null; dfs upgrade restart'
    soon runs_the_installed_program on 4
}

describe() {
    host 'cd mnt; find files project archive -printf "%p %i %M %U:%G %n %s %T@ %C@ %l\n" | sort
        getfattr --dump --recursive --no-dereference --match - files project archive
        find files project archive archive/.snapshots/*/ -type f -print0 | sort -z | xargs -0 sha256sum'
}

lists() { for list in "${LISTS[@]}"; do host "dfs $list -o json"; done | jq -s; }

is_unchanged() {
    local load
    describe | diff -a "$T/described" -
    lists > "$T/lists.now"
    jq -e --slurpfile before "$T/lists" 'contains($before[0])' "$T/lists.now" > /dev/null || diff "$T/lists" "$T/lists.now"
    for load in "${LOADS[@]}"; do kill -0 "$load"; done
    echo "after $SECONDS s, $1"
}

pack_old
cp "$DFS_PACKAGE" "$T/new.deb"
found_with_systemd "$T/old.deb"
DFS_PACKAGE=$T/old.deb up 4
on 4 dfs join "$(inside 1 dfs client token --admin)"
on 4 'mkdir -p bin data/nodes/keys-1 alice; ln -s /usr/bin/env bin/inside; dfs mount mnt'
# That release adds users only on a key server's machine.
host "unshare --mount bash -ec 'for at in /etc/dfs /var/lib/dfs; do mount --bind $T/1/srv/root\$at \$at; done
    $RELEASES/fill.sh; $RELEASES/features/aee6836f.sh fill'" > /dev/null
host 'dfs mount --cluster kept/alice/cluster.toml alice
    mkdir mnt/by-{fstab,host}; dfs volume create mnt/by-alice --owner alice'
mount_by_fstab 2
describe > "$T/described"
lists > "$T/lists"

cp "$HERE/load.py" "$T/2/srv/root"
inside 2 python3 /load.py write /mnt/by-fstab /by-fstab /stop & LOADS=($!)
on 4 python3 "$HERE/load.py" write mnt/by-host by-host stop & LOADS+=($!)
on 4 python3 "$HERE/load.py" write alice/by-alice by-alice stop & LOADS+=($!)

install_on new 1
# Replicas move while their chains have members of both releases.
for node in storage-1 storage-3; do inside 1 "timeout 300 dfs node drain $node --wait; dfs node undrain $node"; done
is_unchanged "one machine is upgraded, and two nodes were drained"
fails 'protocol' inside 1 dfs upgrade finalize
install_on new 2 3
install_on_host new
is_unchanged "all are upgraded"
install_on old 1 2 3
install_on_host old
is_unchanged "all have gone back"
install_on_host new
install_on new 1 2 3
soon on 4 dfs upgrade finalize
is_unchanged "the upgrade is finalized"

touch "$T/2/srv/root/stop" "$T/4/srv/stop"
for load in "${LOADS[@]}"; do wait "$load"; done
cp "$T/2/srv/root/by-fstab" "$T/4/srv"
host "dfs umount mnt; dfs mount mnt
    for by in by-{fstab,host,alice}; do python3 $HERE/load.py check mnt/\$by \$by; done
    dfs verify mnt; dfs chain verify --deep"
host "$RELEASES/features/aee6836f.sh check" > /dev/null
host 'dfs trash restore mnt/project/removed; grep -x removed mnt/project/removed; grep -x plan alice/project/plan
    mkdir bob site; dfs mount --cluster kept/bob/cluster.toml bob'
fails 'denied\|No such' host cat bob/project/plan
echo "snapshots, clones, backups, the feed, objects and the trash of aee6836f work"
