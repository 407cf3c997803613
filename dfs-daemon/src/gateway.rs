//! Runs a gateway in this process.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context;
use dfs_client::fs::FileSystem;
use dfs_command::system::{daemon, process, runtime};
use dfs_command::{ClusterFile, Code, Failure, Outcome, config, moves};
use dfs_common::wire::namespace::FileKind;
use dfs_common::{ErrorCode, InodeId};
use dfs_gateway::{Edge, Gateway, GatewayOptions};
use tokio::net::{TcpListener, TcpSocket};
use tokio_util::sync::CancellationToken;

use crate::args::{GatewayArgs, TraceArgs};
use crate::server::certificate::Pair;
use crate::server::{lateness, metrics, swap};

/// Connections that wait to be accepted.
const BACKLOG: u32 = 4_096;

pub fn serve(arguments: &GatewayArgs, tracing: &TraceArgs) -> Outcome {
    let loaded = config::find(&arguments.cluster)?;
    dfs_command::client_options::client_options(&loaded, "gateway")?;
    let pair = Pair::of(arguments.tls_cert.as_ref(), arguments.tls_key.as_ref());
    let tls = pair.as_ref().map(Pair::load).transpose()?;
    let cache = crate::mounting::client::open_cache(&arguments.near)?;
    if arguments.own_session {
        process::leave_session();
    }
    // A panic ends one request, and the others go on.
    dfs_tasks::watch(|_| {});
    let protection = swap::protect();
    runtime::block_on(async {
        let listener = listen(arguments.listen).with_context(|| format!("cannot listen on {}", arguments.listen))?;
        let address = listener.local_addr()?;
        let name = format!("{}/{address}", dfs_net::machine::host_name());
        metrics::begin_tracing(tracing, "gateway", &name);
        lateness::watch();
        let (descriptors, stop) = (runtime::raise_descriptors(), dfs_command::system::signals::on_signal()?);
        let edge = stop.run_until_cancelled(connect(loaded.clone(), address)).await;
        let edge = edge.context("stopped before the cluster has answered")??;
        if let Some(cache) = cache {
            edge.use_cache(cache);
        }
        edge.set_domains(arguments.near.rack.clone(), arguments.near.site.clone());
        edge.set_early_sessions(arguments.early_sessions.into());
        let prepared = async {
            let options = GatewayOptions {
                name: name.clone(),
                root: find_root(&edge, &arguments.root).await?,
                region: arguments.region.clone(),
                domain: arguments.domain.clone(),
                umask: arguments.umask,
                has_private_buckets: arguments.private_buckets,
                tls: tls.clone(),
                is_behind_tls: arguments.behind_tls,
                grace: arguments.grace,
            };
            let gateway = Gateway::new(Arc::clone(&edge), options)?;
            gateway.report().await.map_err(Failure::plain)?;
            Outcome::Ok(gateway)
        };
        let gateway = prepared.await;
        if let Ok(gateway) = &gateway {
            runtime::log_descriptors(descriptors);
            protection.log();
            tracing::info!(%address, root = arguments.root, tls = tls.is_some(), "serving S3");
            metrics::export(dfs_metrics::Process::Gateway, arguments.metrics, edge.host().readings());
            moves::begin(&loaded, loaded.credentials()?.name(), CancellationToken::new());
            crate::mount_work::begin(edge.host().clone(), name, &stop);
            if let Some((pair, tls)) = pair.zip(tls) {
                dfs_tasks::spawn(pair.follow(tls));
            }
            daemon::say_ready();
            gateway.serve(listener, stop).await;
        }
        edge.close().await;
        gateway.map(|_| Code::Ok)
    })
}

fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()
    } else {
        TcpSocket::new_v6()
    }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

async fn connect(loaded: ClusterFile, address: SocketAddr) -> Outcome<Arc<Edge>> {
    let options = move || {
        // Servers may have moved since the start.
        let current = config::read(&loaded.path).unwrap_or_else(|_| loaded.clone());
        dfs_command::client_options::client_options(&current, &format!("gateway {address}")).map_err(|failure| {
            tracing::warn!(error = failure.line(), "cannot open a session");
            ErrorCode::Unreachable.into()
        })
    };
    Ok(Edge::connect(options).await?)
}

async fn find_root(edge: &Edge, path: &str) -> Outcome<InodeId> {
    let found = FileSystem::from(edge.host().clone()).metadata(path).await;
    let found = found.context("--root is a path from the root of the cluster, without the mount point")?;
    if found.kind != FileKind::Directory {
        return Err(Failure::usage(format!("--root {path} is not a directory")));
    }
    Ok(found.inode)
}
