//! A cluster in which every server and every mount has a host of its own, and every server a disk
//! of its own if wanted. So everything that happens to machines can happen to them.
//!
//! The processes are children of the test, which also acts as their service manager:
//! [`HostCluster::revive`] restarts those that have ended by themselves, as systemd would.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use dfs_common::Role;

use crate::hosts::{Hosts, address};
use crate::interrupt::is_interrupted;
use crate::loop_disk::{LoopDisk, cut_power};
use crate::memory_disk::MemoryDisk;
use crate::process::{Finished, dfs, pause_since, run, shell};
use crate::scratch::Scratch;

/// From the first process to a healthy cluster, on a machine that is also busy with other things.
const UP_BOUND: Duration = Duration::from_mins(2);

/// Room for log segments, snapshots and what a run writes. The files are sparse.
const DISK_SIZE_MIB: u32 = 1500;

/// Time for a mount to report that it is ready: its own deadline, and a margin.
const MOUNT_BOUND: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub struct Server {
    pub name: String,
    pub role: Role,
    /// Number of the host that it runs on.
    pub host: usize,
    directory: PathBuf,
    child: Option<Child>,
    disk: Option<LoopDisk>,
    /// The file system on its disk.
    pub disk_kind: &'static str,
}

impl Server {
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    #[must_use]
    pub fn has_disk(&self) -> bool {
        self.disk.is_some()
    }

    fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// Whether a storage node has left the marker of an I/O error of its own. Its directory must
    /// then be emptied (docs/internals/formats.md).
    #[must_use]
    pub fn is_poisoned(&self) -> bool {
        let found = run(std::process::Command::new("find")
            .arg(self.data())
            .args(["-name", "poisoned"]));
        !found.stdout.is_empty()
    }
}

#[derive(Debug)]
struct HostMount {
    at: PathBuf,
    child: Child,
}

// Fields are dropped in this order: mounts, servers and their disks, hosts, memory, files.
#[derive(Debug)]
pub struct HostCluster {
    mounts: Vec<HostMount>,
    pub servers: Vec<Server>,
    pub hosts: Hosts,
    _memory: Option<MemoryDisk>,
    root: Scratch,
}

impl HostCluster {
    /// Three metadata servers, storage nodes and key servers, and `mounts` mounts. With `disks`,
    /// each server's data is on a disk of its own, alternately ext4 and XFS.
    #[must_use]
    pub fn up(mounts: usize, disks: bool) -> Self {
        Self::start_on(mounts, disks, false)
    }

    /// The same with all data in memory.
    #[must_use]
    pub fn in_memory(mounts: usize) -> Self {
        Self::start_on(mounts, false, true)
    }

    fn start_on(mounts: usize, disks: bool, memory: bool) -> Self {
        let root = Scratch::default();
        let memory = memory.then(|| MemoryDisk::on(root.path()));
        let at = root.path().join("cluster");
        let mut arguments = vec!["init".to_owned(), at.display().to_string()];
        for number in 1..=3 {
            arguments.extend(["--meta".to_owned(), format!("{number}={}:7100", address(number))]);
            arguments.extend(["--storage".to_owned(), format!("{number}={}:7200", address(number + 3))]);
            arguments.extend([
                "--keys".to_owned(),
                format!("{number}={}:7300", address(number + 6 + mounts)),
            ]);
        }
        // With `DFS_TEST_BYZANTINE` set, a fourth metadata server comes last.
        let count = 9 + usize::from(std::env::var_os("DFS_TEST_BYZANTINE").is_some());
        if count > 9 {
            arguments.extend([
                "--byzantine".to_owned(),
                format!("--meta=4={}:7100", address(10 + mounts)),
            ]);
        }
        let _ = dfs(&arguments).expect_ok("dfs init");
        let servers = (0..count).map(|index| {
            let role = [Role::Meta, Role::Storage, Role::Keys][index / 3 % 3];
            let name = format!("{role}-{}", index % 3 + 1 + index / 9 * 3);
            // The hosts of the mounts begin at 7.
            let host = index + 1 + if index >= 6 { mounts } else { 0 };
            Server {
                directory: at.join("nodes").join(&name),
                name,
                role,
                host,
                child: None,
                disk: None,
                disk_kind: if host % 2 == 0 { "xfs" } else { "ext4" },
            }
        });
        let mut cluster = Self {
            mounts: Vec::new(),
            servers: servers.collect(),
            hosts: Hosts::new(count + mounts),
            _memory: memory,
            root,
        };
        for server in cluster.servers.iter_mut().filter(|_| disks) {
            fs::create_dir_all(server.data()).expect("a fresh directory");
            let image = cluster.root.path().join(format!("{}.img", server.name));
            server.disk = Some(LoopDisk::create(
                &image,
                &server.data(),
                server.disk_kind,
                DISK_SIZE_MIB,
            ));
            if server.role == Role::Keys {
                // What wraps its master keys must lose power too.
                let (data, home) = (server.data(), server.directory.display());
                shell(&format!(
                    "mkdir {0}/wrapping && sync -f {0} && ln -s {0}/wrapping {home}/credentials/",
                    data.display()
                ));
            }
        }
        for index in 0..cluster.servers.len() {
            cluster.start(index);
        }
        cluster.wait_healthy(UP_BOUND).expect("a fresh cluster is healthy");
        for number in 0..mounts {
            cluster.mount(number);
        }
        cluster
    }

