//! Attacks on a running development cluster by strangers, by one client and by an ordinary user,
//! and how they affect others.

mod bystander;
mod client;
pub mod handshakes;
mod mount;
mod strangers;
mod user;

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use serde_json::Value;

pub use self::bystander::{Bystander, Felt};
use self::mount::SecondMount;
use crate::faults::load::{Findings, Load, Plan, Promise};
use crate::process::dfs;

/// Who attacks, and how.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Attack {
    /// A stranger holds idle TCP connections to every server.
    Strangers,
    /// A program takes the TCP port of a storage node that is starting, and answers in its place.
    ForgedDeath,
    /// The metadata leader gets the first packets of handshakes from forged addresses.
    Handshakes,
    /// A client sends the metadata servers thousands of requests at once that wait for news.
    Waits,
    /// A client reads attributes as fast as it can.
    Lookups,
    /// A client sends storage nodes 4 MiB at a time, which they refuse only after they have
    /// received it.
    Payloads,
    /// A user moves directories back and forth in a tree of thousands of levels.
    DeepTree,
    /// A user writes into a program through one mount while another mount makes it setuid.
    Setuid,
    /// Another client's mount overwrites large files.
    Writes,
    /// Another client's mount reads large files.
    Reads,
    /// Another client's mount writes and removes small files.
    Creates,
}

impl Attack {
    /// All but the honest work of other mounts.
    pub const HOSTILE: [Self; 8] = [
        Self::Strangers,
        Self::ForgedDeath,
        Self::Handshakes,
        Self::Waits,
        Self::Lookups,
        Self::Payloads,
        Self::DeepTree,
        Self::Setuid,
    ];

    /// The size of the full attack: connections, packets a second, concurrent requests, or threads.
    #[must_use]
    pub const fn full_size(self) -> usize {
        match self {
            Self::Strangers => 1_020,
            Self::ForgedDeath | Self::Setuid => 1,
            Self::Handshakes => 20_000,
            Self::Waits => 10_000,
            Self::Lookups => 256,
            Self::Payloads => 64,
            Self::DeepTree | Self::Writes | Self::Reads => 4,
            Self::Creates => 8,
        }
    }

    /// Attacks until `stop`. Returns what was observed, or what the attack has achieved as an
    /// error.
    fn wage(self, target: &Target, size: usize, stop: &Stop) -> Result<String, String> {
        match self {
            Self::Strangers => strangers::hold_connections(target, size, stop),
            Self::ForgedDeath => strangers::take_port(target, stop),
            Self::Handshakes => handshakes::flood(target, size, stop),
            Self::Waits => client::wait_for_news(target, size, stop),
            Self::Lookups => client::look_up(target, size, stop),
            Self::Payloads => client::send_payloads(target, size, stop),
            Self::DeepTree => user::move_about(target, size, stop),
            Self::Writes => mount::write(target, size, stop),
            Self::Reads => mount::read(target, size, stop),
            Self::Creates => mount::create(target, size, stop),
            Self::Setuid => user::write_into_program(target, stop),
        }
        .map_err(|error| error.to_string())
    }
}

/// A real attacker has a machine of their own. Here the attacking threads get the processors only
/// when nobody else wants them (`SCHED_IDLE`), so others feel the work that the cluster does for
/// the attacker, not the attacker's own. (This works only if `kernel.sched_autogroup_enabled` is 0.
/// Otherwise Linux first shares the processors among sessions.)
fn compute_elsewhere() {
    // If this fails, the attack is only a little worse than a real one.
    if let Ok(path) = fs::read_link("/proc/thread-self")
        && let Some(thread) = path.file_name()
    {
        let _ = Command::new("chrt").args(["--idle", "--pid", "0"]).arg(thread).status();
    }
}

/// Signals the end of an attack.
#[derive(Debug, Default)]
pub struct Stop(AtomicBool);

impl Stop {
    fn now(&self) {
        self.0.store(true, Ordering::SeqCst);
    }

    fn is_now(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }

    fn wait(&self) {
        while !self.is_now() {
            thread::sleep(Duration::from_millis(20));
        }
    }
}

/// A running development cluster, identified by its directory.
#[derive(Clone, Debug)]
pub struct Target {
    data: PathBuf,
    mount: PathBuf,
}

impl Target {
    /// # Errors
    /// The cluster is not running, or not mounted.
    pub fn new(data: &Path) -> anyhow::Result<Self> {
        let mut target = Self {
            data: data.to_path_buf(),
            mount: PathBuf::new(),
        };
        let mount = target.processes()?.into_iter().find(|process| process.name == "mount");
        let mount = mount.ok_or_else(|| anyhow::anyhow!("{} is not mounted: dfs dev up", data.display()))?;
        target.mount = PathBuf::from(mount.address);
        Ok(target)
    }

    fn text(&self) -> &str {
        self.data.to_str().unwrap_or_default()
    }

    /// The processes that `dfs dev ps` lists.
    ///
    /// # Errors
    /// It lists nothing.
    pub fn processes(&self) -> anyhow::Result<Vec<Process>> {
        let listed = dfs(["dev", "ps", "--data", self.text(), "-o", "json"]).stdout;
        let rows: Vec<Value> = serde_json::from_str(&listed)?;
        let word = |row: &Value, key: &str| row[key].as_str().unwrap_or_default().to_owned();
        let process = |row: &Value| Process {
            name: word(row, "name"),
            pid: row["pid"].as_u64().unwrap_or_default(),
            address: word(row, "address"),
        };
        Ok(rows.iter().map(process).collect())
    }

