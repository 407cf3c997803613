#!/usr/bin/env bash
# Measures snapshots of half a million files.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

V=$M/v; dfs volume create "$V"
seq 500 | xargs -P 2 -I N sh -c "mkdir $V/N && cd $V/N && seq 1000 | xargs touch"; sync "$V"; sleep 12
timed() { for n in $(seq 15); do
    began=$(date +%s%N); dfs snapshot create "$V" --name "$1$n" > /dev/null; echo $((($(date +%s%N) - began) / 1000000)); sleep .3
done | sort -n | paste -sd' '; }
echo "ms for a snapshot of 500,000 files, idle: $(timed idle)"
for n in 1 2 3 4; do
    mkdir $n "$V/w$n"; dfs mount $n
    while :; do dd if=/dev/urandom of=$n/v/w$n/large bs=1M count=16 conv=notrunc status=none; seq 20 | split -l 1 - $n/v/w$n/; done &
done
sleep 2; echo "with four writing mounts: $(timed busy)"; jobs -p | xargs kill; sleep 3; rm -r "$V/w"?
used() { df -BM --output=used "$M" | tail -1 | tr -dc 0-9; }
sleep 10; echo "MiB used with the snapshots: $(used)"
# shellcheck disable=SC2045 # These names are plain.
for name in $(ls "$V/.snapshots"); do dfs snapshot remove "$V" --name "$name" > /dev/null; done; SECONDS=0
small() { [ "$(used)" -lt 50 ]; }; PATIENCE=120 soon small; echo "$SECONDS s after their removal: $(used)"
