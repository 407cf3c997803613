//! Commands act on what a path shows, on every kind of mount.

use dfs_tests::DevCluster;

use super::script;

#[test]
fn commands_stay_within_what_a_mount_shows_and_allows() {
    script(
        &DevCluster::up(),
        r#"
dfs user add alice --to alice --role engineer --uid 1500
dfs volume create $M/site --bytes 50M --owner alice; dfs volume create $M/billing
install -d -o 1500 $M/site/billing; dfs policy set $M -R --trash 1w
mkdir sub bind reading ro
for mount in sub:read,write,delete reading:READ; do
    dfs token issue $M/site --permissions ${mount#*:} --for 1h --as alice > token
    dfs mount --cluster alice/cluster.toml --token token ${mount%:*}
done
mount --bind $M/site bind; dfs mount -o ro ro
echo outside > $M/same; echo inside > sub/same
for at in bind sub; do
    echo precious > $M/billing/ledger; rm $M/billing/ledger; echo draft > $at/draft; rm $at/draft
    is "$(dfs where $at/same -o json | jq .inode)" "$(stat -c %i $at/same)"
    is "$(dfs volume show $at -o json | jq -r .path)" /site
    dfs quota set $at/billing --user 1500 --inodes 777; says 777 dfs quota list $M/site
    is "$(dfs trash list $at -o json | jq -r '.[].path')" $L/$at/draft
    id=$(dfs trash list $M/billing -o json | jq '.[0].id')
    fails 'not in the trash' dfs trash restore $at/stolen --id $id
    says /site/draft dfs audit search --path $at/draft
    says '1 sound' dfs verify $at
    dfs trash empty $at; dfs trash restore $M/billing/ledger
done
fails 'does not show the directory above' dfs acl remove sub
dfs acl set $M everyone=all; dfs acl remove $M; says 'no access list' dfs acl get $M/billing
fails 'not the directory of a volume' dfs keys rotate sub/billing
for command in 'trash empty' 'volume set --bytes 1M' 'keys rotate' 'shred --yes --volume' 'lock break'; do
    fails 'lacks the permission' dfs $command reading
    fails read-only dfs $command ro/site
done
fails 'lacks the permission' dfs token issue reading --permissions write --for 1h --as alice
dfs init other --meta 1=127.0.0.1:9 --storage 1=127.0.0.1:8
fails 'another cluster' dfs trash empty $M --cluster other/cluster.toml
fails 'another cluster' dfs why $M/same --cluster other/cluster.toml
mkdir $M/1; (cd $M; fails 'write ./1' dfs shred --yes --volume 1)
hung=$(pgrep -f "mount.* $L/ro( |$)"); kill -STOP $hung; timeout 20 dfs lease list ro/same || code=$?
kill -CONT $hung; is ${code:-0} 0
ln -s $M/site/billing link
says 'volume /site' dfs quota set link/.. --user alice --bytes '1.5 GiB'
dfs shred sub/same; is "$(cat $M/same)" outside; test ! -e $M/site/same
"#,
    );
}

#[test]
fn the_directory_that_has_the_trash_comes_back_and_users_restore_their_own() {
    script(
        &DevCluster::up(),
        r#"
mkdir $M/plain $M/home; dfs volume create $M/volume --bytes 1M; dfs volume create $M/home/nested
for at in plain volume home; do dfs policy set $M/$at -R --trash 7d; done
for at in $M/plain $M/volume $M/home/nested; do
    mkdir -p $at/src/deep; echo 1 > $at/README; echo 2 > $at/src/deep/main.c; rm -rf $at
    says "$at\$" dfs trash list $at
    dfs trash restore $at/src/deep/main.c; is "$(ls $at)" src
    dfs trash restore $at; is "$(cat $at/README $at/src/deep/main.c | xargs)" '1 2'
    rm -r $at/*; dfs trash restore $at; is "$(anew cat ${at#$M/}/README)" 1
done
is "$(dfs volume show $M/volume -o json | jq .limit_bytes)" 1048576
is "$(dfs trash list $M -o json)" '[]'

chmod 1777 $M/home
for name in alice bob; do
    dfs user add $name --to $name.keys; mkdir $name; dfs mount --cluster $name.keys/cluster.toml $name
    mkdir $name/home/$name; echo $name > $name/home/$name/file; rm -r $name/home/$name
done
id=$(dfs trash list $M/home/bob -o json | jq '.[0].id')
unset DFS_CLUSTER
is "$(dfs trash list alice -o json | jq -r '.[].path')" $L/alice/home/alice
fails 'not in the trash' dfs trash restore alice/home/x --id $id
fails 'may not empty' dfs trash empty alice
dfs trash restore alice/home/alice; is "$(cat alice/home/alice/file)" alice
echo again > alice/home/alice/file; rm alice/home/alice/file
dfs trash restore alice/home/alice; is "$(cat alice/home/alice/file)" again
"#,
    );
}
