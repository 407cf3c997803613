//! Measures what the levels promise. Tests each pair of a write and a read level over real
//! processes with faults, the cost of an acknowledgement, and that the weakest pair is as weak as
//! documented.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use dfs_common::DataId;
use dfs_tests::faults::inject::{Tracer, trace};
use dfs_tests::faults::load::{Load, Plan, Promise};
use dfs_tests::faults::schedule::{META, STORAGE};
use dfs_tests::{HostCluster, dfs};
use serde_json::Value;

const LEVELS: [&str; 3] = ["ONE", "QUORUM", "ALL"];
const BLOCK: usize = 4096;
const HEALED_WITHIN: Duration = Duration::from_mins(1);

/// Delay of every append on one node. Too short for the others to consider the node broken
/// (docs/internals/chains.md).
const SLOW_US: u64 = 9_000;

/// Delays every append of a node by `by_us` microseconds, until the tracer is dropped.
fn slow(cluster: &HostCluster, node: usize, by_us: u64) -> Tracer {
    trace(cluster, node, "pwritev,pwrite64", &format!("delay_enter={by_us}")).expect("it runs")
}

/// Creates a directory whose files are written and read at these levels.
fn directory(at: &Path, write: &str, read: &str) -> PathBuf {
    let at = at.join(format!("{write}-{read}"));
    fs::create_dir(&at).unwrap();
    let _ = dfs(["policy", "set", at.to_str().unwrap(), "--write", write, "--read", read]).expect_ok("policy set");
    at
}

/// Runs registers at one pair of levels through both mounts, while a server dies and returns.
/// Returns a summary.
fn experiment(cluster: &mut HostCluster, write: usize, read: usize) -> String {
    let (write_level, read_level) = (LEVELS[write], LEVELS[read]);
    let mounts = cluster.mount_points();
    let name = directory(&mounts[0], write_level, read_level);
    let name = name.file_name().unwrap();
    let overlap = (write + 1) + (read + 1) > 3;
    let plan = Plan {
        mounts: mounts.iter().map(|mount| mount.join(name)).collect(),
        seed: (write * 3 + read) as u64,
        register_threads: 2,
        logs: 0,
        names: false,
        promise: if overlap {
            Promise::Linearizable
        } else {
            Promise::NeverBack
        },
        history: cluster.scratch().join(format!("history-{write_level}-{read_level}")),
        tag: String::new(),
    };
    // No other member is sure to have what was acknowledged at ONE, so at that level no storage
    // node may die; see docs/concepts/semantics.md.
    let victim = if write == 0 { META[read] } else { STORAGE[read] };
    let load = Load::start(&plan, cluster.log("load"));
    thread::sleep(Duration::from_secs(1));
    cluster.kill(victim);
    thread::sleep(Duration::from_millis(700));
    cluster.start(victim);
    thread::sleep(Duration::from_secs(1));
    cluster.wait_healthy(HEALED_WITHIN).unwrap();
    let findings = load.finish();
    assert_eq!(findings.failures, Vec::<String>::new(), "{:?}", findings.lines);
    format!("write {write_level}, read {read_level}: {:?}", findings.lines)
}

#[test]
fn every_pair_keeps_its_promise() {
    let mut cluster = HostCluster::in_memory(2);
    for write in 0..3 {
        for read in 0..3 {
            println!("{}", experiment(&mut cluster, write, read));
        }
    }
    let verified = cluster.admin(&["chain", "verify"]);
    assert!(verified.ok(), "{}{}", verified.stdout, verified.stderr);
}

/// Finds a file of one chunk in a suitable place. `fits` gets its data id and the members of its
/// chain, head first.
fn file_where(cluster: &HostCluster, directory: &Path, fits: impl Fn(DataId, &[&str]) -> bool) -> PathBuf {
    (0..128)
        .map(|number| {
            let at = directory.join(format!("f{number}"));
            fs::write(&at, [0; BLOCK]).unwrap();
            at
        })
        .find(|at| {
            let place = cluster
                .admin(&["where", at.to_str().unwrap(), "-o", "json"])
                .expect_ok("where");
            let place: Value = serde_json::from_str(&place.stdout).unwrap();
            let members = place["chunks"][0]["chain"]["members"].as_array().unwrap();
            let names: Vec<&str> = members.iter().map(|member| member["name"].as_str().unwrap()).collect();
            fits(serde_json::from_value(place["data"].clone()).unwrap(), &names)
        })
        .expect("of so many files one lies there")
}

