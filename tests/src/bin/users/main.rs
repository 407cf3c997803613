//! Measures a cluster with many users, S3 keys and volumes.
//!
//! Every tenth user has a key, and there is a volume with one file for every hundred. Requests are
//! due at a fixed rate, each with a random key and in a random volume. So at full size hardly any
//! finds its user in a cache. Latency runs from the moment a request was due. The load runs first
//! on a new gateway, which has to fetch the keys of each volume, and again when it has them all.
//!
//! `cargo xtask long users [--users N] [--meta 1] [--keep DIR]`, as root, on an idle machine.

mod s3;

use std::collections::BTreeSet;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use dfs_client::AdminClient;
use dfs_client::fs::FileSystem;
use dfs_common::{Permissions, VolumeChange, VolumeId, VolumeLimits};
use dfs_crypto::Credentials;
use dfs_tests::DevCluster;
use dfs_tests::meters::{Process, usage_of};
use dfs_tests::process::dfs_binary;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use self::s3::{Gateway, Key};

/// The allocator that `dfs` uses too.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const CONTENT: [u8; 1024] = [7; 1024];
/// Every hundredth volume also has a file of this size, so that its removal frees room.
const LARGE_BYTES: usize = 256 << 10;
/// Calls at a time while the cluster is filled or emptied.
const TOGETHER: usize = 64;
/// Requests in progress. Later ones wait, which counts as their latency.
const REQUESTS_MAX: usize = 256;
const P99_MAX: Duration = Duration::from_millis(50);
const MEMORY_MAX_MIB: u64 = 2_048;

/// Fills a cluster with users, keys and volumes, and measures it. Needs root.
#[derive(Clone, Parser)]
struct Options {
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u32).range(1_000..))]
    users: u32,
    /// One for every hundred users, unless this is given.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    volumes: Option<u32>,
    /// Metadata servers.
    #[arg(long, default_value_t = 3)]
    meta: u32,
    /// Requests a second; several rates are run in turn. Every tenth is a PUT.
    #[arg(long, default_value = "1000", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..))]
    rate: Vec<u32>,
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u32).range(1..=600))]
    seconds: u32,
    /// Keeps the cluster in this directory, so that the next run finds its users and keys.
    #[arg(long)]
    keep: Option<PathBuf>,
}

struct Run {
    cluster: DevCluster,
    admin: AdminClient,
    dfs: FileSystem,
    gateway: String,
    users: u32,
    volumes: u32,
}

/// The result of `work` for each number below `count`.
async fn each<T>(count: u32, work: impl AsyncFn(u32) -> Result<T>) -> Result<Vec<T>> {
    stream::iter(0..count)
        .map(|number| work(number))
        .buffered(TOGETHER)
        .try_collect()
        .await
}

fn random(below: usize) -> usize {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(()) as usize % below
}

impl Run {
    /// Prints a step's time, and returns the most MiB that a process has had so far.
    fn report(&self, what: &str, began: Instant) -> Result<u64> {
        let (took, usage) = (began.elapsed(), usage_of(&self.cluster)?);
        println!("{what}: {took:.1?}; {usage}");
        Ok(usage.peak_mib.into_values().max().unwrap_or(0))
    }

    fn import(&self) -> Result<()> {
        let mut command = Command::new(dfs_binary());
        command
            .args(["user", "import", "-", "--cluster"])
            .arg(self.cluster.config());
        let mut import = command.stdin(Stdio::piped()).spawn()?;
        let mut rows = BufWriter::new(import.stdin.take().context("no pipe")?);
        writeln!(rows, "name,roles")?;
        (0..self.users).try_for_each(|number| writeln!(rows, "user{number},analyst"))?;
        drop(rows.into_inner()?);
        ensure!(import.wait()?.success(), "the import has failed");
        Ok(())
    }

    async fn add_key(&self, number: u32) -> Result<Key> {
        let name = format!("user{}", number * 10).parse()?;
        Ok(self.admin.add_s3_key(name, Permissions::ALL, None).await?)
    }

    async fn add_volume(&self, number: u32) -> Result<()> {
        let path = format!("volume-{number}");
        self.dfs.create_dir(&path).await?;
        self.dfs.set_mode(&path, 0o1777).await?;
        let inode = self.dfs.metadata(&path).await?.inode;
        self.dfs
            .client()
            .fsync_directory(&self.dfs.client().open_directory(inode))
            .await?;
        let limits = VolumeLimits {
            bytes: Some(1 << 30),
            inodes: None,
        };
        self.admin.set_volume(inode, VolumeChange::Limits(limits)).await?;
        if number.is_multiple_of(100) {
            self.dfs.write(format!("{path}/large"), vec![7; LARGE_BYTES]).await?;
        }
        Ok(self.dfs.write(format!("{path}/file"), CONTENT).await?)
    }

