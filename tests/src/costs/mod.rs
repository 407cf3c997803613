//! Counts what one small operation costs a cluster.
//!
//! Each operation runs alone in a sampled trace, whose spans show its requests and their order.
//! Metrics add what has no span: syncs, and the requests and commands of background tasks. Timers,
//! retries and cold caches can only add to a count, so each count is the minimum of several runs.

mod work;

use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use dfs_client::AdminClient;
use dfs_common::wire::observe::{Answer, Question, Span, SpanKind};
use dfs_common::{ErrorCode, NodeName, Role, RoutingVersion, SpanId, Trace};
use dfs_crypto::Credentials;
use dfs_tasks::recorder::{self, Reason};
use tokio::time::sleep;

use self::work::User;
pub use self::work::Work;
use crate::cluster::DevCluster;
use crate::meters::{PAGE_AGE, Process, processor_time};

const COUNTED_RUNS: u32 = 7;

/// Replaced files are purged within this time.
const PURGE_TIME: Duration = Duration::from_secs(3);

/// The classes of metadata requests that work causes. The others go by the clock.
const CLASSES: [&str; 3] = ["read", "change", "lease"];

#[derive(Clone, Copy, Debug)]
pub struct Counts {
    /// From the client or gateway to any server. What servers send each other is not included.
    pub requests: usize,
    /// The longest series of traced requests in which each ends before the next begins.
    pub round_trips: usize,
    /// Without changes of the routing table. A chain's rest begins and ends with one, so their
    /// number depends on the pauses between operations.
    pub commands: usize,
    /// Of all metadata logs and storage nodes together.
    pub syncs: usize,
    /// Requests that were refused for lack of a capability, in all runs together.
    pub refusals: usize,
}

impl Counts {
    pub const HEADER: &str = "  requests  in a row  commands     syncs  refusals";

    fn merge(self, other: Self) -> Self {
        Self {
            requests: self.requests.min(other.requests),
            round_trips: self.round_trips.min(other.round_trips),
            commands: self.commands.min(other.commands),
            syncs: self.syncs.min(other.syncs),
            refusals: self.refusals + other.refusals,
        }
    }

    /// In the order of [`Self::HEADER`].
    pub const fn columns(self) -> [usize; 5] {
        [
            self.requests,
            self.round_trips,
            self.commands,
            self.syncs,
            self.refusals,
        ]
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.columns().iter().try_for_each(|count| write!(f, "{count:10}"))
    }
}

/// Sums of the servers' metrics.
#[derive(Default)]
struct Totals {
    metadata_requests: usize,
    commands: usize,
    /// Each command that changes the routing table raises this by one.
    routing: RoutingVersion,
    syncs: usize,
}

#[derive(Debug)]
pub struct Bench {
    user: User,
    admin: AdminClient,
    servers: Vec<(NodeName, SocketAddr)>,
    processes: Vec<Process>,
    timed_runs: u32,
}

impl Bench {
    /// Needs a new cluster with a gateway. [`Self::time`] will average over `timed_runs`.
    pub async fn prepare(cluster: &DevCluster, timed_runs: u32) -> Result<Self> {
        let processes = Process::list(cluster)?;
        let user = Box::pin(User::prepare(cluster, &processes, COUNTED_RUNS + timed_runs)).await?;
        let config = dfs_client::config_file::read(&cluster.config())?;
        let credentials = Credentials::load(&cluster.data.join("admin"))?;
        let admin = AdminClient::connect(config, credentials, Duration::from_secs(30)).await?;
        let servers = admin.servers().await;
        ensure!(
            servers.iter().any(|(name, _)| name.role == Role::Storage),
            "no storage node is listed"
        );
        Ok(Self {
            user,
            admin,
            servers,
            processes,
            timed_runs,
        })
    }

    /// Call it once for each work, in the order of [`Work::ALL`].
    pub async fn count(&self, work: Work) -> Result<Counts> {
        let mut totals = self.totals().await?;
        let mut counts = Box::pin(self.count_run(work, 0, &mut totals)).await?;
        for number in 1..COUNTED_RUNS {
            counts = counts.merge(Box::pin(self.count_run(work, number, &mut totals)).await?);
        }
        Ok(counts)
    }

