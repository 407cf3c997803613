//! Backups and standbys after the mishaps that need real processes. The seeded test of `dfs-backup`
//! has the others.

use dfs_tests::DevCluster;

use super::backups::{REPOSITORY, with_standby};
use super::script;
use super::snapshots::TREES;

const SCHEDULED: &str = r#"
newest() { rm -rf out; dfs backup restore $R out && is "$(cat out/f)" $1; }
dfs backup init $R; mkdir $M/site; echo old > $M/site/f
dfs backup create $M/site --to $R --every 1s > log 2>&1 & soon newest old
mv $M/site $M/site.old; mkdir $M/site; echo new > $M/site/f; soon newest new; kill $!; wait $!

echo private > $M/site/mistake; id=$(dfs backup create $M/site --to $R -o json | jq -r .id); rm $M/site/mistake
dfs backup prune $R --remove $id; dfs backup create $M/site --to $R
fails 'no such backup' dfs backup restore $R removed --backup $id

rm -r $R/packs/*; dfs backup create $M/site --to $R; newest new
truncate -s 1T $R/config*; fails config timeout 20 dfs backup list $R
"#;

#[test]
fn a_backup_has_the_directory_of_that_name_and_nothing_that_was_removed() {
    script(&DevCluster::up(), &format!("{REPOSITORY}{SCHEDULED}"));
}

const DEAD_MOUNT: &str = r#"
dfs backup init $R; head -c 2M /dev/zero | tr '\0' o > $M/f; mkdir doomed
dfs snapshot create $M --name before; dfs backup create $M --to $R
dfs mount -f doomed 2> /dev/null & soon mountpoint doomed
python3 -c 'import os, sys
file = os.open("doomed/f", os.O_RDWR); os.pwrite(file, b"n" * 4096, 0); os.fdatasync(file); os.kill(int(sys.argv[1]), 9)' $!
umount -l doomed; dfs session evict "$(dfs session list -o json | jq 'map(select(.mount | contains("doomed")))[0].session')"
is "$(head -c1 $M/f)" n; says 'modified  *f' dfs snapshot diff $M before
for base in $M/.snapshots/backup-*; do dfs snapshot remove $M --name ${base##*/}; done
dfs backup create $M --to $R; dfs backup restore $R out; is "$(head -c1 out/f)" n
dfs snapshot restore $M --name before; is "$(head -c1 $M/f)" o
"#;

#[test]
fn the_last_write_of_a_dead_mount_is_listed_saved_and_undone() {
    script(&DevCluster::up(), &format!("{REPOSITORY}{DEAD_MOUNT}"));
}

const WATCHED: &str = r#"
back_up() { dfs backup create $M --to $R --cluster $D/cluster.toml; }
dfs backup init $R; dfs volume create $M/v --bytes 2M; echo one > $M/v/f; echo old > $M/top; back_up
earlier=$(ls $R/backups); echo new > $M/top; back_up
export DFS_CLUSTER=$OTHER_DATA/cluster.toml
dfs backup restore $R $OTHER --follow --check-every 1s > first 2>&1 & soon same $M $OTHER
fails 'another follower' dfs backup restore $R $OTHER --follow
kill -9 $!; dfs backup restore $R $OTHER --follow --check-every 1s > second 2>&1 &

for base in $M/v/.snapshots/*; do dfs snapshot remove $M/v --name ${base##*/} --cluster $D/cluster.toml; done
rm $M/v/f; soon rmdir $M/v; mkdir $M/v; head -c 3M /dev/urandom > $M/v/large; back_up
soon same $M $OTHER; is "$(dfs volume list | grep -c /v)" 0

dfs backup restore $R $OTHER --backup $earlier --path top --overwrite
PATIENCE=90 raised STANDBY_BEHIND; soon grep -q 'differs from its backup' second
back_up; soon same $M $OTHER; cleared STANDBY_BEHIND; dfs backup promote; wait $!
"#;

#[test]
fn a_standby_has_one_follower_which_notices_and_repairs_a_difference() {
    with_standby(&format!("{TREES}{REPOSITORY}{WATCHED}"));
}

const RENAMED: &str = r#"
standby() { dfs "$@" --cluster $OTHER_DATA/cluster.toml; }
followed() { local id; id=$(dfs backup create $M --to $R -o json | jq -r .id); soon grep -q $id log; same $M $OTHER; }
dfs backup init $R; mkdir $M/home; dfs user add bob --to bob --role admin; standby backup restore $R $OTHER --follow > log 2>&1 &
for volume in one two home/own; do dfs volume create $M/$volume; echo $volume > $M/$volume/f; done; followed
for volume in one two home/own; do standby snapshot create $OTHER/$volume --name kept; done
mv $M/one $M/between; mv $M/two $M/one; mv $M/between $M/two; mkdir $M/new; mv $M/home $M/new/; dfs volume create $M/home
dfs user add dave --to dave --role admin; dfs user set bob --role analyst; followed
is "$(cat $OTHER/{one,two,new/home/own}/.snapshots/kept/f | xargs)" 'two one home/own'
is "$(standby user show bob -o json | jq -c .roles)" '["analyst"]'; standby backup promote; wait

dfs backup restore $R $M/one/back --path two/f --path new; is "$(cat $M/one/back/{two,new/home/own}/f | xargs)" 'one home/own'
"#;

#[test]
fn renamed_volumes_keep_their_snapshots_on_a_standby_and_can_be_restored_into_a_volume() {
    with_standby(&format!("{TREES}{REPOSITORY}{RENAMED}"));
}

/// Prints a file's handle, or what the handle of the third argument opens.
const HANDLES: &str = r#"
handle() { python3 - "$@" <<'END'
import ctypes, errno, os, struct, sys
libc, handle = ctypes.CDLL(None, use_errno=True), ctypes.create_string_buffer(struct.pack("I", 128), 136)
if len(sys.argv) == 2:
    assert libc.name_to_handle_at(-100, sys.argv[1].encode(), handle, ctypes.byref(ctypes.c_int()), 0) == 0
    print(handle.raw.hex())
else:
    file = libc.open_by_handle_at(os.open(sys.argv[1], os.O_RDONLY), bytes.fromhex(sys.argv[2]), os.O_RDONLY)
    print(os.read(file, 9).decode() if file >= 0 else errno.errorcode[ctypes.get_errno()])
END
}
echo ours > $M/f; echo theirs > $OTHER/f; is "$(stat -c %i $M/f)" "$(stat -c %i $OTHER/f)"
kept=$(handle $M/f); dfs umount $M; dfs mount $M; is "$(handle $M $kept)" ours; is "$(handle $OTHER $kept)" ESTALE
"#;

#[test]
fn the_nfs_handle_of_another_cluster_is_stale() {
    with_standby(HANDLES);
}
