//! `dfs plan demo`: lets servers of a development cluster fail while a program writes, and measures
//! what happens.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::time::{Duration, Instant};

use dfs_client::AdminClient;
use dfs_command::{Code, Failure, Format, Outcome, Table, block_on, config, output};
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{NodeName, Role};
use rustix::fs::OFlags;
use rustix::process::Signal;
use serde::Serialize;
use tokio_util::sync::CancellationToken;

use super::layout::DevCluster;
use super::twin::{self, Twin};

const LOOK_EVERY: Duration = Duration::from_millis(10);

/// For each stage.
const DEADLINE: Duration = Duration::from_mins(1);

/// The writer runs this long before the failure, and before the repair.
const SETTLE: Duration = Duration::from_secs(1);

const RECORD_BYTES: usize = 4_096;

const CASES: [(&str, Signal, Role); 4] = [
    ("crash", Signal::KILL, Role::Storage),
    ("crash", Signal::KILL, Role::Meta),
    ("omission", Signal::STOP, Role::Storage),
    ("omission", Signal::STOP, Role::Meta),
];

/// Times are in milliseconds after the failure.
#[derive(Debug, Serialize)]
struct Timeline {
    class: &'static str,
    node: String,
    /// The cluster's status shows the failure.
    detected_ms: u64,
    /// The node serves nothing any more.
    isolated_ms: u64,
    /// Others serve in its place.
    promoted_ms: u64,
    /// It was started again, or continued.
    restarted_ms: u64,
    recovered_ms: u64,
    #[serde(flatten)]
    load: LoadReport,
    /// What a server that has lied has signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    evidence: Option<String>,
}

/// What the writing program has seen.
#[derive(Debug, Default, Serialize)]
struct LoadReport {
    /// The longest write with fsync.
    downtime_ms: u64,
    writes: u64,
    /// Writes that failed, or that were acknowledged and read back differently.
    wrong: u64,
}

pub(crate) fn run(cluster: &DevCluster, format: Format) -> Outcome {
    if !cluster.is_mounted()? || cluster.count(Role::Meta) < 3 {
        return Err(Failure::new(
            "this needs a mounted development cluster with three metadata servers: dfs dev up",
        ));
    }
    let timelines = block_on(async {
        let (stop, client) = (
            dfs_command::system::signals::on_signal()?,
            config::read(&cluster.cluster_file())?.connect_admin().await?,
        );
        let mut timelines = Vec::new();
        for case in CASES {
            let played = stop.run_until_cancelled(play(cluster, &client, case)).await;
            timelines.push(played.ok_or_else(|| Failure::new("interrupted; dfs dev up starts what is down"))??);
        }
        if client.status().await?.byzantine {
            let played = stop.run_until_cancelled(equivocate(cluster, &client)).await;
            timelines.push(played.ok_or_else(|| Failure::new("interrupted; see: dfs health detail"))??);
        }
        client.close().await;
        Outcome::Ok(timelines)
    })?;
    output::print(format, &timelines, || print(&timelines))?;
    Ok(if timelines.iter().all(|it| it.load.wrong == 0) {
        Code::Ok
    } else {
        Code::Failed
    })
}

/// Continues a paused process, whatever ends the demonstration.
struct Continue(dfs_command::system::process::Process);

impl Drop for Continue {
    fn drop(&mut self) {
        self.0.signal(Signal::CONT);
    }
}

fn is_healthy(status: &ClusterStatus) -> bool {
    dfs_admin::cluster::status::view(status).health == dfs_health::Health::Ok
}

