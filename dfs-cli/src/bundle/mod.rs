//! `dfs debug bundle`: one file with everything that somebody needs to help with a problem.
//!
//! Nothing in it is read from a file with keys. Configuration files are read and written again, so
//! that comments and unknown fields stay here.

mod part;

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_command::system::runtime;
use dfs_command::{ClusterFile, Code, Failure, Outcome, config, files, output};
use dfs_daemon::running::{self, LocalProcess};
use itertools::Itertools;
use part::{Part, name_of};
use tokio::process::Command;
use tokio::task::JoinHandle;

use crate::args::observe::BundleArgs;
use crate::observe::scrape;

/// What this program is asked about the cluster.
const QUESTIONS: [(&str, &[&str]); 8] = [
    ("status.txt", &["status"]),
    ("status.json", &["status", "-o", "json"]),
    ("health.txt", &["health", "detail"]),
    ("events.txt", &["events", "--since", "7d"]),
    // With the locks and leases of each.
    ("sessions.json", &["session", "list", "-o", "json"]),
    ("resync.txt", &["resync", "status"]),
    ("scrub.txt", &["scrub", "status"]),
    ("damage.txt", &["scrub", "errors"]),
];

/// What other programs know.
const PROGRAMS: [(&str, &str, &[&str]); 2] = [
    ("machine/dmesg.txt", "dmesg", &[]),
    (
        "logs/journal.txt",
        "journalctl",
        &["--no-pager", "--lines=5000", "_COMM=dfs"],
    ),
];

const MACHINE: [&str; 13] = [
    "/usr/lib/os-release",
    "/proc/diskstats",
    "/proc/loadavg",
    "/proc/meminfo",
    "/proc/net/snmp",
    "/proc/pressure/cpu",
    "/proc/pressure/io",
    "/proc/pressure/memory",
    "/proc/self/mountinfo",
    "/proc/sys/net/core/rmem_max",
    "/proc/sys/net/core/wmem_max",
    "/proc/uptime",
    "/proc/version",
];

/// Logs of mounts that do not run any more: the newest ones.
const OLD_LOGS_MAX: usize = 20;

pub(crate) fn run(arguments: &BundleArgs) -> Outcome {
    let now = dfs_command::now();
    let time = output::utc(now);
    let name = format!(
        "dfs-bundle-{}-{}",
        dfs_net::machine::host_name(),
        time.replace([':', '-'], "")
    );
    let to = arguments.to.clone().unwrap_or_else(|| format!("{name}.tar").into());
    if to.exists() {
        return Err(Failure::usage(format!(
            "{} exists already; choose another --to",
            to.display()
        )));
    }
    let mut parts = runtime::block_on(collect(config::find(&arguments.cluster)))?;
    let index: String = parts.iter().map(|part| part.line() + "\n").collect();
    let head = format!("dfs {}, {time}\n\n", env!("CARGO_PKG_VERSION"));
    parts.insert(0, Part::text("index.txt", head + &index));
    let size = write(&to, &name, now.to_parts().0.cast_unsigned(), &parts)?;
    let incomplete = match parts.iter().filter(|part| part.problem.is_some()).count() {
        0 => String::new(),
        count => format!("; missing or incomplete: {count}, see its index.txt"),
    };
    output::line(&format!(
        "{}: {} files, {}{incomplete}",
        to.display(),
        parts.iter().filter(|part| !part.is_missing()).count(),
        output::bytes(size)
    ));
    Ok(Code::Ok)
}

