# shellcheck shell=bash
# Machines made of namespaces, for the scripts beside this one. Each has its own network, mounts,
# processes and host name, and its own /etc, /usr, /var/lib and /srv, which survive a power cut.
# Machine N is mN at 10.0.0.N and fd00::N, on a bridge with an MTU of 1500 and no route out.
#
# The machines run $DFS_BINARY, or install $DFS_PACKAGE if that is set. They live in the directory
# $KEPT if that is set, and otherwise end with the script.
set -eEuo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
T=${KEPT:-$(mktemp -d /var/tmp/dfs-machines.XXXXXX)}
DFS_BINARY=$(readlink -f "$DFS_BINARY")

finish() {
    local code=$? machine
    trap - ERR
    # The pid of a finished job may be somebody else's by now.
    jobs -pr | xargs -r kill 2> /dev/null || true
    if [ $code != 0 ]; then
        find "$T" -maxdepth 6 -type f -name '*log' -size +0 -not -name dpkg.log -not -path '*/usr/*' | sort | xargs -r tail -n "${LOG_LINES:-8}" | cut -c 1-300 >&2 || true
        [ -z "${DFS_TEST_LOGS:-}" ] || (cd "$T" && find . -maxdepth 6 -type f -name '*log' -exec cp --parents -t "$DFS_TEST_LOGS" {} +) || true
    fi
    for machine in "$T"/[0-9]*/ "$T/switch"; do off "$(basename "$machine")"; done
    awk -v below="$T/" 'index($2, below) == 1 {print $2}' /proc/mounts | xargs -r umount -l
    [ -n "${KEPT:-}" ] || rm -rf "$T"
}
trap finish EXIT
trap 'echo "failed with $? in line $LINENO, called from ${BASH_LINENO[*]}: $BASH_COMMAND${FUNCNAME:+ ($FUNCNAME $*)}" >&2' ERR

switch() { nsenter -t "$(cat "$T/switch/pid")" -n "$@"; }

# Runs a command on a machine: on N COMMAND
#
# Entering a mount namespace leaves a chroot, unless the root directory is set too. Commands here
# overwrite /etc and signal all processes, so each first checks where it is.
on() {
    nsenter -t "$(cat "$T/$1/pid")" -n -m -p -u --root --wd env -i HOME=/srv LANG=C.UTF-8 PATH=/usr/sbin:/usr/bin \
        ${TOKIO_WORKER_THREADS:+"TOKIO_WORKER_THREADS=$TOKIO_WORKER_THREADS"} \
        bash -euo pipefail -c ": < /run/test-machine; cd; ${*:2}"
}

# The same, for the transcript.
shown() { echo "m$1# ${*:2}" >&2; on "$@"; }

# Starts the first process of a new namespace, and notes its pid: start_init NAME SCRIPT
start_init() {
    mkdir -p "$T/$1"
    rm -f "$T/$1/ready"
    # The copies of other tests' mounts would keep those alive.
    setsid unshare -n -m -u -p -f --mount-proc --propagation private bash -ec "
        awk '\$2 ~ \"^/(var/)?tmp/\" && \$2 !~ \"^$T\" {print \$2}' /proc/mounts | tac | xargs -r -n 1 umount -lci || true
        $2
        ip link set lo up; touch $T/$1/ready
        while :; do sleep 1000 & wait; done" < /dev/null > "$T/$1/boot.log" 2>&1 &
    local parent=$!
    disown $parent
    soon test -e "$T/$1/ready"
    pgrep -P $parent > "$T/$1/pid"
}

