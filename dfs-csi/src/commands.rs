//! Runs `dfs` for the controller, which so leaves the audit records of the commands.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::de::DeserializeOwned;

use crate::status::{Answer, Code, failed};

#[derive(Debug)]
pub struct Commands {
    pub program: PathBuf,
    pub cluster: PathBuf,
}

impl Commands {
    /// Runs a verb on a path. Each option is `--name=value`, so that no value counts as an option.
    pub(crate) fn run(&self, verb: &str, path: &Path, options: &[String]) -> Answer<()> {
        self.output(self.command(verb).arg(path).args(options)).map(drop)
    }

    pub(crate) fn list<T: DeserializeOwned>(&self, verb: &str) -> Answer<T> {
        let printed = self.output(self.command(verb).arg("--output=json"))?;
        serde_json::from_slice(&printed).map_err(|error| Code::Internal.because(format!("dfs {verb}: {error}")))
    }

    fn command(&self, verb: &str) -> Command {
        let mut command = Command::new(&self.program);
        command
            .args(verb.split(' '))
            .env("DFS_CLUSTER", &self.cluster)
            .stdin(Stdio::null());
        command
    }

    fn output(&self, command: &mut Command) -> Answer<Vec<u8>> {
        let ended = command.output().map_err(failed("start", &self.program))?;
        let code = match ended.status.code() {
            Some(0) => return Ok(ended.stdout),
            Some(2) => Code::InvalidArgument,
            Some(4) => Code::Unavailable,
            _ => Code::Internal,
        };
        let said = String::from_utf8_lossy(&ended.stderr);
        Err(code.because(said.lines().find(|line| !line.is_empty()).unwrap_or("dfs has failed")))
    }
}
