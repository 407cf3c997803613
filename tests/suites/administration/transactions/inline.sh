#!/usr/bin/env bash
# Small files that a transaction leaves in the metadata behave like all others.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/repository.sh"

V=$M/v
inline() { for name; do dfs where "$V/$name" -o json; done | jq .inline | xargs; }
limit() { dfs volume show "$V" -o json | jq .inline_bytes; }
metric() {
    jq -r '.[] | select(.labels.role == "meta") | "http://\(.targets[0])/metrics"' "$D/metrics.json" |
        xargs curl -sSf --noproxy '*' | awk -v name="dfs_inline_$1" '$1 == name {sum += $2} END {print sum}'
}
fails '4 KiB' dfs volume create "$V" --inline 4097; test ! -e "$V"
dfs user add alice --to alice --uid 1500; dfs volume create "$V"; chmod 755 "$V"; is "$(limit)" 1024
mkdir second user; dfs mount second; dfs mount --cluster alice/cluster.toml user

mkdir -p expected/all "$V/all"; dfs policy set "$V/all" --write ALL
for name in kept appended cut mapped secret; do echo $name > expected/$name; done
for size in 1024 1025; do head -c $size /dev/urandom > expected/$size; done
dfs txn run "$V" -- sh -ec "cp -r $L/expected/* .; chmod 644 kept; chmod 600 secret; chown 1500 appended"
dfs txn run "$V/all" -- cp "$L/expected/kept" .; cp expected/kept expected/all
diff -r expected second/v; is "$(cat user/v/kept)" kept; fails denied cat user/v/secret
is "$(inline appended cut mapped secret 1024 1025 all/kept)" 'true true true true true false false'
test "$(metric writes_total)" -ge 6; is "$(metric moves_total) $(metric suspended)" '0 0'
says 'in the metadata' dfs where "$V/kept"; says 'sound: metadata 1' dfs verify "$V/kept"
is "$(dfs verify "$V/kept" -o json | jq -c '.[0] | [.inline.blocks, .replicas]')" '[1,[]]'
dfs snapshot create "$V" --name before; cp -r expected before
dfs backup init "$R"; dfs backup create "$V" --to "$R"

# Each kind of change moves a file to its chain, also under a reader that has it open.
exec 3< second/v/appended
for top in expected user/v; do echo more >> $top/appended; done
is "$(xargs <&3)" 'appended more'; exec 3<&-
for top in expected "$V"; do
    python3 -c 'import os, sys; os.truncate(sys.argv[1], 2)' "$top/cut"
    python3 -c 'import mmap; m = mmap.mmap(0, 0); m[:1] = b"M"; m.flush()' <> "$top/mapped"
done
is "$(dfs clone "$V/kept" "$V/twin" -o json | jq .copied_bytes)" 5; cp expected/kept expected/twin
is "$(inline appended cut mapped kept)" 'false false false true'; test "$(metric moves_total)" -ge 3
diff -r expected second/v; is "$(cat user/v/.snapshots/before/appended)" appended
dfs backup create "$V" --to "$R"; dfs backup restore "$R" restored; diff -r expected restored

dfs keys rotate "$V" --wait; dfs verify "$V"; dfs shred "$V/secret"
shredded_alone() {
    diff -r -x secret "$L/expected" v && diff -r -x secret "$L/before" v/.snapshots/before &&
        fails 'key not available' cat v/.snapshots/before/secret
}
anew shredded_alone

V=$M/limited
put() { dfs txn run "$V" -- sh -c "head -c $1 /dev/urandom > $1"; }
dfs volume create "$V" --inline '4 KiB' --bytes 5000; is "$(limit)" 4096
put 4096; fails 'no room\|[Qq]uota' put 1000; test ! -e "$V/1000"
dfs volume set "$V" --inline 0; is "$(limit)" 0
put 1; is "$(inline 4096 1)" 'true false'
is "$(dfs volume show "$V" -o json | jq .used_bytes)" 4097

# A killed `>` that waited for the move must not truncate the file afterwards.
cp "$V/4096" whole
stop storage-{1..3}
timeout 1 sh -c "echo x > $V/4096" || is $? 124
start storage-{1..3}
has_moved() { test "$(inline 4096)" = false; }
soon has_moved; sleep 1; cmp whole second/limited/4096
