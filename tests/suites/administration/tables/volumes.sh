#!/usr/bin/env bash
# The keys of a removed volume go with its last file, and stay gone after a restart.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

echo top > "$M/file"
keys() { dfs keys list -o json | jq length; }
has_keys() { is "$(keys)" "$1"; }
before=$(keys)
for name in gone-{1..20} open kept; do
    mkdir "$M/$name"; dfs volume create "$M/$name" > /dev/null
    seq 30000 | dd of="$M/$name/file" conv=fsync status=none
done
has_keys $((before + 22))
is "$(dfs volume list --search gone-1 -o json | jq length)" 11

mkdir second; dfs mount second
exec 3< second/open/file
rm -r "$M"/gone-* "$M/open"
PATIENCE=90 soon has_keys $((before + 2))
seq 30000 | cmp - /dev/fd/3
exec 3<&-
PATIENCE=90 soon has_keys $((before + 1))

stop keys-1 keys-2 keys-3; start keys-1 keys-2 keys-3
soon has_keys $((before + 1))
dfs keys rotate "$M/kept" --wait > /dev/null
seq 30000 | anew cmp - kept/file
cleared KEYS_LOST
