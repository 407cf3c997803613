//! The directory of a development cluster, and what is known about its processes.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use dfs_command::files::{self, CLUSTER_FILE};
use dfs_command::system::process::Process;
use dfs_command::{Failure, Outcome, config, output};
use dfs_common::config::NodeSection;
use dfs_common::{NodeName, Role};
use dfs_fuse::mounts;
use serde::{Deserialize, Serialize};

use super::targets::{self, Labels, Target};

/// Name of the process that serves the mount.
pub(crate) const MOUNT: &str = "mount";

pub(crate) const GATEWAY: &str = "gateway";

const SETTINGS_FILE: &str = "dev.toml";

/// Where Prometheus finds the processes.
const TARGETS_FILE: &str = "metrics.json";

/// The settings of the last `dev up`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    mount_point: PathBuf,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    gateway: Option<SocketAddr>,
    /// Where each process exports its metrics.
    #[serde(default)]
    metrics: BTreeMap<String, SocketAddr>,
}

/// A node of the cluster, as its own file describes it.
#[derive(Clone, Debug)]
pub(crate) struct DevNode {
    pub(crate) name: NodeName,
    pub(crate) file: PathBuf,
    pub(crate) section: NodeSection,
}

#[derive(Clone, Debug)]
pub(crate) struct DevCluster {
    directory: PathBuf,
    pub(crate) nodes: Vec<DevNode>,
}

/// A line of `dev ps`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct ProcessView {
    name: String,
    pid: Option<u32>,
    role: String,
    state: &'static str,
    address: String,
    metrics: Option<SocketAddr>,
}

impl DevCluster {
    /// Reads the cluster in `directory`.
    pub(crate) fn open(directory: &Path) -> Outcome<Self> {
        config::read(&directory.join(CLUSTER_FILE))?;
        let mut nodes = Vec::new();
        let homes = directory.join("nodes");
        let entries = fs::read_dir(&homes).map_err(|error| Failure::new(format!("{}: {error}", homes.display())))?;
        for entry in entries {
            let file = entry?.path().join(files::NODE_FILE);
            let loaded = config::read(&file)?;
            let section = config::node_of(&loaded)?.clone();
            let name = section.node_name()?;
            nodes.push(DevNode { name, file, section });
        }
        nodes.sort_by_key(|node| node.name);
        Ok(Self {
            directory: directory.to_path_buf(),
            nodes,
        })
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(crate) fn cluster_file(&self) -> PathBuf {
        self.directory.join(CLUSTER_FILE)
    }

    pub(crate) fn log_file(&self, name: &str) -> PathBuf {
        self.directory.join("log").join(format!("{name}.log"))
    }

    fn pid_file(&self, name: &str) -> PathBuf {
        self.directory.join("run").join(format!("{name}.pid"))
    }

    pub(crate) fn count(&self, role: Role) -> usize {
        self.nodes.iter().filter(|node| node.name.role == role).count()
    }

    fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.nodes.iter().map(|node| node.section.listen)
    }

    pub(crate) fn node(&self, name: &str) -> Option<&DevNode> {
        self.nodes.iter().find(|node| node.name.to_string() == name)
    }

    /// The names of all processes, in the order in which they start.
    pub(crate) fn names(&self) -> Vec<String> {
        let nodes = self.nodes.iter().map(|node| node.name.to_string());
        nodes
            .chain([MOUNT.to_owned()])
            .chain(self.gateway().map(|_| GATEWAY.to_owned()))
            .collect()
    }

    pub(crate) fn check_name(&self, name: &str) -> Outcome<()> {
        let names = self.names();
        if names.iter().any(|known| known == name) {
            return Ok(());
        }
        Err(Failure::usage(format!(
            "there is no {name:?} here; there are {}",
            names.join(", ")
        )))
    }

    fn settings(&self) -> Outcome<Settings> {
        let path = self.directory.join(SETTINGS_FILE);
        let failed = |why: String| Failure::new(format!("{}: {why}", path.display()));
        let text =
            dfs_crypto::file::read_text(&path, files::TEXT_MAX_BYTES).map_err(|error| failed(error.to_string()))?;
        toml::from_str(&text).map_err(|error| failed(error.message().to_owned()))
    }

    fn remember(&self, settings: &Settings) -> Outcome<()> {
        files::replace(&self.directory.join(SETTINGS_FILE), &toml::to_string(settings)?)?;
        Ok(())
    }

    pub(crate) fn mount_point(&self) -> Outcome<PathBuf> {
        Ok(self.settings()?.mount_point)
    }

    pub(crate) fn remember_mount_point(&self, mount_point: &Path) -> Outcome<()> {
        self.remember(&Settings {
            mount_point: mount_point.to_path_buf(),
            gateway: self.gateway(),
            metrics: self.metrics(),
        })
    }

