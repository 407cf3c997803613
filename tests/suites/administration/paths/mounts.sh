#!/usr/bin/env bash
# Commands stay within what a mount shows and allows.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

dfs user add alice --to alice --role engineer --uid 1500
dfs volume create "$M/site" --bytes 50M --owner alice; dfs volume create "$M/billing"
install -d -o 1500 "$M/site/billing"; dfs policy set "$M" -R --trash 1w
mkdir sub bind reading ro
for mount in sub:read,write,delete reading:READ; do
    # shellcheck disable=SC2094 # The command does not read that file.
    dfs token issue "$M/site" --permissions ${mount#*:} --for 1h --as alice > token
    dfs mount --cluster alice/cluster.toml --token token ${mount%:*}
done
mount --bind "$M/site" bind; dfs mount -o ro ro
echo outside > "$M/same"; echo inside > sub/same
for at in bind sub; do
    echo precious > "$M/billing/ledger"; rm "$M/billing/ledger"; echo draft > $at/draft; rm $at/draft
    is "$(dfs where $at/same -o json | jq .inode)" "$(stat -c %i $at/same)"
    is "$(dfs volume show $at -o json | jq -r .path)" /site
    dfs quota set $at/billing --user 1500 --inodes 777; says 777 dfs quota list "$M/site"
    is "$(dfs trash list $at -o json | jq -r '.[].path')" "$L/$at/draft"
    id=$(dfs trash list "$M/billing" -o json | jq '.[0].id')
    fails 'not in the trash' dfs trash restore $at/stolen --id "$id"
    says /site/draft dfs audit search --path $at/draft
    says '1 sound' dfs verify $at
    dfs trash empty $at; dfs trash restore "$M/billing/ledger"
done
fails 'does not show the directory above' dfs acl remove sub
dfs acl set "$M" everyone=all; dfs acl remove "$M"; says 'no access list' dfs acl get "$M/billing"
fails 'not the directory of a volume' dfs keys rotate sub/billing
for command in 'trash empty' 'volume set --bytes 1M' 'keys rotate' 'shred --yes --volume' 'lock break'; do
    # shellcheck disable=SC2086 # Split into words on purpose.
    fails 'lacks the permission' dfs $command reading
    # shellcheck disable=SC2086 # Split into words on purpose.
    fails read-only dfs $command ro/site
done
fails 'lacks the permission' dfs token issue reading --permissions write --for 1h --as alice
dfs init other --meta 1=127.0.0.1:9 --storage 1=127.0.0.1:8
fails 'another cluster' dfs trash empty "$M" --cluster other/cluster.toml
fails 'another cluster' dfs why "$M/same" --cluster other/cluster.toml
mkdir "$M/1"; (cd "$M"; fails 'write ./1' dfs shred --yes --volume 1)
hung=$(pgrep -f "mount.* $L/ro( |$)")
# shellcheck disable=SC2086 # Split into words on purpose.
kill -STOP $hung; timeout 20 dfs lease list ro/same || code=$?
# shellcheck disable=SC2086 # Split into words on purpose.
kill -CONT $hung; is "${code:-0}" 0
ln -s "$M/site/billing" link
says 'volume /site' dfs quota set link/.. --user alice --bytes '1.5 GiB'
dfs shred sub/same; is "$(cat "$M/same")" outside; test ! -e "$M/site/same"
