//! `dfs csi`: runs one half of the CSI driver, until SIGTERM or SIGINT.

use std::fs;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::Context;
use dfs_common::Role;
use dfs_csi::{Commands, Controller, Layout, Node, Service};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::process::Command;

use crate::args::{ClusterArgs, CsiArgs, CsiVerb};
use crate::config;
use crate::failure::{Code, Failure, Outcome};
use crate::server::serve::on_signal;
use crate::system::runtime::block_on;

pub(crate) fn run(verb: &CsiVerb) -> Outcome {
    match verb {
        CsiVerb::Controller { common, cluster } => block_on(controller(common, cluster)),
        CsiVerb::Node { common, node_id, mount } => {
            let node = Node::new(node_id.clone(), layout(common, std::path::absolute(mount)?)?);
            block_on(async { serve(listen(common).await?, Service::Node(node)).await })
        }
    }
}

fn layout(arguments: &CsiArgs, mount: PathBuf) -> Outcome<Layout> {
    let layout = Layout::new(mount, &arguments.root);
    layout.ok_or_else(|| Failure::usage("--root must be a directory below the cluster's root, such as /kubernetes"))
}

async fn controller(arguments: &CsiArgs, cluster: &ClusterArgs) -> Outcome {
    let (loaded, program) = (config::find(cluster)?, std::env::current_exe()?);
    layout(arguments, PathBuf::new())?;
    let own = loaded.strongest_credentials()?.name();
    if own.role != Role::Admin {
        return Err(Failure::new(format!(
            "{own} is no administrator, so it cannot make volumes"
        )));
    }
    let listener = listen(arguments).await?;
    let mut command = Command::new(&program);
    command.arg("private-mount").env("DFS_CLUSTER", &loaded.path);
    let mut mount = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    // Waiting for the child would close it.
    let _keeps_mount = mount.stdin.take();
    let mut said = BufReader::new(mount.stdout.take().context("the mount has no output")?).lines();
    let mount_point = said
        .next_line()
        .await?
        .context("the controller cannot mount the cluster")?;
    let cluster = loaded.path;
    let controller = Controller::new(layout(arguments, mount_point.into())?, Commands { program, cluster });
    tokio::select! {
        outcome = serve(listener, Service::Controller(controller)) => outcome,
        _ = mount.wait() => Err(Failure::new("the controller's mount has ended")),
    }
}

async fn listen(arguments: &CsiArgs) -> Outcome<UnixListener> {
    let endpoint = arguments.endpoint.as_str();
    let path = endpoint.strip_prefix("unix://").or(endpoint.strip_prefix("unix:"));
    let path = path.or((!endpoint.contains("://")).then_some(endpoint)).map(Path::new);
    let path = path.ok_or_else(|| Failure::usage("--endpoint must be a Unix socket, such as unix:///csi/csi.sock"))?;
    // A driver that was killed has left its socket.
    if fs::symlink_metadata(path).is_ok_and(|it| it.file_type().is_socket()) && UnixStream::connect(path).await.is_err()
    {
        fs::remove_file(path)?;
    }
    Ok(UnixListener::bind(path).with_context(|| format!("cannot listen on {}", path.display()))?)
}

async fn serve(listener: UnixListener, service: Service) -> Outcome {
    let stop = on_signal()?;
    tracing::info!("serving CSI");
    match stop.run_until_cancelled(dfs_csi::serve(listener, service)).await {
        Some(Err(error)) => Err(error.into()),
        None => Ok(Code::Ok),
    }
}
