//! Starts and stops the servers of this machine: as units of systemd where the package is
//! installed, and otherwise as processes in the background.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail};
use dfs_command::system::daemon::{self, Log};
use dfs_command::system::process::Process;
use dfs_command::{Failure, Outcome, config, files, output};
use dfs_common::config::NodeSection;
use dfs_common::{NodeName, RoutingTable};
use rustix::process::Signal;

use super::home::Home;

const STOP_PATIENCE: Duration = Duration::from_mins(1);

fn unit(server: NodeName) -> String {
    format!("dfs@{server}.service")
}

fn is_under_systemd(home: &Home) -> bool {
    home.account.is_some() && sd_notify::booted().unwrap_or(false)
}

fn systemctl(arguments: &[&str]) -> anyhow::Result<()> {
    let run = Command::new("systemctl").args(arguments).stdin(Stdio::null()).output();
    let ended = run.context("cannot run systemctl")?;
    if !ended.status.success() {
        bail!("{}", String::from_utf8_lossy(&ended.stderr).trim());
    }
    Ok(())
}

/// Starts every server that does not run. One that fails does not keep the others from starting.
pub(crate) fn start(home: &Home) -> Outcome<()> {
    start_these(home, &home.servers()?)
}

pub(crate) fn start_these(home: &Home, servers: &[(NodeName, NodeSection)]) -> Outcome<()> {
    if home.staged_record().exists() {
        return Err(Failure::new("a recovery was interrupted here; finish it: dfs recover"));
    }
    let (mut started, mut failed) = (Vec::new(), Vec::new());
    for (name, node) in servers {
        match start_one(home, *name, node) {
            Ok(()) => started.push(name.to_string()),
            Err(failure) => failed.push(format!("{name} does not start: {}", failure.line())),
        }
    }
    if !started.is_empty() {
        let how = if is_under_systemd(home) {
            "they start at boot too"
        } else {
            "systemd does not run them, so have this run at boot: dfs machine start"
        };
        output::complain(&format!("this machine runs {}; {how}", started.join(", ")));
    }
    if failed.is_empty() {
        return Ok(());
    }
    Err(Failure::new(failed.join("; ")))
}

pub(crate) fn start_one(home: &Home, name: NodeName, node: &NodeSection) -> Outcome<()> {
    home.hand_over(&home.of(name))?;
    if home.account.is_some() && Path::new(ADMINISTRATORS_UNITS).exists() {
        let enabled = enable(name, node);
        // In a chroot or an image, systemctl may be missing.
        if is_under_systemd(home) {
            enabled?;
        }
    }
    // An interrupted command may have left it in the middle of its stop.
    if named_in(home, name, &stop_mark(home, name)).is_some() {
        stop_one(home, name)?;
    }
    if running(home, name).is_some() {
        return Ok(());
    } else if is_under_systemd(home) {
        systemctl(&["daemon-reload"])?;
        return Ok(systemctl(&["start", &unit(name)]).with_context(|| format!("see: journalctl -u {}", unit(name)))?);
    }
    // The new process could get the same pid.
    let _ = fs::remove_file(stop_mark(home, name));
    let mut command = daemon::command(&["serve", "--own-session", "--say-ready", "--config"])?;
    command.arg(home.file_of(name));
    // The server's account can put a link there.
    let log = Log::open_with(&home.of(name).join("log"), rustix::fs::OFlags::NOFOLLOW)?;
    home.hand_over(log.path())?;
    if let Some(account) = &home.account {
        command.uid(account.uid.as_raw()).gid(account.gid.as_raw());
    }
    let mut child = log.spawn(&mut command, "its process")?;
    files::replace(&pid_file(home, name), &child.id().to_string())?;
    daemon::wait_ready(&mut child, &log)
}

const ADMINISTRATORS_UNITS: &str = "/etc/systemd/system";

/// Has systemd start the server at boot, after its disk is mounted.
fn enable(name: NodeName, node: &NodeSection) -> anyhow::Result<()> {
    if node.data_must_exist {
        let directory = Path::new(ADMINISTRATORS_UNITS).join(unit(name) + ".d");
        files::make_public_directories(&directory)?;
        let (file, data) = (
            directory.join("disk.conf"),
            node.data.display().to_string().replace('%', "%%"),
        );
        files::replace(
            &file,
            &format!("[Unit]\nRequiresMountsFor=\"{data}\"\n\n[Service]\nBindPaths=-\"{data}\"\n"),
        )?;
        fs::set_permissions(file, std::os::unix::fs::PermissionsExt::from_mode(0o644))?;
    }
    systemctl(&["enable", &unit(name)])
}

