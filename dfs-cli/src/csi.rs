//! `dfs csi`: runs one part of the CSI driver, until SIGTERM or SIGINT.

use std::fs;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use dfs_command::system::runtime;
use dfs_command::{ClusterArgs, Code, Failure, Outcome, config, on_signal};
use dfs_common::Role;
use dfs_csi::{Controller, Layout, Mounter, MounterOptions, Node, NodeDirectory, Service, Source};
use dfs_daemon::args::LogArgs;
use tokio::net::{UnixListener, UnixStream};
use tokio_util::sync::CancellationToken;

use crate::args::csi::{CsiArgs, CsiVerb, MounterArgs, NodeArgs, RootArgs};

/// How long calls in progress may still take at the end. Kubernetes repeats the others.
const LAST_CALLS: Duration = Duration::from_secs(5);

pub(crate) fn run(verb: &CsiVerb, log: &LogArgs) -> Outcome {
    // Each call has sockets of its own, and each volume several descriptors.
    runtime::raise_descriptors();
    let runtime = runtime::runtime()?;
    let outcome = match verb {
        CsiVerb::Controller { common, cluster } => runtime.block_on(Box::pin(controller(common, cluster))),
        CsiVerb::Node(arguments) => runtime.block_on(Box::pin(node(arguments))),
        CsiVerb::Mounter(arguments) => runtime.block_on(Box::pin(mounter(arguments, log))),
    };
    runtime.shutdown_timeout(LAST_CALLS);
    outcome
}

fn layout(arguments: &RootArgs) -> Outcome<Layout> {
    let layout = Layout::new(&arguments.root);
    layout.ok_or_else(|| Failure::usage("--root must be a directory below the cluster's root, such as /kubernetes"))
}

async fn node(arguments: &NodeArgs) -> Outcome {
    let source = match (&arguments.mounter, &arguments.mount) {
        (Some(directory), _) => Source::Mounter(NodeDirectory(std::path::absolute(directory)?)),
        (_, mount) => Source::SharedMount(std::path::absolute(mount.as_ref().context("--mount is missing")?)?),
    };
    let layout = layout(&arguments.common.root)?;
    let node = Node::new(arguments.node_id.clone(), arguments.max_volumes, layout, source);
    let node = node.context("cannot make the mounter's directory")?;
    serve(listen(&arguments.common).await?, Service::Node(node)).await
}

async fn mounter(arguments: &MounterArgs, log: &LogArgs) -> Outcome {
    let loaded = config::find(&arguments.cluster)?;
    let filter = log.filter.iter().map(|filter| format!("--log={filter}"));
    let options = MounterOptions {
        directory: NodeDirectory(std::path::absolute(&arguments.directory)?),
        layout: layout(&arguments.root)?,
        mount_options: arguments.options.clone(),
        arguments: filter.chain(log.json.then(|| "--log-json".to_owned())).collect(),
        metrics: arguments.metrics,
        ready_file: arguments.ready_file.clone(),
    };
    dfs_command::moves::begin(&loaded, loaded.credentials()?.name(), CancellationToken::new());
    Mounter::run(options, loaded, on_signal()?).await
}

async fn controller(arguments: &CsiArgs, cluster: &ClusterArgs) -> Outcome {
    let (loaded, layout) = (config::find(cluster)?, layout(&arguments.root)?);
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
