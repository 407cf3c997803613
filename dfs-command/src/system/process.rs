//! Information about processes, from /proc.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use rustix::fs::Mode;
use rustix::process::{Pid, Signal};
use serde::{Deserialize, Serialize};

use crate::files;

/// Identifies a process unambiguously: pids are reused, but not with the same start time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    pub pid: u32,
    /// Clock ticks after boot, from `/proc/PID/stat`.
    pub started_ticks: u64,
}

impl Process {
    /// The process that has this pid now.
    pub fn of(pid: u32) -> Option<Self> {
        let (started_ticks, alive) = parse_stat(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)?;
        alive.then_some(Self { pid, started_ticks })
    }

    pub fn is_alive(self) -> bool {
        Self::of(self.pid) == Some(self)
    }

    /// Sends a signal if it is still the same process.
    pub fn signal(self, signal: Signal) -> bool {
        let pid = i32::try_from(self.pid).ok().and_then(Pid::from_raw);
        self.is_alive() && pid.is_some_and(|pid| rustix::process::kill_process(pid, signal).is_ok())
    }

    /// Waits for the process to end. Returns whether it did so within `bound`.
    pub fn wait_gone(self, bound: Duration) -> bool {
        let start = Instant::now();
        while self.is_alive() {
            if start.elapsed() > bound {
                return false;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        true
    }
}

/// The start time, and whether the process is alive and not just a zombie. The command's name may
/// contain blanks and parentheses.
///
/// The first thread may be a zombie while others still run. Until they have ended, files stay open
/// and ports stay taken.
fn parse_stat(stat: &str) -> Option<(u64, bool)> {
    let (_, after_name) = stat.rsplit_once(')')?;
    let mut fields = after_name.split_whitespace();
    let state = fields.next()?;
    // state is field 3, num_threads field 20, starttime field 22.
    let threads: u32 = fields.nth(16)?.parse().ok()?;
    let started = fields.nth(1)?.parse().ok()?;
    Some((started, threads > 1 || !matches!(state, "Z" | "X")))
}

/// Starts a new session, so that no terminal's hang-up or Ctrl-C reaches this process.
pub fn leave_session() {
    // Fails only if this process already leads a group.
    let _ = rustix::process::setsid();
}

/// A process with the name of its command, for people.
fn describe(pid: u32) -> String {
    let name = fs::read_to_string(format!("/proc/{pid}/comm"));
    format!("pid {pid} ({})", name.as_deref().map_or("?", str::trim))
}

/// The real user id of a process.
pub fn user_of(pid: u32) -> Option<u32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("Uid:"))?;
    line.split_whitespace().next()?.parse().ok()
}

pub fn every_pid() -> impl Iterator<Item = u32> {
    files::entries(Path::new("/proc")).filter_map(|path| path.file_name()?.to_str()?.parse().ok())
}

/// The targets of a process's open files, working directory and program. Does not access the
/// targets themselves.
fn links_of(pid: u32) -> Vec<PathBuf> {
    let base = PathBuf::from(format!("/proc/{pid}"));
    let open = files::entries(&base.join("fd"));
    let fixed = ["cwd", "root", "exe"].map(|name| base.join(name));
    open.chain(fixed).filter_map(|link| fs::read_link(link).ok()).collect()
}

/// The processes that have something open under a directory: `pid 12 (bash)`.
pub fn users_of(directory: &Path) -> Vec<String> {
    let uses = |&pid: &u32| links_of(pid).iter().any(|target| target.starts_with(directory));
    every_pid().filter(uses).map(describe).collect()
}

/// The process that serves the mount on this path: the newest one that was told to, and that has
/// the FUSE device open.
pub fn server_of(mount_point: &Path) -> Option<Process> {
    let serves = |&pid: &u32| {
        // First, since reading the command line of a process that waits for a page can hang.
        if !links_of(pid).iter().any(|target| target == Path::new("/dev/fuse")) {
            return false;
        }
        let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let arguments = || line.split(|&byte| byte == 0).map(OsStr::from_bytes);
        let directory = || fs::read_link(format!("/proc/{pid}/cwd")).unwrap_or_default();
        arguments().any(|argument| argument == "--foreground")
            && arguments().any(|argument| directory().join(argument) == mount_point)
    };
    let servers = every_pid().filter(serves).filter_map(Process::of);
    servers.max_by_key(|process| process.started_ticks)
}

