//! The process that serves a mount.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use dfs_client::Client;
use dfs_client::disk_cache::DiskCache;
use dfs_command::system::{daemon, process, runtime};
use dfs_command::{ClusterFile, Code, Failure, Outcome, moves};
use dfs_common::{ErrorCode, InodeId, Role, ValidName};
use dfs_fuse::{Checks, Earlier, Handover, IfInUse, MountOptions, Mounted, unmount};
use dfs_metrics::Page;
use tokio_util::sync::CancellationToken;

use super::client::{label, mount_client, open_cache};
use super::guard::{Guard, IfKilled};
use super::options::Settings;
use super::rendezvous::Rendezvous;
use super::replacing;
use super::start::Start;
use super::succession::{self, Server};
use crate::args::{MountArgs, NearArgs};
use crate::server::{lateness, metrics, swap};

/// For the last descriptors of a process that has ended.
const CACHE_PAUSE: Duration = Duration::from_millis(50);

/// Between two attempts to reach a cluster that does not answer yet.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Each attempt reads the credentials again, which may just be being renewed.
const REFUSALS_MAX: u32 = 6;

/// How long a mount's process may take to write its remaining data after the unmount: the client's
/// own deadline for its last write, and a margin.
const CLOSE_DEADLINE: Duration = Duration::from_secs(35);

