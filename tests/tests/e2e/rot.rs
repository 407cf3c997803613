//! Bits flip on the disk of one node. The mount must never return a wrong byte, and everything must
//! become sound again by itself.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, dfs, drop_caches, run, run_in, shell, step};
use serde_json::Value;

/// From the flip to a healthy cluster.
const MENDED_WITHIN: Duration = Duration::from_mins(1);

/// What is damaged, and how.
type Harm = (&'static str, fn(&DevCluster));

/// Which file of a metadata server is damaged, and at which of its bytes.
type DamageSite = (&'static str, &'static str, &'static str, fn(&[u8]) -> Vec<usize>);

/// Files that are written before the flips and read after every step.
struct Files {
    sums: Vec<(PathBuf, String)>,
}

impl Files {
    fn write(at: &Path) -> Self {
        let mut sums = Vec::new();
        for (name, bytes) in [("large", 24 << 20), ("small", 5_000), ("other", 3 << 20)] {
            let path = at.join(name);
            shell(&format!(
                "head -c {bytes} /dev/urandom > {0} && sync {0}",
                path.display()
            ));
            sums.push((path.clone(), sum(&path)));
        }
        Self { sums }
    }

    /// Checks that everything reads as it was written, from the disks.
    #[track_caller]
    fn check(&self) {
        for (path, expected) in &self.sums {
            drop_caches(path);
            assert_eq!(&sum(path), expected, "{}", path.display());
        }
    }
}

fn sum(path: &Path) -> String {
    shell(&format!("sha256sum < {}", path.display()))
}

fn flip(path: &Path, offset: u64) {
    let file = fs::OpenOptions::new().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 0x10], offset).unwrap();
    file.sync_all().unwrap();
}

fn chunks(cluster: &DevCluster, node: &str) -> PathBuf {
    cluster.data.join("nodes").join(node).join("data/chunks")
}

/// The segments that hold records, with the offsets of their records.
fn records(cluster: &DevCluster, node: &str) -> Vec<(PathBuf, Vec<u64>)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(chunks(cluster, node)).unwrap() {
        let path = entry.unwrap().path();
        if !path.file_name().unwrap().to_string_lossy().starts_with("segment-") {
            continue;
        }
        let bytes = fs::read(&path).unwrap();
        let offsets: Vec<u64> = (4096..bytes.len().saturating_sub(64))
            .step_by(64)
            .filter(|&at| bytes[at..].starts_with(b"dfsR"))
            .map(|at| at as u64)
            .collect();
        if !offsets.is_empty() {
            found.push((path, offsets));
        }
    }
    assert!(!found.is_empty(), "{node} has no records");
    found
}

/// The damage that the nodes report.
fn errors(cluster: &DevCluster) -> Vec<Value> {
    let text = cluster.admin(&["scrub", "errors", "-o", "json"]).stdout;
    let nodes: Value = serde_json::from_str(&text).expect("scrub errors prints JSON");
    let nodes = nodes.as_array().unwrap().iter();
    nodes
        .flat_map(|node| node["errors"].as_array().unwrap().clone())
        .collect()
}

#[track_caller]
fn wait_well(cluster: &DevCluster, start: Instant) {
    cluster.wait_healthy(MENDED_WITHIN.saturating_sub(start.elapsed()));
}

/// Damages the data of one running node after the other. A scrub or a reader finds the damage, and
/// the other nodes' copies repair it.
#[test]
fn data_of_a_running_node() {
    let cluster = DevCluster::up();
    let files = Files::write(&cluster.mount);
    for node in ["storage-1", "storage-2", "storage-3"] {
        let start = Instant::now();
        for (path, offsets) in records(&cluster, node) {
            // Flip a bit in the middle of every third record.
            for pair in offsets.windows(2).step_by(3) {
                flip(&path, u64::midpoint(pair[0], pair[1]));
            }
        }
        files.check();
        // `dfs verify`, which opens every block everywhere, finds the damage of one node. A scrub
        // finds that of the others.
        if node == "storage-2" {
            verify(&cluster);
        } else {
            let _ = cluster.admin(&["scrub", "start", "--wait"]).expect_ok("scrub");
        }
        wait_well(&cluster, start);
        let found = errors(&cluster);
        assert!(found.iter().any(|error| error["node"] == node), "{found:?}");
        assert!(
            found.iter().all(|error| error["outcome"] != "being mended"),
            "{found:?}"
        );
        files.check();
        verify(&cluster);
        cluster.verify_replicas();
    }
    let _ = cluster.down().expect_ok("dev down");
}

