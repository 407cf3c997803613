#!/bin/bash
# Measures the longest wait of three writers, one on each machine, while servers are killed one after
# another: kills.sh ROUNDS. Servers and mounts share addresses, and so the kernel's limit on ICMP.
# A fourth writer on the local disk shows when the machine itself stalls.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"

all_write() { is "$(tail -n 30 "$T/waits" | cut -d ' ' -f 1 | sort -u | xargs)" '1 2 3' && [ "$(find "$T/waits" -newermt '-0.1 seconds')" ]; }

# kill_one ROLE MACHINE
kill_one() {
    local files=("$T/$2/servers/$1"-*/node.toml)
    sleep .3
    truncate -s 0 "$T/waits" "$T/local-waits"
    on "$2" kill -9 "$(cat "${files[0]%/*}.pid")"
    sleep 1
    # A writer that still waits has printed nothing yet.
    soon all_write
    cut -d ' ' -f 2 "$T/waits" | sort -n | tail -n 1 >> "$T/longest-$1"
    cut -d ' ' -f 2 "$T/local-waits" | sort -n | tail -n 1 >> "$T/longest-$1-local"
    on "$2" dfs machine start > /dev/null
    soon on 1 dfs health
}

up 1 2 3
found 3
for n in 1 2 3; do
    cp "$HERE/waits.py" "$T/$n/srv"
    on $n dfs mount mnt
    on $n python3 waits.py mnt/$n stop >> "$T/waits" &
    writers+=($!)
done
python3 "$HERE/waits.py" "$T/local" "$T/1/srv/stop" >> "$T/local-waits" &
sleep 2
for round in $(seq "$1"); do kill_one storage $((round % 3 + 1)); done
for round in $(seq "$1"); do kill_one keys $((round % 3 + 1)); done
for round in $(seq "$1"); do kill_one meta "$(leader)"; done
touch "$T"/{1,2,3}/srv/stop
for writer in "${writers[@]}"; do wait "$writer"; done
for role in {storage,keys,meta}{,-local}; do
    jq -sr --arg role "$role" '"\($role): median \(sort[length / 2 | floor]) ms, maximum \(max) ms, of \(.)"' "$T/longest-$role"
done
