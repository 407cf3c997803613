//! Several users make random transfers in one volume, while clients and servers are killed.
//! Afterwards the history must be serializable, and have every acknowledged transfer.

#![allow(clippy::print_stdout, reason = "it reports to a terminal")]

mod bank;
mod checker;
mod client;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::{Parser, ValueEnum};
use dfs_tests::host_cluster::HostCluster;
use dfs_tests::{DevCluster, interrupt};

use self::bank::Bank;
use self::checker::History;
use self::client::Bug;

/// The host of the first mount.
const MOUNT_HOST: usize = 7;
const NOTES_BEFORE_CUT_BYTES: u64 = 2_000;

#[derive(Debug, Parser)]
struct Arguments {
    #[arg(long, default_value_t = 600)]
    seconds: u64,
    #[arg(long, default_value_t = 16)]
    clients: usize,
    /// Cut the power of all servers this often, instead of killing single ones
    #[arg(long, conflicts_with = "planted")]
    power_cuts: Option<u64>,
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
    if let Some(cuts) = arguments.power_cuts {
        return cut_power(arguments.clients, cuts)?
            .check()
            .map(|summary| println!("{summary}"));
    }
    if !arguments.planted {
        return play(&arguments, None)?.check().map(|summary| println!("{summary}"));
    }
    for &bug in Bug::value_variants() {
        let found = play(&arguments, Some(bug))?.check().err();
        ensure!(found.is_some(), "{bug:?} is not found");
        println!("{bug:?} is found: {}", found.map_or_default(|it| it.to_string()));
    }
    Ok(())
}

/// A client's process. Dropping it kills it.
struct Running(Child);

impl Running {
    fn start(mut command: Command, config: &Path, log: &Path, bug: Option<Bug>) -> Result<Self> {
        command
            .arg("--client")
            .arg(config)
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
    // Ten minutes of transfers do not fit into the memory that the servers of a test share.
    let cluster = DevCluster::up_on_disk();
    let (log, program) = (cluster.local().join("notes"), std::env::current_exe()?);
    let bank = Bank::open(&cluster.mount, &cluster.local(), |arguments| cluster.admin(arguments))?;
    let start = |client| Running::start(Command::new(&program), bank.config_of(client), &log, bug);
    let mut clients = (0..arguments.clients).map(start).collect::<Result<Vec<_>>>()?;
    let (end, mut kills) = (Instant::now() + Duration::from_secs(arguments.seconds), [0; 3]);
    for round in 0_usize.. {
        sleep(Duration::from_secs(1));
        if Instant::now() >= end {
            break;
        }
        for client in &mut clients {
            ensure!(client.0.try_wait()?.is_none(), "a client has given up");
        }
        let victim = round * 7 % arguments.clients;
        clients[victim] = start(victim)?;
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
    bank.history(&log)
}

/// Each cut comes while transfers are acknowledged, and takes the clients too.
fn cut_power(clients: usize, cuts: u64) -> Result<History> {
    interrupt::watch();
    let mut cluster = HostCluster::up(1, true);
    let (mount, log) = (cluster.mount_points().remove(0), cluster.scratch().join("notes"));
    let (program, servers): (_, Vec<_>) = (std::env::current_exe()?, (0..cluster.servers.len()).collect());
    let bank = Bank::open(&mount, cluster.scratch(), |arguments| cluster.admin(arguments))?;
    let noted = || fs::metadata(&log).map_or(0, |it| it.len());
    for cut in 0..cuts {
        let (before, began) = (noted(), Instant::now());
        let start = |client| {
            Running::start(
                cluster.hosts.program(MOUNT_HOST, &program),
                bank.config_of(client),
                &log,
                None,
            )
        };
        let running = (0..clients).map(start).collect::<Result<Vec<_>>>()?;
        while noted() < before + NOTES_BEFORE_CUT_BYTES {
            ensure!(began.elapsed() < Duration::from_mins(2), "no transfers after cut {cut}");
            sleep(Duration::from_millis(10));
        }
        sleep(Duration::from_millis(cut * 137 % 1_000));
        cluster.cut_power(&servers);
        drop(running);
        for &server in &servers {
            cluster.start(server);
        }
        cluster
            .wait_healthy(Duration::from_mins(2))
            .map_err(anyhow::Error::msg)?;
        ensure!(!interrupt::is_interrupted(), "interrupted");
    }
    println!("cut the power of all servers {cuts} times");
    cluster.kill_mount(0);
    cluster.mount_again(0);
    bank.history(&log)
}
