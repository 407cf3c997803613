# shellcheck shell=bash
# Machines whose servers and `disk1` lie on a drive of $DRIVE_MIB. Only a file system of its own
# forgets what was not synced.

boot() {
    local n
    up "$@"
    for n; do
        [ -e "$T/$n/srv/image" ] || on "$n" "truncate -s ${DRIVE_MIB}M image; mkfs.ext4 -qF -m 0 image"
        on "$n" 'mkdir -p drive; mount -o loop image drive; mkdir -p drive/{servers,data}
            mount --bind drive/servers /var/lib/dfs; mount --bind drive/data disk1'
    done
}

restart() {
    local n starts=()
    boot "$@"
    for n; do on "$n" dfs machine start > /dev/null & starts+=($!); done
    for n in "${starts[@]}"; do wait "$n"; done
}

is_detached() { [ -z "$(losetup --associated "$T/$1/srv/image")" ]; }

cut_power() {
    local n
    # EXT4_IOC_SHUTDOWN, with the flag that flushes nothing.
    local shut_down='import fcntl, os, struct; fcntl.ioctl(os.open("drive", 0), 0x8004587D, struct.pack("I", 2))'
    for n; do switch ip link set "v$n" down; done
    for n; do on "$n" "kill -STOP -1; python3 -c '$shut_down'"; done
    off "$@"
    for n; do soon is_detached "$n"; done
}

is_whole() { holds 1 'all(.chains[].members[]; .state == "serving") and all(.storage[]; .state == "up")'; }
