//! `dfs snapshot`, `.snapshots` and `dfs inventory`.

use dfs_tests::DevCluster;

use super::script;

/// `fill` makes a tree with every kind of inode, and `same` compares two.
pub(super) const TREES: &str = r#"
fill() (
    cd "$1"; mkdir -p d/e empty; seq 50000 > d/text; head -c 9000000 /dev/urandom > large; : > none
    for n in $(seq 40); do echo $n > d/e/$n; done
    ln d/text hard; ln -s ../large d/link; mkfifo fifo; echo odd > $'odd \xff\n name'
    truncate -s 30M sparse; echo x | dd of=sparse bs=1M seek=20 conv=notrunc status=none
    setfattr -n user.a -v b large; setfacl -m u:77:r d/text; setfacl -d -m g:88:rx d/e; chown 5:6 d/e/1; chmod 4750 d/e/1
)
alter() (
    cd "$1"; echo more >> d/text; head -c 5000 /dev/urandom | dd of=large bs=1000 seek=4190 conv=notrunc status=none
    truncate -s 6000000 large; fallocate -p -o 1M -l 1100K large; rm -r d/e/[23]* fifo; mv d/e moved; echo new > d/e
    setfattr -n user.a -v c large; chmod 700 empty
)
same() { local said; said=$(rsync -aHAXnci --delete "$1/" "$2/"); is "$said" ""; }
held() { dfs snapshot list -o json | jq '[.volumes[].held_bytes] | add // 0'; }
"#;

const KEPT: &str = r#"
V=$M/v; dfs volume create $V; fill $V; cp -a $V first; mkdir two; dfs mount two
exec 3> two/v/open; echo buffered >&3; cp -a $V/open first; touch -r $V first
dfs snapshot create $V/d --name 'the first'; S="$V/.snapshots/the first"; echo later >&3; exec 3>&-
fails already dfs snapshot create $V --name 'the first'; fails 'not a name' dfs snapshot create $V --name a/b
alter two/v; cp -a $V second; dfs snapshot create $V --name second; rm -r $V/*
is "$(ls -A $V)" ""; is "$(ls two/v/.snapshots | paste -sd,)" 'second,the first'
same first "$S"; same second two/v/.snapshots/second
for line in 'echo x >> large' 'rm large' 'mkdir x' 'chmod 600 none' 'touch none' 'mv none x' 'setfattr -n user.x -v y d'; do
    (cd "$S"; fails Read-only bash -c "$line")
done
fails busy rmdir $V; fails 'has snapshots' dfs volume remove $V --with-files
says 'renamed  d/e -> moved/' dfs snapshot diff $V 'the first' second
is "$(dfs inventory $V --name second | jq -s 'map(select(.path == "large"))[0].size')" 6000000

stop storage-1; rm -r $D/nodes/storage-1/data; start storage-1; dfs keys rotate $V; dfs keys rotate $V
soon dfs health; stop storage-2 storage-3; start storage-2 storage-3; soon dfs health
dfs snapshot hold "$S" --until 1h; fails held dfs snapshot remove "$S"
dfs snapshot restore $V --name second --no-snapshot; same second two/v
before=$(held); dfs snapshot remove $V --name second; less() { [ "$(held)" -lt "$before" ]; }; soon less
mkdir three; dfs mount three; same first "three/v/.snapshots/the first"
dfs snapshot restore "$S/d/text" --to $V/copy; cmp first/d/text two/v/copy
dfs snapshot restore "$S"; same first two/v; cmp first/d/text $V/.snapshots/before-restore-*/copy
dfs volume create $M/k --bytes 10M; cp first/large $M/k/a; mkdir $M/k/one $M/k/two; ln -s one $M/k/link
dfs snapshot create $M/k --name k; ln -sfn two $M/k/link; touch $M/k/two/new; mv $M/k/a $M/k/z
dfs snapshot restore $M/k/link/ --name k; is "$(readlink $M/k/link) $(ls $M/k/two)" 'one new'
dfs snapshot restore $M/k --name k; cmp first/large $M/k/a
dfs shred --yes "$S/large"; fails . anew md5sum "v/.snapshots/the first/large"
"#;

#[test]
fn snapshots_keep_a_tree_through_changes_a_resync_and_rotations() {
    script(&DevCluster::up(), &format!("{TREES}{KEPT}"));
}

const USERS: &str = r#"
dfs user add alice --to alice --uid 1500; dfs user add bob --to bob --uid 1501; dfs volume create $M/v --owner alice
for name in alice bob; do mkdir $name.mnt; dfs mount --cluster $name/cluster.toml $L/$name.mnt; done
chmod 755 $M/v; echo open > alice.mnt/v/a; (umask 77; echo secret > alice.mnt/v/b)
fails . dfs snapshot create alice.mnt/v --cluster alice/cluster.toml
mkdir -p $M/later $M/old; dfs snapshot create $M --name top; dfs volume create $M/later; touch $M/later/new
is "$(find $M/.snapshots/top/{v,later} -mindepth 1)" ""; mv $M/v $M/old
dfs snapshot schedule $M/old/v --keep hourly=2; soon ls $M/old/v/.snapshots; mv $M/old/v $M; rmdir $M/old
S=v/.snapshots/$(ls $M/v/.snapshots)
chmod 600 alice.mnt/v/a; chmod 644 alice.mnt/v/b; echo other > alice.mnt/v/a
is "$(cat bob.mnt/$S/a alice.mnt/$S/b | paste -sd,)" open,secret; fails denied cat bob.mnt/$S/b
dfs user disable bob; soon fails . cat bob.mnt/$S/a

echo x > alice.mnt/v/c; writer=$(pgrep -f "^[^ ]*dfs mount .*$L/alice.mnt( |$)"); kill -STOP $writer
fails 'writes to the volume' dfs snapshot create $M/v --wait 0 || { kill -CONT $writer; false; }; kill -CONT $writer
dfs snapshot create $M/v --name last; is "$(cat $M/v/.snapshots/last/c)" x
"#;

#[test]
fn snapshots_have_the_permissions_of_their_time_and_wait_for_writers() {
    script(&DevCluster::up(), USERS);
}
