//! One SQLite database on two mounts.

use std::process::Command;

use dfs_tests::{DevCluster, run};

const PROGRAM: &str = r#"
import os, sqlite3, subprocess, sys
mounts = sys.argv[1:]

def connect(path):
    database = sqlite3.connect(path, timeout=30, isolation_level=None)
    database.execute("pragma mmap_size=100000000")
    database.execute("pragma synchronous=off")
    return database

def ask(database, query):
    return database.execute(query).fetchone()[0]

# With the rollback journal, each transaction reads through a mapping what the other mount wrote.
connect(mounts[0] + "/db").executescript("create table n(v); insert into n values (0); create table l(a unique)")
for mount in mounts:
    if os.fork() == 0:
        database = connect(mount + "/db")
        for _ in range(40):
            database.execute("begin immediate")
            database.execute("update n set v = ?", (ask(database, "select v from n") + 1,))
            database.execute("insert into l values (randomblob(900))")
            database.execute("commit")
        os._exit(0)
assert [os.wait()[1] for _ in mounts] == [0, 0]
for mount in mounts:
    queries = ("select v from n", "select count(*) from l", "pragma integrity_check")
    assert [ask(connect(mount + "/db"), query) for query in queries] == [80, 80, "ok"]

# In WAL mode, any number of processes may use it, but only on one mount at a time.
def insert(mount):
    return subprocess.run(["sqlite3", mount + "/wal", "insert into t values (1)"], capture_output=True, text=True)

first = connect(mounts[0] + "/wal")
first.executescript("pragma journal_mode=wal; create table t(v)")
assert insert(mounts[0]).returncode == 0
refused = insert(mounts[1])
assert refused.returncode != 0 and "lock" in refused.stderr, refused
first.execute("insert into t values (1)")
first.close()
assert insert(mounts[1]).returncode == 0
assert ask(connect(mounts[0] + "/wal"), "select count(*) from t") == 3
"#;

#[test]
fn sqlite_loses_no_commit_with_mappings_and_refuses_a_second_mount_in_wal_mode() {
    let mut cluster = DevCluster::up();
    let mounts = [cluster.mount.clone(), cluster.mount_again()];
    let mut program = Command::new("timeout");
    let _ = run(program.args(["200", "python3", "-c", PROGRAM]).args(mounts)).expect_ok("the program");
}
