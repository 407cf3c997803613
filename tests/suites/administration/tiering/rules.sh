#!/usr/bin/env bash
# A mover carries out rules, and health says when it cannot.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/tiers.sh"
. "$SCRIPTS/lib/codes.sh"

mkdir "$M/records"; dfs policy set "$M/records" --class ssd; mkdir "$M/records/kept"
for name in new old older kept/older; do write "records/$name" 3000000; done
touch -d '40 days ago' "$M/records/old"; touch -d '400 days ago' "$M/records/older" "$M/records/kept/older"
dfs tier add "$M/records" --to hdd --after 30d; dfs tier add "$M/records" --to any --erasure-coding --after 365d
dfs tier add "$M/records/kept" --to ssd --after 1d; dfs tier limit 1MiB; says /records/kept dfs tier list
raised TIERING_STALLED

began=$SECONDS; dfs tier run & cleared TIERING_STALLED
soon is_in "$M/records/old" 'hdd replicas'; soon is_in "$M/records/older" 'any erasure-coded'; [ $((SECONDS - began)) -ge 4 ]
is_in "$M/records/new" 'ssd replicas'; is_in "$M/records/kept/older" 'ssd replicas'
soon says '2 of 4 files' dfs tier status
says 'set-policy.*class ssd' dfs audit search; says 'set-class.*storage-1: ssd' dfs audit search
is "$(dfs status | grep -c '^1000[0-9][0-9][0-9] ' || true)" 0

# A head that is away may have writes at ONE, which a move would leave behind.
mkdir "$M/lone"; dfs policy set "$M/lone" --class ssd --write one; write lone/file 3000000
head=$(dfs where "$M/lone/file" -o json | jq -r '.chunks[0].chain.members[0].name')
stop "$head"; raised CHAIN_DEGRADED; fails 'writes at ONE' dfs tier move "$M/lone" --to hdd
says '^1000[0-9][0-9][0-9] ' dfs status
start "$head"; soon whole; soon dfs tier move "$M/lone" --to hdd; rm -r "$M/lone"

write records/interrupted 9000000
fails stopped timeout -s INT 5 dfs tier move "$M/records/interrupted" --to hdd --limit 1MiB
dfs tier move "$M/records/interrupted" --to hdd
fails 'class release' dfs class assign hdd storage-1; fails 'rules move' dfs class release ssd
dfs tier remove "$M/records/kept"; dfs class release ssd; dfs class assign hdd storage-{1..3}; is_in "$M/records/new" 'any replicas'

rename() { stop "$1"; sed -i "s/^machine = .*/machine = \"$2\"/" "$D/nodes/$1/node.toml"; start "$1"; }
rename storage-6 m5; rename storage-7 m5; raised CLASS_SHORT; says 'needs 6 machines' dfs health
rename storage-7 m7; cleared CLASS_SHORT