    fn mount(&mut self, number: usize) {
        let at = self.root.path().join(format!("mnt{number}"));
        fs::create_dir(&at).expect("a fresh directory");
        let child = self.start_mount(number, &at);
        self.mounts.push(HostMount { at, child });
    }

    /// Sends kill -9 to a mount's process. Data that it had not sent is lost, and programs with
    /// open files get errors.
    pub fn kill_mount(&mut self, number: usize) {
        let mount = &mut self.mounts[number];
        let _ = mount.child.kill();
        let _ = mount.child.wait();
        // Other processes may still have files on it open.
        shell(&format!("umount -l {}", mount.at.display()));
    }

    pub fn signal_mount(&self, number: usize, signal: &str) {
        shell(&format!("kill -{signal} {}", self.mounts[number].child.id()));
    }

    /// A mount's machine loses every packet, in both directions.
    pub fn cut_mount(&self, number: usize) {
        let all = ["drop".to_owned()];
        self.hosts.set_rules(7 + number, &all, &all);
    }

    pub fn reconnect_mount(&self, number: usize) {
        self.hosts.clear_rules(7 + number);
    }

    /// Mounts a killed mount again at the same place.
    pub fn mount_again(&mut self, number: usize) {
        let at = self.mounts[number].at.clone();
        self.mounts[number].child = self.start_mount(number, &at);
    }

    fn start_mount(&self, number: usize, at: &Path) -> Child {
        let mut child = self
            .hosts
            .command(7 + number)
            .args(["mount", "--foreground", "--cluster"])
            .arg(self.config())
            .arg(at)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(self.log(&format!("mount-{number}")))
            .spawn()
            .expect("dfs starts");
        let stdout = child.stdout.take().expect("it is a pipe");
        let (sender, said) = std::sync::mpsc::channel();
        thread::spawn(move || {
            let mut line = String::new();
            let _ = BufReader::new(stdout).read_line(&mut line);
            let _ = sender.send(line);
        });
        let said = said.recv_timeout(MOUNT_BOUND).unwrap_or_default();
        if said.trim() != "ready" {
            let _ = child.kill();
            let _ = child.wait();
            let _ = run(std::process::Command::new("umount").arg("-l").arg(at));
            panic!("mount {number} does not get ready:\n{}", self.logs());
        }
        child
    }

    /// Reads every file through a new mount, which has to fetch all keys. Returns their number.
    pub fn read_anew(&self) -> Result<usize, String> {
        let at = self.root.path().join("anew");
        fs::create_dir_all(&at).expect("a fresh directory");
        let mut child = self.start_mount(0, &at);
        let read = crate::run_in(
            &at,
            "find . -type f -print0 | xargs -0r cat > /dev/null; find . -type f | wc -l",
        );
        let _ = dfs(["umount", "--force", &at.display().to_string()]);
        let _ = child.wait();
        read.stdout
            .trim()
            .parse()
            .map_err(|_| format!("a new mount cannot read every file:\n{}", read.stderr))
    }

    #[must_use]
    pub fn mount_points(&self) -> Vec<PathBuf> {
        self.mounts.iter().map(|mount| mount.at.clone()).collect()
    }

    #[must_use]
    pub fn config(&self) -> PathBuf {
        self.root.path().join("cluster/cluster.toml")
    }

    /// A scratch directory beside the cluster.
    #[must_use]
    pub fn scratch(&self) -> &Path {
        self.root.path()
    }

    #[must_use]
    pub fn index(&self, name: &str) -> usize {
        self.servers.iter().position(|server| server.name == name).expect(name)
    }

