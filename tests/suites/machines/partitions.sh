#!/bin/bash
# Links fail in part, so that every server still answers somebody.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"
ASKED=9

# Drops what a machine receives: deafen N MATCH
deafen() { on "$1" "nft 'add table inet t; add chain inet t in { type filter hook input priority 0; }; add rule inet t in $2 drop'"; }
mend() { for n in 1 2 3; do on $n nft flush ruleset; done; soon on 9 dfs health; }

followers() { on 9 dfs status -o json | jq -r "$1"'[] | select(.state == "follower").machine[1:]' | xargs; }

# The leader of a group, and so its machine, is needed while its followers are apart.
part_followers() {
    local one other
    read -r one other < <(followers "$1")
    deafen "$one" "ip saddr 10.0.0.$other udp sport $2"
    echo $((6 - one - other))
}

up 1 2 3 4 9
found 3
on 9 "dfs join $(on 1 dfs client token); dfs mount mnt"
load 9

needed=("$(part_followers .meta.members 7100)" "$(part_followers .keys 7300)")
raised LINK_SLOW
raised KEY_SERVER_DOWN
for n in "${needed[@]}"; do fails 'repair the network' on 9 dfs machine ok-to-stop "m$n"; done
mend

# A firewall passes only the servers, which call each other from their own ports.
deafen 1 'udp dport 7200 udp sport != 7100-7300'
raised NODE_UNHEARD
on 9 timeout 20 dd if=/dev/zero of=mnt/barred bs=1M count=4 conv=fsync status=none
mend

# The old leader never hears of its successor.
old=$(leader)
for n in 1 2 3; do
    if [ $n = "$old" ]; then deafen $n 'udp sport 7100'; else deafen $n "ip saddr 10.0.0.$old udp sport 7100"; fi
done
raised META_DOWN
on 9 timeout 20 dd if=/dev/zero of=mnt/parted count=1 conv=fsync status=none
mend

# The same happens to a leader that is replaced while it runs.
old=$(leader)
on 4 dfs join "$(on $((old % 3 + 1)) dfs machine replace "m$old")" --disk disk1
on 9 timeout 20 dd if=/dev/zero of=mnt/replaced count=1 conv=fsync status=none
unload 9