/// Checks that every block of every file opens on all three nodes. Repairing damage may take a
/// moment.
#[track_caller]
fn verify(cluster: &DevCluster) {
    let at = cluster.mount.to_str().unwrap();
    let verified = dfs(["verify", at, "-o", "json"]).expect_ok("dfs verify");
    let files: Value = serde_json::from_str(&verified.stdout).unwrap();
    let files = files.as_array().unwrap();
    assert_eq!(files.len(), 3, "{files:#?}");
    for file in files {
        let replicas = file["replicas"].as_array().unwrap();
        assert!(file["sound"] == true && replicas.len() == 3, "{file:#}");
        let blocks = |replica: &Value| replica["blocks"].as_u64().unwrap();
        assert!(blocks(&replicas[0]) > 0 && replicas.iter().all(|replica| blocks(replica) == blocks(&replicas[0])));
    }
}

/// If a chain is reconfigured while a file is verified, that must not count as damage.
#[test]
fn files_are_verified_while_nodes_come_and_go() {
    let cluster = DevCluster::up();
    let _files = Files::write(&cluster.mount);
    let at = cluster.mount.to_str().unwrap();
    let mut verified = 0;
    thread::scope(|scope| {
        let restarts = scope.spawn(|| {
            for node in ["storage-1", "storage-2", "storage-3"] {
                cluster.wait_healthy(MENDED_WITHIN);
                cluster.wait_settled(MENDED_WITHIN);
                cluster.kill(node);
                thread::sleep(Duration::from_millis(700));
                cluster.start(node);
            }
        });
        while !restarts.is_finished() {
            let said = dfs(["verify", at, "-o", "json"]);
            let files: Value = serde_json::from_str(&said.stdout).expect("verify prints JSON");
            for file in files.as_array().unwrap() {
                assert!(file["sound"] == true, "{file:#}");
            }
            verified += 1;
        }
    });
    assert!(verified > 0, "nothing was verified meanwhile");
}

/// The length of the data in a file that ends with zeros.
fn written(bytes: &[u8]) -> usize {
    bytes.iter().rposition(|&byte| byte != 0).unwrap_or(0)
}

/// Damages each kind of structure of a stopped storage node.
#[test]
fn structures_of_a_stopped_storage_node() {
    let cluster = DevCluster::up();
    let files = Files::write(&cluster.mount);
    let kinds: [Harm; 5] = [
        ("data", |cluster| {
            for (path, offsets) in records(cluster, "storage-2") {
                for pair in offsets.windows(2).take(1) {
                    flip(&path, u64::midpoint(pair[0], pair[1]));
                }
            }
        }),
        ("record header", |cluster| {
            // With a checkpoint, the headers of old records are not needed any more, and not read.
            let _ = fs::remove_file(chunks(cluster, "storage-2").join("checkpoint"));
            for (path, offsets) in records(cluster, "storage-2") {
                flip(&path, offsets[offsets.len() / 2] + 40);
            }
        }),
        ("segment header", |cluster| {
            flip(&records(cluster, "storage-2")[0].0, 30);
        }),
        ("checkpoint", |cluster| {
            flip(&chunks(cluster, "storage-2").join("checkpoint"), 60);
        }),
        ("superblock", |cluster| {
            flip(&chunks(cluster, "storage-2").join("superblock"), 20);
        }),
    ];
    for (kind, damage) in kinds {
        cluster.kill("storage-2");
        damage(&cluster);
        let start = Instant::now();
        cluster.start("storage-2");
        files.check();
        wait_well(&cluster, start);
        let _ = cluster.admin(&["scrub", "start", "--wait"]).expect_ok(kind);
        let found = errors(&cluster);
        let here = found
            .iter()
            .any(|error| error["node"] == "storage-2" && error["found_by"] == "start");
        // A start does not read again what the checkpoint already covers. Then the scrub finds the
        // damage.
        assert!(
            here || found.iter().any(|error| error["node"] == "storage-2"),
            "{kind}: {found:?}"
        );
        files.check();
        cluster.verify_replicas();
    }
    let _ = cluster.down().expect_ok("dev down");
}

