#!/usr/bin/env bash
# Mounts and users work with any three servers.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/twins.sh"

mkdir two user; dfs mount two
dfs user add alice --uid 2001 --to alice > /dev/null; dfs volume create "$M/v" --bytes 1G > /dev/null; chown 2001 "$M/v"
dfs mount --cluster alice/cluster.toml user
work() {
    seq 200000 > "$M/big$1"; cmp <(seq 200000) "two/big$1"
    for n in 1 2 3 4 5 6; do echo a$n >> "$M/log$1"; echo b$n >> "two/log$1"; done
    is "$(tr -d '\n' < "$M/log$1")" a1b1a2b2a3b3a4b4a5b5a6b6
    mv "two/big$1" "two/moved$1"; [ ! -e "$M/big$1" ]; truncate -s 6 "$M/moved$1"; is "$(tail -1 "two/moved$1")" 3
    flock "$M/log$1" sh -c "! flock -n two/log$1 true"
    echo "mine$1" > "user/v/f$1"; sync "user/v/f$1"; is "$(cat "$M/v/f$1")" "mine$1"; fails denied touch user/not-mine
    dfs snapshot create "$M/v" --name "s$1" > /dev/null; echo later > "two/v/f$1"; is "$(cat "user/v/.snapshots/s$1/f$1")" "mine$1"
    mkdir "$M/v/t$1"; dfs txn run "$M/v/t$1" -- sh -c 'echo small > f'; says 'sound: metadata' dfs verify "$M/v/t$1/f"
    is "$(cat "user/v/t$1/f")" small; echo more >> "two/v/t$1/f"; is "$(xargs < "user/v/t$1/f")" 'small more'
    rm "$M/moved$1"; soon sh -c 'dfs status -o json | jq -e ".orphans == 0"'
}
work 1
# A mount misses a change of the chains, which two servers then no longer remember.
TWO=$(pgrep -f "dfs mount .*$L/two"); sync two
# shellcheck disable=SC2086 # Split into words on purpose.
kill -STOP $TWO; stop storage-1; start storage-1; healthy
for n in 1 2; do stop meta-$n; start meta-$n; healthy; done
# shellcheck disable=SC2086 # Split into words on purpose.
kill -CONT $TWO
stop meta-{1..4}; fails 'no three of the four' dfs health
for n in {1..4}; do start "meta-$n" & STARTS+=($!); done; for n in "${STARTS[@]}"; do wait "$n"; done; healthy
P=$(primary); stop "$P"; work 2; raised META_DOWN
# It has lost its disk, and is needed as soon as it has caught up.
rm -rf "$D/nodes/$P/data"; start "$P"; healthy
stop meta-$((${P#meta-} % 4 + 1)) storage-2; work 3
sed /byzantine/d "$DFS_CLUSTER" > "$D/plain.toml"; fails 'byzantine = true' dfs status --cluster "$D/plain.toml"
