//! `dfs csi`: runs one half of the CSI driver, until SIGTERM or SIGINT.

use std::fs;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_command::{ClusterArgs, Code, Failure, Outcome, block_on, config, on_signal};
use dfs_common::Role;
use dfs_csi::{Controller, Layout, Node, Service};
use tokio::net::{UnixListener, UnixStream};
use tokio_util::sync::CancellationToken;

use crate::args::csi::{CsiArgs, CsiVerb};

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
    let (loaded, layout) = (config::find(cluster)?, layout(arguments, "/".into())?);
    let own = loaded.strongest_credentials()?.name();
    if own.role != Role::Admin {
        return Err(Failure::new(format!(
            "{own} is no administrator, so it cannot make volumes"
        )));
    }
    dfs_command::moves::begin(&loaded, own, CancellationToken::new());
    serve(
        listen(arguments).await?,
        Service::Controller(Controller::new(layout, loaded.path)),
    )
    .await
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
