#!/bin/bash
# All features together on one cluster, with a fault every minute: soak.sh MINUTES|finish
#
# The cluster stays in $KEPT from run to run. Each run ends with a power cut of all servers, and the
# next one begins by reading everything. `finish` judges all runs, and removes the files and the cluster.
#
# Machines 1 to 7 have a disk each, 8 is a host with the services, 9 has a user's two mounts and a
# second gateway, and 10 is the standby. No fault ends a mount, or a server on 1 or 4, so that leaks show.
# shellcheck source-path=SCRIPTDIR disable=SC2016
export KEPT=${KEPT:-/var/tmp/dfs-soak}
mkdir -p "$KEPT"
. "$(dirname "$0")/machines.sh"
. "$HERE/drives.sh"
. "$HERE/soak/services.sh"
. "$HERE/soak/faults.sh"

SERVERS=(1 2 3 4 5 6 7) PATIENCE=300 DRIVE_MIB=6000
[[ ${1:-} =~ ^([0-9]+|finish)$ ]] || { echo "usage: cargo xtask long soak MINUTES|finish" >&2; exit 2; }
exec 9> "$T/lock"
flock -n 9 || { trap - EXIT; echo "another soak runs in $T" >&2; exit 1; }
rm -f "$T"/*/{pid,relay}

report() {
    # The objectives are for a cluster without a fault every minute.
    on 8 dfs sla report --file sla.jsonl || [ $? = 3 ]
    python3 "$HERE/soak/meters.py" judge "$T/meters"
}

if [ -e "$T/founded" ]; then
    restart "${SERVERS[@]}"
    up 8 9 10
    soon is_whole
    mount_all
else
    found_cluster
    touch "$T/founded" "$T/meters"
fi

if [ "$1" = finish ]; then
    check_all
    report
    remove_everything
    KEPT=
    exit
fi

start_services
check_all
start_loads
run=$(date +%s)
for _ in $(seq "$1"); do
    began=$SECONDS minute=$(wc -l < "$T/meters")
    ((minute % 10 != 5)) || soon on 8 dfs keys rotate --all
    strike "$minute"
    soon is_whole
    for load in "${LOADS[@]}"; do kill -0 "$load"; done
    sleep $((began + 60 > SECONDS ? began + 60 - SECONDS : 0))
    on 1 dfs class list -o json | python3 "$HERE/soak/meters.py" sample "$run" "$T" >> "$T/meters"
done
stop_loads
check_all
check_standby
stop_services
report
cut_power "${SERVERS[@]}"
