# shellcheck shell=bash
# Puts each of seven storage nodes on a machine of its own. The first three are of class ssd.
nodes=(storage-{1..7})
stop "${nodes[@]}"
for name in "${nodes[@]}"; do sed -i "/^name = /a machine = \"m${name#*-}\"" "$D/nodes/$name/node.toml"; done
start "${nodes[@]}"
machines() { dfs class list -o json | jq -e '.[0].machines == 7'; }
whole() { dfs status -o json | jq -e 'all(.chains[].members[]; .state == "serving") and all(.storage[]; .state == "up")'; }
soon machines; soon whole
dfs class assign hdd "${nodes[@]:3}"; dfs class assign ssd "${nodes[@]:0:3}"
tier() { dfs where "$1" -o json | jq -r '"\(.class // "any") \(.scheme)"'; }
is_in() { is "$(tier "$1")" "$2"; }
used() { dfs class list -o json | jq '.[0].used_bytes / 1e6 | floor'; }
uses_below() { [ "$(used)" -lt "$1" ]; }
