//! `dfs dev up` and `dfs dev start`.
//!
//! Everything that can be wrong is checked before anything is written or started. If `up` fails
//! later, it stops what it has started.

use std::fs;
use std::io::{self, Read, Seek, SeekFrom};
use std::net::{SocketAddr, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;
use dfs_admin::cluster::status;
use dfs_client::Client;
use dfs_command::files::{self, CLUSTER_FILE};
use dfs_command::system::daemon::{self, Log};
use dfs_command::system::process::{self, Process};
use dfs_command::system::runtime;
use dfs_command::{Code, Failure, Outcome, config, known, output};
use dfs_common::wire::byzantine::MEMBERS;
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::wire::namespace::{Caller, SetAttributes};
use dfs_common::{InodeId, Role};
use dfs_daemon::mounting;
use dfs_fuse::{IfInUse, MountError, check_mount_point};
use dfs_health::{Health, findings};

use super::layout::{self, DevCluster, DevNode, GATEWAY, MOUNT};
use super::ports;
use crate::args::dev::UpArgs;
use crate::description::{Description, numbered};
use crate::writer;

/// Longest time from the first process to a mounted and healthy cluster.
const UP_BOUND: Duration = Duration::from_secs(15);

/// How long a single node may take to bind its port.
const START_BOUND: Duration = Duration::from_secs(10);

/// Both bounds grow by this for each GiB of the servers' data, which they must open first.
const OPENING_PER_GIB: Duration = Duration::from_secs(10);

/// The least time that a mounted cluster gets to become healthy.
const HEALTHY_BOUND: Duration = Duration::from_secs(3);

/// Interval between checks whether something is ready.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// How many lines of a failing node's log are shown.
const LOG_LINES_SHOWN: usize = 10;

const DEFAULT_COUNT: u32 = 3;

/// How many servers of each role were asked for.
fn counts(arguments: &UpArgs) -> [(Role, Option<u32>); 3] {
    [
        (Role::Meta, arguments.meta),
        (Role::Storage, arguments.storage),
        (Role::Keys, arguments.keys),
    ]
}

pub(crate) fn run(arguments: &UpArgs) -> Outcome {
    let directory = std::path::absolute(arguments.data.clone().unwrap_or_else(known::default_directory))?;
    // Other errors are reported below.
    if let Ok(found) = fs::metadata(&directory) {
        files::check_owner(&directory, &found)?;
    }
    let existing = directory.join(CLUSTER_FILE).exists();
    let mount_point = if existing {
        let cluster = DevCluster::open(&directory)?;
        check_not_running(&cluster)?;
        check_counts(&cluster, arguments)?;
        // Before anything is written, so that the program that made the cluster can still run it.
        for node in cluster.nodes.iter().filter(|node| node.name.role == Role::Meta) {
            dfs_meta::service::check_format(&node.section.data)?;
        }
        usable_again(&cluster, &arguments.mount_point)?
    } else {
        check_new_directory(&directory)?;
        check_mount_point(&arguments.mount_point)?
    };
    if mount_point.starts_with(&directory) || directory.starts_with(&mount_point) {
        return Err(Failure::usage(format!(
            "mount point {} and data directory {} must not contain each other",
            mount_point.display(),
            directory.display()
        )));
    }
    if existing {
        DevCluster::open(&directory)?.nodes.iter().try_for_each(check_port)?;
    } else {
        create(&directory, arguments)?;
    }
    let cluster = DevCluster::open(&directory)?;
    cluster.remember_mount_point(&mount_point)?;
    if arguments.gateway {
        cluster.add_gateway()?;
    }
    cluster.assign_metrics(&cluster.names())?;
    let mut started = Children::default();
    // As in /tmp, all users may make buckets, and only remove their own.
    let root_mode = (arguments.gateway && !existing).then_some(0o1777);
    match start_cluster(&cluster, &mount_point, root_mode, &mut started) {
        Ok(health) => {
            known::remember(&directory);
            report(&cluster, health)
        }
        Err(failure) => {
            started.stop(&cluster);
            Err(failure)
        }
    }
}

/// Checks the mount point. Detaches a dead mount there if a killed process of this cluster left it.
fn usable_again(cluster: &DevCluster, mount_point: &Path) -> Outcome<PathBuf> {
    let checked = check_mount_point(mount_point);
    if let Err(MountError::Dead(dead)) = &checked
        && cluster.mount_point().is_ok_and(|ours| ours == *dead)
    {
        dfs_fuse::unmount(dead, IfInUse::Detach)?;
        return Ok(check_mount_point(mount_point)?);
    }
    Ok(checked?)
}

fn check_not_running(cluster: &DevCluster) -> Outcome<()> {
    let running = cluster.running();
    if running.is_empty() {
        return Ok(());
    }
    let names: Vec<_> = running.iter().map(|(name, _)| name.as_str()).collect();
    Err(Failure::new(format!(
        "the cluster in {} is running already ({}); see: dfs dev ps, stop it: dfs dev down",
        cluster.directory().display(),
        names.join(", ")
    )))
}

fn check_counts(cluster: &DevCluster, arguments: &UpArgs) -> Outcome<()> {
    if arguments.byzantine && !config::read(&cluster.cluster_file())?.config.byzantine {
        return Err(Failure::usage(format!(
            "the cluster in {} is not in Byzantine mode; choose another --data, or see: dfs meta convert --help",
            cluster.directory().display()
        )));
    }
    for (role, wanted) in counts(arguments) {
        let have = cluster.count(role);
        if wanted.is_some_and(|wanted| wanted as usize != have) {
            return Err(Failure::usage(format!(
                "the cluster in {} has {have} {role} servers, which cannot be changed; leave out --{role}, or choose another --data",
                cluster.directory().display()
            )));
        }
    }
    Ok(())
}

fn check_new_directory(directory: &Path) -> Outcome<()> {
    match files::is_empty(directory) {
        Ok(true) => Ok(()),
        Ok(false) => Err(Failure::new(format!(
            "{} is not empty and holds no cluster; choose another --data",
            directory.display()
        ))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Failure::new(format!("data directory {}: {error}", directory.display()))),
    }
}

/// Another cluster that is looking for free ports holds each of them for a moment.
const PORT_TAKEN_MAX: Duration = Duration::from_millis(500);

fn check_port(node: &DevNode) -> Outcome<()> {
    let address = node.section.listen;
    let end = Instant::now() + PORT_TAKEN_MAX;
    let bound = loop {
        match UdpSocket::bind(address) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && Instant::now() < end => {
                std::thread::sleep(PORT_TAKEN_MAX / 10);
            }
            bound => break bound,
        }
    };
    match bound {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            let owner = process::owner_of_udp_port(address.port()).unwrap_or_else(|| "another process".into());
            Err(Failure::new(format!(
                "port {address} of {} is in use by {owner}; stop that first",
                node.name
            )))
        }
        Err(error) => Err(Failure::new(format!("address {address} of {}: {error}", node.name))),
    }
}