async fn collect(cluster: Outcome<ClusterFile>) -> Outcome<Vec<Part>> {
    let program = std::env::current_exe()?;
    let mut waiting: Vec<JoinHandle<Part>> = Vec::new();
    let mut parts = Vec::new();
    let cluster = match cluster {
        Ok(loaded) => {
            for (name, question) in QUESTIONS {
                let mut command = Command::new(&program);
                command.args(question).arg("--cluster").arg(&loaded.path);
                waiting.push(dfs_tasks::spawn(Part::command(format!("cluster/{name}"), command)));
            }
            Some(loaded)
        }
        Err(failure) => {
            parts.push(Part::new("cluster".to_owned(), Err(failure.line())));
            None
        }
    };
    for (name, program, arguments) in PROGRAMS {
        let mut command = Command::new(program);
        command.args(arguments);
        waiting.push(dfs_tasks::spawn(Part::command(name.to_owned(), command)));
    }
    let running: Vec<_> = running::all()
        .into_iter()
        .filter(|running| cluster.as_ref().is_none_or(|loaded| is_part_of(running, loaded)))
        .collect();
    for address in running.iter().filter_map(|running| running.metrics) {
        let fetch = move || {
            let page = scrape::fetch(address).map(String::into_bytes);
            Part::new(
                format!("metrics/{address}.txt"),
                page.map_err(|error| format!("{error:#}")),
            )
        };
        waiting.push(tokio::task::spawn_blocking(fetch));
    }
    for part in waiting {
        parts.push(part.await?);
    }
    parts.extend(of_machine(cluster.as_ref(), &running));
    Ok(parts)
}

/// Whether a process belongs to this cluster, as far as its configuration can be read.
fn is_part_of(running: &LocalProcess, cluster: &ClusterFile) -> bool {
    let its = running.config.as_ref().and_then(|path| config::read(path).ok());
    its.is_none_or(|its| its.config.cluster == cluster.config.cluster)
}

fn of_machine(cluster: Option<&ClusterFile>, running: &[LocalProcess]) -> Vec<Part> {
    let mut processes = running.iter().map(|it| format!("{} {}", it.process.pid, it.command));
    let mut parts = vec![Part::text("machine/processes.txt", processes.join("\n") + "\n")];
    let of_processes = running.iter().flat_map(|running| {
        let directory = PathBuf::from(format!("/proc/{}", running.process.pid));
        ["limits", "status"].map(|name| directory.join(name))
    });
    let files = MACHINE.iter().map(PathBuf::from).chain(of_processes);
    parts.extend(files.map(|path| Part::file("machine", &path)));

    let configurations = running.iter().filter_map(|running| running.config.clone());
    let configurations: BTreeSet<_> = configurations
        .chain(cluster.map(|loaded| loaded.path.clone()))
        .collect();
    parts.extend(configurations.iter().map(|path| configuration(path)));

    let mut logs: BTreeSet<_> = running.iter().filter_map(|running| running.log.clone()).collect();
    // Those of processes that have died are often the most interesting ones.
    logs.extend(logs_in(&files::state_directory()));
    if let Some(loaded) = cluster {
        logs.extend(logs_in(&loaded.path.with_file_name("log")));
    }
    parts.extend(logs.iter().map(|path| Part::file("logs", path)));
    parts
}

/// The newest logs in a directory of dfs.
fn logs_in(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let logs = entries.filter(|entry| entry.path().extension().is_some_and(|extension| extension == "log"));
    let mut logs: Vec<_> = logs
        .filter_map(|entry| Some((entry.metadata().ok()?.modified().ok()?, entry.path())))
        .collect();
    logs.sort_by(|a, b| b.cmp(a));
    logs.into_iter().take(OLD_LOGS_MAX).map(|(_, path)| path).collect()
}

fn configuration(path: &Path) -> Part {
    let read = || -> Outcome<Vec<u8>> { Ok(toml::to_string(&config::read(path)?.config)?.into_bytes()) };
    Part::new(name_of("config", path), read().map_err(|failure| failure.line()))
}

/// Writes the archive completely or not at all, readable by its owner alone. Returns its size.
fn write(to: &Path, name: &str, now: u64, parts: &[Part]) -> anyhow::Result<u64> {
    let directory = to.parent().filter(|parent| !parent.as_os_str().is_empty());
    let pack = || -> std::io::Result<u64> {
        let mut archive = tar::Builder::new(tempfile::NamedTempFile::new_in(directory.unwrap_or(Path::new(".")))?);
        for part in parts.iter().filter(|part| !part.is_missing()) {
            let mut header = tar::Header::new_gnu();
            header.set_size(part.content.len() as u64);
            header.set_mode(0o600);
            header.set_mtime(now);
            archive.append_data(&mut header, format!("{name}/{}", part.name), part.content.as_slice())?;
        }
        let mut file = archive.into_inner()?;
        file.flush()?;
        Ok(file.persist_noclobber(to)?.metadata()?.len())
    };
    pack().with_context(|| format!("cannot write {}", to.display()))
}
