//! Condemned stores are kept until they cannot be needed any more, and opened again on an
//! administrator's command.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::process::run;
use dfs_tests::{DevCluster, drop_caches, shell};
use serde_json::Value;

const NODES: [&str; 3] = ["storage-1", "storage-2", "storage-3"];
const WELL_WITHIN: Duration = Duration::from_mins(1);

fn data(cluster: &DevCluster, node: &str) -> PathBuf {
    cluster.data.join("nodes").join(node).join("data")
}

/// Leaves what a failed sync leaves behind. The node must not be running.
fn condemn(cluster: &DevCluster, node: &str) {
    fs::write(data(cluster, node).join("chunks/poisoned"), "syncing the log: EIO").unwrap();
}

fn aside(cluster: &DevCluster, node: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(data(cluster, node)).unwrap().map(|entry| entry.unwrap());
    entries
        .filter(|entry| entry.file_name().to_string_lossy().starts_with("aside-"))
        .map(|entry| entry.path())
        .collect()
}

fn wait_for(what: &str, done: impl Fn() -> bool, why: impl Fn() -> String) {
    let start = Instant::now();
    while !done() {
        assert!(start.elapsed() < WELL_WITHIN, "waited for {what}: {}", why());
        thread::sleep(Duration::from_millis(100));
    }
}

fn well(cluster: &DevCluster) {
    let detail = || cluster.admin(&["health", "detail"]).stdout;
    wait_for("health", || cluster.admin(&["health"]).ok(), detail);
}

fn write_and_sum(cluster: &DevCluster) -> (PathBuf, String) {
    let file = cluster.mount.join("file");
    shell(&format!(
        "head -c 30000000 /dev/urandom > {0} && sync {0}",
        file.display()
    ));
    let sum = shell(&format!("sha256sum < {}", file.display()));
    (file, sum)
}

/// Writes one block to each of more chunks than there are chains.
fn write_to_every_chain(cluster: &DevCluster) {
    const CHUNK_BYTES: u64 = 4 << 20;
    let file = File::create(cluster.mount.join("sparse")).unwrap();
    for chunk in 0..24 {
        file.write_all_at(&[1; 4096], chunk * CHUNK_BYTES).unwrap();
    }
    file.sync_all().unwrap();
}

/// A short failure of something that all three disks share condemns all three stores. There is no
/// other copy, so nothing is touched, and an administrator's command restores everything.
#[test]
fn all_three_are_condemned_and_trusted() {
    let cluster = DevCluster::up();
    let (file, sum) = write_and_sum(&cluster);
    for node in NODES {
        cluster.kill(node);
    }
    for node in NODES {
        condemn(&cluster, node);
        cluster.start(node);
    }
    let detail = || cluster.admin(&["health", "detail"]).stdout;
    let named = || {
        NODES
            .iter()
            .any(|node| detail().contains(&format!("dfs node trust {node} --i-know")))
    };
    wait_for("the way out", named, detail);
    // Whatever messages the nodes get meanwhile, they must wait.
    thread::sleep(Duration::from_secs(3));
    for node in NODES {
        assert!(data(&cluster, node).join("chunks/poisoned").exists(), "{node}");
        assert!(aside(&cluster, node).is_empty(), "{node}");
    }
    let refused = cluster.admin(&["node", "trust", "storage-1"]);
    assert!(
        !refused.ok() && refused.stderr.contains("--i-know"),
        "{}",
        refused.stderr
    );
    for node in NODES {
        let _ = cluster
            .admin(&["node", "trust", node, "--i-know"])
            .expect_ok("node trust");
    }
    well(&cluster);
    drop_caches(&cluster.mount);
    assert_eq!(shell(&format!("sha256sum < {}", file.display())), sum);
    for node in NODES {
        assert!(!data(&cluster, node).join("chunks/poisoned").exists(), "{node}");
        assert!(aside(&cluster, node).is_empty(), "{node} was emptied");
    }
    cluster.verify_replicas();
    let refused = cluster.admin(&["node", "trust", "storage-1", "--i-know"]);
    assert!(
        !refused.ok() && refused.stderr.contains("nothing to trust"),
        "{}",
        refused.stderr
    );
    let _ = cluster.down().expect_ok("dev down");
}

