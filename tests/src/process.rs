//! Runs commands with a time limit, and finds the binary under test.

use std::ffi::OsStr;
use std::fmt::Display;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

/// No command of a test may run longer than this, so a hang is a failure with a name and does not
/// block the gate.
const COMMAND_DEADLINE: Duration = Duration::from_mins(4);

/// The result of a command.
#[derive(Clone, Debug)]
pub struct Finished {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
    pub took: Duration,
}

impl Finished {
    #[must_use]
    pub fn ok(&self) -> bool {
        self.code == Some(0)
    }

    /// Panics with the command's whole output unless it ended with 0.
    #[track_caller]
    #[must_use]
    pub fn expect_ok(self, what: &str) -> Self {
        assert!(
            self.ok(),
            "{what}: exit {:?} after {:?}\n{}\n{}",
            self.code,
            self.took,
            self.stdout,
            self.stderr
        );
        self
    }
}

/// Names the `dfs` under test. `cargo xtask` sets it.
const BINARY_VARIABLE: &str = "DFS_BINARY";

/// The `dfs` binary under test: the one that [`BINARY_VARIABLE`] names, or else the shipped one,
/// which is built first.
#[must_use]
pub fn dfs_binary() -> &'static Path {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| {
        if let Some(named) = std::env::var_os(BINARY_VARIABLE) {
            let named = PathBuf::from(named);
            assert!(named.is_file(), "{BINARY_VARIABLE}: there is no {}", named.display());
            return named;
        }
        let root = Path::new(env!("CARGO_MANIFEST_DIR"))
            .parent()
            .expect("tests/ stands in the workspace");
        let built = Command::new(env!("CARGO"))
            .current_dir(root)
            .args(["build", "--release", "--quiet"])
            .status()
            .expect("cargo starts");
        assert!(built.success(), "dfs does not build");
        profile_directory().with_file_name("release").join("dfs")
    })
}

/// A process without output, which is killed when this is dropped.
#[derive(Debug)]
pub struct Running(std::process::Child);