    async fn count_run(&self, work: Work, number: u32, totals: &mut Totals) -> Result<Counts> {
        let trace = Trace {
            span: SpanId(1),
            sampled: true,
            ..dfs_tasks::trace::draw()
        };
        let end = number + 1;
        dfs_tasks::trace::serve(trace, Box::pin(self.user.perform(work, number..end))).await?;
        let before = std::mem::replace(totals, self.totals().await?);

        let mut untraced = totals.metadata_requests - before.metadata_requests;
        let mut requests = Vec::new();
        for &server in &self.servers {
            let question = Question::Spans {
                trace: Some(trace.id),
                after: 0,
            };
            if let Answer::Spans(spans) = self.admin.observe(server, question).await? {
                for span in spans.into_iter().filter(serves_client) {
                    if server.0.role == Role::Meta && CLASSES.contains(&span.name.as_str()) {
                        untraced = untraced.saturating_sub(1);
                    }
                    requests.push(span);
                }
            }
        }
        let is_refused = |span: &&Span| matches!(span.error, Some((ErrorCode::NoCapability, _)));
        let calls = recorder::spans(&Reason::EVERY, 0, |span| {
            span.trace == trace.id && span.kind == SpanKind::Call
        });
        Ok(Counts {
            requests: requests.len() + untraced,
            refusals: requests.iter().filter(is_refused).count(),
            // The gateway's calls are in another process. The servers' spans give an upper bound.
            round_trips: longest_series(if calls.is_empty() { requests } else { calls }),
            commands: totals.commands - before.commands - (totals.routing.0 - before.routing.0) as usize,
            syncs: totals.syncs - before.syncs,
        })
    }

    /// Fresh metrics, from a time in which the routing table has not changed.
    async fn totals(&self) -> Result<Totals> {
        loop {
            let routing = self.admin.routing(RoutingVersion::default(), Duration::ZERO).await?;
            let routing = routing.context("there is no routing table")?.version;
            sleep(PAGE_AGE).await;
            let totals = self.scrape()?;
            if self.admin.routing(routing, Duration::ZERO).await?.is_none() {
                return Ok(Totals { routing, ..totals });
            }
        }
    }

    fn scrape(&self) -> Result<Totals> {
        let mut totals = Totals::default();
        for process in &self.processes {
            if process.name.starts_with("meta") {
                let metrics = process.scrape()?;
                for class in CLASSES {
                    totals.metadata_requests += metrics.count("dfs_metadata_request", class)?;
                }
                totals.commands += metrics.count("dfs_consensus_step", "propose")?;
                totals.syncs += metrics.count("dfs_disk_operation", "sync")?;
            } else if process.name.starts_with("storage") {
                totals.syncs += process.scrape()?.count("dfs_disk_operation", "sync")?;
            }
        }
        Ok(totals)
    }

    /// The processor time of one operation and its purges, in the cluster and this process, beyond
    /// what they use when idle. Call it once for each work, in the order of [`Work::ALL`].
    pub async fn time(&self, work: Work) -> Result<Duration> {
        let before_idle = self.used_time()?;
        sleep(PURGE_TIME).await;
        let (before, began) = (self.used_time()?, Instant::now());
        Box::pin(self.user.perform(work, COUNTED_RUNS..COUNTED_RUNS + self.timed_runs)).await?;
        sleep(PURGE_TIME).await;
        let idle = before
            .saturating_sub(before_idle)
            .mul_f64(began.elapsed().div_duration_f64(PURGE_TIME));
        Ok(self.used_time()?.saturating_sub(before + idle) / self.timed_runs)
    }

    fn used_time(&self) -> Result<Duration> {
        let pids = self
            .processes
            .iter()
            .map(|process| process.pid)
            .chain([std::process::id()]);
        pids.map(|pid| processor_time(format!("/proc/{pid}"))).sum()
    }
}

fn serves_client(span: &Span) -> bool {
    span.kind == SpanKind::Serve && span.about.peer.is_some_and(|peer| peer.role == Role::Client)
}

/// The largest number of these spans of which no two overlap.
fn longest_series(mut spans: Vec<Span>) -> usize {
    let end = |span: &Span| span.start.nanos.saturating_add_unsigned(span.took_ns);
    spans.sort_by_key(end);
    let (mut length, mut last_end) = (0, i64::MIN);
    for span in &spans {
        if span.start.nanos >= last_end {
            (length, last_end) = (length + 1, end(span));
        }
    }
    length
}