    /// Where the gateway listens, if the cluster has one.
    pub(crate) fn gateway(&self) -> Option<SocketAddr> {
        self.settings().ok()?.gateway
    }

    pub(crate) fn add_gateway(&self) -> Outcome<()> {
        let mut settings = self.settings()?;
        if settings.gateway.is_none() {
            let taken: Vec<_> = self.addresses().chain(settings.metrics.values().copied()).collect();
            settings.gateway = super::ports::free(1, &taken)?.pop();
        }
        self.remember(&settings)
    }

    /// Where each process exports its metrics, by name.
    pub(crate) fn metrics(&self) -> BTreeMap<String, SocketAddr> {
        self.settings()
            .map_or_else(|_| BTreeMap::new(), |settings| settings.metrics)
    }

    /// Assigns such an address to each of these processes, which are about to start, and writes the
    /// file in which Prometheus finds them.
    pub(crate) fn assign_metrics(&self, names: &[String]) -> Outcome<()> {
        // Several processes may be started at once.
        let turn = fs::File::open(&self.directory)?;
        turn.lock()?;
        let mut settings = self.settings()?;
        let servers: Vec<_> = self.addresses().chain(settings.gateway).collect();
        targets::assign(&mut settings.metrics, names, &servers)?;
        self.remember(&settings)?;
        let cluster = config::read(&self.cluster_file())?.config.cluster;
        let target = |(name, &address): (&String, &SocketAddr)| Target {
            targets: [address],
            labels: Labels {
                cluster: cluster.clone(),
                node: name.clone(),
                role: self.role(name),
            },
        };
        let all: Vec<_> = settings.metrics.iter().map(target).collect();
        files::replace(&self.directory.join(TARGETS_FILE), &serde_json::to_string_pretty(&all)?)?;
        Ok(())
    }

    fn role(&self, name: &str) -> String {
        self.node(name)
            .map_or_else(|| name.to_owned(), |node| node.name.role.to_string())
    }

    /// Whether a mount of dfs is on this cluster's mount point.
    pub(crate) fn is_mounted(&self) -> Outcome<bool> {
        let entry = mounts::mounted_on(&self.mount_point()?)?;
        Ok(entry.is_some_and(|entry| entry.file_system == mounts::FILE_SYSTEM_TYPE))
    }

    /// The process that was last started under this name, alive or not.
    pub(crate) fn process(&self, name: &str) -> Option<Process> {
        serde_json::from_str(&files::read_text(&self.pid_file(name)).ok()?).ok()
    }

    pub(crate) fn live_process(&self, name: &str) -> Option<Process> {
        self.process(name).filter(|process| process.is_alive())
    }

    pub(crate) fn remember_process(&self, name: &str, process: Process) -> Outcome<()> {
        let file = self.pid_file(name);
        if let Some(directory) = file.parent() {
            files::make_directory(directory)?;
        }
        files::replace(&file, &serde_json::to_string(&process)?)?;
        Ok(())
    }

    pub(crate) fn forget_process(&self, name: &str) {
        // A stale file is harmless: it names a process that is gone.
        let _ = fs::remove_file(self.pid_file(name));
    }

    /// The names and processes of everything that is running.
    pub(crate) fn running(&self) -> Vec<(String, Process)> {
        let with_process = |name: String| self.live_process(&name).map(|process| (name, process));
        self.names().into_iter().filter_map(with_process).collect()
    }

    pub(crate) fn processes(&self) -> Vec<ProcessView> {
        let mount_point = self
            .mount_point()
            .map_or_else(|_| "-".to_owned(), |path| path.display().to_string());
        let metrics = self.metrics();
        let view = |name: String| {
            let process = self.process(&name);
            let alive = process.is_some_and(Process::is_alive);
            let node = self.node(&name);
            ProcessView {
                pid: process.filter(|_| alive).map(|process| process.pid),
                role: self.role(&name),
                state: match (alive, process) {
                    (true, _) => "running",
                    // It ended without being asked to.
                    (false, Some(_)) => "dead",
                    (false, None) => "stopped",
                },
                address: match (node, self.gateway()) {
                    (Some(node), _) => node.section.advertised().to_string(),
                    (None, Some(address)) if name == GATEWAY => address.to_string(),
                    (None, _) => mount_point.clone(),
                },
                metrics: metrics.get(&name).copied(),
                name,
            }
        };
        self.names().into_iter().map(view).collect()
    }
}

pub(crate) fn print_processes(rows: &[ProcessView]) {
    output::table(["NAME", "PID", "ROLE", "STATE", "ADDRESS", "METRICS"], rows, |row| {
        [
            row.name.clone(),
            row.pid.map_or_else(|| "-".to_owned(), |pid| pid.to_string()),
            row.role.clone(),
            output::coloured(row.state),
            row.address.clone(),
            row.metrics
                .map_or_else(|| "-".to_owned(), |address| address.to_string()),
        ]
    });
}
