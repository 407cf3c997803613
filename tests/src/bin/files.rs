//! Measures a metadata group with many files: how long a follower takes to come back after a stop,
//! a crash and the loss of its disk, and how fast a rotation wraps keys.
//!
//! All the while one client creates a file every 10 ms, and waits until that is durable. Each step
//! prints the slowest of these calls.
//!
//! `cargo xtask long files [--files N]`, as root, on an idle machine.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Parser;
use dfs_client::fs::FileSystem;
use dfs_tests::meters::{Process, usage_of};
use dfs_tests::process::dfs_binary;
use dfs_tests::{DevCluster, shell};
use tokio::task::JoinSet;

/// The allocator that `dfs` uses too.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const DIRECTORY_FILES: u64 = 1_000;
const WRITERS: u64 = 4;
const PATIENCE: Duration = Duration::from_hours(1);
const CALL_MAX: Duration = Duration::from_secs(1);
const CLEAN_START_MAX: Duration = Duration::from_secs(20);
const CRASH_START_MAX: Duration = Duration::from_mins(3);
const KEYS_A_SECOND_MIN: f64 = 5_000.0;
/// With fewer files, a run may end before a Raft snapshot is due and made.
const SNAPSHOT_FILES: u64 = 3_000_000;

/// Fills a volume with empty files, and restarts and replaces a metadata server. Needs root.
#[derive(Parser)]
struct Options {
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(DIRECTORY_FILES..))]
    files: u64,
}

async fn fill(dfs: FileSystem, directories: impl Iterator<Item = u64>) -> Result<()> {
    for directory in directories {
        dfs.create_dir(format!("work/{directory}")).await?;
        for file in 0..DIRECTORY_FILES {
            dfs.write(format!("work/{directory}/file-{file}"), "").await?;
        }
    }
    Ok(dfs.close().await?)
}

