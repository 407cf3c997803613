//! The servers and mounts that run on this machine, found by their command lines.
//!
//! A command line names the mount point or the configuration, the log, and the address of the
//! metrics. So no file has to be kept up to date, and a mount that hangs does not have to answer.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::Parser;
use dfs_fuse::mounts::{self, MountEntry};

use crate::args::{Cli, Verb};
use crate::system::process::{self, Process};
use crate::{config, mounting};

/// A server or a mount of dfs.
#[derive(Clone, Debug)]
pub(crate) struct Running {
    pub(crate) process: Process,
    pub(crate) command: String,
    /// `None`: a mount that found its cluster by itself.
    pub(crate) config: Option<PathBuf>,
    /// `None`: it is a server.
    pub(crate) mount_point: Option<PathBuf>,
    pub(crate) has_token: bool,
    /// `None`: it logs to stderr.
    pub(crate) log: Option<PathBuf>,
    /// Where it exports its metrics.
    pub(crate) metrics: Option<SocketAddr>,
}

/// All of them that belong to root or to the user who asks. Others could claim anything, such as
/// that some secret file is their log.
pub(crate) fn all() -> Vec<Running> {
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
pub(crate) fn serving(entry: &MountEntry) -> io::Result<Option<Running>> {
    // A bind mount has the same device as the mount that it shows.
    let places: Vec<_> = mounts::mounted()?
        .into_iter()
        .filter(|other| other.device == entry.device)
        .map(|other| other.mount_point)
        .collect();
    let serves_it = |running: &Running| {
        let mount_point = running.mount_point.as_ref();
        let resolved = mount_point.and_then(|path| dfs_fuse::resolve_mount_point(path).ok());
        resolved.is_some_and(|resolved| places.contains(&resolved))
    };
    // The process of an earlier mount may still be writing its last data. Command lines of other
    // users count least, because they may claim anything.
    let found = process::every_pid().filter_map(of).filter(serves_it);
    Ok(found.max_by_key(|running| (is_trusted(running.process.pid), running.process.started_ticks)))
}

fn of(pid: u32) -> Option<Running> {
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
fn parse(process: Process, words: &[String], directory: &Path) -> Option<Running> {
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
        Verb::Storage(serve) | Verb::Serve(serve) => (Some(serve.config), None, serve.metrics),
        Verb::Meta(meta) => {
            let serve = meta.serve?;
            (Some(serve.config), None, serve.metrics)
        }
        Verb::Keys(keys) => {
            let serve = keys.serve?;
            (Some(serve.config), None, serve.metrics)
        }
        _ => return None,
    };
    let at = |path: Option<PathBuf>| path.map(|path| directory.join(path));
    let config = at(config);
    let configured = || config::read(config.as_ref()?).ok()?.config.node?.metrics;
    Some(Running {
        process,
        command: words.join(" "),
        metrics: metrics.or_else(configured),
        config,
        mount_point: at(mount_point),
        has_token,
        log: at(cli.log.file),
    })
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
