#!/usr/bin/env bash
# What aee6836f was the first release to store: snapshots, clones, transactions, S3 objects, a feed
# and a backup repository. A release runs `fill` after fill.sh, and later programs run `check`.
# `inside` runs a program with the cluster's network and date.
set -eEuo pipefail
trap 'echo "failed in line $LINENO: $BASH_COMMAND" >&2' ERR
trap 'jobs -p | xargs -r kill' EXIT
umask 022
export DFS_PASSPHRASE_FILE=$PWD/kept/passphrase
V=mnt/archive

soon() {
    for _ in $(seq 300); do "$@" 2> /dev/null && return; sleep 0.1; done
    "$@"
}

fails() {
    local said
    if said=$("${@:2}" 2>&1) || ! grep -qi -- "$1" <<< "$said"; then echo "${*:2} says: $said" >&2; false; fi
}

sums() { (cd "$1" && find . -type f -print0 | sort -z | xargs -0 sha256sum); }
all_sums() { for tree in $V/.snapshots/{monday,tuesday} $V; do sums "$tree"; done; }
patch_at() { printf %s "$3" | dd of="$1" bs=1 seek="$2" conv=notrunc,fsync status=none; }

# Delivers the feed up to an event with that text.
deliver() {
    dfs feed run archive --files kept/feed &
    soon grep -qr "$1" kept/feed
    kill $! && wait $!
}

# S3 keys need key servers.
objects() {
    [ -d data/nodes/keys-1 ] || return 0
    [ "$1" = check ] || dfs s3 key add alice -o json > kept/s3.json
    dfs gateway --listen 127.0.0.1:9000 --root /buckets --behind-tls > gateway.ready 2> gateway.log &
    soon grep -q ready gateway.ready
    inside "$(dirname "$(command -v s3cmd)")/python" "${0%.sh}.py" "$1"
    kill $! && wait $!
}

fill() {
    dfs volume create $V --bytes 40M --owner alice
    dfs feed add archive $V --max-lag 30d
    seq 9000 > $V/records
    echo gone > $V/gone
    dfs snapshot create $V --name monday --hold-until 2040-01-01
    deliver /archive/gone

    echo 'a passphrase that protects nothing' > kept/passphrase
    dfs backup init kept/repository
    dfs backup create $V --to kept/repository --max-age 30d

    patch_at $V/records 5000 tuesday
    rm $V/gone
    dfs clone $V/records $V/clone
    dfs clone $V/.snapshots/monday/records $V/clone-of-monday
    patch_at $V/clone 20000 'only in the clone'
    dfs snapshot create $V --name tuesday
    dfs clone $V/clone $V/clone-of-clone
    truncate --size 9000 $V/records
    mkdir $V/bank
    dfs txn run $V/bank -- sh -c 'echo 70 > alice && echo 30 > bob'
    dfs backup create $V --to kept/repository --max-age 30d

    dfs volume create mnt/buckets --owner alice
    dfs s3 limit set 777 --user alice
    objects fill
    all_sums > kept/sums
    dfs snapshot diff $V monday tuesday -o json | jq -c 'map(.change)' > kept/difference
    dfs sync mnt
}

check() {
    all_sums | diff - kept/sums
    seq 9000 | cmp - $V/clone-of-monday
    dfs snapshot diff $V monday tuesday -o json | jq -c 'map(.change)' | diff - kept/difference
    fails held dfs snapshot remove $V --name monday

    dfs backup check kept/repository
    dfs backup restore kept/repository first --backup "$(dfs backup list kept/repository -o json | jq -r '.[0].id')"
    diff -r first $V/.snapshots/monday
    dfs backup restore kept/repository second
    diff -r second $V

    # Clones outlive their source and a snapshot, and the repository takes another backup.
    rm $V/records second/records
    dfs snapshot remove $V --name tuesday
    dfs snapshot restore $V/gone --name monday
    cp first/gone second
    echo later | tee second/later > $V/later
    dfs backup create $V --to kept/repository --max-age 30d
    dfs backup restore kept/repository third
    diff -r second third
    dfs verify $V

    # The feed goes on where it was: nothing is missing, and nothing comes twice.
    deliver /archive/later
    for name in records clone-of-clone later; do
        jq -se "map(select(.event == \"create\" and .path == \"/archive/$name\")) | length == 1" kept/feed/*.jsonl
    done

    [[ $(dfs s3 limit list -o json) = *777* ]]
    objects check
}

case $1 in
fill) fill ;;
check) check ;;
*) exit 2 ;;
esac
