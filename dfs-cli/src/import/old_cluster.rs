//! Runs a stopped cluster with the program that wrote it, and mounts it read-only.
//!
//! The servers get configuration files of their own, with free loopback ports. So the directories
//! may come from several machines, the new cluster may use the old addresses, and no old client can
//! write meanwhile.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, TryLockError};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;
use dfs_command::files::CLUSTER_FILE;
use dfs_command::system::daemon::{self, Log};
use dfs_command::system::process::Process;
use dfs_command::{ClusterFile, Code, Failure, Outcome, config, output};
use dfs_common::{NodeName, Role};
use dfs_fuse::IfInUse;
use dfs_setup::dev::ports;
use rustix::process::{Pid, Signal};
use tempfile::TempDir;

use crate::args::import::TiedArgs;

/// The servers of an import that was killed need this long to end.
const STOP_BOUND: Duration = Duration::from_secs(10);

/// After this time, a cluster that answers is read although it is not healthy.
const HEALTHY_BOUND: Duration = Duration::from_mins(1);

/// Large logs and stores take minutes to open.
const ANSWER_BOUND: Duration = Duration::from_mins(10);

const LOOK_EVERY: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(super) struct OldCluster {
    program: PathBuf,
    /// Configuration files, logs, and the mount point.
    scratch: TempDir,
    mount_point: PathBuf,
    /// In the order of their start.
    processes: Vec<(String, Child, Log)>,
}

impl OldCluster {
    pub(super) fn start(program: &Path, directory: &Path) -> Outcome<Self> {
        let program = check_program(program)?;
        if !directory.join(CLUSTER_FILE).exists() {
            return Err(Failure::usage(format!(
                "{} has no {CLUSTER_FILE}; with --old-program, SOURCE is the directory that `dfs init` or `dfs dev up` made",
                directory.display()
            )));
        }
        let client = config::read(&directory.join(CLUSTER_FILE))?;
        let servers = find_servers(directory, &client)?;
        let scratch = tempfile::Builder::new().prefix("dfs-import-").tempdir()?;
        let mut cluster = Self {
            program,
            mount_point: scratch.path().canonicalize()?.join("mount"),
            scratch,
            processes: Vec::new(),
        };
        let free = ports::free(servers.len(), &[]).context("no free port on 127.0.0.1")?;
        let addresses: BTreeMap<NodeName, SocketAddr> = servers.keys().copied().zip(free).collect();
        write_config(&cluster.config(), &client, &addresses)?;
        for (name, server) in &servers {
            let file = cluster.scratch.path().join(format!("{name}.toml"));
            write_config(&file, server, &addresses)?;
            cluster.spawn(
                &name.to_string(),
                &[name.role.as_str().as_ref(), "--config".as_ref(), file.as_ref()],
            )?;
        }
        cluster.wait_until_healthy()?;
        cluster.mount()?;
        Ok(cluster)
    }

    pub(super) fn mount_point(&self) -> &Path {
        &self.mount_point
    }

    /// The files that have a second version, which no mount shows.
    pub(super) fn unresolved_conflicts(&self) -> Outcome<Vec<PathBuf>> {
        let listed = self.ask(&["conflicts", "list", "-o", "json"])?;
        let conflicts: Vec<serde_json::Value> = serde_json::from_slice(&listed.stdout).with_context(|| {
            format!(
                "the old cluster does not list its conflicts: {}",
                last_line(&listed.stderr)
            )
        })?;
        let path = |conflict: &serde_json::Value| match conflict["path"].as_str() {
            // From the root, so that it is not taken for a failure to copy the file.
            Some(path) => Path::new("/").join(path),
            None => PathBuf::from(format!("/inode {}", conflict["inode"])),
        };
        Ok(conflicts.iter().map(path).collect())
    }

    fn config(&self) -> PathBuf {
        self.scratch.path().join(CLUSTER_FILE)
    }

    fn ask(&self, arguments: &[&str]) -> Outcome<Output> {
        let mut command = Command::new(&self.program);
        command.args(arguments).arg("--cluster").arg(self.config());
        Ok(command.output().with_context(|| self.program.display().to_string())?)
    }

    fn spawn(&mut self, name: &str, arguments: &[&OsStr]) -> Outcome<()> {
        let log = Log::open(&self.scratch.path().join(format!("{name}.log")))?;
        let child = Command::new(std::env::current_exe()?)
            .arg("run-tied")
            .arg(std::process::id().to_string())
            .arg(&self.program)
            .arg("--")
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(File::options().append(true).open(log.path())?)
            .spawn()
            .with_context(|| format!("cannot start {name}"))?;
        self.processes.push((name.to_owned(), child, log));
        Ok(())
    }

    fn wait_until_healthy(&mut self) -> Outcome<()> {
        output::complain("starting the old cluster");
        let start = Instant::now();
        loop {
            std::thread::sleep(LOOK_EVERY);
            for (name, child, log) in &mut self.processes {
                if let Some(status) = child.try_wait()? {
                    let reason = last_line(log.said().as_bytes());
                    return Err(Failure::new(format!(
                        "{name} of the old cluster ended ({status}): {reason}; is --old-program the dfs that wrote it?"
                    )));
                }
            }
            let health = self.ask(&["health"])?;
            if health.status.success() {
                return Ok(());
            }
            let reason = last_line(&[health.stdout, health.stderr].concat());
            if health.status.code() == Some(Code::Degraded as i32) && start.elapsed() > HEALTHY_BOUND {
                output::complain(&format!(
                    "the old cluster is not healthy, and is read all the same: {reason}"
                ));
                return Ok(());
            }
            if start.elapsed() > ANSWER_BOUND {
                return Err(Failure::new(format!("the old cluster does not answer: {reason}")));
            }
        }
    }

