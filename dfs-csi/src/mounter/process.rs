//! Runs the mount process of one volume, and another when that dies.

use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use dfs_command::system::daemon;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{ChildStderr, Command};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::{Mounter, credentials};
use crate::layout::{DATA, Name};
use crate::status::{Answer, Code};

/// Below the time that the driver waits for a mount.
const CLUSTER_WAIT: &str = "wait=20s";

/// Before the next process, doubled for each that has not lasted.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(10);

type Started = watch::Sender<Option<Answer<()>>>;

impl Mounter {
    /// Returns when the volume is no longer mounted, or a stopping mounter's process has ended.
    pub(super) async fn keep_mounted(&self, name: &Name, started: &Started) {
        let mount_point = self.options.directory.mount_point(name);
        let is_mounted = || dfs_fuse::mounts::mounted_on(&mount_point).is_ok_and(|it| it.is_some());
        if !is_mounted()
            && let Err(refusal) = credentials::prepare(self, name).await
        {
            started.send_replace(Some(Err(refusal)));
            return;
        }
        let mut pause = PAUSE_MIN;
        while !self.stop.is_cancelled() {
            let began = Instant::now();
            started.send_replace(None);
            let ended = run(self, name, started)
                .await
                .unwrap_or_else(|error| Err(error.to_string()));
            if let Err(why) = ended {
                tracing::warn!(volume = %name, "the volume's mount process has failed: {why}");
                started.send_replace(Some(Err(
                    Code::Unavailable.because(format!("cannot mount {name}: {why}"))
                )));
                if is_mounted()
                    && credentials::are_inherited(self, name)
                    && let Err(refusal) = credentials::prepare(self, name).await
                {
                    tracing::warn!(volume = %name, "the volume has no new certificate: {}", refusal.message);
                }
            }
            if !is_mounted() {
                if let Some(cache) = &self.cache {
                    let cache = cache.join(name.to_string());
                    let _ = tokio::task::spawn_blocking(|| std::fs::remove_dir_all(cache)).await;
                }
                return;
            }
            pause = if began.elapsed() > PAUSE_MAX {
                PAUSE_MIN
            } else {
                (2 * pause).min(PAUSE_MAX)
            };
            self.stop.run_until_cancelled(sleep(pause)).await;
        }
    }
}

fn command(mounter: &Mounter, name: &Name) -> std::io::Result<Command> {
    let (options, directory) = (&mounter.options, &mounter.options.directory);
    let mut command = Command::from(daemon::command(&["mount", "--foreground", "-o", "allow_other"])?);
    for list in &options.mount_options {
        command.args(["-o", list]);
    }
    // The last one counts.
    command.args(["-o", CLUSTER_WAIT]);
    if let Some(cache) = &mounter.cache {
        command
            .arg("-o")
            .arg(format!("cache=\"{}\"", cache.join(name.to_string()).display()));
    }
    let credentials = directory.credentials(name);
    if credentials.exists() {
        command
            .arg("--credentials")
            .arg(credentials)
            .arg("--subdirectory")
            .arg(Path::new(DATA));
    } else {
        command.arg("--subdirectory").arg(options.layout.data(name));
    }
    command
        .arg("--cluster")
        .arg(&mounter.loaded.path)
        .arg("--rendezvous")
        .arg(directory.volume(name));
    command
        .args(&options.arguments)
        .arg(directory.mount_point(name))
        .stderr(Stdio::piped());
    Ok(command)
}

/// `Ok(Err)`: the process has failed, for this reason.
async fn run(mounter: &Mounter, name: &Name, started: &Started) -> std::io::Result<Result<(), String>> {
    let place = mounter.starts.acquire().await;
    if mounter.stop.is_cancelled() {
        return Ok(Ok(()));
    }
    let mut child = command(mounter, name)?.spawn()?;
    let (stdout, stderr) = child
        .stdout
        .take()
        .zip(child.stderr.take())
        .ok_or(std::io::ErrorKind::BrokenPipe)?;
    let log = tokio::spawn(relay(stderr));
    // It prints one line, when it serves.
    if BufReader::new(stdout).read_line(&mut String::new()).await.unwrap_or(0) > 0 {
        started.send_replace(Some(Ok(())));
    }
    drop(place);
    let status = child.wait().await?;
    if status.success() {
        return Ok(Ok(()));
    }
    // Its guard may keep the pipe open.
    let said = tokio::time::timeout(PAUSE_MIN, log)
        .await
        .ok()
        .and_then(Result::ok)
        .flatten();
    Ok(Err(said.unwrap_or_else(|| format!("it has ended with {status}"))))
}

/// Copies a process's log to that of the mounter. Returns its last complaint.
async fn relay(stderr: ChildStderr) -> Option<String> {
    let (mut lines, mut complaint) = (BufReader::new(stderr).split(b'\n'), None);
    while let Ok(Some(mut line)) = lines.next_segment().await {
        if let Some(text) = line.strip_prefix(b"dfs: ") {
            complaint = Some(String::from_utf8_lossy(text).into_owned());
        }
        line.push(b'\n');
        let _ = std::io::stderr().write_all(&line);
    }
    complaint
}