/// Kills a node, and waits until its chains have noticed. The order in which nodes die decides
/// which one is the last server.
pub(crate) fn kill_and_wait(cluster: &DevCluster, node: &str) {
    cluster.kill(node);
    let start = Instant::now();
    loop {
        let listed = cluster.admin(&["chain", "list", "-o", "json"]).stdout;
        let chains: Value = serde_json::from_str(&listed).expect("chain list prints JSON");
        let serves = |chain: &Value| {
            let members = chain["members"].as_array().unwrap().iter();
            members
                .clone()
                .any(|member| member["name"] == node && member["state"] == "serving")
        };
        if !chains.as_array().unwrap().iter().any(serves) {
            return;
        }
        assert!(
            start.elapsed() < Duration::from_secs(5),
            "{node} is dead and serves: {listed}"
        );
        thread::sleep(Duration::from_millis(20));
    }
}

/// Damages every fourth record of a stopped node. The store notices this when it is opened.
fn lose_records(cluster: &DevCluster, node: &str) {
    fs::remove_file(chunks(cluster, node).join("checkpoint")).ok();
    for (path, offsets) in records(cluster, node) {
        for &offset in offsets.iter().step_by(4) {
            flip(&path, offset + 40);
        }
    }
}

/// All nodes are stopped, and the damaged one returns first. Its loss must not spread to the
/// others.
#[test]
fn the_damaged_node_comes_back_first() {
    let cluster = DevCluster::up();
    let files = Files::write(&cluster.mount);
    for node in ["storage-1", "storage-2", "storage-3"] {
        kill_and_wait(&cluster, node);
    }
    lose_records(&cluster, "storage-1");
    let start = Instant::now();
    cluster.start("storage-1");
    thread::sleep(Duration::from_secs(2));
    cluster.start("storage-2");
    cluster.start("storage-3");
    wait_well(&cluster, start);
    files.check();
    cluster.verify_replicas();
    let _ = cluster.down().expect_ok("dev down");
}

/// The same, but the damaged node was the last one that served. Nobody knows whether the others
/// lack something. So they do not take its place, and nothing is read until an administrator
/// decides.
#[test]
fn the_damaged_node_was_the_last_server() {
    let cluster = DevCluster::up();
    let files = Files::write(&cluster.mount);
    for node in ["storage-3", "storage-2", "storage-1"] {
        kill_and_wait(&cluster, node);
    }
    lose_records(&cluster, "storage-1");
    for node in ["storage-1", "storage-2", "storage-3"] {
        cluster.start(node);
    }
    let start = Instant::now();
    let why = || cluster.admin(&["health", "detail"]).stdout;
    while !why().contains("storage-1 came with another disk") {
        assert!(start.elapsed() < Duration::from_secs(20), "{}", why());
        thread::sleep(Duration::from_millis(100));
    }
    assert!(why().contains("accept-data-loss"), "{}", why());
    drop_caches(&cluster.mount);
    for (path, expected) in &files.sums {
        let read = run_in(
            &cluster.mount,
            &format!("timeout -s KILL 3 sha256sum < {}", path.display()),
        );
        assert!(!read.ok() || &read.stdout == expected, "{}", path.display());
    }
    // Nothing could be acknowledged while two of three were gone, so in this test the others have
    // everything.
    let start = Instant::now();
    let _ = cluster
        .admin(&["node", "accept-data-loss", "storage-1"])
        .expect_ok("accept-data-loss");
    wait_well(&cluster, start);
    files.check();
    cluster.verify_replicas();
    let _ = cluster.down().expect_ok("dev down");
}

/// Damages the second block in every record of data that this node has.
fn rot_second_block(cluster: &DevCluster, node: &str) {
    for (path, offsets) in records(cluster, node) {
        for &offset in &offsets {
            flip(&path, offset + 128 + 4 * 49 + 28 * 49 + 8_000);
        }
    }
}

fn wait_lost(cluster: &DevCluster) {
    let start = Instant::now();
    loop {
        let health = cluster.admin(&["health", "detail"]).stdout;
        if health.contains("nobody has a sound copy") {
            break;
        }
        assert!(start.elapsed() < Duration::from_secs(20), "{health}");
        thread::sleep(Duration::from_millis(200));
    }
}