    /// Opens a log file of this run for appending.
    #[must_use]
    pub fn log(&self, name: &str) -> File {
        File::options()
            .create(true)
            .append(true)
            .open(self.root.path().join(format!("{name}.log")))
            .expect("a log file")
    }

    pub fn start(&mut self, index: usize) {
        let server = &self.servers[index];
        assert!(server.child.is_none(), "{} runs", server.name);
        let child = self
            .hosts
            .command(server.host)
            .args([&server.role.to_string(), "--config"])
            .arg(server.directory.join("node.toml"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(self.log(&server.name))
            .spawn()
            .expect("dfs starts");
        self.servers[index].child = Some(child);
    }

    /// Sends SIGKILL, which also ends a stopped process.
    pub fn kill(&mut self, index: usize) {
        if let Some(mut child) = self.servers[index].child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    pub fn signal(&self, index: usize, signal: &str) {
        if let Some(pid) = self.servers[index].pid() {
            let sent = run(std::process::Command::new("kill").args(["-s", signal, &pid.to_string()]));
            // The process may already be gone.
            assert!(
                sent.ok() || !std::path::Path::new(&format!("/proc/{pid}")).exists(),
                "{}",
                sent.stderr
            );
        }
    }

    /// Cuts the power of all victims at the same moment. Their disks keep only what was synced, and
    /// are mounted again.
    pub fn cut_power(&mut self, victims: &[usize]) {
        let all: Vec<_> = victims
            .iter()
            .filter_map(|index| Some((self.servers[*index].pid()?, self.servers[*index].disk.as_ref()?)))
            .collect();
        cut_power(&all);
        for index in victims {
            self.kill(*index);
        }
        for index in victims {
            if let Some(disk) = &self.servers[*index].disk {
                disk.unmount();
                disk.mount();
            }
        }
    }

    /// Restarts the servers that ended by themselves, and returns their names.
    pub fn revive(&mut self) -> Vec<String> {
        let mut revived = Vec::new();
        for index in 0..self.servers.len() {
            let server = &mut self.servers[index];
            let ended = server
                .child
                .as_mut()
                .is_none_or(|child| child.try_wait().is_ok_and(|status| status.is_some()));
            if ended {
                revived.push(server.name.clone());
                self.kill(index);
                self.start(index);
            }
        }
        revived
    }

    /// Does what an administrator does about a broken disk: replaces it, and starts the server with
    /// an empty one.
    pub fn replace_disk(&mut self, index: usize) {
        self.kill(index);
        self.empty(index);
        self.start(index);
    }

    fn empty(&self, index: usize) {
        let data = self.servers[index].data();
        shell(&format!("find {} -mindepth 1 -delete", data.display()));
    }

    /// Runs an administrative command on the first mount's host.
    #[must_use]
    pub fn admin(&self, arguments: &[&str]) -> Finished {
        run(self
            .hosts
            .command(7)
            .args(arguments)
            .arg("--cluster")
            .arg(self.config()))
    }

    /// Waits until `dfs health` reports ok. `Err` has its last output.
    pub fn wait_healthy(&mut self, bound: Duration) -> Result<Duration, String> {
        let start = Instant::now();
        loop {
            let health = self.admin(&["health", "detail"]);
            if health.ok() {
                return Ok(start.elapsed());
            }
            if is_interrupted() {
                return Err("interrupted".to_owned());
            }
            if start.elapsed() > bound {
                return Err(format!(
                    "not healthy after {bound:?}:\n{}{}",
                    health.stdout, health.stderr
                ));
            }
            pause_since(start);
        }
    }

    /// The last lines of every log.
    #[must_use]
    pub fn logs(&self) -> String {
        shell(&format!("tail -n 25 {}/*.log", self.root.path().display()))
    }

    /// Copies every log to a directory.
    pub fn keep_logs(&self, to: &Path) {
        shell(&format!(
            "mkdir -p {1} && cp {0}/*.log {1}/",
            self.root.path().display(),
            to.display()
        ));
    }
}

impl Drop for HostCluster {
    fn drop(&mut self) {
        self.root.keep_logs_if_failing();
        for mount in &mut self.mounts {
            // Servers may be gone, so never wait for them.
            let _ = mount.child.kill();
            let _ = mount.child.wait();
            let _ = run(std::process::Command::new("umount").arg("-l").arg(&mount.at));
        }
        for index in 0..self.servers.len() {
            self.kill(index);
        }
    }
}
