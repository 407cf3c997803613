//! Random transfers between accounts while clients and servers are killed. Afterwards the history
//! must be serializable, and have every acknowledged transfer.

#![allow(clippy::print_stdout, reason = "it reports to a terminal")]

mod checker;
mod client;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::{Parser, ValueEnum};
use dfs_tests::DevCluster;

use self::checker::{ACCOUNTS, History, Version};
use self::client::{Bug, Note};

#[derive(Debug, Parser)]
struct Arguments {
    #[arg(long, default_value_t = 600)]
    seconds: u64,
    #[arg(long, default_value_t = 16)]
    clients: usize,
    /// Let the clients make each mistake in turn, and expect the checker to find it
    #[arg(long)]
    planted: bool,
    /// Be a client of this cluster
    #[arg(long, hide = true)]
    client: Option<PathBuf>,
    #[arg(long, hide = true)]
    bug: Option<Bug>,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    if let Some(cluster) = &arguments.client {
        return tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?
            .block_on(client::run(cluster, arguments.bug));
    }
    if !arguments.planted {
        return play(&arguments, None)?.check().map(|summary| println!("{summary}"));
    }
    for &bug in Bug::value_variants() {
        let found = play(&arguments, Some(bug))?.check().err();
        ensure!(found.is_some(), "{bug:?} is not found");
        println!(
            "{bug:?} is found: {}",
            found.map(|it| it.to_string()).unwrap_or_default()
        );
    }
    Ok(())
}

/// A client's process. Dropping it kills it.
struct Running(Child);

impl Running {
    fn start(cluster: &DevCluster, log: &Path, bug: Option<Bug>) -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command
            .arg("--client")
            .arg(cluster.config())
            .stdout(File::options().create(true).append(true).open(log)?);
        if let Some(bug) = bug.and_then(|bug| bug.to_possible_value()) {
            command.args(["--bug", bug.get_name()]);
        }
        Ok(Self(command.spawn()?))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn play(arguments: &Arguments, bug: Option<Bug>) -> Result<History> {
    let cluster = DevCluster::up();
    let (accounts, receipts, log) = (
        cluster.mount.join("accounts"),
        cluster.mount.join("receipts"),
        cluster.local().join("notes"),
    );
    fs::create_dir(&accounts)?;
    fs::create_dir(&receipts)?;
    for account in 0..ACCOUNTS {
        fs::write(accounts.join(account.to_string()), serde_json::to_vec(&Version::FIRST)?)?;
    }
    let start = || Running::start(&cluster, &log, bug);
    let mut clients = (0..arguments.clients).map(|_| start()).collect::<Result<Vec<_>>>()?;
    let (end, mut kills) = (Instant::now() + Duration::from_secs(arguments.seconds), [0; 3]);
    for round in 0_usize.. {
        sleep(Duration::from_secs(1));
        if Instant::now() >= end {
            break;
        }
        for client in &mut clients {
            ensure!(client.0.try_wait()?.is_none(), "a client has given up");
        }
        clients[round * 7 % arguments.clients] = start()?;
        kills[0] += 1;
        let (kind, server) = match round % 6 {
            1 => (1, cluster.leader()),
            4 => (2, format!("storage-{}", round / 6 % 3 + 1)),
            _ => continue,
        };
        cluster.kill(&server);
        sleep(Duration::from_secs(1));
        cluster.start(&server);
        cluster.wait_healthy(Duration::from_mins(2));
        kills[kind] += 1;
    }
    drop(clients);
    println!(
        "killed {} clients, {} leaders and {} storage nodes",
        kills[0], kills[1], kills[2]
    );
    // A commit that a killed client has sent may still arrive.
    let mut last = stored(&accounts, &receipts)?;
    loop {
        sleep(Duration::from_millis(500));
        let now = stored(&accounts, &receipts)?;
        if now == std::mem::replace(&mut last, now.clone()) {
            break;
        }
    }
    let notes = fs::read_to_string(log)?
        .lines()
        .map(serde_json::from_str::<Note>)
        .collect::<Result<_, _>>()?;
    Ok(History { notes, ..last })
}

fn stored(accounts: &Path, receipts: &Path) -> Result<History> {
    let mut transfers = BTreeMap::new();
    for entry in fs::read_dir(receipts)? {
        let entry = entry?;
        transfers.insert(
            entry.file_name().to_string_lossy().parse()?,
            serde_json::from_slice(&fs::read(entry.path())?)?,
        );
    }
    let read = |account: usize| Ok(serde_json::from_slice(&fs::read(accounts.join(account.to_string()))?)?);
    Ok(History {
        transfers,
        accounts: (0..ACCOUNTS).map(read).collect::<Result<_>>()?,
        notes: Vec::new(),
    })
}