    async fn stored_bytes(&self) -> Result<u64> {
        let nodes = self.admin.status().await?.storage;
        Ok(nodes.values().map(|node| node.used_bytes).sum())
    }

    /// Has the gateway fetch the keys of all volumes.
    async fn visit_volumes(&self, keys: &[Key]) -> Result<()> {
        let gateway = Gateway::new(&self.gateway);
        let visit = async |number| {
            let (key, path) = (&keys[random(keys.len())], format!("/volume-{number}/file"));
            let (status, _) = gateway.call(key, ("GET", &path), &[]).await?;
            ensure!(status == 200, "{path}: status {status}");
            Ok(())
        };
        each(self.volumes, visit).await.map(drop)
    }

    /// Returns whether every request has succeeded, and the p99. The load has a single thread,
    /// since waking others would take processor time from the cluster.
    fn load(&self, keys: &[Key], rate: u32, seconds: u32) -> Result<(bool, Duration)> {
        tokio::task::block_in_place(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(self.send_load(keys, rate, seconds))
        })
    }

    async fn send_load(&self, keys: &[Key], rate: u32, seconds: u32) -> Result<(bool, Duration)> {
        let (gateway, began) = (Arc::new(Gateway::new(&self.gateway)), Instant::now());
        let (mut calls, mut ended) = (JoinSet::new(), Vec::new());
        for number in 0..rate * seconds {
            let due = began + Duration::from_secs(number.into()) / rate;
            sleep_until(due).await;
            if calls.len() >= REQUESTS_MAX {
                ended.extend(calls.join_next().await.transpose()?);
            }
            // A cluster that cannot keep up would take much longer.
            if began.elapsed().as_secs() > u64::from(seconds) {
                break;
            }
            let (gateway, key) = (Arc::clone(&gateway), keys[random(keys.len())].clone());
            let bucket = format!("/volume-{}", random(self.volumes as usize));
            calls.spawn(async move {
                let is_right = if number % 10 == 0 {
                    let path = format!("{bucket}/{}", key.0);
                    gateway
                        .call(&key, ("PUT", &path), &CONTENT)
                        .await
                        .is_ok_and(|it| it.0 == 200)
                } else {
                    let answer = gateway.call(&key, ("GET", &format!("{bucket}/file")), &[]).await;
                    answer.is_ok_and(|(status, body)| status == 200 && body == CONTENT)
                };
                (due.elapsed(), is_right, number / rate)
            });
        }
        ended.extend(calls.join_all().await);
        ended.sort_unstable();
        let (count, failed) = (ended.len(), ended.iter().filter(|(_, is_right, _)| !is_right).count());
        let [p50, p99, max] = [50, 99, 100].map(|percent| ended[(count - 1) * percent / 100].0);
        let reached = count as f64 / began.elapsed().as_secs_f64();
        println!(
            "{reached:.0} of {rate} requests a second: p50 {p50:.1?}, p99 {p99:.1?}, slowest {max:.1?}; {failed} failed"
        );
        let slow = ended.iter().filter(|it| it.0 >= P99_MAX).map(|it| it.2);
        println!(
            "  requests over {P99_MAX:?} were due in seconds {:?}",
            slow.collect::<BTreeSet<_>>()
        );
        Ok((failed == 0, p99))
    }

    /// How long the first user's key works after the command was started.
    async fn disable(&self, key: &Key) -> Result<Duration> {
        let gateway = Gateway::new(&self.gateway);
        let works = async || anyhow::Ok(gateway.call(key, ("GET", "/volume-0/file"), &[]).await?.0 == 200);
        // Enough for a session of its own, with caches.
        for _ in 0..100 {
            ensure!(works().await?, "a key does not work");
        }
        let began = Instant::now();
        let _ = self
            .cluster
            .admin(&["user", "disable", "user0"])
            .expect_ok("user disable");
        while works().await? && began.elapsed() < Duration::from_mins(1) {}
        Ok(began.elapsed())
    }

    async fn remove_volumes(&self) -> Result<()> {
        let full_bytes = self.stored_bytes().await?;
        each(self.volumes, async |number| {
            Ok(self.dfs.remove_dir_all(format!("volume-{number}")).await?)
        })
        .await?;
        self.dfs.sync().await?;
        let until = Instant::now() + Duration::from_mins(30);
        loop {
            let servers = self.admin.key_servers_from(VolumeId::FIRST, 1).await?;
            let has_keys = !servers
                .values()
                .all(|it| it.as_ref().is_ok_and(|it| it.volumes.is_empty()));
            let status = self.admin.status().await?;
            // Only the root stays.
            let files = status.inodes - 1 + status.orphans;
            let stored = self.stored_bytes().await?;
            if !has_keys && files == 0 && stored <= full_bytes / 100 {
                println!("storage nodes had {full_bytes} bytes in use, and now have {stored}");
                ensure!(self.admin.volumes().await?.is_empty(), "volumes are left");
                return Ok(());
            }
            ensure!(
                Instant::now() < until,
                "keys of removed volumes are left: {has_keys}; files: {files}; bytes: {stored}"
            );
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn add_users_and_keys(&self) -> Result<Vec<Key>> {
        let began = Instant::now();
        self.import()?;
        self.report(&format!("{} users", self.users), began)?;
        let began = Instant::now();
        let keys = each(self.users / 10, async |number| self.add_key(number).await).await?;
        self.report(&format!("{} keys", keys.len()), began)?;
        Ok(keys)
    }

    /// The keys that an earlier run has left in this file, or else new ones.
    async fn kept_keys(&self, file: &Path) -> Result<Vec<Key>> {
        if !file.exists() {
            std::fs::write(file, serde_json::to_vec(&self.add_users_and_keys().await?)?)?;
        }
        let keys: Vec<Key> = serde_json::from_slice(&std::fs::read(file)?)?;
        ensure!(
            keys.len() == self.users as usize / 10,
            "the kept cluster has another size"
        );
        // An earlier run may have disabled it.
        let _ = self.cluster.admin(&["user", "enable", "user0"]);
        Ok(keys)
    }

    async fn measure(&self, options: &Options) -> Result<bool> {
        let keys = match &options.keep {
            Some(directory) => self.kept_keys(&directory.join("keys.json")).await?,
            None => self.add_users_and_keys().await?,
        };
        let began = Instant::now();
        // A kept run that was interrupted has left its volumes.
        if self
            .dfs
            .metadata(format!("volume-{}/file", self.volumes - 1))
            .await
            .is_err()
        {
            each(self.volumes, async |number| self.add_volume(number).await).await?;
        }
        self.dfs.sync().await?;
        self.report(&format!("{} volumes", self.volumes), began)?;
        print!("a new gateway: ");
        let (mut is_met, _) = self.load(&keys, options.rate[0], options.seconds / 4 + 1)?;
        let began = Instant::now();
        self.visit_volumes(&keys).await?;
        self.report("the gateway has read every volume", began)?;
        for &rate in &options.rate {
            let (has_succeeded, p99) = self.load(&keys, rate, options.seconds)?;
            is_met &= has_succeeded && p99 < P99_MAX;
        }
        let disabled = self.disable(&keys[0]).await?;
        println!("a disabled user is refused after {disabled:.1?}");
        let began = Instant::now();
        self.remove_volumes().await?;
        let peak = self.report("the volumes and their keys are gone", began)?;
        Ok(is_met && disabled < Duration::from_secs(1) && peak <= MEMORY_MAX_MIB)
    }
}

async fn run(options: &Options) -> Result<bool> {
    let arguments = ["--gateway", "--meta", &options.meta.to_string()];
    let cluster = match &options.keep {
        Some(directory) => DevCluster::up_in(std::path::absolute(directory.join("data"))?, &arguments),
        None => DevCluster::up_on_disk_with(&arguments),
    };
    let gateway = Process::list(&cluster)?.into_iter().find(|it| it.role == "gateway");
    let config = dfs_client::config_file::read(&cluster.config())?;
    let credentials = Credentials::load(&cluster.data.join("admin"))?;
    let run = Run {
        admin: AdminClient::connect(config, credentials, Duration::from_mins(1)).await?,
        dfs: FileSystem::connect(cluster.config()).await?,
        gateway: gateway.context("no gateway is listed")?.address,
        users: options.users,
        volumes: options.volumes.unwrap_or(options.users / 100),
        cluster,
    };
    Box::pin(run.measure(options)).await
}

fn main() -> Result<()> {
    let is_met = tokio::runtime::Runtime::new()?.block_on(Box::pin(run(&Options::parse())))?;
    ensure!(is_met, "a target is missed");
    Ok(())
}
