# shellcheck shell=bash disable=SC2016
# The cluster of soak.sh, its services and its loads.

REPOSITORY=$T/repository
PASSPHRASE="DFS_PASSPHRASE_FILE=$T/passphrase"
PYTHON="python3 -B $HERE/soak"
GATEWAYS=(10.0.0.8:9000 10.0.0.9:9000)
declare -A MACHINE_OF=()

mount_all() {
    on 8 dfs mount mnt
    on 9 'mkdir -p one two; for at in one two; do dfs mount --cluster alice/cluster.toml $at; done'
    # The standby is degraded if it has fallen behind since the last run.
    on 10 'dfs dev up mnt --data standby || [ $? = 3 ]' > /dev/null
}

found_cluster() {
    local token n
    boot "${SERVERS[@]}"
    up 8 9 10
    token=$(on 1 dfs bootstrap --disk disk1 --count 7)
    for n in "${SERVERS[@]:1}"; do on "$n" dfs join "$token" --disk disk1 > /dev/null; done
    soon on 1 dfs health
    on 8 dfs join "$(on 1 dfs client token --admin)"
    on 9 dfs join "$(on 1 dfs client token)"
    on 1 'dfs user add alice --to alice; dfs user add teller; dfs audit settings --keep 4M --days 0'
    on 1 tar -c alice | on 9 tar -x
    mount_all
    echo 'a long passphrase' > "$T/passphrase"
    on 8 "$PASSPHRASE dfs backup init $REPOSITORY"
    on 8 'for volume in home records; do
            dfs volume create mnt/$volume --owner alice --bytes 2G
            dfs snapshot schedule mnt/$volume --keep minutely=3
            dfs tier add mnt/$volume --to any --erasure-coding --after 2m
        done
        dfs volume create mnt/bank --bytes 1G
        mkdir -p mnt/bank/accounts mnt/bank/receipts/{0..99} mnt/probe
        for account in {0..99}; do echo 1000000 > mnt/bank/accounts/$account; done
        chmod -R a+rwX mnt/bank
        dfs acl set mnt/bank user:teller=read,write,delete
        dfs feed add receipts mnt/bank/receipts'
}

# Runs a command, and again whenever it ends: supervise NAME MACHINE COMMAND
supervise() {
    MACHINE_OF[$1]=$2
    on "$2" "rm -f stop-services; (until [ -e stop-services ]; do
        $3 & echo \$! > $1.pid; wait \$! || echo \"$1 has ended with \$?\"; sleep 1; done) >> $1.log 2>&1 < /dev/null &"
}

kill_service() { on "${MACHINE_OF[$1]}" "kill -9 \$(cat $1.pid)"; }

start_services() {
    local gateway
    supervise gateway-8 8 "dfs gateway --behind-tls --listen ${GATEWAYS[0]}"
    supervise gateway-9 9 "dfs gateway --behind-tls --listen ${GATEWAYS[1]}"
    supervise payments 8 "$PAYMENTS serve --cluster /etc/dfs/cluster.toml --listen 127.0.0.1:8000"
    supervise mover 8 'dfs tier run'
    supervise feed 8 'dfs feed run receipts --files events'
    supervise backup 8 "$PASSPHRASE dfs backup create mnt --to $REPOSITORY --every 3m --keep last=2"
    supervise follower 10 "$PASSPHRASE dfs backup restore $REPOSITORY mnt --follow"
    for gateway in "${GATEWAYS[@]}"; do soon on 9 "python3 -c 'import urllib.request as r; r.urlopen(\"http://$gateway/_dfs/ready\")'"; done
    on 8 'dfs s3 token --as alice --for 12h' > "$T/9/srv/token"
    on 8 'dfs s3 token --as teller --for 12h > token'
}

stop_services() {
    local name
    for name in "${!MACHINE_OF[@]}"; do
        on "${MACHINE_OF[$name]}" "touch stop-services; pid=\$(cat $name.pid); kill \$pid || true
            while kill -0 \$pid; do sleep .2; done" 2> /dev/null
    done
}

start_loads() {
    rm -f "$T/stop"
    supervise sla 8 'dfs sla record mnt/probe --file sla.jsonl'
    on 9 "$PYTHON/slots.py run files $T/stop one/home two/home" & LOADS=($!)
    on 9 "$PYTHON/slots.py run objects $T/stop ${GATEWAYS[*]}" & LOADS+=($!)
    on 8 "$PYTHON/bank.py $T/stop $PAYMENTS" & LOADS+=($!)
}

stop_loads() {
    local load
    touch "$T/stop"
    for load in "${LOADS[@]}"; do wait "$load"; done
}

# On a new mount, which has nothing cached.
check_slots() { on "$1" "$PYTHON/slots.py check $T/9/srv $2"; }
check_all() {
    on 9 'mkdir -p anew; dfs mount --cluster alice/cluster.toml anew'
    check_slots 9 anew
    on 9 dfs umount anew
    on 8 "dfs verify mnt; $PYTHON/bank.py"
}

check_standby() {
    PATIENCE=600 soon check_slots 10 mnt
    on 8 "$PASSPHRASE dfs backup check $REPOSITORY"
    echo "the standby has every file"
}

remove_everything() {
    on 8 "! dfs feed list | grep -q receipts || { dfs feed remove receipts; dfs backup stop mnt --to $REPOSITORY; }"
    on 8 'for volume in mnt/{home,records,bank}; do
            dfs snapshot schedule $volume --off
            for name in $(dfs snapshot list $volume -o json | jq -r ".snapshots[].name"); do
                dfs snapshot remove $volume --name "$name"
            done
            dfs volume remove $volume --with-files
        done
        rm -r mnt/probe'
    soon on 1 'dfs class list -o json | jq -e ".[0].used_bytes < 1048576"'
    echo "all is removed, and $(on 1 dfs class list -o json | jq '.[0].used_bytes') bytes are in use"
}
