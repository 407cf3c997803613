//! The process that serves a mount.

use std::time::Duration;

use anyhow::Context;
use dfs_client::Client;
use dfs_command::system::{daemon, process, runtime};
use dfs_command::{ClusterFile, Code, Failure, Outcome, moves};
use dfs_common::{ErrorCode, Role};
use dfs_fuse::{Checks, Handover, IfInUse, unmount};
use tokio_util::sync::CancellationToken;

use super::client::{label, mount_client, open_cache};
use super::guard::Guard;
use super::options::Settings;
use super::replacing::{self, Start};
use crate::args::MountArgs;
use crate::server::{lateness, metrics, swap};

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

/// Mounts and serves in this process, until the mount is unmounted or a signal stops the process.
pub(crate) fn serve(
    (loaded, settings, token): (&ClusterFile, &Settings, Option<&str>),
    arguments: &MountArgs,
    start: Start,
) -> Outcome {
    if matches!(start, Start::Rehearsal) {
        runtime::block_on(async { Ok(connect(loaded, settings, token).await?.rehearse().await?) })?;
        replacing::say_able();
        return Ok(Code::Ok);
    }
    // Do not restart after a panic: the programs that use the mount would not survive that. See
    // `dfs_tasks`.
    dfs_tasks::watch(|_| {});
    let protection = swap::protect();
    let cache = open_cache(&settings.near)?;
    let runtime = runtime::runtime()?;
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
        let mut options = settings.kernel.clone();
        if client.mapped_host().is_some() {
            options.checks = Checks::Both;
            options.allow_other |= rustix::process::geteuid().is_root();
        }
        let is_new = matches!(start, Start::New);
        let mounted = match start {
            Start::Resumed(handover, device) => {
                client.reopen_files(&handover.client).await;
                dfs_fuse::resume(&client, runtime.handle(), &options, (&handover, &device))?
            }
            _ => dfs_fuse::mount(&client, runtime.handle(), &options)?,
        };
        // Not earlier: an automounter lets only its own process group at the mount point.
        if arguments.own_session && is_new {
            process::leave_session();
        }
        let mut guard = Guard::start(&options.mount_point).inspect_err(|_| {
            let _ = unmount(&options.mount_point, IfInUse::Detach);
        })?;
        runtime::log_descriptors(descriptors);
        protection.log();
        tracing::info!(mount_point = %options.mount_point.display(), "mounted");
        metrics::export(Role::Client, settings.metrics, client.readings());
        moves::begin(loaded, loaded.credentials()?.name(), CancellationToken::new());
        crate::mount_work::begin(client.clone(), label(&options), &shutdown);
        daemon::say_ready();
        tokio::select! {
            result = mounted.ended() => result?,
            () = replacing::serve(&mounted, &mut guard) => {}
            () = shutdown.cancelled() => {
                // Programs that still use the mount get errors. Others can no longer enter it.
                let mount_point = options.mount_point.clone();
                let unmounted = dfs_tasks::spawn_blocking(move || unmount(&mount_point, IfInUse::Detach)).await;
                tracing::info!(?unmounted, "unmounted because of a signal");
            }
        }
        shutdown.cancel();
        drop(guard);
        let closed = tokio::time::timeout(CLOSE_DEADLINE, client.close()).await;
        match closed {
            Ok(Ok(())) => tracing::info!("unmounted, everything is written"),
            Ok(Err(error)) => return Err(error.context("unmounted, but not everything could be written").into()),
            Err(_) => return Err(Failure::new("unmounted, but not everything could be written in time")),
        }
        Ok(Code::Ok)
    })
}
