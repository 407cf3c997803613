#!/bin/bash
# Draws operations, mistakes and faults: operator.sh SEED STEPS. After each, health must be no better
# than the truth within 15 s, and its remedies must lead back to ok. Machine 9 mounts and asks.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"
RANDOM=$1 ASKED=9 MEMBERS=(1 2 3) NEXT=10 PROBES=0

new() {
    mkdir -p "$T/$1/srv/disk1"
    mount -t tmpfs -o size=1G,mode=755 none "$T/$1/srv/disk1"
    up "$1"
    install "$1"
}

scrap() {
    off "$1"
    umount -l "$T/$1/srv/disk1"
    rm -rf "${T:?}/$1"
    mapfile -t MEMBERS < <(printf '%s\n' "${MEMBERS[@]}" | grep -vx "$1")
}

is_on() { [ -e "$T/$1/pid" ]; }
has_keys() { compgen -G "$T/$1/servers/keys-*/node.toml" > /dev/null; }

admin() {
    local n
    for n in "${MEMBERS[@]}"; do
        if [ "$n" != "$VICTIM" ] && is_on "$n" && has_keys "$n"; then echo "$n"; return; fi
    done
}

# Kills a command at a random moment, every other time, and then runs it to its end.
roughly() {
    local time=$((RANDOM % 2)).$((RANDOM % 99 + 1))
    if ((RANDOM % 2)); then on "$1" timeout --foreground -s KILL "$time" "${@:2}" || true; fi
    on "$@"
}

join() {
    new $NEXT
    roughly $NEXT dfs join "$1" --disk disk1
    MEMBERS+=("$NEXT")
    NEXT=$((NEXT + 1))
}

is_forgotten() { holds 9 "all(.storage[]; .machine != \"m$1\")"; }

# The command prints a token. The one of a second run must not work afterwards.
replace() {
    local spare
    spare=$(on "$(admin)" "$1")
    join "$(on "$(admin)" "$1")"
    fails 'has taken the place' on 9 dfs join "$spare" /srv/late --name late
    PATIENCE=180 soon is_forgotten "$VICTIM"
    scrap "$VICTIM"
}

# Whether a file on most chains can be written, synced and read within five seconds.
works() {
    local done=done-$((PROBES += 1))
    on 9 "for n in {1..12}; do (dd if=sample of=mnt/$done-\$n bs=1M conv=fsync status=none
        dd if=mnt/$done-\$n bs=1M iflag=direct status=none | cmp - sample; rm mnt/$done-\$n) & all+=(\$!); done
        for one in \${all[@]}; do wait \$one; done; touch $done" 2> /dev/null &
    PATIENCE=5 soon test -e "$T/9/srv/$done"
}

# The worst that is certain: `degraded` while a server is down, `failed` while calls fail.
judge() {
    local began=$SECONDS truth said
    while :; do
        if works; then truth=$1; else truth=failed; fi
        said=$(on 9 dfs health | head -n 1) || true
        case $truth/$said in
        ok/?* | degraded/degraded | */failed) echo "  the truth is $truth, and health says $said"; return ;;
        esac
        ((SECONDS - began < 15)) || { echo "health says $said, and the truth is $truth"; false; }
    done
}

start() { is_on "$1" || up "$1"; roughly "$1" dfs machine start; }

remove_fillers() { rm -f "$T"/*/srv/disk1/filler; on 9 rm -f mnt/filler; }

# Does what the first finding says, until health is ok.
heal() {
    local end=$((SECONDS + 180)) health remedy n
    until health=$(on 9 dfs health -o json); do
        ((SECONDS < end)) || { echo "$health"; false; }
        remedy=$(jq -r '.findings[0].remedy' <<< "$health")
        n=$(grep -oP 'dfs machine replace m\K[0-9]+' <<< "$remedy") || true
        case $remedy in
        *"is lost: dfs machine replace m$LOST") replace "${remedy##*: }"; LOST=none ;;
        *'dfs machine start'*'dfs machine replace m'*) start "$n" ;;
        'start metadata servers'*) for n in "${MEMBERS[@]}"; do [ "$n" = "$LOST" ] || start "$n"; done ;;
        'remove files'*) remove_fillers ;;
        'repair that link'*) if is_on "$VICTIM"; then slow "$VICTIM" 0; fi ;;
        esac
        sleep .3
    done
}

step() {
    case $1 in
    add)
        if ((${#MEMBERS[@]} < 5)); then join "$(on "$(admin)" dfs machine add)"; fi
        judge ok ;;
    replace) replace "dfs machine replace m$VICTIM"; judge ok ;;
    remove)
        if has_keys "$VICTIM"; then
            fails 'must take over' on "$(admin)" dfs machine remove "m$VICTIM"
        else
            roughly "$(admin)" dfs machine drain "m$VICTIM" --wait
            on "$(admin)" dfs machine remove "m$VICTIM" --wait
            scrap "$VICTIM"
        fi
        judge ok ;;
    upgrade)
        on "$VICTIM" "cp $DFS_BINARY /usr/bin/dfs.new; mv /usr/bin/dfs.new /usr/bin/dfs"
        roughly "$VICTIM" dfs upgrade restart
        soon on 9 dfs health
        judge ok ;;
    kill)
        local files=("$T/$VICTIM"/servers/*/node.toml)
        local file=${files[RANDOM % ${#files[@]}]}
        # A command that was killed may have left no pid file.
        on "$VICTIM" "kill -9 \$(grep -lsxz '/var/lib/dfs/$(basename "${file%/*}")/node[.]toml' /proc/[0-9]*/cmdline | cut -d/ -f3)"
        judge degraded ;;
    power) off "$VICTIM"; judge degraded ;;
    lose) off "$VICTIM"; LOST=$VICTIM; judge degraded ;;
    outage) off "$VICTIM" "$(admin)"; judge degraded ;;
    fill)
        fallocate -l "$(df --output=avail -B1 "$T/$VICTIM/srv/disk1" | tail -n 1 | awk '{print $1 - 4194304}')" "$T/$VICTIM/srv/disk1/filler"
        # The store has room of its own.
        on 9 dd if=/dev/zero of=mnt/filler bs=1M count=200 conv=fsync status=none || true
        judge ok ;;
    slow) slow "$VICTIM" $((RANDOM % 100 + 20)); sleep 2; judge ok; slow "$VICTIM" 0 ;;
    esac
}

for n in 1 2 3; do new $n; done
up 9
found 3
on 9 "dfs join $(on 1 dfs client token); dfs mount mnt; head -c 64K /dev/urandom > sample; for n in {1..20}; do cp sample mnt/kept-\$n; done; sync mnt/*"
KINDS=(add replace remove upgrade kill power lose outage fill slow) LOST=none
for number in $(seq "$2"); do
    # The number of remedies depends on timing, and must not change the later steps.
    RANDOM=$((16#$(md5sum <<< "$1 $number" | head -c 7)))
    VICTIM=${MEMBERS[RANDOM % ${#MEMBERS[@]}]} kind=${KINDS[RANDOM % ${#KINDS[@]}]}
    echo "step $number after $SECONDS s: $kind m$VICTIM"
    step "$kind"
    heal
    remove_fillers
    PATIENCE=15 soon works
done
on 9 'dfs umount mnt; dfs mount mnt; for n in {1..20}; do cmp sample mnt/kept-$n; done'