/// Runs until a call fails.
async fn change_steadily(dfs: FileSystem, slowest_ms: Arc<AtomicU64>) -> Result<()> {
    dfs.create_dir("steady").await?;
    let directory = dfs.client().open_directory(dfs.metadata("steady").await?.inode);
    for number in 0_u64.. {
        let began = Instant::now();
        dfs.write(format!("steady/{number}"), "").await?;
        dfs.client().fsync_directory(&directory).await?;
        let took = began.elapsed();
        slowest_ms.fetch_max(took.as_millis() as u64, Ordering::Relaxed);
        if took > CALL_MAX {
            println!("a call has just taken {took:.1?}");
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

struct Run<'a> {
    cluster: &'a DevCluster,
    slowest_ms: Arc<AtomicU64>,
    slowest: Duration,
}

impl Run<'_> {
    fn report(&mut self, what: &str, began: Instant) -> Result<Duration> {
        let took = began.elapsed();
        let slowest = Duration::from_millis(self.slowest_ms.swap(0, Ordering::Relaxed));
        self.slowest = self.slowest.max(slowest);
        println!(
            "{what}: {took:.1?}; slowest call {slowest:?}; {}",
            usage_of(self.cluster)?
        );
        Ok(took)
    }

    /// The end of the leader's log, and how much of it this follower has.
    fn progress(&self, name: &str) -> Option<(u64, Option<u64>)> {
        let status = self.cluster.status()?;
        let member = status["meta"]["members"]
            .as_array()?
            .iter()
            .find(|it| it["name"] == name)?;
        Some((status["meta"]["log_index"].as_u64()?, member["log_index"].as_u64()))
    }

    /// Whether it is no more than about a second of the steady changes behind its own log.
    fn has_applied(&self, name: &str) -> Result<bool> {
        let server = Process::list(self.cluster)?.into_iter().find(|it| it.name == name);
        let metrics = server.context("a server is not listed")?.scrape()?;
        Ok(metrics.value("dfs_metadata_unapplied_entries")?.parse::<f64>()? <= 100.0)
    }

    /// Returns how long a follower takes from its start until it has applied all changes made
    /// before.
    fn restart(&mut self, what: &str, follower: usize, end: impl FnOnce(&str)) -> Result<Duration> {
        let leader = self.cluster.leader();
        let mut followers = ["meta-1", "meta-2", "meta-3"]
            .into_iter()
            .filter(|name| leader != *name);
        let name = followers.nth(follower).context("a follower is missing")?;
        let began = Instant::now();
        end(name);
        println!("the stop before {what}: {:.1?}", began.elapsed());
        sleep(Duration::from_secs(2));
        let (wanted, _) = self.progress(name).context("the cluster has no status")?;
        let began = Instant::now();
        self.cluster.start(name);
        while self.progress(name).and_then(|(_, has)| has) < Some(wanted) || !self.has_applied(name)? {
            ensure!(began.elapsed() < PATIENCE, "{name} does not catch up");
            sleep(Duration::from_millis(250));
        }
        self.report(what, began)
    }

    fn measure(&mut self, files: u64) -> Result<bool> {
        let cluster = self.cluster;
        // sled reads what it has written since its last start, so a second start would be faster.
        let crash = self.restart("a start after a crash", 0, |name| cluster.kill(name))?;
        let clean = self.restart("a clean start", 1, |name| {
            let pid = cluster.pid(name);
            shell(&format!(
                "kill {pid}; while grep -qs '^State:.[^Z]' /proc/{pid}/status; do sleep .1; done"
            ));
        })?;
        self.restart("a start with an empty disk", 0, |name| {
            cluster.kill(name);
            shell(&format!("rm -r {}/nodes/{name}/data", cluster.data.display()));
        })?;
        let logs = format!("{}/log/meta-*.log", cluster.data.display());
        let read = shell(&format!("grep -ho 'recovery_ms=.*' {logs} | xargs"));
        println!("starts have read the rows in {}", read.trim());
        let (began, mut rotate) = (Instant::now(), Command::new(dfs_binary()));
        rotate
            .args(["keys", "rotate", "--wait"])
            .arg(cluster.mount.join("work"));
        let rotated = rotate.arg("--cluster").arg(cluster.config()).output()?;
        ensure!(rotated.status.success(), "{}", String::from_utf8_lossy(&rotated.stderr));
        let rate = files as f64 / self.report("a rotation", began)?.as_secs_f64();
        let made = shell(&format!("sed -n 's/.*snapshot made.* ms=//p' {logs} | xargs"));
        println!("{rate:.0} keys a second; Raft snapshots took [{}] ms", made.trim());
        Ok(clean <= CLEAN_START_MAX
            && crash <= CRASH_START_MAX
            && (files < SNAPSHOT_FILES || !made.trim().is_empty())
            && rate >= KEYS_A_SECOND_MIN
            && self.slowest <= CALL_MAX)
    }
}

async fn fill_all(config: &Path, directories: u64) -> Result<()> {
    let mut writers = JoinSet::new();
    for first in 0..WRITERS {
        let own = (first..directories).step_by(WRITERS as usize);
        writers.spawn(fill(FileSystem::connect(config).await?, own));
    }
    writers.join_all().await.into_iter().collect()
}

fn main() -> Result<()> {
    let directories = Options::parse().files / DIRECTORY_FILES;
    let (cluster, runtime) = (DevCluster::up_on_disk(), tokio::runtime::Runtime::new()?);
    let volume = cluster.mount.join("work");
    let _ = cluster
        .admin(&["volume", "create", &volume.to_string_lossy()])
        .expect_ok("volume create");
    let mut run = Run {
        cluster: &cluster,
        slowest_ms: Arc::default(),
        slowest: Duration::ZERO,
    };
    let dfs = runtime.block_on(FileSystem::connect(cluster.config()))?;
    let (steady, began) = (
        runtime.spawn(change_steadily(dfs, Arc::clone(&run.slowest_ms))),
        Instant::now(),
    );
    runtime.block_on(fill_all(&cluster.config(), directories))?;
    run.report(&format!("{} files", directories * DIRECTORY_FILES), began)?;
    let is_met = run.measure(directories * DIRECTORY_FILES)?;
    if steady.is_finished() {
        runtime.block_on(steady)??;
    }
    ensure!(is_met, "a target is missed");
    Ok(())
}
