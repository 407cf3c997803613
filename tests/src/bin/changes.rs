//! Measures durable metadata changes by several users of the library in one volume.
//!
//! Changes are due at a fixed rate. Each one's latency runs from the moment it was due until the
//! metadata group has stored it, so a stall counts for every change that it delays. Reads have a
//! schedule of their own, and do not wait for each other. Each gets the value of an extended
//! attribute, which clients do not cache.
//!
//! `cargo xtask long changes [--rate N] [--reads N]`, as root, on an idle machine.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use dfs_client::fs::{FileSystem, OpenOptions};
use dfs_common::InodeId;
use dfs_tests::DevCluster;
use dfs_tests::meters::{PAGE_AGE, Process, processor_time};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// The allocator that `dfs` uses too.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Each file is created, renamed, given another mode, and removed when this many newer ones exist.
const FILES_KEPT: u64 = 100;
const CHANGES_PER_FILE: u64 = 4;

/// How often a user waits for the group, as an application does that commits in groups.
const SYNC_EVERY: Duration = Duration::from_millis(10);

const FILES_READ: usize = 100;
const ATTRIBUTE: &str = "user.label";

/// One user's reads in progress. Later ones wait, which counts as their latency.
const READS_MAX: usize = 256;

const P99_MAX: Duration = Duration::from_millis(50);

/// Creates, renames, changes and removes files at a fixed rate. Needs root.
#[derive(Clone, Copy, Parser)]
#[command(args_override_self = true)]
struct Options {
    /// Changes a second, by all users together. The default is 6,000, or with reads as many as make
    /// 10,000 operations.
    #[arg(long, value_parser = clap::value_parser!(u32).range(100..))]
    rate: Option<u32>,
    /// Reads that reach the leader, for each change.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(..100))]
    reads: u32,
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=100))]
    users: u32,
}

impl Options {
    fn rate(self) -> u32 {
        let default = if self.reads == 0 {
            6_000
        } else {
            10_000 / (1 + self.reads)
        };
        self.rate.unwrap_or(default)
    }

    fn changes_per_user(self) -> u64 {
        let changes = u64::from(self.rate()) * u64::from(self.seconds) / u64::from(self.users);
        changes.next_multiple_of(CHANGES_PER_FILE)
    }
}

async fn change(dfs: &FileSystem, home: &str, number: u64) -> std::io::Result<()> {
    let file = number / CHANGES_PER_FILE + FILES_KEPT;
    match number % CHANGES_PER_FILE {
        0 => {
            let new = OpenOptions::new().write(true).create_new(true);
            dfs.open_with(format!("{home}/new"), new).await?.close().await
        }
        1 => dfs.rename(format!("{home}/new"), format!("{home}/{file}")).await,
        2 => dfs.set_mode(format!("{home}/{file}"), 0o640).await,
        _ => dfs.remove_file(format!("{home}/{}", file - FILES_KEPT)).await,
    }
}

/// Returns the latency of each change.
async fn work(dfs: FileSystem, home: String, options: Options, began: Instant) -> Result<Vec<Duration>> {
    let directory = dfs.client().open_directory(dfs.metadata(&home).await?.inode);
    let interval = f64::from(options.users) / f64::from(options.rate());
    let due = |number: u64| began + Duration::from_secs_f64(number as f64 * interval);
    let (mut latencies, mut made) = (Vec::new(), 0);
    let mut round = began;
    while made < options.changes_per_user() {
        sleep_until(round + SYNC_EVERY).await;
        round = Instant::now();
        let first = made;
        while made < options.changes_per_user() && due(made) <= round {
            change(&dfs, &home, made).await?;
            made += 1;
        }
        dfs.client().fsync_directory(&directory).await?;
        latencies.extend((first..made).map(|number| due(number).elapsed()));
    }
    Ok(latencies)
}

/// Returns the latency of each read.
async fn read(dfs: FileSystem, files: Vec<InodeId>, options: Options, began: Instant) -> Result<Vec<Duration>> {
    let rate = f64::from(options.rate()) * f64::from(options.reads) / f64::from(options.users);
    let mut latencies = Vec::new();
    let mut calls = JoinSet::<dfs_common::Result<Duration>>::new();
    for number in 0..options.changes_per_user() * u64::from(options.reads) {
        let due = began + Duration::from_secs_f64(number as f64 / rate);
        sleep_until(due).await;
        if calls.len() >= READS_MAX
            && let Some(call) = calls.join_next().await
        {
            latencies.push(call??);
        }
        let (client, file) = (dfs.client().clone(), files[number as usize % files.len()]);
        calls.spawn(async move {
            client
                .get_xattr(file, ATTRIBUTE.as_bytes())
                .await
                .map(|_| due.elapsed())
        });
    }
    for call in calls.join_all().await {
        latencies.push(call?);
    }
    Ok(latencies)
}

/// What the leader has done since its start.
struct Usage {
    time: Duration,
    applying: Duration,
    pauses: u64,
    reads: usize,
}

