//! The servers and mounts that run on this machine, found by their command lines.
//!
//! A command line names the mount point or the configuration, the log, and the address of the
//! metrics. So no file has to be kept up to date, and a mount that hangs does not have to answer.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::Parser;
use dfs_command::system::process::{self, Process};
use dfs_command::{ClusterArgs, config};
use dfs_fuse::mounts::{self, MountEntry};

use crate::args::{Cli, Verb};
use crate::mounting;

/// A server or a mount of dfs.
#[derive(Clone, Debug)]
pub struct LocalProcess {
    pub process: Process,
    pub command: String,
    /// `None`: a mount that found its cluster by itself.
    pub config: Option<PathBuf>,
    /// `None`: it is a server.
    pub mount_point: Option<PathBuf>,
    pub has_token: bool,
    /// `None`: it logs to stderr.
    pub log: Option<PathBuf>,
    /// Where it exports its metrics.
    pub metrics: Option<SocketAddr>,
}

/// All of them that belong to root or to the user who asks. Others could claim anything, such as
/// that some secret file is their log.
pub fn all() -> Vec<LocalProcess> {
    process::every_pid()
        .filter(|pid| is_trusted(*pid))
        .filter_map(of)
        .collect()
}

fn is_trusted(pid: u32) -> bool {
    let me = rustix::process::getuid().as_raw();
    process::user_of(pid).is_some_and(|user| user == 0 || user == me)
}

/// The process that serves this mount.
pub fn serving(entry: &MountEntry) -> io::Result<Option<LocalProcess>> {
    // A bind mount has the same device as the mount that it shows.
    let places: Vec<_> = mounts::mounted()?
        .into_iter()
        .filter(|other| other.device == entry.device)
        .map(|other| other.mount_point)
        .collect();
    let serves_it = |running: &LocalProcess| {
        let mount_point = running.mount_point.as_ref();
        let resolved = mount_point.and_then(|path| dfs_fuse::resolve_mount_point(path).ok());
        resolved.is_some_and(|resolved| places.contains(&resolved))
    };
    // The process of an earlier mount may still be writing its last data. Command lines of other
    // users count least, because they may claim anything.
    let found = process::every_pid().filter_map(of).filter(serves_it);
    Ok(found.max_by_key(|running| (is_trusted(running.process.pid), running.process.started_ticks)))
}

fn of(pid: u32) -> Option<LocalProcess> {
    let process = Process::of(pid)?;
    let line = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let words: Vec<_> = line
        .strip_suffix(b"\0")?
        .split(|&byte| byte == 0)
        .map(|word| String::from_utf8_lossy(word).into_owned())
        .collect();
    let directory = fs::read_link(format!("/proc/{pid}/cwd")).unwrap_or_else(|_| "/".into());
    parse(process, &words, &directory)
}

/// `None`: it is neither a server nor a mount.
fn parse(process: Process, words: &[String], directory: &Path) -> Option<LocalProcess> {
    let program = Path::new(words.first()?).file_name()?.to_str()?;
    if !program.starts_with("dfs") {
        return None;
    }
    let cli = Cli::try_parse_from(words).ok()?;
    let has_token =
        matches!(&cli.verb, Verb::Mount(mount) if mounting::Settings::of(mount).is_ok_and(|it| it.token.is_some()));
    let (config, mount_point, metrics) = match cli.verb {
        Verb::Mount(mount) if mount.foreground => {
            let metrics = mounting::Settings::of(&mount).ok()?.metrics;
            (mount.cluster.cluster, Some(mount.mount_point), metrics)
        }
        Verb::Serve(serve) => (Some(serve.config), None, serve.metrics),
        Verb::Mount(_) => return None,
    };
    let at = |path: Option<PathBuf>| path.map(|path| directory.join(path));
    let config = at(config);
    let configured = || config::read(config.as_ref()?).ok()?.config.node?.metrics;
    Some(LocalProcess {
        process,
        command: words.join(" "),
        metrics: metrics.or_else(configured),
        config,
        mount_point: at(mount_point),
        has_token,
        log: at(cli.log.file),
    })
}

/// The pids and labels of this cluster's mounts on this machine; of all mounts if no cluster is
/// found.
pub fn local_mounts(cluster: &ClusterArgs) -> Vec<(u32, String)> {
    let id = config::find(cluster)
        .ok()
        .and_then(|loaded| loaded.config.cluster_id().ok());
    let mounts = all().into_iter().filter_map(|it| {
        let of_mount = it
            .config
            .and_then(|path| config::read(&path).ok()?.config.cluster_id().ok());
        let is_other = id.zip(of_mount).is_some_and(|(id, of_mount)| id != of_mount);
        let label = format!("{}:{}", dfs_net::machine::host_name(), it.mount_point?.display());
        (!is_other).then_some((it.process.pid, label))
    });
    mounts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_line_tells_what_a_process_serves() {
        let parse = |line: &str| {
            let words: Vec<_> = line.split(' ').map(str::to_owned).collect();
            parse(Process::of(std::process::id()).unwrap(), &words, Path::new("/home"))
        };
        let mount = parse("/usr/bin/dfs mount -f mnt --cluster c -o ro,metrics=127.0.0.1:9 --log-file x.log").unwrap();
        assert_eq!(mount.mount_point, Some("/home/mnt".into()));
        assert_eq!(mount.config, Some("/home/c".into()));
        assert_eq!(mount.metrics, Some("127.0.0.1:9".parse().unwrap()));
        assert_eq!(mount.log, Some("/home/x.log".into()));
        let server = parse("dfs storage --config /etc/node.toml --metrics [::1]:7").unwrap();
        assert_eq!(server.config, Some("/etc/node.toml".into()));
        assert_eq!((server.mount_point, server.log), (None, None));
        assert_eq!(server.metrics, Some("[::1]:7".parse().unwrap()));
        for other in [
            "dfs status",
            "dfs meta move meta-1 10.0.0.1:1",
            "bash -c dfs",
            "dfs",
            "dfs mount /mnt",
        ] {
            assert!(parse(other).is_none(), "{other}");
        }
    }
}
