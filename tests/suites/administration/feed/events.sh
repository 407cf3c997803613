#!/usr/bin/env bash
# Events of all mounts arrive in order where they may be seen.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

brief() { jq -r '[.event, .from, .path, .bytes] | map(values) | join(" ")' "$@" | sed "s|$L/||g; s|$M|M|g" | paste -sd,; }
has() { [ "$(brief "$1")" = "$2" ] || { brief "$1" >&2; false; }; }
watch() { local to=$1; shift; dfs watch "$@" > "$to" 2> "$to.log" & soon grep -q watching "$to.log"; }
dfs user add alice --to alice --role engineer --uid 1500
dfs volume create "$M/site" --owner alice; install -d -m 700 "$M/site/secret"
mkdir own; dfs mount --cluster alice/cluster.toml own
dfs feed add files "$M/site"; dfs feed add piped "$M/site"; fails exists dfs feed add files; fails letters dfs feed add ../x
fails 'no feed' dfs feed run absent --files out; fails 'not a program' dfs feed run piped -- absent
her=(--cluster alice/cluster.toml); fails administ dfs feed add mine own/site "${her[@]}"; fails 'may not' dfs watch own/site/secret "${her[@]}"
watch all "$M/site"; watch hers own/site "${her[@]}"; hers=$!

# A mount reports its changes a moment later, so only a sync orders them before another mount's.
mkdir own/site/d; echo one > own/site/d/new; mv own/site/d/new own/site/d/f; sync own/site/d
echo x > "$M/site/secret/s"; touch "$M/outside"
dd if=/dev/zero of="$M/site/d/f" bs=1M count=20 conv=fsync status=none; mv "$M/site/d" "$M/site/e"
is "$(dfs du "$M/site" -o json | jq -c '.[0] | [.bytes, .files, .directories]')" '[20971522,2,3]'
fails 'left out: 1' dfs du own/site "${her[@]}"
truncate -s 5 own/site/e/f; soon grep -q '"bytes":5\b' all; rm -r own/site/e
expected() { echo "create $1/d,create $1/d/new,write $1/d/new 4,rename $1/d/new $1/d/f,$2write $1/d/f 20971520,rename $1/d $1/e,write $1/e/f 5,remove $1/e/f,remove $1/e"; }
soon has hers "$(expected own/site '')"
soon has all "$(expected M/site 'create M/site/secret/s,write M/site/secret/s 2,')"
dfs watch "$M/site" --after "$(head -1 all | jq .id)" --once | cmp - <(tail -n +2 all)
python3 -c 'import sys; f = open(sys.argv[1], "w"); f.write("a"); f.flush(); open(sys.argv[1]).close(); f.write("b"); f.close()' "$M/read"
is "$(dfs watch "$M/read" --after 0 --once | brief)" 'create M/read,write M/read 2'
dfs user disable alice; wait $hers && false; grep -q disabled hers.log

whole=$(expected /site 'create /site/secret/s,write /site/secret/s 2,')
dfs feed run piped -- sh -c '[ -e ready ] && cat >> piped' 2> piped.log & soon grep -q 'sh has failed' piped.log; touch ready
soon has piped "$whole"; is "$(head -1 piped | jq -r .by)" user:alice
dfs feed run files --files out & soon grep -q '"remove","path":"/site/e"' -r out; kill -9 $!; wait $! || true
mkdir "$M/site/later"; dfs feed run files --files out & soon grep -q later -r out
# The rotation of keys may add records at any time.
is_read() { is "$(dfs feed list -o json | jq '.[0].unread_records')" 0; }; soon is_read; kill $!; wait $!
cat out/*.jsonl > hourly; has hourly "$whole,create /site/later"
fails 'feeds need' dfs audit settings --hosts false
watch moving "$M/site/later"; mv "$M/site/later" "$M/site/rotated"; wait $! && false; grep -q 'was moved' moving.log