/// The same blocks are damaged on all three nodes. Reading them must be an error and never return
/// other bytes, and health must report it. Blocks that are written anew are sound.
#[test]
fn what_is_rotten_everywhere_is_an_error() {
    let cluster = DevCluster::up();
    let path = cluster.mount.join("file");
    shell(&format!(
        "head -c 200000 /dev/urandom > {0} && sync {0}",
        path.display()
    ));
    for node in ["storage-1", "storage-2", "storage-3"] {
        rot_second_block(&cluster, node);
    }
    drop_caches(&cluster.mount);
    let error = fs::read(&path).unwrap_err();
    assert_eq!(error.raw_os_error(), Some(5), "{error}");
    wait_lost(&cluster);
    assert!(
        errors(&cluster)
            .iter()
            .any(|error| error["outcome"].as_str().unwrap().starts_with("lost"))
    );
    let inode = fs::metadata(&path).unwrap().ino();
    assert!(errors(&cluster).iter().any(|error| error["inode"] == inode));
    let verified = dfs(["verify", path.to_str().unwrap()]);
    assert!(
        !verified.ok() && verified.stdout.contains("damaged") && verified.stdout.contains("chunk 0 block 1"),
        "{}{}",
        verified.stdout,
        verified.stderr
    );
    crate::interface::check_json("scrub errors", || cluster.admin(&["scrub", "errors", "-o", "json"]));
    let said = cluster.admin(&["scrub", "errors"]).stdout;
    assert!(said.contains("lost: write those blocks again, or restore"), "{said}");
    // A node with an empty disk waits for these blocks, and must not fill the logs meanwhile.
    cluster.kill("storage-3");
    shell(&format!(
        "find {}/nodes/storage-3/data -mindepth 1 -delete",
        cluster.data.display()
    ));
    cluster.start("storage-3");
    thread::sleep(Duration::from_secs(8));
    let health = cluster.admin(&["health", "detail"]).stdout;
    assert!(health.contains("2 of 3 replicas in sync"), "{health}");
    let count = format!("cat {}/log/*.log | grep -c 'not copied yet'", cluster.data.display());
    let lines: usize = shell(&count).trim().parse().unwrap();
    assert!((1..=3).contains(&lines), "{lines} lines in 8 s");
    // After it is written anew, the file is whole, and the next check notices that.
    shell(&format!(
        "head -c 200000 /dev/urandom > {0} && sync {0}",
        path.display()
    ));
    drop_caches(&cluster.mount);
    assert_eq!(fs::read(&path).unwrap().len(), 200_000);
    let _ = cluster.admin(&["scrub", "start", "--wait"]).expect_ok("scrub");
    cluster.wait_healthy(Duration::from_secs(10));
    // Removing the file also ends the damage.
    for node in ["storage-1", "storage-2", "storage-3"] {
        rot_second_block(&cluster, node);
    }
    drop_caches(&cluster.mount);
    assert_eq!(fs::read(&path).unwrap_err().raw_os_error(), Some(5));
    wait_lost(&cluster);
    fs::remove_file(&path).unwrap();
    let start = Instant::now();
    while !cluster.admin(&["scrub", "start", "--wait"]).ok() {
        assert!(
            start.elapsed() < Duration::from_secs(30),
            "{}",
            cluster.admin(&["scrub", "errors"]).stdout
        );
    }
    cluster.wait_healthy(Duration::from_secs(10));
    let _ = cluster.down().expect_ok("dev down");
}

/// Files of a metadata server under `below` in its data directory whose names contain `name`,
/// largest first.
fn metadata_files(cluster: &DevCluster, server: &str, below: &str, name: &str) -> Vec<PathBuf> {
    let root = cluster.data.join("nodes").join(server).join("data").join(below);
    let listed = shell(&format!(
        "find {} -type f -size +0 -printf '%s %p\\n' | sort -rn",
        root.display()
    ));
    let paths = listed
        .lines()
        .filter_map(|line| line.split_once(' '))
        .map(|(_, path)| PathBuf::from(path));
    paths
        .filter(|path| path.file_name().unwrap().to_string_lossy().contains(name))
        .collect()
}

