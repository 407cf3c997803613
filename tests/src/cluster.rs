//! A private development cluster: `dfs dev up` in a temporary directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::memory_disk::MemoryDisk;
use crate::process::{Finished, dfs, dfs_binary, dfs_with_clock, pause_since, run, shell};
use crate::scratch::Scratch;

// Fields are dropped in this order: the disk is in the directory.
#[derive(Debug)]
pub struct DevCluster {
    memory: Option<MemoryDisk>,
    directory: Scratch,
    pub mount: PathBuf,
    pub data: PathBuf,
    extra_mounts: Vec<PathBuf>,
}

impl DevCluster {
    /// Three servers of each role, mounted and healthy. Their data is in memory, so that no test
    /// waits for the syncs of another. A process that is killed loses the same as on a disk.
    #[must_use]
    pub fn up() -> Self {
        Self::up_with(&[])
    }

    /// The same on the machine's disk, for long checks, whose data and figures need a real one.
    #[must_use]
    pub fn up_on_disk() -> Self {
        Self::up_on_disk_with(&[])
    }

    /// The same with more arguments for `dev up`.
    #[must_use]
    pub fn up_on_disk_with(arguments: &[&str]) -> Self {
        let cluster = Self::on_disk();
        let _ = cluster.start_all_with(arguments).expect_ok("dfs dev up");
        cluster
    }

    /// The same in a data directory that outlasts it, and may have a cluster already.
    #[must_use]
    pub fn up_in(data: PathBuf, arguments: &[&str]) -> Self {
        let mut cluster = Self::on_disk();
        cluster.data = data;
        let _ = cluster.start_all_with(arguments).expect_ok("dfs dev up");
        cluster
    }

    /// First calls `prepare` with the path of the data directory, which does not exist yet.
    #[must_use]
    pub fn up_on(prepare: impl FnOnce(&Path)) -> Self {
        let cluster = Self::on_disk();
        prepare(&cluster.data);
        let _ = cluster.start_all().expect_ok("dfs dev up");
        cluster
    }

    /// A cluster with more arguments for `dev up`.
    #[must_use]
    pub fn up_with(arguments: &[&str]) -> Self {
        let cluster = Self::in_memory();
        let _ = cluster.start_all_with(arguments).expect_ok("dfs dev up");
        cluster
    }

    /// A cluster whose processes panic on request. A file `meta`, `storage` or `mount` in the
    /// directory that is also returned makes one such process remove the file and panic.
    #[must_use]
    pub fn up_with_panics() -> (Self, PathBuf) {
        let cluster = Self::in_memory();
        let panics = cluster.local();
        let mut up = Command::new(dfs_binary());
        up.args(["dev", "up", text(&cluster.mount), "--data", text(&cluster.data)])
            .env("DFS_TEST_PANICS", &panics);
        let _ = run(&mut up).expect_ok("dfs dev up");
        (cluster, panics)
    }

    fn in_memory() -> Self {
        let mut cluster = Self::on_disk();
        fs::create_dir(&cluster.data).expect("a fresh directory");
        cluster.memory = Some(MemoryDisk::on(&cluster.data));
        shell(&format!("chmod 700 {}", cluster.data.display()));
        cluster
    }

    fn on_disk() -> Self {
        let directory = Scratch::default();
        let mount = directory.path().join("mnt");
        fs::create_dir(&mount).expect("a fresh directory");
        Self {
            memory: None,
            data: directory.path().join("data"),
            directory,
            mount,
            extra_mounts: Vec::new(),
        }
    }

    /// Runs `dev up` on this cluster's directories, for the first time or again. With
    /// `DFS_TEST_BYZANTINE` set, the cluster is in Byzantine mode.
    pub fn start_all(&self) -> Finished {
        self.start_all_with(&[])
    }

    fn start_all_with(&self, arguments: &[&str]) -> Finished {
        let mut up = [&["dev", "up", text(&self.mount), "--data", text(&self.data)], arguments].concat();
        if std::env::var_os("DFS_TEST_BYZANTINE").is_some() && !up.contains(&"--byzantine") {
            up.push("--byzantine");
        }
        dfs(up)
    }

    /// A scratch directory beside the cluster, on the local disk.
    #[must_use]
    pub fn local(&self) -> PathBuf {
        let at = self.directory.path().join("local");
        fs::create_dir_all(&at).expect("a fresh directory");
        at
    }

    pub fn down(&self) -> Finished {
        dfs(["dev", "down", "--data", text(&self.data)])
    }

    pub fn kill(&self, name: &str) {
        let _ = dfs(["dev", "kill", name, "--data", text(&self.data)]).expect_ok(name);
    }