/// The syncs of all three disks fail at the same moment, as when a storage network loses its
/// cables. All three stores have what was synced before, and there is no other copy.
#[test]
fn all_three_disks_fail_to_sync_at_once_and_nothing_that_was_synced_is_lost() {
    let cluster = DevCluster::up();
    let (file, sum) = write_and_sum(&cluster);
    let tracers: Vec<Child> = NODES
        .iter()
        .map(|node| fail_syncs(&cluster.pid(node).to_string()))
        .collect();
    thread::sleep(Duration::from_millis(500));
    let during = cluster.mount.join("during");
    // This writes to every chain. It fails unless two replicas of a chain synced before their disks
    // failed.
    let _ = run(Command::new("timeout").args(["30", "sh", "-c"]).arg(format!(
        "head -c 40000000 /dev/urandom > {0} && sync {0}",
        during.display()
    )));
    // The last replica in sync acknowledges nothing alone. So nothing has to be synced there, and
    // its disk may go unnoticed.
    let condemned = || {
        let is_poisoned = |node: &&str| data(&cluster, node).join("chunks/poisoned").exists();
        NODES.into_iter().filter(is_poisoned).count()
    };
    let detail = || cluster.admin(&["health", "detail"]).stdout;
    wait_for("the verdicts", || condemned() >= 2, detail);
    // Longer than a server takes for a few attempts to start.
    thread::sleep(Duration::from_secs(15));
    for node in NODES {
        assert!(aside(&cluster, node).is_empty(), "{node}: {}", detail());
    }
    for mut tracer in tracers {
        let _ = run(Command::new("kill").args(["-TERM", &tracer.id().to_string()]));
        let _ = tracer.wait();
    }
    // Take back every store that health says can be taken back.
    let taken_back = || {
        for node in NODES {
            if detail().contains(&format!("dfs node trust {node} --i-know")) {
                let _ = cluster.admin(&["node", "trust", node, "--i-know"]);
            }
        }
        cluster.admin(&["health"]).ok()
    };
    wait_for("health", taken_back, detail);
    well(&cluster);
    drop_caches(&cluster.mount);
    assert_eq!(shell(&format!("sha256sum < {}", file.display())), sum);
    cluster.verify_replicas();
    let again = cluster.mount.join("again");
    shell(&format!(
        "head -c 1000000 /dev/urandom > {0} && sync {0}",
        again.display()
    ));
    let _ = cluster.down().expect_ok("dev down");
}

/// Makes every sync of a process fail until the process ends.
fn fail_syncs(pid: &str) -> Child {
    Command::new("strace")
        .args(["-f", "-qq", "-o", "/dev/null", "-p", pid])
        .args(["-e", "trace=fdatasync,fsync", "-e", "signal=none"])
        // After the log has failed, the marker for the condemned store is synced too.
        .args(["-e", "inject=fdatasync,fsync:error=EIO"])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("strace is installed")
}

/// One store is condemned. The old one is kept whole as long as one of the others is away, and is
/// deleted when both are in sync.
#[test]
fn a_condemned_store_is_kept_until_two_others_are_in_sync() {
    let cluster = DevCluster::up();
    let (file, sum) = write_and_sum(&cluster);
    crate::rot::kill_and_wait(&cluster, "storage-3");
    cluster.wait_settled(WELL_WITHIN);
    cluster.kill("storage-2");
    condemn(&cluster, "storage-2");
    let before = shell(&format!(
        "cat {}/chunks/segment-* | sha256sum",
        data(&cluster, "storage-2").display()
    ));
    cluster.start("storage-2");
    let detail = || cluster.admin(&["health", "detail"]).stdout;
    let full = || {
        detail().contains("2 of 3 replicas in sync")
            && !detail().contains("neither")
            && !detail().contains("writes wait")
    };
    wait_for("the new copy", full, detail);
    thread::sleep(Duration::from_secs(3));
    let kept = aside(&cluster, "storage-2");
    assert_eq!(kept.len(), 1, "{kept:?}");
    assert_eq!(
        shell(&format!("cat {}/segment-* | sha256sum", kept[0].display())),
        before
    );
    let errors = cluster.admin(&["scrub", "errors"]).stdout;
    assert!(errors.contains("aside-"), "{errors}");
    cluster.start("storage-3");
    well(&cluster);
    assert!(
        aside(&cluster, "storage-2").is_empty(),
        "{}",
        cluster.admin(&["scrub", "errors"]).stdout
    );
    drop_caches(&cluster.mount);
    assert_eq!(shell(&format!("sha256sum < {}", file.display())), sum);
    cluster.verify_replicas();
    let _ = cluster.down().expect_ok("dev down");
}

