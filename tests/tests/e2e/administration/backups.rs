//! `dfs backup`, with a directory as the repository.

use dfs_tests::DevCluster;

use super::script;
use super::snapshots::TREES;

pub(super) const REPOSITORY: &str = r"
printf '\xef\xbb\xbfa long passphrase\r\n' > pass; export DFS_PASSPHRASE_FILE=$L/pass; R=$L/repository
";

const LOCAL: &str = r#"
dfs volume create $M/v; fill $M/v; mkdir $M/top; echo 1 > $M/top/file
fails 'backup init' dfs backup create $M --to $R; dfs backup init $R; fails 'not empty' dfs backup init $R
echo 'a long passphrase' > plain; echo 'another passphrase' > wrong
fails 'does not open' dfs backup list $R --passphrase-file wrong; dfs backup list $R --passphrase-file plain
first=$(dfs backup create $M --to $R -o json | jq -r .id); cp -a $M first; old=$(ls -S $R/packs/*/* | head -1)
is "$(dfs backup create $M --to $R -o json | jq .read_bytes)" 0
alter $M/v; [ "$(dfs backup create $M --to $R -o json | jq .read_bytes)" -lt 5600000 ]
echo 2 >> $M/top/file; mv $M/v/large $M/v/moved/; is "$(dfs backup create $M --to $R -o json | jq .read_bytes)" 4
dfs backup restore $R new; same $M new; fails 'not empty' dfs backup restore $R new
dfs backup restore $R old --backup $first --audit trail; same first old; [ -s trail ]
dfs backup restore $R part --path v/d/text; is "$(find part -type f)" part/v/d/text
mkdir outside trap; ln -s $L/outside trap/v; dfs backup restore $R trap --overwrite; same $M trap; is "$(ls outside)" ""
dfs backup restore $R $M/top/inside --path top; cmp $M/top/file $M/top/inside/top/file; rm -r $M/top/inside
dfs backup check $R; says 'complete backup' dfs compliance report --since 1h

cp -a $R damaged; printf xxxx | dd of=damaged/${old#"$R"/} bs=1 seek=3000000 conv=notrunc status=none
fails v/large dfs backup check damaged; fails v/large dfs backup restore damaged rest --backup $first
cmp first/v/d/text rest/v/d/text; [ ! -e rest/v/large ]
cp $M/v/moved/large $M/v/large; setfacl -d -m u:9:r rest/top
for to in $M rest; do fails v/large dfs backup restore damaged $to --backup $first --overwrite --path v/large --path top; done
cmp $M/v/moved/large $M/v/large; is "$(getfacl -dc rest/top)" ""
dfs backup prune $R --keep last=1; is "$(dfs backup list $R -o json | jq length)" 1; dfs backup check $R
dfs backup restore $R pruned; same new pruned

mkdir small; mount -t tmpfs -o size=2M none small; dfs backup init small/r
fails 'No space' dfs backup create $M --to small/r; mount -o remount,size=50M small
is "$(dfs backup create $M --to small/r -o json | jq .resumed)" true; dfs backup check small/r
dfs backup stop $M --to small/r; dfs backup stop $M --to $R; says 'no snapshots' dfs snapshot list
"#;

#[test]
fn backups_send_only_changes_and_name_what_is_damaged() {
    script(&DevCluster::up(), &format!("{TREES}{REPOSITORY}{LOCAL}"));
}

const STANDBY: &str = r#"
dfs user add alice --to alice --uid 1500 --role engineer; dfs volume create $M/v --owner alice --bytes 42M; fill $M/v
dfs quota set $M/v --user alice --inodes 500; dfs acl set $M/v/d role:engineer=read; dfs policy set $M/v/d --write all
dfs backup init $R; dfs backup create $M --to $R --every 1s & primary=$!; soon says / dfs backup list $R
export DFS_CLUSTER=$OTHER_DATA/cluster.toml
dfs backup restore $R $OTHER --follow & soon same $M $OTHER; soon fails Read-only touch $OTHER/v/none
alter $M/v; soon same $M $OTHER; dfs policy set $M/v --trash 1d; mv $M/v/sparse $M/v/moved; soon same $M $OTHER
is "$(dfs trash list $OTHER -o json | jq length)" 0; kill $primary; wait $primary || true
dfs backup promote; touch $OTHER/v/none; wait
for line in 'acl get MOUNT/v/d/text' 'policy get MOUNT/v' 'policy get MOUNT/v/d' 'quota list MOUNT/v' 'volume list'; do
    is "$(dfs ${line/MOUNT/$OTHER} | sed "s|$OTHER||; s/inode [0-9]*//")" \
        "$(DFS_CLUSTER=$D/cluster.toml dfs ${line/MOUNT/$M} | sed "s|$M||; s/inode [0-9]*//")"
done
dfs user credentials alice --to again; mkdir alice.mnt; dfs mount --cluster again/cluster.toml alice.mnt
cmp $M/v/d/text alice.mnt/v/d/text; fails denied touch alice.mnt/v/d/new; touch alice.mnt/v/new
"#;

#[test]
fn a_standby_follows_with_users_and_limits_and_is_promoted() {
    with_standby(&format!("{TREES}{REPOSITORY}{STANDBY}"));
}

/// Runs a script beside a second cluster, whose mount is `$OTHER` and whose data is `$OTHER_DATA`.
#[track_caller]
pub(super) fn with_standby(text: &str) {
    let (primary, standby) = (DevCluster::up(), DevCluster::up());
    let other = format!(
        "OTHER={} OTHER_DATA={}",
        standby.mount.display(),
        standby.data.display()
    );
    script(&primary, &format!("{other}{text}"));
}

/// Each directory there has a repository that a release has made, and the listing of its tree.
#[test]
fn the_repositories_of_every_release_are_restored() {
    let kept = concat!(env!("CARGO_MANIFEST_DIR"), "/releases/repositories");
    let restore = r"
for release in $KEPT/*/; do
    to=$M/$(basename $release); cp -r $release/repository .; dfs backup check $R; dfs backup restore $R $to; dfs user show alice
    (cd $to; find . -printf '%p %y %m %U:%G %n %T@ %l\n' | sort; find . -type f | sort | xargs md5sum) | diff $release/listing -
    says role:engineer=read dfs acl get $to/v/d/text; says '1.0 GiB' dfs volume show $to/v; rm -r $R
done";
    script(&DevCluster::up(), &format!("KEPT={kept}{REPOSITORY}{restore}"));
}
