//! Measures durable metadata changes by several users of the library in one volume.
//!
//! Changes are due at a fixed rate. Each one's latency runs from the moment it was due until the
//! metadata group has stored it, so a stall counts for every change that it delays.
//!
//! `cargo xtask long changes [--rate N]`, as root, on a machine with nothing else to do.
#![expect(clippy::print_stdout, reason = "a tool that measures")]

use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Parser;
use dfs_client::fs::{FileSystem, OpenOptions};
use dfs_tests::DevCluster;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// Each file is created, renamed, given another mode, and removed when this many newer ones exist.
const FILES_KEPT: u64 = 100;
const CHANGES_PER_FILE: u64 = 4;

/// How often a user waits for the group, as an application does that commits in groups.
const SYNC_EVERY: Duration = Duration::from_millis(10);

const P99_MAX: Duration = Duration::from_millis(50);

/// Creates, renames, changes and removes files at a fixed rate. Needs root.
#[derive(Clone, Copy, Parser)]
struct Options {
    /// Changes a second, by all users together.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(100..))]
    rate: u32,
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=100))]
    users: u32,
}

impl Options {
    fn changes_per_user(self) -> u64 {
        let changes = u64::from(self.rate) * u64::from(self.seconds) / u64::from(self.users);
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
    let interval = f64::from(options.users) / f64::from(options.rate);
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
    dfs.close().await?;
    Ok(latencies)
}

/// Returns all latencies, and the time that the changes took.
async fn measure(cluster: &DevCluster, options: Options) -> Result<(Vec<Duration>, Duration)> {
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
        users.push((dfs, home));
    }
    let began = Instant::now() + Duration::from_secs(1);
    let tasks: JoinSet<_> = users
        .into_iter()
        .map(|(dfs, home)| work(dfs, home, options, began))
        .collect();
    let latencies: Result<Vec<_>> = tasks.join_all().await.into_iter().collect();
    Ok((latencies?.concat(), began.elapsed()))
}

/// Another mount must find exactly the last files of each user.
fn check(volume: &std::path::Path, options: Options) -> Result<()> {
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
    let (mut latencies, took) = tokio::runtime::Runtime::new()?.block_on(measure(&cluster, options))?;
    check(&volume, options)?;
    latencies.sort_unstable();
    let [p50, p99, max] = [50, 99, 100].map(|percent| latencies[(latencies.len() - 1) * percent / 100]);
    let rate = latencies.len() as f64 / took.as_secs_f64();
    println!(
        "{} durable changes by {} users in {took:.1?}: {rate:.0} a second; p50 {p50:.1?}, p99 {p99:.1?}, slowest {max:.1?}",
        latencies.len(),
        options.users
    );
    ensure!(p99 < P99_MAX, "p99 is not below {P99_MAX:?}");
    Ok(())
}
