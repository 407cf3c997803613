//! Reads the metrics and the processor time of a cluster's processes.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use crate::cluster::DevCluster;
use crate::process::{dfs, shell};

/// A process serves the same page of metrics for a little less than this.
pub const PAGE_AGE: Duration = Duration::from_millis(110);

/// The unit of times in `/proc`.
const TICK: Duration = Duration::from_millis(10);

/// A line of `dfs dev ps`.
#[derive(Debug, Deserialize)]
pub struct Process {
    pub name: String,
    pub role: String,
    pub pid: u32,
    pub address: String,
    metrics: Option<SocketAddr>,
}

impl Process {
    /// Fails unless all processes run.
    pub fn list(cluster: &DevCluster) -> Result<Vec<Self>> {
        let listed = dfs(["dev", "ps", "--data", &cluster.data.to_string_lossy(), "-o", "json"]).expect_ok("dev ps");
        serde_json::from_str(&listed.stdout).context("the list of running processes")
    }

    pub fn scrape(&self) -> Result<Metrics> {
        let mut stream = TcpStream::connect(self.metrics.context("a process exports no metrics")?)?;
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: dfs\r\nAccept: text/plain; version=0.0.4\r\n\r\n")?;
        let mut page = String::new();
        stream.read_to_string(&mut page)?;
        ensure!(page.starts_with("HTTP/1.1 200"), "{} answers {page}", self.name);
        Ok(Metrics(page))
    }
}

#[derive(Debug)]
pub struct Metrics(String);

impl Metrics {
    /// How often an operation of a family such as `dfs_disk_operation` has ended.
    pub fn count(&self, family: &str, operation: &str) -> Result<usize> {
        Ok(self
            .value(&format!("{family}_duration_seconds_count{{operation=\"{operation}\"}}"))?
            .parse()?)
    }

    pub fn value(&self, series: &str) -> Result<&str> {
        let value = self
            .0
            .lines()
            .find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        value.with_context(|| format!("no metric {series}"))
    }
}

/// User and system time of the process or thread with this directory in `/proc`.
pub fn processor_time(directory: impl AsRef<Path>) -> Result<Duration> {
    let stat = fs::read_to_string(directory.as_ref().join("stat"))?;
    let (_, fields) = stat.rsplit_once(") ").context("a process without a name")?;
    let ticks: Result<u32, _> = fields.split(' ').skip(11).take(2).map(str::parse::<u32>).sum();
    Ok(TICK * ticks?)
}

/// The most memory that a running process of each role has had, and the disk of a metadata server.
#[derive(Debug)]
pub struct Usage {
    pub peak_mib: BTreeMap<String, u64>,
    pub disk_mib: u64,
}

impl std::fmt::Display for Usage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "peak MiB {:?}; meta-1 has {} MiB on disk",
            self.peak_mib, self.disk_mib
        )
    }
}

pub fn usage_of(cluster: &DevCluster) -> Result<Usage> {
    let mut peak_mib = BTreeMap::new();
    for process in Process::list(cluster)? {
        let kib = shell(&format!("awk '/VmHWM/ {{print $2}}' /proc/{}/status", process.pid));
        let peak: &mut u64 = peak_mib.entry(process.role).or_default();
        *peak = (kib.trim().parse::<u64>()? >> 10).max(*peak);
    }
    let data = cluster.data.join("nodes/meta-1/data");
    let disk = shell(&format!("(du -sm {} 2>/dev/null || true) | cut -f1", data.display()));
    let disk_mib = disk.trim().parse()?;
    Ok(Usage { peak_mib, disk_mib })
}
