//! Runs `dfs` for the console.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::sync::Semaphore;

const RUNNING_MAX: usize = 4;

/// With the wait for a turn. Commands end by their own deadlines before that.
const DEADLINE: Duration = Duration::from_secs(40);

/// The exit code of a command that has worked, and has found the cluster degraded.
const DEGRADED: i32 = 3;

#[derive(Debug)]
pub struct Commands {
    program: PathBuf,
    cluster: PathBuf,
    turns: Semaphore,
}

impl Commands {
    #[must_use]
    pub fn new(program: PathBuf, cluster: PathBuf) -> Self {
        let turns = Semaphore::new(RUNNING_MAX);
        Self {
            program,
            cluster,
            turns,
        }
    }

    /// What the command prints, or else its line of error.
    pub(crate) async fn run(&self, arguments: &[String]) -> Result<String, String> {
        let mut command = Command::new(&self.program);
        command.args(arguments).env("DFS_CLUSTER", &self.cluster);
        let run = async {
            let _turn = self.turns.acquire().await;
            command.stdin(Stdio::null()).kill_on_drop(true).output().await
        };
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        match tokio::time::timeout(DEADLINE, run).await {
            Ok(Ok(done)) if matches!(done.status.code(), Some(0 | DEGRADED)) => Ok(text(&done.stdout)),
            Ok(Ok(done)) => Err(text(&done.stderr)),
            Ok(Err(error)) => Err(format!("{} cannot be started: {error}", self.program.display())),
            Err(_) => Err(format!("dfs {} has not answered in time", arguments.join(" "))),
        }
    }
}
