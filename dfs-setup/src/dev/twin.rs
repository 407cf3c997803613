//! A second, ordinary process with a metadata server's identity and a copy of its data. The two
//! contradict each other as soon as both have something to propose.

use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;

use dfs_command::{Failure, Outcome, config};
use dfs_common::{NodeName, Role};
use rustix::process::Signal;
use tokio::process::{Child, Command};

use super::layout::{DevCluster, DevNode};
use super::{down, ports};

/// For the twin to open its copy.
const STARTS_WITHIN: Duration = Duration::from_secs(1);

/// A command that runs this program.
pub(crate) fn dfs() -> Outcome<Command> {
    Ok(Command::new(std::env::current_exe()?))
}

pub(crate) async fn succeed(command: &mut Command) -> Outcome<()> {
    let output = command.output().await?;
    if output.status.success() {
        return Ok(());
    }
    Err(Failure::new(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
}

pub(crate) fn free_address() -> Outcome<SocketAddr> {
    ports::free(1, &[])?.pop().ok_or_else(|| Failure::new("no free port"))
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

fn kill(cluster: &DevCluster, name: NodeName) {
    if let Some(process) = cluster.process(&name.to_string()) {
        process.signal(Signal::KILL);
        process.wait_gone(down::KILL_BOUND);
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
        let address = free_address()?.into();
        config::move_server(&file, name, &address)?;
        let mut command = dfs()?;
        command.args(["meta", "--config"]).arg(file);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let process = command.kill_on_drop(true).spawn()?;
        tokio::time::sleep(STARTS_WITHIN).await;

        let witness = cluster
            .nodes
            .iter()
            .find(|node| node.name.role == Role::Meta && node.name != name);
        let witness = witness.ok_or_else(|| Failure::new("there is no other metadata server"))?;
        config::move_server(&witness.file, name, &address)?;
        kill(cluster, witness.name);
        Ok(Self {
            name,
            witness: witness.name,
            _process: process,
            _home: home,
        })
    }

    /// Kills the twin, and one more process: `victim`, which is the original or the witness.
    pub(crate) fn end(self, cluster: &DevCluster, victim: NodeName) -> Outcome<()> {
        let (witness, original) = (node(cluster, self.witness)?, node(cluster, self.name)?);
        config::move_server(&witness.file, self.name, &original.section.listen.into())?;
        kill(cluster, victim);
        Ok(())
    }
}
