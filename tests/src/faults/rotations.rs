//! Rotates the keys of all files again and again, with automatic backups, while faults happen.

use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::host_cluster::HostCluster;
use crate::process::{dfs_binary, run, shell};

const PAUSE: Duration = Duration::from_millis(1_500);

#[derive(Debug)]
pub struct Rotations {
    stop: SyncSender<()>,
    thread: JoinHandle<u64>,
}

impl Rotations {
    #[must_use]
    pub fn start(cluster: &HostCluster) -> Self {
        let (config, backups) = (cluster.config(), cluster.scratch().join("backups"));
        shell(&format!(
            "echo a long passphrase | nsenter {} {} keys backup --automatic {} --cluster {}",
            cluster.hosts.namespace_option(7),
            dfs_binary().display(),
            backups.display(),
            config.display()
        ));
        let mut rotate = cluster.hosts.command(7);
        rotate.args(["keys", "rotate", "/", "--cluster"]).arg(config);
        let (stop, stopped) = sync_channel(1);
        let thread = thread::spawn(move || {
            let mut begun = 0;
            while stopped.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
                begun += u64::from(run(&mut rotate).ok());
            }
            begun
        });
        Self { stop, thread }
    }

    /// Destroys every version that was used under the faults, and reads all files from a new mount.
    /// Returns a line for the report.
    pub fn finish(self, cluster: &HostCluster) -> Result<String, String> {
        drop(self.stop);
        let begun = self.thread.join().map_err(|_| "the rotations have panicked")?;
        let status = cluster.admin(&["keys", "status", "-o", "json"]).stdout;
        let status: serde_json::Value = serde_json::from_str(&status).unwrap_or_default();
        let generations = status["servers"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|it| it["generation"].as_u64());
        let destructions = generations.max().unwrap_or(1) - 1;
        cluster.read_anew()?;
        let last = cluster.admin(&["keys", "rotate", "/", "--wait"]);
        if !last.ok() {
            return Err(format!("the last rotation fails:\n{}{}", last.stdout, last.stderr));
        }
        let files = cluster.read_anew()?;
        Ok(format!(
            "keys: {begun} rotations begun, {destructions} destructions; a new mount reads all {files} files"
        ))
    }
}