    /// Names and addresses of the servers of one kind, `meta` or `storage`.
    fn servers(&self, kind: &str) -> anyhow::Result<Vec<(String, SocketAddr)>> {
        let servers = self.processes()?.into_iter();
        let servers = servers.filter(|process| process.name.starts_with(kind));
        servers
            .map(|server| Ok((server.name, server.address.parse()?)))
            .collect()
    }

    fn config(&self) -> PathBuf {
        self.data.join("cluster.toml")
    }

    fn status(&self) -> anyhow::Result<Value> {
        let config = self.config();
        let config = config.to_str().unwrap_or_default();
        Ok(serde_json::from_str(
            &dfs(["status", "-o", "json", "--cluster", config]).stdout,
        )?)
    }

    fn leader(&self) -> anyhow::Result<SocketAddr> {
        let status = self.status()?;
        let leader = status["meta"]["leader"].as_str().unwrap_or_default();
        let servers = self.servers("meta")?;
        let leader = servers.into_iter().find(|(name, _)| name == leader);
        Ok(leader.ok_or_else(|| anyhow::anyhow!("nobody leads"))?.1)
    }

    /// Size of the logs in MiB.
    #[must_use]
    pub fn logged_mib(&self) -> f64 {
        let logs = fs::read_dir(self.data.join("log")).into_iter().flatten().flatten();
        let sizes = logs.filter_map(|entry| entry.metadata().ok()).map(|file| file.len());
        sizes.sum::<u64>() as f64 / f64::from(1 << 20)
    }
}

/// One process of a development cluster.
#[derive(Clone, Debug)]
pub struct Process {
    pub name: String,
    pub pid: u64,
    /// Where it listens, or where it is mounted.
    pub address: String,
}

impl Process {
    /// Its memory in MiB, and its open descriptors.
    #[must_use]
    pub fn holds(&self) -> (u64, usize) {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid)).unwrap_or_default();
        let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = resident.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
        let descriptors = fs::read_dir(format!("/proc/{}/fd", self.pid)).map_or(0, Iterator::count);
        (kib.unwrap_or_default() >> 10, descriptors)
    }
}

/// Runs `work` while two mounts are under the mixed load of the fault runs, which checks that
/// nothing is lost.
///
/// # Errors
/// The load cannot begin.
pub fn under_load<T>(target: &Target, work: impl FnOnce() -> T) -> anyhow::Result<(T, Findings)> {
    let second = SecondMount::new(&target.config())?;
    let plan = Plan {
        mounts: vec![target.mount.clone(), second.path().to_owned()],
        seed: 1,
        register_threads: 3,
        logs: 1,
        names: true,
        promise: Promise::Linearizable,
        history: target.data.join("load-history.log"),
        tag: std::process::id().to_string(),
    };
    let load = Load::start(&plan, fs::File::create(target.data.join("load.log"))?);
    Ok((work(), load.finish()))
}

/// The results of attacks that ran at the same time.
#[derive(Debug)]
pub struct Outcome {
    pub before: Felt,
    pub during: Felt,
    /// The most memory in MiB and the most descriptors that each process had during the attacks.
    pub peaks: BTreeMap<String, (u64, usize)>,
    /// For each attack, what was observed, or what it has achieved as an error.
    pub told: Vec<(Attack, Result<String, String>)>,
    /// Time from the end of the attacks until `dfs health` reported ok.
    pub healthy_after: Option<Duration>,
}

/// Waits for `time`, and looks at the processes every two seconds.
fn watch(target: &Target, time: Duration) -> BTreeMap<String, (u64, usize)> {
    let end = Instant::now() + time;
    let mut peaks = BTreeMap::new();
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        thread::sleep(left.min(Duration::from_secs(2)));
        for process in target.processes().unwrap_or_default() {
            let (memory, descriptors) = process.holds();
            let peak = peaks.entry(process.name).or_insert((0, 0));
            *peak = (memory.max(peak.0), descriptors.max(peak.1));
        }
    }
    peaks
}

/// Time for a cluster to become healthy when it is left alone.
const RECOVERY_MAX: Duration = Duration::from_mins(1);

/// Measures a user's work, first without attacks and then during them.
///
/// # Errors
/// The work cannot begin.
pub fn wage(target: &Target, attacks: &[(Attack, usize)], peace: Duration, war: Duration) -> anyhow::Result<Outcome> {
    let mut bystander = Bystander::start(&target.mount)?;
    thread::sleep(peace);
    let before = bystander.take()?;
    let stop = Stop::default();
    let (peaks, told) = thread::scope(|scope| {
        let fronts: Vec<_> = attacks
            .iter()
            .map(|&(attack, size)| {
                let stop = &stop;
                (attack, scope.spawn(move || attack.wage(target, size, stop)))
            })
            .collect();
        let peaks = watch(target, war);
        stop.now();
        let told = fronts.into_iter().map(|(attack, front)| {
            let told = front
                .join()
                .unwrap_or_else(|_| Err("the attack itself failed".to_owned()));
            (attack, told)
        });
        (peaks, told.collect())
    });
    let during = bystander.take()?;
    drop(bystander);
    let end = Instant::now();
    let healthy_after = loop {
        if target.status().is_ok_and(|status| status["health"] == "ok") {
            break Some(end.elapsed());
        }
        if end.elapsed() > RECOVERY_MAX {
            break None;
        }
        thread::sleep(Duration::from_millis(200));
    };
    Ok(Outcome {
        before,
        during,
        peaks,
        told,
        healthy_after,
    })
}