/// Whether a process runs, from another file than this one does.
pub fn runs_another_program(pid: u32) -> bool {
    is_same_link(pid, "exe") == Some(false)
}

pub fn has_open(pid: u32, file: &Path) -> bool {
    fs::canonicalize(file).is_ok_and(|file| links_of(pid).contains(&file))
}

/// Whether a process is in this one's mount namespace.
pub fn shares_files(pid: u32) -> bool {
    is_same_link(pid, "ns/mnt") == Some(true)
}

fn is_same_link(pid: u32, link: &str) -> Option<bool> {
    let identity = |pid| {
        let found = rustix::fs::stat(format!("/proc/{pid}/{link}")).ok()?;
        Some((found.st_dev, found.st_ino))
    };
    Some(identity(pid)? == identity(std::process::id())?)
}

/// The process that has a UDP port: `pid 12 (dfs)`.
pub fn owner_of_udp_port(port: u16) -> Option<String> {
    let inode = ["/proc/net/udp", "/proc/net/udp6"]
        .iter()
        .filter_map(|table| fs::read_to_string(table).ok())
        .find_map(|table| inode_of_port(&table, port))?;
    let socket = PathBuf::from(format!("socket:[{inode}]"));
    every_pid().find(|&pid| links_of(pid).contains(&socket)).map(describe)
}

/// Each line has `sl local_address rem_address st queues tr retrnsmt uid timeout inode ...`
fn inode_of_port(table: &str, port: u16) -> Option<u64> {
    table.lines().skip(1).find_map(|line| {
        let fields: Vec<_> = line.split_whitespace().collect();
        let (_, local_port) = fields.get(1)?.rsplit_once(':')?;
        (u16::from_str_radix(local_port, 16).ok()? == port).then_some(())?;
        fields.get(9)?.parse().ok()
    })
}

static CALLERS_UMASK: OnceLock<Mode> = OnceLock::new();

pub fn restrict_umask() {
    let _ = CALLERS_UMASK.set(rustix::process::umask(Mode::from_raw_mode(0o077)));
}

/// Starts a user's program with the umask that it would have had without dfs.
pub fn spawn_for_caller(command: &mut Command) -> std::io::Result<Child> {
    let own = CALLERS_UMASK.get().map(|&mask| rustix::process::umask(mask));
    let child = command.spawn();
    if let Some(own) = own {
        rustix::process::umask(own);
    }
    child
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_with_a_hostile_name() {
        let fields = "1 1 1 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 4711 100 200";
        assert_eq!(parse_stat(&format!("7 (a) b (c) S {fields}")), Some((4711, true)));
        assert_eq!(parse_stat(&format!("7 (dfs) Z {fields}")), Some((4711, false)));
        assert_eq!(parse_stat("7 (dfs) S 1"), None);
        let ending = fields.replace(" 20 0 1 0 ", " 20 0 3 0 ");
        assert_eq!(parse_stat(&format!("7 (dfs) Z {ending}")), Some((4711, true)));
    }

    #[test]
    fn this_process_is_alive_and_its_like_is_not() {
        let me = Process::of(std::process::id()).unwrap();
        assert!(me.is_alive());
        let other = Process {
            started_ticks: me.started_ticks + 1,
            ..me
        };
        assert!(!other.is_alive());
        assert!(
            !other.signal(Signal::KILL),
            "another process with this number is never killed"
        );
        assert!(other.wait_gone(Duration::ZERO));
    }

    #[test]
    fn a_taken_port_has_an_owner() {
        let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let owner = owner_of_udp_port(socket.local_addr().unwrap().port()).unwrap();
        assert!(owner.starts_with(&format!("pid {} (", std::process::id())), "{owner}");
    }

    #[test]
    fn an_open_file_has_a_user() {
        let scratch = tempfile::tempdir().unwrap();
        let directory = scratch.path().canonicalize().unwrap();
        let _file = fs::File::create(directory.join("x")).unwrap();
        let users = users_of(&directory);
        assert_eq!(users.len(), 1, "{users:?}");
    }
}