    /// Kills processes at the same moment, right after `last_act`. Returns when all have ended.
    pub fn kill_together(&self, names: &[&str], last_act: impl FnOnce()) {
        let pids: Vec<_> = names.iter().map(|name| self.pid(name).to_string()).collect();
        last_act();
        shell(&format!("kill -9 {}", pids.join(" ")));
        // A process that waits for its disk takes a while to end, and cannot be started meanwhile.
        // Its first thread may end before the others.
        let has_ended = |pid: &String| {
            let status = fs::read_to_string(format!("/proc/{pid}/status")).ok();
            status.is_none_or(|status| status.contains("State:\tZ") && status.contains("Threads:\t1\n"))
        };
        let start = Instant::now();
        while !pids.iter().all(has_ended) {
            assert!(start.elapsed() < Duration::from_secs(30), "{names:?} do not end");
            thread::sleep(Duration::from_millis(10));
        }
    }

    pub fn start(&self, name: &str) {
        let _ = dfs(["dev", "start", name, "--data", text(&self.data)]).expect_ok(name);
    }

    /// Starts a process with additional environment variables.
    pub fn start_with(&self, name: &str, variables: &[(&str, &str)]) {
        let mut start = Command::new(dfs_binary());
        start
            .args(["dev", "start", name, "--data", text(&self.data)])
            .envs(variables.iter().copied());
        let _ = run(&mut start).expect_ok(name);
    }

    /// Starts a process as on a machine whose clock is off, for example by `+400d`.
    pub fn start_with_clock(&self, name: &str, off: &str) {
        let _ = dfs_with_clock(off, ["dev", "start", name, "--data", text(&self.data)]).expect_ok(name);
    }

    /// Runs an administrative command on this cluster.
    pub fn admin(&self, arguments: &[&str]) -> Finished {
        let config = self.config();
        dfs(arguments.iter().copied().chain(["--cluster", text(&config)]))
    }

    #[must_use]
    pub fn config(&self) -> PathBuf {
        self.data.join("cluster.toml")
    }

    /// `dfs status -o json`; `None` while no server answers.
    #[must_use]
    pub fn status(&self) -> Option<Value> {
        serde_json::from_str(&self.admin(&["status", "-o", "json"]).stdout).ok()
    }

    /// Name of the metadata leader, such as `meta-2`.
    #[must_use]
    pub fn leader(&self) -> String {
        let leader = |status: Value| status["meta"]["leader"].as_str().map(str::to_owned);
        self.status().and_then(leader).expect("a cluster with a leader")
    }

    /// Process id by name, from `dev ps`.
    #[must_use]
    pub fn pid(&self, name: &str) -> u32 {
        let listed = dfs(["dev", "ps", "--data", text(&self.data), "-o", "json"])
            .expect_ok("dev ps")
            .stdout;
        let listed: Value = serde_json::from_str(&listed).expect("dev ps prints JSON");
        let row = listed
            .as_array()
            .and_then(|rows| rows.iter().find(|row| row["name"] == name))
            .expect(name);
        row["pid"]
            .as_u64()
            .and_then(|pid| u32::try_from(pid).ok())
            .expect("a pid")
    }

    /// Process id of a mount that this cluster has made.
    #[must_use]
    pub fn pid_of_mount(&self, at: &Path) -> u32 {
        if at == self.mount {
            return self.pid("mount");
        }
        let pid = shell(&format!("pgrep -f '^[^ ]*dfs mount .*{}( |$)'", at.display()));
        pid.trim().parse().expect("one process")
    }

    /// Lets every uid reach the mounts.
    pub fn open_to_all(&self) {
        shell(&format!("chmod 755 {}", self.directory.path().display()));
    }

    /// Waits until `dfs health` reports ok. Returns how long that took.
    #[track_caller]
    pub fn wait_healthy(&self, bound: Duration) -> Duration {
        let start = Instant::now();
        loop {
            let health = self.admin(&["health", "detail"]);
            if health.ok() {
                return start.elapsed();
            }
            assert!(
                start.elapsed() < bound,
                "not healthy after {bound:?}:\n{}{}",
                health.stdout,
                health.stderr
            );
            pause_since(start);
        }
    }

    /// Waits until every chain has two complete members, or as many as serve. If two members die
    /// shortly after each other, they may have been the only complete ones. So a test that kills
    /// one after the other has to wait for this in between.
    #[track_caller]
    pub fn wait_settled(&self, bound: Duration) {
        self.wait_complete(2, bound);
    }

