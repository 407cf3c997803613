//! A directory with a development cluster that has its own network and its own date.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use dfs_tests::process::FAKETIME_LIBRARY;
use dfs_tests::{Finished, Hosts, Scratch, run, shell, step};

/// 2026-03-01, when every cluster is written. Its certificates have expired by any real date on
/// which it is opened, so a test that depends on that date fails at once.
const WRITTEN_AT: Duration = Duration::from_hours(20_513 * 24);

pub(super) struct Site {
    directory: Scratch,
    _network: Hosts,
}

impl Site {
    /// `age`: the time since the cluster was written.
    pub(super) fn new(program: &Path, age: Duration) -> Self {
        let directory = Scratch::default();
        let network = Hosts::new(1);
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        let off = i128::from((WRITTEN_AT + age).as_secs()) - i128::from(now.as_secs());
        let inside = format!(
            "#!/bin/sh\nexec nsenter {} env LD_PRELOAD={} FAKETIME={off:+} FAKETIME_DONT_FAKE_MONOTONIC=1 \"$@\"\n",
            network.namespace_option(1),
            shell(FAKETIME_LIBRARY).trim(),
        );
        for name in ["bin", "mnt"] {
            fs::create_dir(directory.path().join(name)).unwrap();
        }
        let dfs = format!("#!/bin/sh\nexec inside '{}' \"$@\"\n", program.display());
        for (name, script) in [("bin/inside", inside), ("bin/dfs", dfs)] {
            let path = directory.path().join(name);
            fs::write(&path, script).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        }
        Self {
            directory,
            _network: network,
        }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn attempt(&self, line: &str) -> Finished {
        let path = format!("{}:{}", self.path("bin").display(), std::env::var("PATH").unwrap());
        let mut bash = Command::new("bash");
        bash.args(["-euo", "pipefail", "-c", line]).current_dir(&self.directory);
        // Commands find the cluster as the last one that was started.
        run(bash
            .env("PATH", path)
            .env("XDG_STATE_HOME", self.path("state"))
            .env_remove("DFS_CLUSTER"))
    }

    /// Runs a shell line in the directory, and returns its output.
    #[track_caller]
    pub(super) fn sh(&self, line: &str) -> String {
        self.attempt(line).expect_ok(line).stdout
    }

    #[track_caller]
    pub(super) fn up(&self, arguments: &str) {
        // Exit code 3: replicas are still being compared.
        self.sh(&format!("dfs dev up mnt --data data {arguments} || [ $? = 3 ]"));
        self.wait_healthy();
    }

    #[track_caller]
    pub(super) fn wait_healthy(&self) {
        self.sh(&step("releases-wait-healthy", &[]));
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.attempt("tail -n 15 data/log/*.log").stdout);
        }
        for at in ["alice", "bob", "site"] {
            let _ = self.attempt(&format!("dfs umount --force {at}"));
        }
        let _ = self.attempt("dfs dev down --force --data data || umount -l mnt");
    }
}