    fn mount(&mut self) -> Outcome<()> {
        fs::create_dir(&self.mount_point)?;
        let (config, mount_point) = (self.config(), self.mount_point.clone());
        // At ONE, a replica that is behind could answer.
        let options = ["mount", "--foreground", "-o", "ro,read=QUORUM", "--cluster"].map(OsStr::new);
        self.spawn(
            "mount",
            &[&options[..], &[config.as_ref(), mount_point.as_ref()]].concat(),
        )?;
        self.processes
            .last_mut()
            .map_or(Ok(()), |(_, child, log)| daemon::wait_ready(child, log))
    }
}

impl Drop for OldCluster {
    fn drop(&mut self) {
        let _ = dfs_fuse::unmount(&self.mount_point, IfInUse::Detach);
        // The mount ends first, while it can still close its session.
        for (_, child, _) in self.processes.iter_mut().rev() {
            if let Some(process) = Process::of(child.id()) {
                process.signal(Signal::TERM);
                process.wait_gone(STOP_BOUND);
            }
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Replaces this process by the program, which the kernel then stops when the parent ends, even by
/// SIGKILL.
pub(crate) fn run_tied(arguments: &TiedArgs) -> Outcome {
    rustix::process::set_parent_process_death_signal(Some(Signal::TERM))?;
    if rustix::process::getppid() != Pid::from_raw(arguments.parent) {
        return Err(Failure::new("the process that started this one has ended"));
    }
    Err(Command::new(&arguments.program)
        .args(&arguments.arguments)
        .exec()
        .into())
}

fn check_program(program: &Path) -> Outcome<PathBuf> {
    let refused = |why: String| Failure::usage(format!("--old-program {}: {why}", program.display()));
    // A bare name is a file here if there is one, and otherwise a command.
    let found = program.canonicalize().unwrap_or_else(|_| program.to_owned());
    let version = Command::new(&found).arg("version").stdin(Stdio::null()).output();
    match version {
        Ok(version) if version.stdout.starts_with(b"dfs ") => Ok(found),
        Ok(_) => Err(refused("this is not a dfs".to_owned())),
        Err(error) => Err(refused(error.to_string())),
    }
}

/// The servers whose data is on this machine. Any other would start with an empty directory.
fn find_servers(directory: &Path, client: &ClusterFile) -> Outcome<BTreeMap<NodeName, ClusterFile>> {
    let homes = directory.join("nodes");
    let mut servers = BTreeMap::new();
    for home in fs::read_dir(&homes).with_context(|| homes.display().to_string())? {
        let loaded = config::read(&home?.path().join("node.toml"))?;
        let node = config::node_of(&loaded)?;
        if node.data.join("node.json").exists() {
            wait_until_stopped(&node.name, &node.data)?;
            servers.insert(node.node_name()?, loaded);
        } else {
            output::complain(&format!(
                "{} is left out: {} has no data",
                node.name,
                node.data.display()
            ));
        }
    }
    let count = |role| servers.keys().filter(|name| name.role == role).count();
    if count(Role::Meta) <= client.config.meta.len() / 2 || count(Role::Storage) == 0 {
        return Err(Failure::new(format!(
            "{} lacks the data of too many servers; copy each server's directory from its machine to nodes/NAME",
            directory.display()
        )));
    }
    Ok(servers)
}

fn wait_until_stopped(name: &str, data: &Path) -> Outcome<()> {
    let Ok(lock) = File::open(data.join("LOCK")) else {
        return Ok(());
    };
    let start = Instant::now();
    while let Err(TryLockError::WouldBlock) = lock.try_lock() {
        if start.elapsed() > STOP_BOUND / 4 {
            return Err(Failure::new(format!(
                "{name} of the old cluster is running; stop the cluster first"
            )));
        }
        std::thread::sleep(LOOK_EVERY);
    }
    Ok(())
}

/// Writes a configuration with absolute paths and new addresses. Optional keys are written only if
/// the original has them, so the old program knows all of them.
fn write_config(path: &Path, original: &ClusterFile, addresses: &BTreeMap<NodeName, SocketAddr>) -> Outcome<()> {
    // Nothing listens there, so a server that is left out counts as down.
    let nowhere = SocketAddr::from(([127, 0, 0, 1], 1));
    let address = |name| addresses.get(&name).copied().unwrap_or(nowhere);
    let mut config = original.config.clone();
    for (role, servers) in [(Role::Meta, &mut config.meta), (Role::Keys, &mut config.keys)] {
        for server in servers {
            server.address = address(NodeName::new(role, server.id));
        }
    }
    if let Some(node) = &mut config.node {
        (node.listen, node.advertise, node.metrics) = (address(node.node_name()?), None, None);
    }
    Ok(config::write(path, &config)?)
}

fn last_line(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    output::harmless(text.lines().last().unwrap_or_default())
}
