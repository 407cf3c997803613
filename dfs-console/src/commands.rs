//! Runs `dfs` for the console, with one set of credentials.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::timeout;

use crate::template::Word;

const RUNNING_MAX: usize = 4;

/// With the wait for a turn. Commands end by their own deadlines before that.
const DEADLINE: Duration = Duration::from_secs(40);

/// The exit code of a command that has worked, and has found the cluster degraded.
const DEGRADED: i32 = 3;

#[derive(Debug)]
pub struct Commands {
    program: PathBuf,
    cluster: PathBuf,
    turns: Arc<Semaphore>,
    /// For commands that take a path. It ends when its standard input is closed.
    mount: Mutex<Option<(Child, String)>>,
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().to_owned()
}

impl Commands {
    #[must_use]
    pub fn new(program: PathBuf, cluster: PathBuf) -> Self {
        Self {
            program,
            cluster,
            turns: Arc::new(Semaphore::new(RUNNING_MAX)),
            mount: Mutex::default(),
        }
    }

    /// With other credentials, and turns of their own.
    pub(crate) fn with_cluster(&self, cluster: PathBuf) -> Self {
        Self::new(self.program.clone(), cluster)
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.env("DFS_CLUSTER", &self.cluster);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// What the command prints, or else its line of error.
    pub(crate) async fn run(&self, words: &[Word]) -> Result<String, String> {
        let late = |_| format!("dfs {} has not answered in time", Word::line(words));
        timeout(DEADLINE, self.run_in_turn(words)).await.map_err(late)?
    }

    pub(crate) async fn json(&self, words: &[Word]) -> Result<Value, String> {
        let words = [words, &[Word::Text("--output=json".into())]].concat();
        serde_json::from_str(&self.run(&words).await?).map_err(|error| format!("the answer is not understood: {error}"))
    }

    async fn run_in_turn(&self, words: &[Word]) -> Result<String, String> {
        let (mut command, mut input, mut mount_point) = (self.command(), String::new(), None);
        for word in words {
            match word {
                Word::Text(text) => drop(command.arg(text)),
                Word::Path(path) => drop(command.arg(mount_point.insert(self.mount_point().await?).clone() + path)),
                Word::Secret(line) => input = format!("{line}\n"),
            }
        }
        let _turn = self.turns.acquire().await;
        let failed = |error| format!("{} cannot be started: {error}", self.program.display());
        let mut child = command.kill_on_drop(true).spawn().map_err(failed)?;
        if let Some(mut stdin) = child.stdin.take() {
            // A command that refuses its arguments reads nothing.
            let _ = stdin.write_all(input.as_bytes()).await;
        }
        let done = child.wait_with_output().await.map_err(failed)?;
        // People know the paths of the cluster, not those of this mount.
        let shown = |bytes| match &mount_point {
            Some(mount_point) => text(bytes)
                .replace(&format!("{mount_point}/"), "/")
                .replace(mount_point, "/"),
            None => text(bytes),
        };
        match done.status.code() {
            Some(0 | DEGRADED) => Ok(shown(&done.stdout)),
            _ => Err(shown(&done.stderr)),
        }
    }

    async fn mount_point(&self) -> Result<String, String> {
        let mut mount = self.mount.lock().await;
        if let Some((child, path)) = &mut *mount
            && matches!(child.try_wait(), Ok(None))
        {
            return Ok(path.clone());
        }
        let mut child = self
            .command()
            .arg("private-mount")
            .spawn()
            .map_err(|it| it.to_string())?;
        let mut path = String::new();
        if let Some(stdout) = child.stdout.take() {
            let _ = BufReader::new(stdout).read_line(&mut path).await;
        }
        if path.is_empty() {
            let said = child.wait_with_output().await.map(|done| text(&done.stderr));
            return Err(format!(
                "the console cannot mount the cluster: {}",
                said.unwrap_or_default()
            ));
        }
        Ok(mount.insert((child, path.trim_end().to_owned())).1.clone())
    }
}