impl Usage {
    fn of(leader: &Process) -> Result<Self> {
        let metrics = leader.scrape()?;
        Ok(Self {
            time: processor_time(format!("/proc/{}", leader.pid))?,
            applying: Duration::from_secs_f64(metrics.value("dfs_metadata_apply_cpu_seconds_total")?.parse()?),
            pauses: metrics.value("dfs_pacing_pauses_total")?.parse()?,
            reads: metrics.count("dfs_metadata_request", "read")?,
        })
    }

    fn print_since(&self, before: &Self, changes: u32) {
        println!(
            "leader: {:.1?} of processor time for each change with its reads, {:.1?} of it in serial apply; {} read requests, {} pauses",
            self.time.saturating_sub(before.time) / changes,
            self.applying.saturating_sub(before.applying) / changes,
            self.reads - before.reads,
            self.pauses - before.pauses
        );
    }
}

/// Prints a line, and returns the 99th percentile.
fn report(what: &str, mut latencies: Vec<Duration>, took: Duration) -> Duration {
    latencies.sort_unstable();
    let count = latencies.len();
    let [p50, p99, max] = [50, 99, 100].map(|percent| latencies[(count - 1) * percent / 100]);
    let rate = count as f64 / took.as_secs_f64();
    println!("{count} {what} in {took:.1?}: {rate:.0} a second; p50 {p50:.1?}, p99 {p99:.1?}, slowest {max:.1?}");
    p99
}

async fn gather(tasks: JoinSet<Result<Vec<Duration>>>) -> Result<Vec<Duration>> {
    let latencies: Result<Vec<_>> = tasks.join_all().await.into_iter().collect();
    Ok(latencies?.concat())
}

/// Prints the results, and returns the 99th percentile of changes or of reads, whichever is higher.
async fn measure(cluster: &DevCluster, options: Options) -> Result<Duration> {
    let mut users = Vec::new();
    for number in 0..options.users {
        let name = format!("user{number}");
        let credentials = cluster.add_user(&name, &["--role", "engineer"]);
        let (dfs, home) = (
            FileSystem::connect(credentials.join("cluster.toml")).await?,
            format!("work/{name}"),
        );
        dfs.create_dir(&home).await?;
        for file in 0..FILES_KEPT {
            dfs.write(format!("{home}/{file}"), "").await?;
        }
        let files = dfs.read_dir("work/shared").await?;
        let files: Vec<_> = files.iter().map(|entry| entry.attributes.inode).collect();
        users.push((dfs, home, files));
    }
    let name = cluster.leader();
    let leader = Process::list(cluster)?.into_iter().find(|process| process.name == name);
    let leader = leader.context("the leader is not listed")?;
    let before = Usage::of(&leader)?;
    let began = Instant::now() + Duration::from_secs(1);
    let (mut writers, mut readers) = (JoinSet::new(), JoinSet::new());
    for (dfs, home, files) in &users {
        writers.spawn(work(dfs.clone(), home.clone(), options, began));
        readers.spawn(read(dfs.clone(), files.clone(), options, began));
    }
    let (changes, reads) = (gather(writers).await?, gather(readers).await?);
    let took = began.elapsed();
    tokio::time::sleep(PAGE_AGE).await;
    if cluster.leader() == name {
        Usage::of(&leader)?.print_since(&before, changes.len() as u32);
    } else {
        println!("the leader has changed, so its processor time is unknown");
    }
    for (dfs, ..) in &users {
        dfs.close().await?;
    }
    let mut p99 = Duration::ZERO;
    if !reads.is_empty() {
        report("operations", [changes.as_slice(), reads.as_slice()].concat(), took);
        p99 = report("reads", reads, took);
    }
    Ok(p99.max(report("durable changes", changes, took)))
}

/// Another mount must find exactly the last files of each user.
fn check(volume: &Path, options: Options) -> Result<()> {
    let first = options.changes_per_user() / CHANGES_PER_FILE;
    for number in 0..options.users {
        let home = volume.join(format!("user{number}"));
        let has_all = (first..first + FILES_KEPT).all(|file| home.join(file.to_string()).exists());
        let count = std::fs::read_dir(&home)?.count() as u64;
        ensure!(has_all && count == FILES_KEPT, "{} has the wrong files", home.display());
    }
    Ok(())
}

fn main() -> Result<()> {
    let options = Options::parse();
    let cluster = DevCluster::up_on_disk();
    let volume = cluster.mount.join("work");
    let create = ["volume", "create", &volume.to_string_lossy(), "--bytes", "100G"];
    let _ = cluster.admin(&create).expect_ok("volume create");
    std::fs::set_permissions(&volume, std::os::unix::fs::PermissionsExt::from_mode(0o1777))?;
    std::fs::create_dir(volume.join("shared"))?;
    for number in 0..FILES_READ {
        let file = std::fs::File::create(volume.join(format!("shared/{number}")))?;
        rustix::fs::fsetxattr(&file, ATTRIBUTE, b"value", rustix::fs::XattrFlags::empty())?;
    }
    let p99 = tokio::runtime::Runtime::new()?.block_on(measure(&cluster, options))?;
    check(&volume, options)?;
    ensure!(p99 < P99_MAX, "p99 is not below {P99_MAX:?}");
    Ok(())
}