fn stop_mark(home: &Home, name: NodeName) -> PathBuf {
    home.of(name).with_extension("stopping")
}

fn pid_file(home: &Home, name: NodeName) -> PathBuf {
    home.of(name).with_extension("pid")
}

/// The server's process in the background. After a boot, another program may have the pid.
fn running(home: &Home, name: NodeName) -> Option<Process> {
    named_in(home, name, &pid_file(home, name)).or_else(|| {
        // A command may have been killed before it noted the pid.
        let data = config::node_as_written(&home.file_of(name))?.data;
        named_in(home, name, &home.of(name).join(data).join("LOCK"))
    })
}

fn named_in(home: &Home, name: NodeName, pid_file: &Path) -> Option<Process> {
    let process = Process::of(files::read_text(pid_file).ok()?.parse().ok()?)?;
    let (line, file) = (
        fs::read(format!("/proc/{}/cmdline", process.pid)).ok()?,
        home.file_of(name),
    );
    let mut words = line.split(|&byte| byte == 0);
    (words.clone().any(|word| word == b"--say-ready") && words.any(|word| word == file.as_os_str().as_bytes()))
        .then_some(process)
}

pub fn stop(home: &Home) -> Outcome<()> {
    // Storage nodes first: they leave their chains while the metadata group still answers.
    let mut names: Vec<_> = home.servers()?.into_iter().map(|(name, _)| name).collect();
    names.sort_by_key(|name| name.role != dfs_common::Role::Storage);
    Ok(names.into_iter().try_for_each(|name| stop_one(home, name))?)
}

pub(crate) fn stop_one(home: &Home, name: NodeName) -> anyhow::Result<()> {
    if let Some(process) = running(home, name) {
        // A full disk must not prevent the stop.
        let _ = files::replace(&stop_mark(home, name), &process.pid.to_string());
        process.signal(Signal::TERM);
        if !process.wait_gone(STOP_PATIENCE) {
            bail!("{name} (pid {}) has not stopped; its disk may hang", process.pid);
        }
    }
    let _ = fs::remove_file(stop_mark(home, name));
    if is_under_systemd(home) {
        systemctl(&["stop", &unit(name)])?;
    }
    Ok(())
}

fn warn_of_missing_rack(routing: &RoutingTable, own: &[NodeName]) {
    let mut in_racks = routing.locations.iter().filter(|(_, at)| at.rack.is_some()).peekable();
    if in_racks.peek().is_some() && !in_racks.any(|(server, _)| own.contains(server)) {
        output::complain(
            "warning: other machines have a rack, and this one counts as a rack of its own; if it shares one, set rack \
             in each node.toml, and restart its servers",
        );
    }
}

/// How long the command waits for its servers to take part.
const HEARD_WITHIN: Duration = Duration::from_secs(30);

/// Returns when the cluster sees this machine's servers, so that the next step can rely on them.
pub(crate) async fn wait_for_servers(home: &Home) -> Outcome<()> {
    let administers = home.directory.join(config::ADMIN_CREDENTIALS).exists();
    let file = administers.then(|| home.directory.join(files::CLUSTER_FILE));
    let Some(file) = file.or_else(|| config::storage_file(&home.directory)) else {
        return Ok(());
    };
    let own: Vec<NodeName> = home.servers()?.into_iter().map(|(name, _)| name).collect();
    // The file may name a departed server at the port that a new one has taken.
    let loaded = config::with_moves_of_servers(config::read(&file)?);
    let client = loaded.connect_admin().await?;
    let began = std::time::Instant::now();
    let missing = loop {
        let missing = match client.status().await {
            Ok(known) => {
                let missing = own.iter().find(|it| !known.routing.locations.contains_key(it));
                if missing.is_none() {
                    warn_of_missing_rack(&known.routing, &own);
                }
                missing
            }
            // The release before tells storage nodes nothing.
            Err(error) if error.code == dfs_common::ErrorCode::Unauthorized && !administers => None,
            Err(_) => own.first(),
        };
        if missing.is_none() || began.elapsed() > HEARD_WITHIN {
            break missing;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    client.close().await;
    missing.map_or(Ok(()), |server| {
        Err(Failure::new(format!(
            "{server} runs, but the cluster has not heard from it; open its UDP port for the other machines, then see: dfs health detail"
        )))
    })
}
