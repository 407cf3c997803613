//! Snapshots under databases and power cuts, and what they cost.

use std::process::Command;
use std::time::Duration;

use dfs_tests::{DevCluster, HostCluster, run, run_in};

use super::long_script;

/// Commits that were counted before a snapshot began must be in its copy.
const DATABASES: &str = r#"
command -v pgbench || apt-get install -yq postgresql
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -1); V=$M/v; dfs volume create $V; chmod 755 $V; install -d -o postgres -m 700 $V/pg run
as() { (cd /; runuser -u postgres -- env PGHOST=$L/run "$@"); }
postgres() { as $bin/pg_ctl -D $1 -w -s -l $L/run/log -o "-k $L/run -h '' -p $2" start; }
ask() { as $bin/psql -p $1 -Atc "$2"; }
as $bin/initdb -D $V/pg --auth trust --data-checksums > /dev/null; postgres $V/pg 5001
trap 'for at in $V/pg $L/run/copy/pg; do as $bin/pg_ctl -D $at -s -m immediate stop 2> /dev/null || true; done; finish' EXIT
as $bin/pgbench -p 5001 -q -i -s 1 2> /dev/null; as $bin/pgbench -p 5001 -c 3 -T 3000 > /dev/null 2>&1 &
for mode in wal delete; do
    sqlite3 $V/$mode.db "pragma journal_mode=$mode; create table t(n integer primary key, x unique)"; echo 0 > $mode.done
    python3 -uc 'import itertools, sqlite3, sys
database = sqlite3.connect(sys.argv[1], isolation_level=None)
database.execute("pragma synchronous=off")
for n in itertools.count(1):
    database.execute("insert into t values (?, randomblob(500))", (n,))
    print(n)' $V/$mode.db >> $mode.done & writers+=" $!"
done
for n in $(seq 20); do
    sleep 1; echo $(ask 5001 'select count(*) from pgbench_history') $(tail -qn 1 wal.done delete.done) > before.$n
    dfs snapshot create $V --name $n > /dev/null
done
kill $writers; as $bin/pg_ctl -D $V/pg -s -m immediate stop
for n in $(seq 20); do
    read -r history wal delete < before.$n; cp -a $V/.snapshots/$n run/copy; rm run/copy/pg/postmaster.pid
    postgres $L/run/copy/pg 5002
    is "$(ask 5002 "select count(*) >= $history, coalesce(sum(delta), 0) = (select sum(abalance) from pgbench_accounts) from pgbench_history")" 't|t'
    as $bin/pg_ctl -D $L/run/copy/pg -s stop; as $bin/pg_checksums -D $L/run/copy/pg > /dev/null
    for mode in wal delete; do
        is "$(sqlite3 run/copy/$mode.db "pragma integrity_check; select count(*) >= ${!mode}, count(*) = max(n) from t" | paste -sd,)" 'ok,1|1'
    done
    echo "snapshot $n has the $history, $wal and $delete commits before it"; rm -r run/copy
done
"#;

#[test]
#[ignore = "long: cargo xtask long snapshots"]
fn databases_recover_from_twenty_snapshots_under_load() {
    let cluster = DevCluster::up_on_disk();
    cluster.open_to_all();
    long_script(&cluster, DATABASES);
}

#[test]
#[ignore = "long: cargo xtask long snapshots"]
fn snapshots_keep_their_checksums_through_forty_power_cuts() {
    const SUMS: &str = "sha256sum file-*";
    let mut cluster = HostCluster::up(1, true);
    let (mount, mut taken) = (cluster.mount_points().remove(0), Vec::new());
    let shell = |line: &str| run_in(&mount, line).expect_ok(line).stdout;
    shell("for n in 0 1 2 3; do head -c 6M /dev/urandom > file-$n; done");
    for round in 0..40 {
        let alter = |seek| {
            format!(
                "dd if=/dev/urandom of=file-{} bs=7001 count=99 seek={seek} conv=notrunc",
                round % 4
            )
        };
        shell(&format!(
            "{}; head -c 1M /dev/urandom > file-new-{}",
            alter(round * 17),
            round % 3
        ));
        let (name, sums) = (round.to_string(), shell(SUMS));
        let _ = cluster
            .admin(&["snapshot", "create", mount.to_str().unwrap(), "--name", &name])
            .expect_ok("create");
        taken.push((name, sums));
        if round % 4 == 3 {
            let (name, _) = taken.remove(round * 7 % taken.len());
            let _ = cluster
                .admin(&["snapshot", "remove", mount.to_str().unwrap(), "--name", &name])
                .expect_ok("remove");
        }
        // In every other round, the snapshot's own sync is the last.
        if round % 2 == 0 {
            let _ = run(Command::new("sh").args(["-c", &alter(round * 13)]).current_dir(&mount)).expect_ok("dd");
        }
        let all: Vec<usize> = (0..cluster.servers.len()).collect();
        cluster.cut_power(&all);
        cluster.kill_mount(0);
        for index in all {
            cluster.start(index);
        }
        if round % 13 == 12 {
            cluster.wait_healthy(Duration::from_mins(2)).unwrap();
            cluster.replace_disk(cluster.index(&format!("storage-{}", round / 13 + 1)));
        }
        cluster.wait_healthy(Duration::from_mins(2)).unwrap();
        let sessions = cluster.admin(&["session", "list", "-o", "json"]).stdout;
        for session in serde_json::from_str::<Vec<serde_json::Value>>(&sessions).unwrap() {
            let _ = cluster
                .admin(&["session", "evict", &session["session"].to_string()])
                .expect_ok("evict");
        }
        cluster.mount_again(0);
        if round % 16 == 15 {
            let _ = cluster.admin(&["keys", "rotate", "/"]).expect_ok("rotate");
        }
    }
    let _ = cluster.admin(&["scrub", "start"]).expect_ok("scrub");
    let _ = cluster.admin(&["chain", "verify", "--deep"]).expect_ok("verify");
    for (name, sums) in taken {
        assert_eq!(shell(&format!("cd .snapshots/{name}; {SUMS}")), sums, "snapshot {name}");
    }
}

const COSTS: &str = r#"
V=$M/v; dfs volume create $V
seq 500 | xargs -P 2 -I N sh -c "mkdir $V/N && cd $V/N && seq 1000 | xargs touch"; sync $V; sleep 12
timed() { for n in $(seq 15); do
    began=$(date +%s%N); dfs snapshot create $V --name $1$n > /dev/null; echo $((($(date +%s%N) - began) / 1000000)); sleep .3
done | sort -n | paste -sd' '; }
echo "ms for a snapshot of 500,000 files, idle: $(timed idle)"
for n in 1 2 3 4; do
    mkdir $n $V/w$n; dfs mount $n
    while :; do dd if=/dev/urandom of=$n/v/w$n/large bs=1M count=16 conv=notrunc status=none; seq 20 | split -l 1 - $n/v/w$n/; done &
done
sleep 2; echo "with four writing mounts: $(timed busy)"; jobs -p | xargs kill; sleep 3; rm -r $V/w?
used() { df -BM --output=used $M | tail -1 | tr -dc 0-9; }
sleep 10; echo "MiB used with the snapshots: $(used)"
for name in $(ls $V/.snapshots); do dfs snapshot remove $V --name $name > /dev/null; done; SECONDS=0
small() { [ "$(used)" -lt 50 ]; }; PATIENCE=120 soon small; echo "$SECONDS s after their removal: $(used)"
"#;

#[test]
#[ignore = "long: cargo xtask long snapshots"]
fn measure_snapshots_of_half_a_million_files() {
    long_script(&DevCluster::up_on_disk(), COSTS);
}
