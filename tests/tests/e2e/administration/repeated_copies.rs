//! Imports and restores into a target that has an earlier copy, or users of its own.

use dfs_tests::DevCluster;

use super::backups::{REPOSITORY, with_standby};
use super::script;

const LISTS: &str = r#"
list() { getfattr --absolute-names --only-values -n user.dfs.access "$1" 2> /dev/null || echo -n none; }
lists() { for path in . f d d/f d/e d/e/f; do echo "$path $(list $1/$path)"; done; }
again() { dfs import $M/from $M/to; diff <(lists $M/from) <(lists $M/to); }
mkdir -p $M/from/d/e; echo text | tee $M/from/{,d/,d/e/}f
dfs acl set $M/from everyone=read; dfs acl set $M/from/d role:engineer=read; dfs acl set $M/from/f role:analyst=read; again
for path in from from/f from/d; do dfs acl remove $M/$path; again; done; is "$(list $M/to/d/e/f)" none

dfs acl set $M/from/d role:engineer=read; again
dfs acl set $M/to/d role:analyst=read; is "$(list $M/to/d/e/f)" role:analyst=read

mkdir $M/closed; dfs acl set $M/closed role:analyst=read; dfs import $M/from $M/closed
dfs acl remove $M/from/d; dfs import $M/from $M/closed; is "$(lists $M/closed | cut -d' ' -f2 | uniq)" role:analyst=read
for _ in 1 2; do fails 'list only in the target' dfs import $M/from $M/to; is "$(list $M/to/d)" role:analyst=read; done
dfs import $M/from $M/to --overwrite; again

mkdir -p plain/d; dfs import plain $M/plain; dfs acl set $M/plain/d role:analyst=read
dfs import plain $M/plain; is "$(list $M/plain/d)" role:analyst=read
"#;

#[test]
fn an_import_follows_the_access_lists_of_its_source_and_keeps_that_of_its_target() {
    script(&DevCluster::up(), LISTS);
}

const OVERWRITTEN: &str = r#"
mkdir plain; head -c 3M /dev/zero > plain/image; dfs import plain $M/v
fallocate --dig-holes plain/image; touch plain/image; dfs import plain $M/v; is "$(stat -c %b $M/v/image)" 0

for mode in 000 444; do echo old > $M/v/$mode; setfattr -n user.a -v 1 $M/v/$mode; chmod $mode $M/v/$mode; done
dfs backup init $R; dfs backup create $M/v --to $R
dd if=/dev/zero of=$M/v/image bs=4k seek=300 count=9 conv=notrunc; dfs backup restore $R $M/v --overwrite
is "$(stat -c %b $M/v/image)" 0; mkdir out; chown -R 1500:1500 $R out pass
cp -L "$(type -P dfs)" program; chmod 755 . program
restore() { setpriv --reuid 1500 --regid 1500 --clear-groups ./program backup restore $R out "$@"; }
restore; echo new > out/000; setfattr -n user.a -v 2 out/444; dd if=/dev/zero of=out/image bs=1M count=3; restore --overwrite
is "$(cat out/000) $(getfattr --only-values -n user.a out/{000,444}) $(stat -c %a out/{000,444} | xargs)" 'old 11 0 444'
is "$(stat -c %b out/image)" 0
"#;

#[test]
fn files_are_replaced_if_they_lack_holes_or_their_owner_cannot_read_them() {
    script(&DevCluster::up(), &format!("{REPOSITORY}{OVERWRITTEN}"));
}

const STRANGERS: &str = r#"
dfs user add alice --to alice --uid 1500; dfs role add payroll; mkdir -p $M/v/d; echo secret > $M/v/d/f
dfs acl set $M/v/d role:payroll=read; dfs backup init $R; dfs backup create $M/v --to $R
export DFS_CLUSTER=$OTHER_DATA/cluster.toml
fails 'access list of its copy' dfs import $M/v $OTHER/v; is "$(stat -c %a $OTHER/v/d{,/f} | xargs)" '700 600'

dfs user add carol --to carol --uid 1500
fails 'uid 1500 belongs to alice' dfs backup restore $R $OTHER/w; is "$(ls $OTHER/w)" ""; fails alice dfs user show alice
dfs backup restore $R $OTHER/numbers --no-users
dfs user set carol --uid 1501; dfs backup restore $R $OTHER/w; dfs user show alice
dfs import $M/v $OTHER/v; is "$(stat -c %a $OTHER/v/d{,/f})" "$(stat -c %a $M/v/d{,/f})"
"#;

#[test]
fn a_copy_in_another_cluster_is_not_opened_to_its_users() {
    with_standby(&format!("{REPOSITORY}{STRANGERS}"));
}
