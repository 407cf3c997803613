//! A second, ordinary process with a metadata server's identity and a copy of its data. The two
//! contradict each other as soon as both have something to propose.

use std::ffi::OsStr;
use std::process::Stdio;
use std::time::Duration;

use dfs_command::{Failure, Outcome, config};
use dfs_common::{NodeName, Role};
use rustix::process::Signal;
use tokio::process::{Child, Command};

use super::layout::{DevCluster, DevNode};

const GONE_WITHIN: Duration = Duration::from_secs(5);
/// For the twin to open its copy.
const STARTS_WITHIN: Duration = Duration::from_secs(1);

/// Runs this program.
pub(crate) async fn dfs(arguments: &[&OsStr]) -> Outcome<()> {
    succeed(Command::new(std::env::current_exe()?).args(arguments)).await
}

async fn succeed(command: &mut Command) -> Outcome<()> {
    let output = command.output().await?;
    if output.status.success() {
        return Ok(());
    }
    Err(Failure::new(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Original {
    Stays,
    IsKilled,
}

#[derive(Debug)]
pub(crate) struct Twin {
    pub(crate) name: NodeName,
    /// The server whose configuration has the twin's address. It is stopped, for the caller to
    /// start.
    pub(crate) witness: NodeName,
    _process: Child,
    _home: tempfile::TempDir,
}

fn node(cluster: &DevCluster, name: NodeName) -> Outcome<&DevNode> {
    cluster
        .node(&name.to_string())
        .ok_or_else(|| Failure::new(format!("{name} is not in this development cluster")))
}

fn signal(cluster: &DevCluster, name: NodeName, signal: Signal) {
    if let Some(process) = cluster.process(&name.to_string()) {
        process.signal(signal);
        if signal == Signal::KILL {
            process.wait_gone(GONE_WITHIN);
        }
    }
}

impl Twin {
    pub(crate) async fn start(cluster: &DevCluster, name: NodeName) -> Outcome<Self> {
        let home = tempfile::Builder::new()
            .prefix("twin")
            .tempdir_in(cluster.directory())?;
        let original = node(cluster, name)?.file.with_file_name(".");
        // What the copy lacks or has only in part, the twin fetches from the witness.
        let mut copy = Command::new("cp");
        let _ = succeed(copy.arg("-a").arg(original).arg(home.path())).await;
        let file = home.path().join("node.toml");
        let address = super::ports::free(1, &[])?
            .pop()
            .ok_or_else(|| Failure::new("no free port"))?
            .into();
        config::move_server(&file, name, &address)?;
        let mut command = Command::new(std::env::current_exe()?);
        command
            .arg("meta")
            .arg("--config")
            .arg(file)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let process = command.kill_on_drop(true).spawn()?;
        tokio::time::sleep(STARTS_WITHIN).await;

        let witness = cluster
            .nodes
            .iter()
            .find(|node| node.name.role == Role::Meta && node.name != name);
        let witness = witness.ok_or_else(|| Failure::new("there is no other metadata server"))?;
        config::move_server(&witness.file, name, &address)?;
        signal(cluster, witness.name, Signal::KILL);
        Ok(Self {
            name,
            witness: witness.name,
            _process: process,
            _home: home,
        })
    }

    /// Kills the twin, and one more process: the original, or else the witness, which is returned.
    pub(crate) fn end(self, cluster: &DevCluster, original: Original) -> Outcome<NodeName> {
        config::move_server(
            &node(cluster, self.witness)?.file,
            self.name,
            &node(cluster, self.name)?.section.listen.into(),
        )?;
        signal(
            cluster,
            if original == Original::IsKilled {
                self.name
            } else {
                self.witness
            },
            Signal::KILL,
        );
        Ok(self.witness)
    }
}