/// At boot, the network and the servers may come after the mount.
async fn connect(loaded: &ClusterFile, settings: &Settings, token: Option<&str>) -> Outcome<Client> {
    let options = || mount_client(loaded, settings, token.map(str::to_owned));
    if settings.wait().is_zero() {
        return Ok(Client::connect(options()?).await?);
    }
    let until = tokio::time::Instant::now() + settings.wait();
    loop {
        let attempt = tokio::time::timeout_at(until, Client::connect(options()?)).await;
        let seconds = settings.wait().as_secs();
        let late = |_| Failure {
            code: Code::Unreachable,
            ..Failure::new(format!("the cluster has not answered within {seconds} s"))
        };
        match attempt.map_err(late)? {
            Err(error)
                if matches!(
                    error.code,
                    ErrorCode::Unreachable | ErrorCode::Timeout | ErrorCode::NotLeader
                ) =>
            {
                tracing::info!(%error, "waiting for the cluster");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            connected => return Ok(connected?),
        }
    }
}

/// Programs wait for this mount, and lose it if this process gives up. It does that only when the
/// cluster keeps refusing it.
async fn resume(
    loaded: &ClusterFile,
    settings: &Settings,
    token: Option<&str>,
    handover: &Handover,
) -> Outcome<Client> {
    let mut refusals = 0;
    loop {
        let options = mount_client(loaded, settings, token.map(str::to_owned))?;
        match Client::resume(options, handover.client.clone()).await {
            Ok(client) => return Ok(client),
            Err(error) if error.code.is_lockout() && refusals == REFUSALS_MAX => {
                return Err(error
                    .context("the cluster refuses this mount; unmount it, and mount again")
                    .into());
            }
            Err(error) => {
                refusals += u32::from(error.code.is_lockout());
                tracing::warn!(%error, "waiting for the cluster");
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Shows on a session of its own that this process could serve the mount.
async fn rehearse(loaded: &ClusterFile, settings: &Settings, token: Option<&str>) -> Outcome<()> {
    Ok(connect(loaded, settings, token).await?.rehearse().await?)
}

/// An earlier process may still be closing the cache, and a mount that is in use matters more.
fn open_cache_after(start: &Start, near: &NearArgs) -> Outcome<Option<Arc<DiskCache>>> {
    if matches!(start, Start::New) {
        return open_cache(near);
    }
    let opened = open_cache(near).or_else(|_| {
        std::thread::sleep(CACHE_PAUSE);
        open_cache(near)
    });
    let warn = |failure: &Failure| tracing::warn!("the mount goes on without its cache: {}", failure.line());
    Ok(opened.inspect_err(warn).unwrap_or_default())
}

async fn find_directory(client: &Client, path: &Path) -> Outcome<InodeId> {
    let mut inode = client.root();
    for name in path.strip_prefix("/").unwrap_or(path) {
        let found = client.lookup(inode, &ValidName::new(name.as_bytes())?).await;
        inode = found.map_err(|error| error.context(path.display()))?.inode;
    }
    Ok(inode)
}

/// Begins to answer the kernel.
async fn attach(client: &Client, mut options: MountOptions, arguments: &MountArgs, start: Start) -> Outcome<Mounted> {
    if client.mapped_host().is_some() {
        options.checks = Checks::Both;
        options.allow_other |= rustix::process::geteuid().is_root();
    }
    let runtime = tokio::runtime::Handle::current();
    Ok(match start {
        Start::Resumed(handover, device) => {
            client.reopen_files(&handover.client).await;
            dfs_fuse::resume(client, &runtime, &options, (Earlier::Handover(&handover), &device))?
        }
        Start::Recovered(recovery, device) => {
            tracing::warn!(
                "the mount's last process has died; files that were open give errors until they are reopened"
            );
            dfs_fuse::resume(client, &runtime, &options, (Earlier::Recovery(&recovery), &device))?
        }
        Start::New | Start::Rehearsal | Start::Successor => {
            if let Some(path) = &arguments.managed.subdirectory {
                options.root = Some(find_directory(client, path).await?);
            }
            let mounted = dfs_fuse::mount(client, &runtime, &options)?;
            // Not earlier: an automounter lets only its own process group at the mount point.
            if arguments.own_session {
                process::leave_session();
            }
            mounted
        }
    })
}

/// Mounts and serves in this process, until the mount is unmounted, a signal stops the process, or
/// another process takes the mount over.
pub(crate) fn serve(
    (loaded, settings, token): (&ClusterFile, &Settings, Option<&str>),
    arguments: &MountArgs,
    (mut start, mut rendezvous): (Start, Option<Rendezvous>),
) -> Outcome {
    if matches!(start, Start::Rehearsal) {
        runtime::block_on(rehearse(loaded, settings, token))?;
        replacing::say_able();
        return Ok(Code::Ok);
    }
    // Do not restart after a panic: the programs that use the mount would not survive that. See
    // `dfs_tasks`.
    dfs_tasks::watch(|_| {});
    let (protection, runtime) = (swap::protect(), runtime::runtime()?);
    let certificate = loaded.credentials()?.name();
    if let (Start::Successor, Some(rendezvous)) = (&start, &mut rendezvous) {
        runtime.block_on(rehearse(loaded, settings, token))?;
        start = succession::take_over(rendezvous, certificate)?;
    }
    let cache = open_cache_after(&start, &settings.near)?;
    runtime.block_on(async {
        lateness::watch();
        let descriptors = runtime::raise_descriptors();
        let shutdown = dfs_command::system::signals::on_signal()?;
        let connected = shutdown.run_until_cancelled(async {
            match &start {
                Start::Resumed(handover, _) => resume(loaded, settings, token, handover).await,
                _ => connect(loaded, settings, token).await,
            }
        });
        let connected = connected.await;
        let client = connected.context("stopped before the cluster has answered")??;
        if let Some(cache) = cache {
            client.use_cache(cache);
        }
        client.set_domains(settings.near.rack.clone(), settings.near.site.clone());
        let mounted = attach(&client, settings.kernel.clone(), arguments, start).await?;
        let mount_point = mounted.mount_point().to_owned();
        let if_killed = rendezvous.as_ref().map_or(IfKilled::Abort, |_| IfKilled::Leave);
        let mut guard = Guard::start(&mount_point, if_killed).inspect_err(|_| {
            let _ = unmount(&mount_point, IfInUse::Detach);
        })?;
        let listener = rendezvous.as_ref().map(succession::listen).transpose()?;
        runtime::log_descriptors(descriptors);
        protection.log();
        tracing::info!(mount_point = %mount_point.display(), "mounted");
        metrics::export(Role::Client, settings.metrics, client.readings());
        moves::begin(loaded, certificate, CancellationToken::new());
        crate::mount_work::begin(client.clone(), label(&settings.kernel), &shutdown);
        daemon::say_ready();
        let successors = async {
            let Some((rendezvous, listener)) = rendezvous.as_ref().zip(listener) else {
                return replacing::serve(&mounted, &mut guard).await;
            };
            let server = Server {
                rendezvous,
                mounted: &mounted,
                certificate,
                metrics: Page::new(Role::Client, metrics::with_panics(client.readings())),
            };
            server.run(listener, &mut guard).await;
        };
        tokio::select! {
            result = mounted.ended() => result?,
            _ = shutdown.run_until_cancelled(successors) => {
                // Programs that still use the mount get errors. Others can no longer enter it.
                let unmounted = dfs_tasks::spawn_blocking(move || unmount(&mount_point, IfInUse::Detach)).await;
                tracing::info!(?unmounted, "unmounted because it was asked to stop");
            }
        }
        shutdown.cancel();
        drop(guard);
        close(&client).await
    })
}

async fn close(client: &Client) -> Outcome {
    match tokio::time::timeout(CLOSE_DEADLINE, client.close()).await {
        Ok(Ok(())) => tracing::info!("unmounted, with nothing left to write"),
        Ok(Err(error)) => return Err(error.context("unmounted, but not everything could be written").into()),
        Err(_) => return Err(Failure::new("unmounted, but not everything could be written in time")),
    }
    Ok(Code::Ok)
}