fn create(directory: &Path, arguments: &UpArgs) -> Outcome<()> {
    let mut servers = Vec::new();
    for (role, count) in counts(arguments) {
        let count = match role {
            Role::Meta if arguments.byzantine => MEMBERS,
            _ => count.unwrap_or(DEFAULT_COUNT) as usize,
        };
        let addresses = ports::free(count, &[]).context("no free port on 127.0.0.1")?;
        servers.extend(numbered(role, addresses.into_iter().map(Into::into)));
    }
    let cluster = Description {
        servers,
        is_byzantine: arguments.byzantine,
        follows_moves: false,
    };
    // `cluster.toml` is written last. The next `up` would refuse a directory without it, so remove
    // an incomplete one. The directory was empty or missing before.
    writer::create(directory, &cluster, None).inspect_err(|_| {
        let _ = fs::remove_dir_all(directory);
    })
}

/// The processes that this `up` has started.
#[derive(Debug, Default)]
struct Children(Vec<(String, Child)>);

impl Children {
    fn stop(&mut self, cluster: &DevCluster) {
        let mounted = cluster.is_mounted().unwrap_or(false);
        if mounted && self.0.iter().any(|(name, _)| name == MOUNT) {
            let _ = cluster
                .mount_point()
                .map(|path| dfs_fuse::unmount(&path, IfInUse::Detach));
        }
        for (name, child) in &mut self.0 {
            let _ = child.kill();
            let _ = child.wait();
            cluster.forget_process(name);
        }
    }

    /// Fails if any of them has ended, with the end of its log.
    fn check(&mut self, cluster: &DevCluster) -> Outcome<()> {
        for (name, child) in &mut self.0 {
            if let Some(status) = child.try_wait()? {
                return Err(node_failed(cluster, name, &format!("ended ({status})")));
            }
        }
        Ok(())
    }
}

/// A log may be of any length.
fn end_of(log: &Path) -> io::Result<Vec<u8>> {
    const BYTES: u64 = 64 << 10;
    let (mut file, mut end) = (fs::File::open(log)?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(BYTES)))?;
    file.take(BYTES).read_to_end(&mut end)?;
    Ok(end)
}