    #[track_caller]
    fn wait_complete(&self, wanted: usize, bound: Duration) {
        let start = Instant::now();
        let is_settled = |chain: &Value| {
            let count = |fits: &dyn Fn(&Value) -> bool| {
                let members = chain["members"].as_array();
                members.map_or(0, |members| members.iter().filter(|member| fits(member)).count())
            };
            let serving = count(&|member| member["state"] == "serving");
            serving > 0 && count(&|member| member["complete"] == true) >= serving.min(wanted)
        };
        loop {
            let listed = self.admin(&["chain", "list", "-o", "json"]);
            let chains: Value = serde_json::from_str(&listed.stdout).unwrap_or_default();
            if chains.as_array().is_some_and(|chains| chains.iter().all(is_settled)) {
                return;
            }
            assert!(
                start.elapsed() < bound,
                "not {wanted} complete members after {bound:?}: {chains:#}"
            );
            pause_since(start);
        }
    }

    /// Waits until every chain has three complete members: nothing is being written, and nothing is
    /// in flight. This includes the clean-up of removed files, which writes as well.
    #[track_caller]
    pub fn wait_at_rest(&self, bound: Duration) {
        let start = Instant::now();
        while self.status().is_none_or(|status| status["orphans"] != 0) {
            assert!(
                start.elapsed() < bound,
                "removed files are not cleaned up after {bound:?}"
            );
            pause_since(start);
        }
        self.wait_complete(3, bound);
    }

    /// Runs `chain verify --deep`: all replicas of every chain must be equal.
    #[track_caller]
    pub fn verify_replicas(&self) {
        let _ = self.admin(&["chain", "verify", "--deep"]).expect_ok("chain verify");
    }

    /// Mounts the same cluster again.
    pub fn mount_again(&mut self) -> PathBuf {
        self.mount_again_with("defaults")
    }

    /// The same with these options.
    pub fn mount_again_with(&mut self, options: &str) -> PathBuf {
        let at = self
            .directory
            .path()
            .join(format!("mnt{}", self.extra_mounts.len() + 2));
        fs::create_dir(&at).expect("a fresh directory");
        let config = self.config();
        let _ = dfs(["mount", "--cluster", text(&config), text(&at), "-o", options]).expect_ok("a second mount");
        self.extra_mounts.push(at.clone());
        at
    }

    /// Adds a user of the cluster and returns the directory with its credentials.
    pub fn add_user(&self, name: &str, arguments: &[&str]) -> PathBuf {
        let to = self.directory.path().join(format!("user-{name}"));
        let add = ["user", "add", name, "--to", text(&to)];
        let _ = self.admin(&[&add[..], arguments].concat()).expect_ok("user add");
        to
    }

    /// Mounts the cluster with the credentials in this directory.
    pub fn mount_as(&mut self, credentials: &Path) -> PathBuf {
        self.mount_with(credentials, "mnt", &[])
    }

    /// The same with more arguments.
    pub fn mount_with(&mut self, credentials: &Path, extension: &str, arguments: &[&str]) -> PathBuf {
        let at = credentials.with_extension(extension);
        fs::create_dir(&at).expect("a fresh directory");
        let config = credentials.join("cluster.toml");
        let mount = ["mount", "--cluster", text(&config), text(&at)];
        let _ = dfs([&mount[..], arguments].concat()).expect_ok("a user's mount");
        self.extra_mounts.push(at.clone());
        at
    }

    /// A directory to mount on.
    pub fn empty_directory(&self, name: &str) -> PathBuf {
        let at = self.directory.path().join(name);
        fs::create_dir(&at).expect("a fresh directory");
        at
    }

    /// Mounts the cluster as on a machine whose clock is off.
    pub fn mount_with_clock(&mut self, off: &str) -> PathBuf {
        let at = self.directory.path().join("mnt-clock");
        fs::create_dir(&at).expect("a fresh directory");
        let config = self.config();
        let _ = dfs_with_clock(off, ["mount", "--cluster", text(&config), text(&at)]).expect_ok("a mount");
        self.extra_mounts.push(at.clone());
        at
    }

    /// The last lines of every daemon's log, for the message of a failing test.
    #[must_use]
    pub fn logs(&self) -> String {
        shell(&format!(
            "tail -n 30 {}/log/*.log 2>/dev/null || true",
            self.data.display()
        ))
    }
}

impl Drop for DevCluster {
    fn drop(&mut self) {
        self.directory.keep_logs_if_failing();
        if thread::panicking() {
            {
                eprintln!("{}", self.logs());
            }
        }
        for mount in &self.extra_mounts {
            let _ = dfs(["umount", "--force", text(mount)]);
        }
        let down = dfs(["dev", "down", "--force", "--data", text(&self.data)]);
        if !down.ok() {
            // Never leave a mount behind: any program that touches it later would hang.
            let _ = crate::run(std::process::Command::new("umount").args(["-l", text(&self.mount)]));
        }
    }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("test paths are UTF-8")
}