/// A rebuilt store is as good as any other. When its server starts again, the store is opened, and
/// not given up once more for the fault of its predecessor.
#[test]
fn a_store_that_was_rebuilt_is_not_rebuilt_again() {
    let cluster = DevCluster::up();
    let (file, sum) = write_and_sum(&cluster);
    cluster.wait_at_rest(WELL_WITHIN);
    let panics = cluster.local();
    cluster.kill("storage-2");
    // As if the previous program in the same process had seen its disk fail.
    let told = [
        ("DFS_CONDEMNED", "EIO, says a test"),
        ("DFS_TEST_PANICS", panics.to_str().unwrap()),
    ];
    cluster.start_with("storage-2", &told);
    let rebuilds = || {
        let log = cluster.data.join("log/storage-2.log").display().to_string();
        shell(&format!("grep -c 'it is rebuilt from the peers' {log} || true"))
            .trim()
            .to_owned()
    };
    wait_for("the rebuild", || rebuilds() == "1", rebuilds);
    well(&cluster);
    fs::write(panics.join("storage"), b"").unwrap();
    let detail = || cluster.admin(&["health", "detail"]).stdout;
    wait_for("its panic", || detail().contains("storage-2 met a bug"), detail);
    well(&cluster);
    assert_eq!(rebuilds(), "1");
    drop_caches(&cluster.mount);
    assert_eq!(shell(&format!("sha256sum < {}", file.display())), sum);
    cluster.verify_replicas();
}

/// The members of each chain, the head first.
fn members(cluster: &DevCluster) -> Vec<Vec<Value>> {
    let chains = cluster.admin(&["chain", "list", "-o", "json"]).stdout;
    let chains: Vec<Value> = serde_json::from_str(&chains).unwrap_or_default();
    let members = |chain: &Value| chain["members"].as_array().cloned().unwrap_or_default();
    chains.iter().map(members).collect()
}

/// Kills the two complete members of a chain, so that both are its last servers. They die together
/// with the metadata group, so nobody sees which one goes first. They also die right after writes
/// to every chain, so the third member does not count as complete.
///
/// Returns `None` if the machine stood still at the wrong moment, so that the chains came to rest
/// or changed their order. The third node rightly carries on then.
fn kill_last_servers(cluster: &DevCluster) -> Option<[String; 2]> {
    let listed = || cluster.admin(&["chain", "list"]).stdout;
    // While the group still takes a chain for quiet, its writes go to all three members.
    let is_written = || {
        write_to_every_chain(cluster);
        let lacks_one = |members: &Vec<Value>| members.iter().any(|member| member["complete"] == false);
        members(cluster).first().is_some_and(lacks_one)
    };
    wait_for("a chain that is written", is_written, listed);
    let first = members(cluster).remove(0);
    let pair = [0, 1].map(|place| first[place]["name"].as_str().unwrap().to_owned());
    let metas = ["meta-1", "meta-2", "meta-3"];
    let dying = [&metas[..], &[&pair[0], &pair[1]]].concat();
    cluster.kill_together(&dying, || write_to_every_chain(cluster));
    for server in metas {
        cluster.start(server);
    }
    let count = |members: &[Value], state: &str| {
        let of_pair = |member: &&Value| pair.iter().any(|node| member["name"] == node.as_str());
        members
            .iter()
            .filter(of_pair)
            .filter(|member| member["state"] == state)
            .count()
    };
    let are_missed = || {
        let is_without = |members: &Vec<Value>| count(members, "offline") + count(members, "last-server") == 2;
        let chains = members(cluster);
        !chains.is_empty() && chains.iter().all(is_without)
    };
    wait_for("chains without the two", are_missed, listed);
    if members(cluster)
        .iter()
        .any(|members| count(members, "last-server") == 2)
    {
        return Some(pair);
    }
    for node in &pair {
        cluster.start(node);
    }
    well(cluster);
    None
}

/// Two disks are lost for good at the same time. Both are given up, and the third node continues
/// with what it has.
#[test]
fn two_last_servers_are_given_up() {
    let cluster = DevCluster::up();
    let (file, sum) = write_and_sum(&cluster);
    cluster.wait_at_rest(WELL_WITHIN);
    let pair = (0..4).find_map(|_| kill_last_servers(&cluster));
    let [one, other] = &pair.expect("a chain waits for its two complete members");
    let detail = || cluster.admin(&["health", "detail"]).stdout;
    let both = || {
        let detail = detail();
        detail.contains(&format!("both {one} and {other}")) || detail.contains(&format!("both {other} and {one}"))
    };
    wait_for("chains that wait for both", both, detail);
    for node in [one, other] {
        let said = cluster.admin(&["node", "accept-data-loss", node]);
        assert!(said.ok(), "{}", said.stderr);
    }
    wait_for(
        "the third to serve",
        || detail().contains("replicas in sync") && !detail().contains("neither read nor written"),
        detail,
    );
    // The chains came to rest after this was written, so the third node had all of it.
    drop_caches(&cluster.mount);
    assert_eq!(shell(&format!("sha256sum < {}", file.display())), sum);
    let _ = cluster.down().expect_ok("dev down");
}
