#!/usr/bin/env bash
# Files are replaced if they lack holes or their owner cannot read them.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/repository.sh"

mkdir plain; head -c 3M /dev/zero > plain/image; dfs import plain "$M/v"
fallocate --dig-holes plain/image; touch plain/image; dfs import plain "$M/v"; is "$(stat -c %b "$M/v/image")" 0

for mode in 000 444; do echo old > "$M/v/$mode"; setfattr -n user.a -v 1 "$M/v/$mode"; chmod $mode "$M/v/$mode"; done
dfs backup init "$R"; dfs backup create "$M/v" --to "$R"
dd if=/dev/zero of="$M/v/image" bs=4k seek=300 count=9 conv=notrunc; dfs backup restore "$R" "$M/v" --overwrite
is "$(stat -c %b "$M/v/image")" 0; mkdir out; chown -R 1500:1500 "$R" out pass
cp -L "$(type -P dfs)" program; chmod 755 . program
restore() { setpriv --reuid 1500 --regid 1500 --clear-groups ./program backup restore "$R" out "$@"; }
restore; echo new > out/000; setfattr -n user.a -v 2 out/444; dd if=/dev/zero of=out/image bs=1M count=3; restore --overwrite
is "$(cat out/000) $(getfattr --only-values -n user.a out/{000,444}) $(stat -c %a out/{000,444} | xargs)" 'old 11 0 444'
is "$(stat -c %b out/image)" 0