fn node_failed(cluster: &DevCluster, name: &str, what: &str) -> Failure {
    let path = cluster.log_file(name);
    let text = end_of(&path).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<_> = text.lines().collect();
    let tail = &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..];
    // The server's own final message is enough. Without one, show its last lines.
    if let Some(reason) = tail.last().and_then(|line| line.strip_prefix("dfs: ")) {
        return Failure::new(format!("{name} {what}: {reason}"));
    }
    for line in tail {
        output::complain(&format!("{name}: {line}"));
    }
    Failure::new(format!("{name} {what}; its log: {}", path.display()))
}

fn start_cluster(
    cluster: &DevCluster,
    mount_point: &Path,
    root_mode: Option<u32>,
    started: &mut Children,
) -> Outcome<Health> {
    let start = Instant::now();
    for node in &cluster.nodes {
        started.0.push((node.name.to_string(), start_node(cluster, node)?));
    }
    let opening: Duration = cluster.nodes.iter().map(|node| opening_time(&node.section.data)).sum();
    wait_for(cluster, started, start, UP_BOUND + opening, status::usable)?;
    give_root_to_caller(cluster)?;
    started.0.push((MOUNT.to_owned(), start_mount(cluster, mount_point)?));
    if let Some(mode) = root_mode {
        fs::set_permissions(mount_point, fs::Permissions::from_mode(mode))?;
    }
    if let Some(address) = cluster.gateway() {
        started.0.push((GATEWAY.to_owned(), start_gateway(cluster, address)?));
    }
    // Whoever tries a failure next needs every server's vote.
    let healthy = |status: &ClusterStatus| {
        status::view(status).health == Health::Ok && status::joining_key_servers(status).next().is_none()
    };
    let bound = UP_BOUND.max(start.elapsed() + HEALTHY_BOUND);
    if wait_for(cluster, started, start, bound, healthy).is_ok() {
        return Ok(Health::Ok);
    }
    // The cluster is mounted and usable. A repair that takes long is no reason to stop everything
    // again.
    started.check(cluster)?;
    Ok(Health::Degraded)
}

/// How long a server may take to open the data under `path`.
fn opening_time(path: &Path) -> Duration {
    match fs::metadata(path) {
        Ok(found) if found.is_dir() => files::entries(path).map(|entry| opening_time(&entry)).sum(),
        Ok(found) => OPENING_PER_GIB.mul_f64(found.len() as f64 / f64::from(1 << 30)),
        Err(_) => Duration::ZERO,
    }
}

/// A new file system belongs to root, so an ordinary user could not write to their own cluster.
fn give_root_to_caller(cluster: &DevCluster) -> Outcome<()> {
    let (uid, gid) = (rustix::process::geteuid(), rustix::process::getegid());
    if uid.is_root() {
        return Ok(());
    }
    let options = dfs_command::client_options::client_options(&config::read(&cluster.cluster_file())?, "dfs dev up")?;
    runtime::block_on(async {
        let client = Client::connect(options).await?;
        if client.attributes(InodeId::ROOT).await?.uid == 0 {
            let owner = SetAttributes {
                uid: Some(uid.as_raw()),
                gid: Some(gid.as_raw()),
                ..SetAttributes::default()
            };
            let root = Caller { uid: 0, gid: 0 };
            client.set_attributes(root, InodeId::ROOT, owner, None, None).await?;
        }
        Ok(client.close().await?)
    })
}

