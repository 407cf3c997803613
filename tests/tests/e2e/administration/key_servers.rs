//! Key servers are backed up, restored, moved and replaced.

use dfs_tests::DevCluster;

use super::script;

#[test]
fn one_file_brings_back_the_keys_and_the_administration() {
    script(
        &DevCluster::up(),
        r#"
backup() { echo 'a long passphrase' | dfs keys backup "$@"; }
restore() { echo 'a long passphrase' | dfs keys restore "$@"; }
dfs volume create $M/volume; echo old > $M/volume/old; echo secret > $M/secret; chmod -R a+rX $M
dfs user add alice --to alice; mkdir user; dfs mount --cluster alice/cluster.toml user; cat user/volume/old; dfs umount user
raised NO_KEY_BACKUP; fails 'in the cluster' backup $M/first; backup first
fails 'not the passphrase' dfs keys restore --rehearse first <<< 'another passphrase'

# Nothing that the backup lacks is needed for the files in it.
dfs user disable alice; raised KEY_BACKUP_STALE; soon says 'a backup of the new key' dfs keys list
fails '' says destroy-keys dfs audit search
backup --automatic $L/automatic; cleared KEY_BACKUP_STALE
dfs keys rotate /volume --wait; says "backup of the keys at .*$L/first" dfs shred $M/secret
echo new > $M/volume/new; dfs umount $M; backup second
restore second office --no-servers; test ! -e office/nodes; dfs user add carol --to carol --cluster office/cluster.toml

stop keys-1 keys-2 keys-3; raised KEYS_UNAVAILABLE
rm -r $D/nodes/keys-? $D/{ca,root.key,admin,credentials}
restore automatic site --keys 1=127.0.0.1:$(port) --keys 2=127.0.0.1:$(port)
export DFS_CLUSTER=$L/site/cluster.toml
for server in site/nodes/*; do serve $server; done
soon dfs health; is "$(anew cat volume/old volume/new | xargs)" 'old new'
soon test ! -e site/nodes/keys-1/credentials/restored.keys
dfs user add bob --to bob; dfs keys rotate --all --wait; dfs node add site 4=127.0.0.1:$(port)
fails disabled dfs mount --cluster alice/cluster.toml user

# The first backup is older than the keys of all files.
kill -9 $(jobs -p); wait
restore first site; for server in site/nodes/keys-?; do serve $server; done
raised 'volume 1 has 2 files whose key no key server has'
fails 'keys that the key servers have lost' backup second
says KEYS_LOST dfs health; mkdir lost; dfs mount lost; fails 'old: cannot be read' dfs verify lost
echo later > lost/volume/later; rm lost/volume/{old,new}; cleared KEYS_LOST; is "$(anew cat volume/later)" later
"#,
    );
}

#[test]
fn key_servers_move_are_replaced_and_cannot_go_back_in_time() {
    script(
        &DevCluster::up(),
        r#"
echo one > $M/one
stop keys-1; cp -a $D/nodes/keys-1 old; start keys-1; soon dfs keys status

# One is put back, and another has missed the rotation: together they must not serve.
stop keys-2; dfs keys rotate / --wait; echo two > $M/two
stop keys-1 keys-3; rm -r $D/nodes/keys-1; mv old $D/nodes/keys-1; start keys-1 keys-2
raised 'lack changes that the group has made'
start keys-3; soon dfs health; is "$(anew cat one two | xargs)" 'one two'

name=$(dfs status -o json | jq -r '[.keys[] | select(.state == "follower")][0].name')
home=$D/nodes/$name; token=$(dfs client token)
stop $name; address=127.0.0.1:$(port); sed -i "s/^listen = .*/listen = \"$address\"/" $home/node.toml; serve $home
raised "$name runs outside its group"
dfs keys move $name $address; soon dfs health; says "$name  *follower  *$address" dfs status
dfs join $token joined; grep $address joined/cluster.toml

fails 'runs and answers' dfs keys replace $D $name $address
kill -9 %1; address=127.0.0.1:$(port); soon dfs keys replace $D $name $address
mv $D/replaced/$name-1 $name; sed -i "s/^listen = .*/listen = \"127.0.0.1:$(port)\"/" $name/node.toml
serve $L/$name; serve $home; soon dfs health
stop $(dfs status -o json | jq -r "[.keys[] | select(.name != \"$name\")][0].name")
dfs keys rotate / --wait; is "$(anew cat one two | xargs)" 'one two'
says "$name" dfs risk --live; lacks PANICKED
"#,
    );
}

#[test]
fn two_lost_key_servers_are_replaced_and_a_stranger_s_backup_is_refused() {
    script(
        &DevCluster::up(),
        r"
echo one > $M/one; dfs keys backup backup <<< 'a long passphrase'
stop keys-2 keys-3
for name in keys-2 keys-3; do
    soon dfs keys replace $D $name 127.0.0.1:$(port); serve $D/nodes/$name
done
soon dfs health; is $(anew cat one) one

dfs init other --meta 1=127.0.0.1:9 --storage 1=127.0.0.1:8; cp $D/cluster.toml other
fails 'has never had' dfs keys restore backup other <<< 'a long passphrase'
",
    );
}