up() {
    if [ ! -e "$T/switch/pid" ]; then
        start_init switch true
        switch ip link add br0 up mtu 1500 type bridge
    fi
    local n m is_new
    for n; do
        m=$T/$n
        is_new=$([ -e "$m" ] || echo yes)
        mkdir -p "$m"/{etc,usr,lib}/{upper,work} "$m"/{servers,srv/{mnt,disk1,disk2}}
        start_init "$n" "
            for at in /etc /usr /var/lib; do
                mount -t overlay none -o lowerdir=\$at,upperdir=$m/\${at##*/}/upper,workdir=$m/\${at##*/}/work \$at
            done
            mkdir -p /var/lib/dfs; mount --bind $m/servers /var/lib/dfs; mount --rbind $m/srv /srv
            for at in /run /var/log /var/cache; do mount -t tmpfs none \$at; done
            touch /run/test-machine
            hostname m$n"
        switch ip link delete "v$n" 2> /dev/null || true
        switch ip link add "v$n" up mtu 1500 master br0 type veth \
            peer name eth0 mtu 1500 address "02:00:00:00:00:$(printf %02x "$n")" netns "$(cat "$m/pid")"
        on "$n" "ip addr add 10.0.0.$n/24 dev eth0; ip addr add fd00::$n/64 dev eth0 nodad; ip link set eth0 up"
        [ -z "$is_new" ] || install "$n"
    done
}

install() {
    on "$1" "printf '127.0.0.1 localhost\n127.0.1.1 m$1\n' > /etc/hosts.new; : > /etc/fstab
        sed -i 's/^hosts:.*/hosts: files/' /etc/nsswitch.conf; mv /etc/hosts.new /etc/hosts"
    if [ -n "${DFS_PACKAGE:-}" ]; then
        cp "$DFS_PACKAGE" "$T/$1/srv/dfs.deb"
        shown "$1" 'dpkg --no-triggers --install dfs.deb | tail -n 1'
    else
        on "$1" "for name in bin/dfs sbin/mount.dfs sbin/mount.fuse.dfs; do ln -sf '$DFS_BINARY' /usr/\$name; done"
    fi
}

# Pulls the cable, and then the plug.
off() {
    local n pid
    for n; do
        pid=$(cat "$T/$n/pid" 2> /dev/null) || continue
        [ "$n" = switch ] || switch ip link set "v$n" down
        kill -9 "$pid"
        if [ -e "$T/$n/relay" ]; then
            kill "$(cat "$T/$n/relay")" 2> /dev/null || true
            switch ip link delete "d$n"
            rm "$T/$n/relay"
        fi
        soon test ! -e "/proc/$pid/ns/mnt"
        rm "$T/$n/pid"
    done
}

# Delays every packet from and to a machine: slow N MILLISECONDS
slow() {
    echo "$2" > "$T/$1/delay"
    if ! switch ip link show "d$1" > /dev/null 2>&1; then
        switch ip link add "b$1" up mtu 1500 master br0 type veth peer name "d$1" mtu 1500
        switch ip link set "d$1" up
        nsenter -t "$(cat "$T/switch/pid")" -n python3 "$HERE/delay.py" "$T/$1/delay" "v$1" "d$1" &
        echo $! > "$T/$1/relay"
        switch ip link set "v$1" nomaster
    fi
}

says() {
    local said
    said=$("${@:2}" 2>&1) || true
    grep -q -- "$1" <<< "$said" || { echo "${*:2} says: $said" >&2; false; }
}

# Wants a failure with that text, and prints it.
fails() {
    local said
    if said=$("${@:2}" 2>&1) || ! grep -- "$1" <<< "$said"; then echo "${*:2} says: $said" >&2; false; fi
}

is() { [ "$1" = "$2" ] || { echo "'$1' is not '$2'" >&2; false; }; }

soon() {
    local end=$((SECONDS + ${PATIENCE:-60}))
    until "$@" > /dev/null 2>&1; do
        [ $SECONDS -lt $end ] || { "$@"; return; }
        sleep .2
    done
}

# Succeeds if the status on a machine makes a filter of jq true: holds N FILTER
holds() { on "$1" dfs status -o json | jq -e "$2" > /dev/null; }

# A code of `dfs health`, as machine $ASKED sees it.
ASKED=1
raised() { soon holds "$ASKED" "any(.findings[]; .code == \"$1\")"; }
cleared() { soon holds "$ASKED" "all(.findings[]; .code != \"$1\")"; }

# Every chain has three serving members on three machines, and the cluster is healthy.
# shellcheck disable=SC2016
is_spread() {
    on "$1" dfs health detail && holds "$1" '(.storage | map({(.name): .machine}) | add) as $machine
        | all(.chains[].members; length == 3 and (map($machine[.name]) | unique | length) == 3)'
}

# Makes a healthy cluster of machines 1 to N, with one disk each: found N [OPTION]
# shellcheck disable=SC2016
found() {
    local token n
    token=$(on 1 dfs bootstrap --disk disk1 "${@:2}")
    for n in $(seq 2 "$1"); do on "$n" dfs join "$token" --disk disk1; done
    soon is_spread 1
    soon on 1 '[ $(ls /var/lib/dfs/*/node.toml | wc -l) = 3 ]'
}

leader() { on "$ASKED" dfs status -o json | jq -r '.meta.members[] | select(.state == "leader").machine[1:]'; }

now_ms() { date +%s%3N; }

# Writes numbered files and syncs each, until `unload`: load N
load() {
    rm -f "$T/$1/srv/stop"
    cp "$HERE/load.py" "$T/$1/srv"
    on "$1" python3 load.py write mnt written stop &
    LOAD=$!
    soon test -s "$T/$1/srv/written"
}

# Wants that no write has failed, and that a new mount reads all that was acknowledged.
unload() {
    touch "$T/$1/srv/stop"
    wait "$LOAD"
    on "$1" 'umount mnt; dfs mount mnt; python3 load.py check mnt written'
}
