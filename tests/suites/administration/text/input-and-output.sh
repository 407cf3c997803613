#!/usr/bin/env bash
# Input is understood and output is harmless.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

name=$'a\e[2J\nb'
says '10.0 GiB (10737418240 bytes), at most 10000 inodes' dfs volume create "$M/$name" --bytes '10 gib' --inodes 10k
says 'trash: 90m' dfs policy set "$M/$name" --trash 1h30m
echo 1 > "$M/$name/$name"; rm "$M/$name/$name"; echo 2 > "$M/$name/kept"
for command in 'volume list' 'keys list' 'audit tail' "trash list $M"; do
    # shellcheck disable=SC2086 # Split into words on purpose.
    dfs $command > printed; grep -qF 'a\u001b[2J\nb' printed; fails '' grep -q $'\e' printed
done
is "$(dfs verify "$M")" '1 files with 3 blocks on all replicas: 1 sound'

printf '\xef\xbb\xbf' > "$D/saved.toml"; sed 's/$/\r/' "$D/cluster.toml" >> "$D/saved.toml"
ln -s "$D" data; dfs node list '--cluster=~/data/saved.toml' | grep -c storage- | grep -x 3
truncate -s 1G large
for command in 'status --cluster' 'token inspect' 'keys restore --rehearse' "bench $M --compare" 'risk --topology' 'sla report --file'; do
    # shellcheck disable=SC2086 # Split into words on purpose.
    fails 'MiB' timeout 10 dfs $command large
done

dfs user add Zoe.Doe@example.org --role engineer
printf 'cafe\xcc\x81 au lait\r\n' | dfs user passphrase zoe.doe@example.org
printf 'caf\xc3\xa9 au lait' | dfs login "$(dfs cert status -o json | jq -r .address)" --user zoe.doe@example.org --home home
mkdir -m 755 "$M/shared"; says 'chmod go+w' dfs acl set "$M/shared" role:engineer=READ,WRITE

says add-user dfs audit search --since "$(date -u -d '1 hour ago' '+%F %H:%M')" --until "$(date -d tomorrow -Iseconds)"
is "$(dfs audit search --until 2020-01-01 -o json)" '[]'
says '2.0 MiB.*7 days' dfs audit settings --keep 2m --days 1w
count() { dfs audit search -o json | jq length; }
before=$(count); timeout -s INT --preserve-status 60 dfs sla record "$M/shared" --file recording & recorder=$!
sleep 3; soon grep -q '"up":true' recording; kill -INT $recorder; wait $recorder
test $(($(count) - before)) -le 2; grep -q '"up":true' recording; is "$(ls -A "$M/shared")" ''

says 'Users and access:' dfs --help; says 'dfs keys backup' dfs help keys backup; fails 'no verb' dfs help nothing
# shellcheck disable=SC2094 # The command does not read that file.
dfs completions bash > completions; bash -n completions; dfs manpages man; grep -q automatic man/dfs-keys-backup.1

dfs join "$(dfs client token --admin)" service; chown -R 1500:1501 service; chmod -R g+rX service
before=$(cat service/credentials/cert.pem); sleep 1; dfs cert renew --cluster service/cluster.toml
test "$before" != "$(cat service/credentials/cert.pem)"
is "$(stat -c '%u %g %a' service/credentials/cert.pem)" '1500 1501 640'
chown 1500 "$D/cluster.toml"; dfs keys move keys-3 "127.0.0.1:$(port)"; is "$(stat -c %u "$D/cluster.toml")" 1500