/// Damages each kind of structure of a stopped metadata server.
#[test]
fn structures_of_a_stopped_metadata_server() {
    let cluster = DevCluster::up();
    // Make snapshots so often that there are some.
    let _ = cluster.down().expect_ok("dev down");
    for server in ["meta-1", "meta-2", "meta-3"] {
        let config = cluster.data.join("nodes").join(server).join("node.toml");
        let text = fs::read_to_string(&config).unwrap();
        fs::write(&config, text.replacen("[node]\n", "[node]\nsnapshot_every = 100\n", 1)).unwrap();
    }
    let _ = cluster.start_all().expect_ok("dev up");
    let files = Files::write(&cluster.mount);
    for n in 0..300 {
        // Each sync is a command, and a snapshot needs a hundred of them.
        let mut file = File::create(cluster.mount.join(format!("name-{n}"))).unwrap();
        file.write_all(b"x").unwrap();
        file.sync_all().unwrap();
    }
    let names = || fs::read_dir(&cluster.mount).unwrap().count();
    let all = names();
    // Damage the middle of the written data, where an entry is, and not the end, which a crash may
    // tear. Zeros may be the padding between two records, which nothing reads.
    let kinds: [DamageSite; 4] = [
        ("log", "raft", ".seg", |bytes| {
            vec![written(&bytes[..written(bytes) / 2])]
        }),
        ("vote", "raft", "vote", |_| vec![45]),
        ("snapshot", "raft/snapshots", ".snap", |bytes| vec![bytes.len() / 2]),
        // Most bytes of the database are superseded, and damage there harms nothing.
        ("sled", "state", "db", |bytes| {
            (100..written(bytes)).step_by(4_096).collect()
        }),
    ];
    for (kind, below, name, places) in kinds {
        if kind == "sled" {
            // A database that was not opened since it was written loses its damaged end, like after
            // a crash, and the log replaces that: there is nothing to report. A server that has
            // just been rebuilt may have all its rows in memory, and only a clean stop writes them.
            let _ = cluster.down().expect_ok("dev down");
            let _ = cluster.start_all().expect_ok("dev up");
        }
        // Both the leader and a follower.
        let leader = cluster.leader();
        for server in [leader.as_str(), if leader == "meta-2" { "meta-3" } else { "meta-2" }] {
            cluster.kill(server);
            thread::sleep(Duration::from_millis(500));
            let path = metadata_files(&cluster, server, below, name).remove(0);
            let bytes = fs::read(&path).unwrap();
            for place in places(&bytes) {
                flip(&path, place as u64);
            }
            let start = Instant::now();
            cluster.start(server);
            wait_well(&cluster, start);
            files.check();
            assert_eq!(names(), all, "{kind} of {server}");
            fs::write(cluster.mount.join("again"), kind).unwrap();
            fs::remove_file(cluster.mount.join("again")).unwrap();
            if kind != "vote" {
                let found = errors(&cluster);
                // A damaged snapshot stays in the list.
                let is_it = |error: &Value| kind != "sled" || error["what"].to_string().contains("applied state");
                assert!(
                    found.iter().any(|error| error["node"] == server && is_it(error)),
                    "{kind} of {server}: {found:?}"
                );
            }
        }
    }
    let _ = cluster.down().expect_ok("dev down");
}

/// A disk fails to sync, also the marker that records this. The node leaves, and is emptied and
/// filled again by itself.
#[test]
fn a_node_whose_syncs_fail_is_rebuilt() {
    let cluster = DevCluster::up();
    let files = Files::write(&cluster.mount);
    let pid = cluster.pid("storage-2").to_string();
    let mut tracer = Command::new("strace")
        .args([
            "-f",
            "-qq",
            "-o",
            "/dev/null",
            "-p",
            &pid,
            "-e",
            "trace=fdatasync,fsync",
            "-e",
            "signal=none",
        ])
        // This affects the first fdatasync of each thread, and the following syncs with which the
        // same thread records the failure.
        .args(["-e", "inject=fdatasync,fsync:error=EIO:when=1..4"])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("strace is installed");
    shell(&step("wait-until-traced", &[&pid]));
    thread::sleep(Duration::from_millis(300));
    let start = Instant::now();
    let kept = cluster.mount.join("kept");
    // Write to every chain, because only the members that the file's level requires sync their
    // data.
    shell(&format!(
        "head -c 40000000 /dev/urandom > {0} && sync {0}",
        kept.display()
    ));
    let expected = sum(&kept);
    // The reason names the first thread that failed: the one that writes the log, or the one that
    // creates its next segment.
    let says_why = |why: &str| {
        ["syncing the log", "making a log segment"]
            .iter()
            .any(|what| why.contains(what))
    };
    let mut why = String::new();
    while start.elapsed() < Duration::from_secs(20) && !says_why(&why) {
        why = cluster.admin(&["health", "detail"]).stdout + &cluster.admin(&["scrub", "errors"]).stdout;
        thread::sleep(Duration::from_millis(100));
    }
    assert!(says_why(&why), "{why}");
    let _ = run(Command::new("kill").args(["-TERM", &tracer.id().to_string()]));
    let _ = tracer.wait();
    wait_well(&cluster, start);
    let found = errors(&cluster);
    let rebuilt = |error: &Value| {
        error["node"] == "storage-2"
            && error["what"].as_str().unwrap().contains("emptied")
            && error["outcome"] == "rebuilt"
    };
    assert!(found.iter().any(rebuilt), "{found:?}");
    files.check();
    assert_eq!(sum(&kept), expected);
    cluster.verify_replicas();
    let _ = cluster.down().expect_ok("dev down");
}