/// Waits until `good` accepts the cluster's status.
fn wait_for(
    cluster: &DevCluster,
    started: &mut Children,
    start: Instant,
    bound: Duration,
    good: impl Fn(&ClusterStatus) -> bool,
) -> Outcome<()> {
    let loaded = config::read(&cluster.cluster_file())?;
    runtime::block_on(async {
        let mut last = String::from("no metadata server answers");
        let mut client = None;
        loop {
            started.check(cluster)?;
            if start.elapsed() > bound {
                return Err(Failure::new(format!(
                    "the cluster in {} is not healthy after {} s: {last}; logs: {}",
                    cluster.directory().display(),
                    bound.as_secs(),
                    cluster.directory().join("log").display()
                )));
            }
            if client.is_none() {
                client = loaded.connect_admin().await.ok();
            }
            if let Some(client) = &client {
                match client.status().await {
                    Ok(status) if good(&status) => {
                        client.close().await;
                        return Ok(());
                    }
                    Ok(status) => {
                        let findings = findings(&status);
                        last = findings
                            .first()
                            .map_or_else(String::new, |finding| finding.detail.clone());
                    }
                    Err(error) => last = error.detail,
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    })
}

/// Starts a process with its log and its metrics, and remembers it. `what` names it in an error.
fn spawn(cluster: &DevCluster, name: &str, what: &str, command: &mut Command) -> Outcome<(Child, Log)> {
    if let Some(address) = cluster.metrics().get(name) {
        command.arg("--metrics").arg(address.to_string());
    }
    let log = Log::open(&cluster.log_file(name))?;
    let mut child = log.spawn(command, what)?;
    let Some(process) = Process::of(child.id()) else {
        let status = child.wait()?;
        return Err(node_failed(cluster, name, &format!("ended ({status})")));
    };
    cluster.remember_process(name, process)?;
    Ok((child, log))
}

fn start_node(cluster: &DevCluster, node: &DevNode) -> Outcome<Child> {
    let name = node.name.to_string();
    let mut command = daemon::command(&[node.name.role.as_str(), "--own-session", "--config"])?;
    command.arg(&node.file).env_remove("DFS_CLUSTER").stdout(Stdio::null());
    spawn(cluster, &name, &name, &mut command).map(|(child, _)| child)
}

fn start_mount(cluster: &DevCluster, mount_point: &Path) -> Outcome<Child> {
    let mut command = mounting::foreground_command(&cluster.cluster_file(), mount_point)?;
    start_client(cluster, MOUNT, &mut command)
}

fn start_gateway(cluster: &DevCluster, address: SocketAddr) -> Outcome<Child> {
    let address = address.to_string();
    let mut command = daemon::command(&["gateway", "--own-session", "--grace", "0", "--listen", &address])?;
    start_client(cluster, GATEWAY, command.arg("--cluster").arg(cluster.cluster_file()))
}

fn start_client(cluster: &DevCluster, name: &str, command: &mut Command) -> Outcome<Child> {
    let (mut child, log) = spawn(cluster, name, &format!("the {name}"), command)?;
    daemon::wait_ready(&mut child, &log).inspect_err(|_| cluster.forget_process(name))?;
    Ok(child)
}

/// Starts one process of an existing cluster.
pub(crate) fn start_one(cluster: &DevCluster, name: &str) -> Outcome {
    cluster.check_name(name)?;
    if let Some(process) = cluster.live_process(name) {
        return Err(Failure::new(format!("{name} is running already (pid {})", process.pid)));
    }
    cluster.assign_metrics(&[name.to_owned()])?;
    if let Some(address) = cluster.gateway().filter(|_| name == GATEWAY) {
        return start_gateway(cluster, address).map(|_| Code::Ok);
    }
    let Some(node) = cluster.node(name) else {
        let mount_point = usable_again(cluster, &cluster.mount_point()?)?;
        start_mount(cluster, &mount_point)?;
        return Ok(Code::Ok);
    };
    check_port(node)?;
    let mut started = Children(vec![(name.to_owned(), start_node(cluster, node)?)]);
    let (start, bound) = (Instant::now(), START_BOUND + opening_time(&node.section.data));
    // The node is listening once nobody else can bind its port.
    while UdpSocket::bind(node.section.listen).is_ok() {
        started.check(cluster)?;
        if start.elapsed() > bound {
            return Err(node_failed(cluster, name, "does not listen"));
        }
        std::thread::sleep(LOOK_EVERY);
    }
    started.check(cluster)?;
    Ok(Code::Ok)
}

fn report(cluster: &DevCluster, health: Health) -> Outcome {
    layout::print_processes(&cluster.processes());
    output::paragraph(&format!(
        "{} on {}   data in {}",
        output::coloured(&health.to_string()),
        cluster.mount_point()?.display(),
        cluster.directory().display()
    ));
    if health == Health::Ok {
        return Ok(Code::Ok);
    }
    output::line("mounted, but not healthy; see why: dfs health detail");
    Ok(Code::Degraded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_with_more_data_gets_more_time() {
        let scratch = tempfile::tempdir().unwrap();
        assert_eq!(opening_time(scratch.path()), Duration::ZERO);
        fs::create_dir(scratch.path().join("chunks")).unwrap();
        let segment = fs::File::create(scratch.path().join("chunks/1")).unwrap();
        segment.set_len(2 << 30).unwrap();
        assert_eq!(opening_time(scratch.path()), 2 * OPENING_PER_GIB);
    }

    #[test]
    fn a_directory_with_something_else_is_left_alone() {
        let scratch = tempfile::tempdir().unwrap();
        check_new_directory(scratch.path()).unwrap();
        check_new_directory(&scratch.path().join("new")).unwrap();
        fs::write(scratch.path().join("thesis.tex"), "x").unwrap();
        assert!(check_new_directory(scratch.path()).is_err());
    }
}