/// How long it takes to make one block durable.
fn write_one(file: &File) -> Duration {
    let start = Instant::now();
    file.write_all_at(&[1; BLOCK], 0).unwrap();
    file.sync_data().unwrap();
    start.elapsed()
}

fn median(mut took: Vec<Duration>) -> Duration {
    took.sort_unstable();
    took[took.len() / 2]
}

#[test]
fn an_acknowledgement_waits_for_no_more_than_its_level() {
    const ROUNDS: usize = 60;
    let cluster = HostCluster::in_memory(1);
    let mount = &cluster.mount_points()[0];
    let files = LEVELS.map(|level| {
        let directory = directory(mount, level, "QUORUM");
        let lies = |_, members: &[&str]| members == ["storage-1", "storage-2", "storage-3"];
        let at = file_where(&cluster, &directory, lies);
        OpenOptions::new().write(true).open(at).unwrap()
    });
    // The second member is slower than the head, and the tail is slower than both.
    let slow = [(STORAGE[1], SLOW_US / 4), (STORAGE[2], SLOW_US)].map(|(node, by_us)| slow(&cluster, node, by_us));
    let mut took: [Vec<Duration>; 3] = [Vec::new(), Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        for (file, took) in files.iter().zip(&mut took) {
            took.push(write_one(file));
        }
    }
    let [one, quorum, all] = took.map(median);
    println!(
        "pwrite and fdatasync, each append of the tail slower by {SLOW_US} us, of the second by a quarter of that; p50: \
         ONE {one:.2?}, QUORUM {quorum:.2?}, ALL {all:.2?}"
    );
    assert!(one < quorum && quorum < all, "{one:?} {quorum:?} {all:?}");
    assert!(all >= Duration::from_micros(SLOW_US), "{all:?}");
    // An administrator's floor also applies to open files, whatever their policy is.
    for (floor, waits_for_all) in [("ALL", true), ("ONE", false)] {
        let _ = cluster
            .admin(&["policy", "floor", "--write", floor])
            .expect_ok("policy floor");
        thread::sleep(Duration::from_millis(500));
        let took = median((0..ROUNDS / 4).map(|_| write_one(&files[0])).collect());
        assert_eq!(
            took >= Duration::from_micros(SLOW_US),
            waits_for_all,
            "floor {floor}: {took:?}"
        );
    }
    drop(slow);
}

#[test]
fn one_and_one_is_stale_at_times_and_never_goes_back() {
    const ROUNDS: u64 = 200;
    let cluster = HostCluster::in_memory(2);
    let mounts = cluster.mount_points();
    // Reads of this file begin at the third member. New data gets there through the second one,
    // which is slow.
    let directory = directory(&mounts[0], "ONE", "ONE");
    let lies = |data: DataId, members: &[&str]| members[1] == "storage-2" && data.spread() % 3 == 2;
    let written = file_where(&cluster, &directory, lies);
    let read = mounts[1].join(written.strip_prefix(&mounts[0]).unwrap());
    let writer = OpenOptions::new().write(true).open(written).unwrap();
    let slow = slow(&cluster, STORAGE[1], SLOW_US);
    let (mut stale, mut seen) = (0, 0);
    for round in 1..=ROUNDS {
        let block: Vec<u8> = round.to_le_bytes().repeat(BLOCK / 8);
        writer.write_all_at(&block, 0).unwrap();
        writer.sync_data().unwrap();
        for _ in 0..2 {
            let mut block = vec![0; BLOCK];
            let reader = OpenOptions::new()
                .read(true)
                .custom_flags(rustix::fs::OFlags::DIRECT.bits().cast_signed())
                .open(&read)
                .unwrap();
            reader.read_exact_at(&mut block, 0).unwrap();
            let found = u64::from_le_bytes(block[..8].try_into().unwrap());
            assert!(found >= seen, "{found} after {seen}");
            assert_eq!(block, found.to_le_bytes().repeat(BLOCK / 8));
            stale += u64::from(found < round);
            seen = found;
        }
    }
    drop(slow);
    println!(
        "{stale} of {} reads at ONE returned what had been overwritten at ONE",
        2 * ROUNDS
    );
    assert!(stale > 0, "nobody is behind");
}
