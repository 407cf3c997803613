#!/usr/bin/env bash
# Key servers move are replaced and cannot go back in time.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

echo one > "$M/one"
stop keys-1; cp -a "$D/nodes/keys-1" old; start keys-1; soon dfs keys status

# The status does not call a server well that cannot vote.
stop keys-1 keys-2 keys-3; touch "$(find "$D/nodes/keys-3" -type d -name snapshots)/../joining"; start keys-3
soon says 'cannot vote' dfs keys status; start keys-1 keys-2; soon dfs keys status

# One is put back, and another has missed the rotation: together they must not serve.
stop keys-2; dfs keys rotate / --wait; echo two > "$M/two"
stop keys-1 keys-3; rm -r "$D/nodes/keys-1"; mv old "$D/nodes/keys-1"; start keys-1 keys-2
raised 'lack changes that the group has made'
start keys-3; soon dfs health; is "$(anew cat one two | xargs)" 'one two'

name=$(dfs status -o json | jq -r '[.keys[] | select(.state == "follower")][0].name')
home=$D/nodes/$name; token=$(dfs client token)
stop "$name"; address=127.0.0.1:$(port); sed -i "s/^listen = .*/listen = \"$address\"/" "$home/node.toml"; serve "$home"
raised "$name runs outside its group"
dfs keys move "$name" "$address"; soon dfs health; says "$name  *follower  *$address" dfs status
dfs join "$token" joined; grep "$address" joined/cluster.toml

fails 'runs and answers' dfs keys replace "$D" "$name" "$address"
kill -9 %1; address=127.0.0.1:$(port); soon dfs keys replace "$D" "$name" "$address"
mv "$D/replaced/$name-1" "$name"; sed -i "s/^listen = .*/listen = \"127.0.0.1:$(port)\"/" "$name/node.toml"
serve "$L/$name"; serve "$home"; soon dfs health
# shellcheck disable=SC2046 # Split into words on purpose.
stop $(dfs status -o json | jq -r "[.keys[] | select(.name != \"$name\")][0].name")
dfs keys rotate / --wait; is "$(anew cat one two | xargs)" 'one two'
says "$name" dfs risk --live; lacks PANICKED
