#!/usr/bin/env bash
# Files move between classes and to shards, and programs notice nothing.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

mkdir "$M/v"; fails '6 machines' dfs tier move "$M/v" --erasure-coding; rmdir "$M/v"
. "$SCRIPTS/lib/tiers.sh"
V=$M/v; dfs volume create "$V" --class ssd --bytes 1G; fails 'class nvme' dfs policy set "$V" --class nvme
says 'class.* ssd' dfs volume show "$V"
head -c 9000000 /dev/urandom > large; cp large "$V/large"; cp large "$V/written"; echo small > "$V/small"
is_in "$V/large" 'ssd replicas'; fails 'replicas need 3' dfs class assign hdd storage-1
is "$(dfs where "$V/large" -o json | jq -c '[.chunks[].chain.members[].name] | unique')" '["storage-1","storage-2","storage-3"]'

look() { stat -c '%i %s %b %.9X %.9Y %.9Z' "$V/large"; }
before=$(look); exec 3< "$V/large" 4>> "$V/written"
fails 'open for writing' dfs tier move "$V" --to hdd; is_in "$V/large" 'hdd replicas'; is_in "$V/written" 'ssd replicas'
exec 4>&-
dfs tier move "$V" --to any --erasure-coding; is_in "$V/large" 'any erasure-coded'; is_in "$V/small" 'any replicas'
soon uses_below 29; cmp large - <&3; exec 3<&-; is "$(look)" "$before"

read -r one two < <(dfs where "$V/large" -o json | jq -r '[.coded[0].shards[:2][].members[0].name] | join(" ")')
touch -a "$V/large"; shards=$(dfs where "$V/large" -o json | jq .data); dfs tier move "$V/large" --erasure-coding
is "$(dfs where "$V/large" -o json | jq .data)" "$shards"
cp "$V/large" "$V/copy"; is "$(getfattr --absolute-names --only-values -n user.dfs.shared "$V/copy")" 0
stop "$one" "$two"; anew cmp "$L/large" v/large
fails '0 busy, 1 failed' dfs tier move "$V/copy" --to any --erasure-coding; start "$one" "$two"; soon whole

cp large model
for file in model "$V/written"; do
    printf changed | dd of="$file" bs=1 seek=4194300 conv=notrunc status=none; truncate -s 8000000 "$file"; echo more >> "$file"
done
anew cmp "$L/model" v/written; dfs verify "$V"
dfs tier move "$V" --replicas; is_in "$V/written" 'any replicas'; anew cmp "$L/model" v/written
rm "$V"/*; soon uses_below 1
