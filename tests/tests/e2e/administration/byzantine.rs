//! Byzantine mode: everyday work with a server down, the ban of a twin, and conversion.

use dfs_tests::DevCluster;

use super::script;

/// `twin NAME` starts a second process as the primary NAME, and points another server at it.
pub(super) const TWINS: &str = r#"
primary() { dfs status -o json | jq -r '.meta.leader'; }
healthy() { soon dfs health; }
address_of() { sed -n 's/^listen = "\(.*\)"/\1/p' $D/nodes/$1/node.toml; }
twin() {
    local old=$(address_of $1) new=127.0.0.1:$(port) witness=meta-$((${1#meta-} % 4 + 1))
    rm -rf twin; mkdir twin; cp -a $D/nodes/$1 twin/ || true
    sed -i "s/$old/$new/" twin/$1/node.toml $D/nodes/$witness/node.toml
    serve twin/$1; TWIN=$!; sleep 1
    stop $witness; start $witness
    sed -i "s/$new/$old/" $D/nodes/$witness/node.toml
}
"#;

const EVERYDAY: &str = r#"
mkdir two user; dfs mount two
dfs user add alice --uid 2001 --to alice > /dev/null; dfs volume create $M/v --bytes 1G > /dev/null; chown 2001 $M/v
dfs mount --cluster alice/cluster.toml user
work() {
    seq 200000 > $M/big$1; cmp <(seq 200000) two/big$1
    for n in 1 2 3 4 5 6; do echo a$n >> $M/log$1; echo b$n >> two/log$1; done
    is "$(tr -d '\n' < $M/log$1)" a1b1a2b2a3b3a4b4a5b5a6b6
    mv two/big$1 two/moved$1; [ ! -e $M/big$1 ]; truncate -s 6 $M/moved$1; is "$(tail -1 two/moved$1)" 3
    flock $M/log$1 sh -c "! flock -n two/log$1 true"
    echo mine$1 > user/v/f$1; sync user/v/f$1; is "$(cat $M/v/f$1)" mine$1; fails denied touch user/not-mine
    dfs snapshot create $M/v --name s$1 > /dev/null; echo later > two/v/f$1; is "$(cat user/v/.snapshots/s$1/f$1)" mine$1
    rm $M/moved$1; soon sh -c 'dfs status -o json | jq -e ".orphans == 0"'
}
work 1
# A mount misses a change of the chains, which two servers then no longer remember.
TWO=$(pgrep -f "dfs mount .*$L/two"); sync two; kill -STOP $TWO; stop storage-1; start storage-1; healthy
for n in 1 2; do stop meta-$n; start meta-$n; healthy; done; kill -CONT $TWO
stop meta-{1..4}; fails 'no three of the four' dfs health
for n in {1..4}; do start meta-$n & STARTS+=($!); done; for n in "${STARTS[@]}"; do wait $n; done; healthy
P=$(primary); stop $P; work 2; raised META_DOWN
# It has lost its disk, and is needed as soon as it has caught up.
rm -rf $D/nodes/$P/data; start $P; healthy
stop meta-$((${P#meta-} % 4 + 1)) storage-2; work 3
sed /byzantine/d $DFS_CLUSTER > $D/plain.toml; fails 'byzantine = true' dfs status --cluster $D/plain.toml
"#;

pub(super) const SPARE: &str = r#"
echo before > $M/f; sync $M/f
cp $DFS_CLUSTER $D/old.toml
dfs meta spare $D 127.0.0.1:$(port) --data $L/spare > spare.log 2>&1 & SPARE=$!
soon grep -q waiting spare.log; kill -STOP $SPARE
says 'no metadata server is banned' dfs meta evidence
for attempt in 1 2 3; do P=$(primary); twin $P; PATIENCE=5 raised META_BANNED && break; kill $TWIN; done
says "$P has signed two statements" dfs health detail; says "$P.*byzantine" dfs risk --live
dfs meta evidence -o json | jq -e ".[0] | .server == \"$P\" and keys == (\"blocks height issue phase proof round server\" | split(\" \"))" > /dev/null
echo during >> $M/f; sync $M/f
proof=$(dfs audit search | grep -o 'proof [0-9a-f]*' | cut -d' ' -f2)
DFS_CLUSTER=/none says "$P .* proposal" dfs meta evidence --authority $D/credentials/ca.pem --proof $proof
fails 'proves nothing' dfs meta evidence --proof ${proof:0:40}$(tr 0-9a-f 1-9a-f0 <<< ${proof:40:2})${proof:42}
kill $TWIN; stop $P; kill -CONT $SPARE; cleared META_BANNED; healthy
stop meta-$((${P#meta-} % 4 + 1)); echo after >> $M/f; sync $M/f
is "$(DFS_CLUSTER=$D/old.toml anew cat f | xargs)" 'before during after'
"#;

pub(super) const CONVERSION: &str = r#"
restart() { dfs dev down --force --data $D > /dev/null; dfs dev up $M --data $D > /dev/null; }
seq 100000 > $M/f; mkdir $M/d; sync $M/f $M/d
fails 'runs Raft already' dfs meta convert $D --raft meta-3
cp $D/cluster.toml $D/raft.toml; dfs meta convert $D --byzantine 4=127.0.0.1:$(port) > /dev/null
DFS_CLUSTER=$D/raft.toml raised META_FROZEN; restart; cleared META_FROZEN
says byzantine dfs status; stop meta-1
cmp <(seq 100000) $M/f; echo byzantine > $M/d/g; sync $M/d/g
dfs meta convert $D --raft meta-1 > /dev/null; restart
# The group is healthy only when it could replace its leader.
for n in 2 3 4; do [ ! -e $D/nodes/meta-$n/data/raft/joining ]; done
stop meta-2; echo raft >> $M/d/g; sync $M/d/g
cmp <(seq 100000) $M/f; is "$(anew cat d/g | xargs)" 'byzantine raft'
"#;

/// One mount was forgotten when the key was set.
const SIGNED_WITH_RAFT: &str = r#"
for name in meta-{1,2,3} storage-{1,2,3}; do sed -i '1i sign_writes = true' $D/nodes/$name/node.toml; done
seq 2000000 > $M/f; sync $M/f
for name in meta-{1,2,3} storage-{1,2,3}; do stop $name; start $name; soon dfs health; done
truncate -s 6 $M/f; echo 4 >> $M/f; sync $M/f; is "$(anew cat f | xargs)" '1 2 3 4'
soon says 'REFUSED.*by storage' dfs audit search --denied
rm $M/f; soon sh -c 'dfs status -o json | jq -e ".orphans == 0"'
"#;

pub(super) fn play(case: &str) {
    script(&DevCluster::up_with(&["--byzantine"]), &format!("{TWINS}{case}"));
}

#[test]
fn mounts_and_users_work_with_any_three_servers() {
    play(EVERYDAY);
}

#[test]
fn a_twin_is_banned_and_a_spare_takes_its_place() {
    play(SPARE);
}

#[test]
fn a_cluster_is_converted_there_and_back() {
    script(&DevCluster::up(), CONVERSION);
}

#[test]
fn a_mount_signs_when_storage_nodes_demand_it() {
    script(&DevCluster::up(), SIGNED_WITH_RAFT);
}