/// When the status first showed each of these, since `begun`.
async fn until<const N: usize>(
    client: &AdminClient,
    begun: Instant,
    stages: [&(dyn Fn(&ClusterStatus) -> bool + Sync); N],
) -> Outcome<[u64; N]> {
    let (mut reached, end) = ([None; N], Instant::now() + DEADLINE);
    while reached.contains(&None) {
        if Instant::now() > end {
            return Err(Failure::new(
                "the cluster has not got there within a minute; see: dfs health detail",
            ));
        }
        if let Ok(status) = client.status().await {
            for (at, _) in reached.iter_mut().zip(stages).filter(|(_, stage)| stage(&status)) {
                at.get_or_insert(begun.elapsed().as_millis() as u64);
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(reached.map(Option::unwrap_or_default))
}

async fn play(
    cluster: &DevCluster,
    client: &AdminClient,
    (class, signal, role): (&'static str, Signal, Role),
) -> Outcome<Timeline> {
    until(client, Instant::now(), [&is_healthy]).await?;
    let before = client.status().await?;
    let victim = match role {
        Role::Meta => before.leader.map(NodeName::from),
        _ => before
            .routing
            .chains
            .values()
            .find_map(dfs_common::ChainInfo::head)
            .map(NodeName::from),
    };
    let found = victim.and_then(|victim| Some((victim, cluster.process(&victim.to_string())?)));
    let (victim, process) = found.ok_or_else(|| Failure::new("a server is not running; see: dfs dev ps"))?;
    let load = Load::start(cluster).await?;

    let (paused, begun) = (Continue(process), Instant::now());
    process.signal(signal);
    let has_new_leader = |status: &ClusterStatus| status.leader.is_some_and(|leader| NodeName::from(leader) != victim);
    let is_out = |status: &ClusterStatus| match role {
        Role::Meta => has_new_leader(status),
        _ => status
            .routing
            .chains
            .values()
            .flat_map(dfs_common::ChainInfo::serving)
            .all(|node| NodeName::from(node) != victim),
    };
    let is_seen = |status: &ClusterStatus| is_out(status) || !is_healthy(status);
    let is_replaced = |status: &ClusterStatus| {
        is_out(status) && status.routing.chains.values().all(|chain| chain.serving().count() >= 2)
    };
    let [detected_ms, isolated_ms, promoted_ms] = until(client, begun, [&is_seen, &is_out, &is_replaced]).await?;
    tokio::time::sleep(SETTLE).await;
    let restarted_ms = begun.elapsed().as_millis() as u64;
    drop(paused);
    if signal == Signal::KILL {
        start(cluster, victim).await?;
    }
    let [recovered_ms] = until(client, begun, [&is_healthy]).await?;
    Ok(Timeline {
        class,
        node: victim.to_string(),
        detected_ms,
        isolated_ms,
        promoted_ms,
        restarted_ms,
        recovered_ms,
        load: load.end().await?,
        evidence: None,
    })
}

async fn start(cluster: &DevCluster, name: NodeName) -> Outcome<()> {
    let mut command = twin::dfs()?;
    command.args(["dev", "start", &name.to_string(), "--data"]);
    twin::succeed(command.arg(cluster.directory())).await
}

/// The primary gets a twin, and one of the others is told that it is there.
async fn equivocate(cluster: &DevCluster, client: &AdminClient) -> Outcome<Timeline> {
    until(client, Instant::now(), [&is_healthy]).await?;
    let load = Load::start(cluster).await?;
    let is_banned = |status: &ClusterStatus| !status.banned.is_empty();
    // Only the primary's twin proposes anything, and the primary may change meanwhile.
    let (twin, begun, [detected_ms, promoted_ms]) = loop {
        let primary = client
            .status()
            .await?
            .leader
            .ok_or_else(|| Failure::new("there is no primary; see: dfs health detail"))?;
        let twin = Twin::start(cluster, primary.into()).await?;
        let begun = Instant::now();
        start(cluster, twin.witness).await?;
        let is_replaced =
            |status: &ClusterStatus| is_banned(status) && status.leader.is_some_and(|leader| leader != primary);
        if let Ok(times) = tokio::time::timeout(5 * SETTLE, until(client, begun, [&is_banned, &is_replaced])).await {
            break (twin, begun, times?);
        }
        let witness = twin.witness;
        twin.end(cluster, witness)?;
        start(cluster, witness).await?;
    };
    let authority = config::read(&cluster.cluster_file())?.credentials()?.ca()?;
    let found = client
        .status()
        .await?
        .banned
        .pop()
        .and_then(|ban| dfs_consensus::Conviction::check(&authority, &ban.proof));
    let evidence = found.map(|it| {
        format!(
            "{} for {} and for {} at height {}, round {}",
            it.phase, it.blocks[0], it.blocks[1], it.height, it.round
        )
    });

    tokio::time::sleep(SETTLE).await;
    let victim = twin.name;
    twin.end(cluster, victim)?;
    let mut replace = twin::dfs()?;
    replace.args(["meta", "replace"]).arg(cluster.directory());
    twin::succeed(replace.arg(victim.to_string()).arg(twin::free_address()?.to_string())).await?;
    start(cluster, victim).await?;
    let restarted_ms = begun.elapsed().as_millis() as u64;
    let [recovered_ms] = until(client, begun, [&is_healthy]).await?;
    Ok(Timeline {
        class: "byzantine",
        node: victim.to_string(),
        detected_ms,
        isolated_ms: detected_ms,
        promoted_ms,
        restarted_ms,
        recovered_ms,
        load: load.end().await?,
        evidence,
    })
}

/// A program that writes to the mount.
struct Load {
    writer: tokio::task::JoinHandle<io::Result<LoadReport>>,
    writing: tokio_util::sync::DropGuard,
    _file: tempfile::NamedTempFile,
}

impl Load {
    async fn start(cluster: &DevCluster) -> Outcome<Self> {
        let file = tempfile::Builder::new()
            .prefix(".dfs-demo")
            .tempfile_in(cluster.mount_point()?)?;
        let (path, stop) = (file.path().to_owned(), CancellationToken::new());
        let writing = stop.clone().drop_guard();
        let writer = tokio::task::spawn_blocking(move || write(&path, &stop));
        tokio::time::sleep(SETTLE).await;
        Ok(Self {
            writer,
            writing,
            _file: file,
        })
    }

    async fn end(self) -> Outcome<LoadReport> {
        drop(self.writing);
        Ok(self.writer.await??)
    }
}

/// Appends and syncs records until `stop`, then reads them back.
fn write(path: &Path, stop: &CancellationToken) -> io::Result<LoadReport> {
    let record = |number: u64| number.to_le_bytes().repeat(RECORD_BYTES / 8);
    let mut file = File::options().write(true).open(path)?;
    let mut report = LoadReport::default();
    while !stop.is_cancelled() && report.wrong == 0 {
        let begun = Instant::now();
        // Setting the time makes each write depend on the metadata leader too.
        let written = file
            .write_all(&record(report.writes))
            .and_then(|()| file.set_modified(std::time::SystemTime::now()));
        match written.and_then(|()| file.sync_all()) {
            Ok(()) => report.writes += 1,
            Err(_) => report.wrong += 1,
        }
        report.downtime_ms = report.downtime_ms.max(begun.elapsed().as_millis() as u64);
        std::thread::sleep(LOOK_EVERY);
    }
    let file = File::options()
        .read(true)
        .custom_flags(OFlags::DIRECT.bits().cast_signed())
        .open(path)?;
    for number in 0..report.writes {
        let mut read = [0; RECORD_BYTES];
        let is_right =
            file.read_exact_at(&mut read, number * RECORD_BYTES as u64).is_ok() && read[..] == record(number);
        report.wrong += u64::from(!is_right);
    }
    Ok(report)
}

fn print(timelines: &[Timeline]) {
    let mut table = Table::new(&[
        "CLASS",
        "NODE",
        "DETECTED",
        "ISOLATED",
        "PROMOTED",
        "RESTARTED",
        "RECOVERED",
        "DOWNTIME",
        "INTEGRITY",
    ]);
    for it in timelines {
        let times = [
            it.detected_ms,
            it.isolated_ms,
            it.promoted_ms,
            it.restarted_ms,
            it.recovered_ms,
            it.load.downtime_ms,
        ];
        let integrity = format!("{} of {} writes wrong", it.load.wrong, it.load.writes);
        table.row(
            [it.class.to_owned(), it.node.clone()]
                .into_iter()
                .chain(times.map(|ms| format!("{ms} ms")))
                .chain([integrity]),
        );
    }
    table.print();
    match timelines.iter().find_map(|it| Some((&it.node, it.evidence.as_ref()?))) {
        Some((node, evidence)) => output::line(&format!(
            "byzantine: two processes ran as {node}, and signed a {evidence}. It was replaced."
        )),
        None => output::line("byzantine: not played, because this cluster runs Raft; see: dfs dev up --byzantine"),
    }
    output::line(
        "Times are since the failure, as the status showed them every 10 ms. A crash is SIGKILL, and an omission SIGSTOP.",
    );
    output::line("DOWNTIME is the longest write with fsync.");
}