impl Running {
    pub fn start(command: &mut Command) -> Self {
        let quiet = command.stdout(Stdio::null()).stderr(Stdio::null());
        Self(quiet.spawn().expect("the program starts"))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A binary that is built together with the running test or program.
#[must_use]
pub fn harness_binary(name: &str) -> PathBuf {
    let named = ["CARGO_BIN_EXE", "NEXTEST_BIN_EXE"].map(|prefix| std::env::var_os(format!("{prefix}_{name}")));
    let named = named.into_iter().flatten().next();
    named.map_or_else(|| profile_directory().join(name), PathBuf::from)
}

/// Such as `target/release`. Test programs are in `build/PACKAGE/HASH/out` there.
fn profile_directory() -> PathBuf {
    let program = std::env::current_exe().expect("a program has a path");
    let is_test = program.parent().is_some_and(|at| at.ends_with("out"));
    let directory = program.ancestors().nth(if is_test { 5 } else { 1 });
    directory.expect("a program is in a directory").to_owned()
}

/// Makes the kernel forget the names, inodes and pages of all files on the mount of this path,
/// unless they are open. `/proc/sys/vm/drop_caches` would do that to all other tests too.
#[track_caller]
pub fn drop_caches(path: &Path) {
    let mounts = std::fs::read_to_string("/proc/self/mounts").expect("the list of mounts");
    let is_mount = |at: &&Path| mounts.contains(&format!(" {} fuse.dfs ", at.display()));
    let mount = path.ancestors().find(is_mount).expect("a path on a mount");
    shell(&format!("mount --internal-only -o remount {}", mount.display()));
}

/// Runs `dfs` with these arguments.
pub fn dfs<S: AsRef<OsStr>>(arguments: impl IntoIterator<Item = S>) -> Finished {
    run(Command::new(dfs_binary()).args(arguments))
}

/// A search path on which `dfs` is the binary under test. It puts a link into `scratch`.
#[must_use]
pub fn path_with_dfs(scratch: &Path) -> String {
    let directory = scratch.join("bin");
    if std::fs::create_dir(&directory).is_ok() {
        let binary = dfs_binary().canonicalize().expect("the binary exists");
        std::os::unix::fs::symlink(binary, directory.join("dfs")).expect("a fresh directory");
    }
    format!("{}:{}", directory.display(), std::env::var("PATH").unwrap_or_default())
}

/// A shell line that prints the path of faketime's library.
pub const FAKETIME_LIBRARY: &str = "ls /usr/lib/*/faketime/libfaketimeMT.so.1";

/// Runs `dfs` with these arguments as on a machine whose clock is off. faketime's library fakes the
/// time for it and for every process that it starts.
#[track_caller]
pub fn dfs_with_clock<S: AsRef<OsStr>>(off: &str, arguments: impl IntoIterator<Item = S>) -> Finished {
    let library = shell(FAKETIME_LIBRARY);
    run(Command::new(dfs_binary())
        .args(arguments)
        .env("LD_PRELOAD", library.trim())
        .env("FAKETIME", off)
        // This resembles a clock that is set wrong: monotonic clocks stay correct.
        .env("FAKETIME_DONT_FAKE_MONOTONIC", "1"))
}

/// Runs a shell line and returns its output. Panics unless it ends with 0.
#[track_caller]
pub fn shell(line: &str) -> String {
    run(Command::new("bash").arg("-euo").arg("pipefail").arg("-c").arg(line))
        .expect_ok(line)
        .stdout
}

/// Runs a shell line in a directory. The caller checks the result.
pub fn run_in(directory: &Path, line: &str) -> Finished {
    run(Command::new("bash")
        .arg("-euo")
        .arg("pipefail")
        .arg("-c")
        .arg(line)
        .current_dir(directory))
}

/// The shell line that runs a script of `tests/suites/steps`. Each argument is quoted.
#[must_use]
pub fn step(name: &str, arguments: &[&dyn Display]) -> String {
    let script = format!("{}/suites/steps/{name}.sh", env!("CARGO_MANIFEST_DIR"));
    let words = std::iter::once(script).chain(arguments.iter().map(ToString::to_string));
    let quoted: Vec<_> = words.map(|word| format!("'{}'", word.replace('\'', r"'\''"))).collect();
    quoted.join(" ")
}

/// Pauses between two looks at a cluster. Each starts a command, so they get rarer in a long wait.
pub fn pause_since(start: Instant) {
    thread::sleep((start.elapsed() / 10).clamp(Duration::from_millis(100), Duration::from_secs(1)));
}

/// Runs a command to its end, or kills it after [`COMMAND_DEADLINE`].
pub fn run(command: &mut Command) -> Finished {
    run_within(command, COMMAND_DEADLINE)
}

fn run_within(command: &mut Command, deadline: Duration) -> Finished {
    let start = Instant::now();
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap_or_else(|e| panic!("{command:?} does not start: {e}"));
    let (stdout, stderr) = (drain(child.stdout.take()), drain(child.stderr.take()));
    let code = wait(child, deadline);
    // The command's own children may keep its output open.
    let text = |parts: Receiver<Vec<u8>>| {
        let next = || parts.recv_timeout(deadline.saturating_sub(start.elapsed())).ok();
        String::from_utf8_lossy(&std::iter::from_fn(next).collect::<Vec<_>>().concat()).into_owned()
    };
    Finished {
        code,
        stdout: text(stdout),
        stderr: text(stderr),
        took: start.elapsed(),
    }
}

/// Does not wait for a killed child, which may be stuck in a mount.
fn wait(mut child: Child, deadline: Duration) -> Option<i32> {
    let process = pidfd_open(Pid::from_child(&child), PidfdFlags::empty()).expect("a child that nobody has waited for");
    let (tell, ended) = channel();
    thread::spawn(move || tell.send(child.wait()));
    let Ok(status) = ended.recv_timeout(deadline) else {
        let _ = pidfd_send_signal(process, Signal::KILL);
        return None;
    };
    status.expect("a child can be waited for").code()
}

fn drain<R: Read + Send + 'static>(pipe: Option<R>) -> Receiver<Vec<u8>> {
    let (mut pipe, (tell, parts)) = (pipe.expect("piped output"), channel());
    thread::spawn(move || {
        let mut buffer = [0; 8192];
        while let Ok(length @ 1..) = pipe.read(&mut buffer)
            && tell.send(buffer[..length].to_vec()).is_ok()
        {}
    });
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_hangs_ends_with_its_output_although_its_child_lives_on() {
        let script = "sleep 60 & echo $!; wait";
        let ended = run_within(Command::new("sh").args(["-c", script]), Duration::from_secs(3));
        assert_eq!(ended.code, None);
        shell(&format!("kill {}", ended.stdout));
        assert!(ended.took < Duration::from_secs(50));
    }
}
