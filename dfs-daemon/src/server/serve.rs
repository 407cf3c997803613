//! `dfs meta`, `dfs storage` and `dfs keys`: runs one server in the foreground, until SIGTERM or
//! SIGINT.

use std::fmt;
use std::fs::{self, File};
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use dfs_command::system::signals::cancel_on_signal;
use dfs_command::system::{daemon, process, runtime};
use dfs_command::{ClusterFile, Code, Failure, Outcome, addresses, config, moves};
use dfs_common::config::NodeSection;
use dfs_common::{ErrorCode, NodeName, Role};
use dfs_consensus::room::Room;
use dfs_crypto::certificate::Credentials;
use dfs_keys::KeyServer;
use dfs_meta::service::{MetaOptions, MetaServer};
use dfs_metrics::{Reading, Readings};
use dfs_storage::service::{StopReason, StorageOptions, StorageServer};
use dfs_tasks::beat;
use tokio_util::sync::CancellationToken;

use crate::args::{ServeArgs, TraceArgs};
use crate::server::{again, disks, lateness, metrics, swap};

pub fn any(arguments: &ServeArgs, tracing: &TraceArgs) -> Outcome {
    match config::node_of(&config::read(&arguments.config)?)?.node_name()?.role {
        Role::Meta => meta(arguments, tracing),
        Role::Keys => keys(arguments, tracing),
        _ => storage(arguments, tracing),
    }
}

pub fn meta(arguments: &ServeArgs, tracing: &TraceArgs) -> Outcome {
    let launch = Launch::prepare(arguments, tracing, Role::Meta)?;
    let (config, node) = (&launch.loaded.config, config::node_of(&launch.loaded)?);
    let options = MetaOptions {
        config: config.clone(),
        credentials: config.credentials.clone(),
        data: node.data.clone(),
        listen: arguments.listen.unwrap_or(node.listen),
        snapshot_every: node.snapshot_every,
    };
    beat::start(Duration::from_millis(dfs_consensus::HEARTBEAT_EVERY_MS));
    let ended = runtime::block_on(async {
        let shutdown = launch.begin()?;
        if !rest(&shutdown).await || !wait_for_room(&node.data, &shutdown).await {
            return Ok(Ok(()));
        }
        let (ended, rest) = match MetaServer::start(options).await {
            Ok(server) => {
                launch.announce(server.readings());
                (server.run_until(shutdown.clone()).await, Duration::ZERO)
            }
            Err(error) if error.code == ErrorCode::Internal && again::is_another() => {
                let code = ErrorCode::Poisoned;
                (Err(dfs_common::Error { code, ..error }), DISK_RESTS)
            }
            Err(error) => return Err(error.into()),
        };
        // A disk may fail or lack something for a while. Wait for it, so that this does not use up
        // the few restarts that are allowed.
        if let Err(error) = &ended
            && error.code == ErrorCode::Poisoned
            && (again::is_allowed() || lacked_space(error))
            && !wait_for_disk(error, &node.data, rest, &shutdown).await
        {
            return Ok(Ok(()));
        }
        Ok(ended)
    })?;
    match ended {
        _ if launch.ended_for_good.is_cancelled() => leave(&launch.loaded),
        Ok(()) => Ok(Code::Ok),
        // The next start finds what the disk has damaged, and repairs it from the other servers.
        Err(error) if error.code == ErrorCode::Poisoned && lacked_space(&error) => {
            Err(again::start_uncounted(&error.detail, None))
        }
        Err(error) if error.code == ErrorCode::Poisoned && again::is_allowed() => {
            Err(again::start(&error.detail, None))
        }
        Err(error) => Err(error.into()),
    }
}

pub fn keys(arguments: &ServeArgs, tracing: &TraceArgs) -> Outcome {
    let launch = Launch::prepare(arguments, tracing, Role::Keys)?;
    let (config, node) = (&launch.loaded.config, config::node_of(&launch.loaded)?);
    beat::start(lateness::PAUSE);
    let ended = runtime::block_on(async {
        let shutdown = launch.begin()?;
        if !rest(&shutdown).await || !wait_for_room(&node.data, &shutdown).await {
            return Ok(Ok(()));
        }
        let server = KeyServer::start(config, node, arguments.listen.unwrap_or(node.listen)).await?;
        let is_ready = server.readiness();
        launch.announce(move |readings| readings.set(Reading::Ready, u8::from(is_ready()).into()));
        let ended = server.run_until(shutdown.clone()).await;
        if let Err(error) = &ended
            && !wait_for_disk(error, &node.data, DISK_RESTS, &shutdown).await
        {
            return Ok(Ok(()));
        }
        Ok(ended)
    })?;
    match ended {
        _ if launch.ended_for_good.is_cancelled() => leave(&launch.loaded),
        Ok(()) => Ok(Code::Ok),
        Err(error) if again::is_allowed() => Err(again::start(&error.detail, None)),
        Err(error) => Err(error.into()),
    }
}

pub fn storage(arguments: &ServeArgs, tracing: &TraceArgs) -> Outcome {
    let launch = Launch::prepare(arguments, tracing, Role::Storage)?;
    let (config, node) = (&launch.loaded.config, config::node_of(&launch.loaded)?);
    let options = StorageOptions {
        config: config.clone(),
        credentials: config.credentials.clone(),
        data: node.data.clone(),
        listen: arguments.listen.unwrap_or(node.listen),
        advertise: advertised(node)?,
        capacity_bytes: node.capacity_bytes,
        condemned: again::condemned(),
        ends_on_fault: again::is_allowed(),
        scrub_bytes_per_s: node.scrub_mib_per_s.map(|mib| mib.saturating_mul(1 << 20)),
    };
    beat::start(Duration::from_millis(dfs_common::wire::meta::HEARTBEAT_MS));
    let ended = runtime::block_on(async {
        let shutdown = launch.begin()?;
        let (condemned, may_start_again) = (options.condemned.clone(), options.ends_on_fault);
        if !rest(&shutdown).await {
            return Ok(StopReason::Stopped);
        }
        let condemn = |reason| StopReason::Faulty {
            reason,
            condemned: true,
        };
        let server = match StorageServer::start(options, &shutdown).await {
            Ok(server) => server,
            // The store was condemned while it was being opened.
            Err(error) if error.code == ErrorCode::Poisoned && may_start_again && !shutdown.is_cancelled() => {
                return Ok(condemn(error.detail));
            }
            Err(error) if is_short(&error) && (condemned.is_some() || again::is_another()) => {
                if !wait_for_disk(&error, &node.data, DISK_RESTS, &shutdown).await {
                    return Ok(StopReason::Stopped);
                }
                return Ok(StopReason::Short { reason: error.detail });
            }
            // A disk that has just failed may continue to fail for a while. Wait for it, so that
            // this does not use up the few restarts that are allowed.
            Err(error) if error.code == ErrorCode::Internal && condemned.is_some() && may_start_again => {
                let works = wait_for_disk(&error, &node.data, DISK_RESTS, &shutdown).await;
                return Ok(condemned.filter(|_| works).map_or(StopReason::Stopped, condemn));
            }
            Err(error) => return Err(error.into()),
        };
        again::store_is_open();
        launch.announce(server.readings());
        let ended = server.run_until(shutdown.clone()).await?;
        if let StopReason::Short { reason } = &ended
            && !wait_for_disk(reason, &node.data, Duration::ZERO, &shutdown).await
        {
            return Ok(StopReason::Stopped);
        }
        Ok(ended)
    })?;
    match ended {
        StopReason::Stopped => Ok(Code::Ok),
        StopReason::Faulty { reason, condemned } => Err(again::start(&reason, condemned.then_some(reason.as_str()))),
        StopReason::Short { reason } => Err(again::start_uncounted(&reason, again::condemned().as_deref())),
    }
}

/// A server that waits for its disk, or reads a large index, must not hold up the machine's boot.
const READY_WITHIN: Duration = Duration::from_secs(20);

/// The steps of a start that all three kinds of server share.
struct Launch<'a> {
    arguments: &'a ServeArgs,
    name: NodeName,
    metrics: Option<SocketAddr>,
    loaded: ClusterFile,
    protection: Option<swap::Protection>,
    descriptors: u64,
    ended_for_good: CancellationToken,
}

impl<'a> Launch<'a> {
    /// Checks everything that can be wrong before anything is opened.
    fn prepare(arguments: &'a ServeArgs, tracing: &TraceArgs, role: Role) -> Outcome<Self> {
        // A storage node has no keys of files or metadata.
        let protection = (role != Role::Storage).then(swap::protect);
        let loaded = config::read(&arguments.config)?;
        let node = config::node_of(&loaded)?;
        let name = node.node_name()?;
        if name.role != role {
            return Err(Failure::new(format!(
                "{}: describes {name}; start it with: dfs {}",
                loaded.path.display(),
                name.role
            )));
        }
        check_credentials(&loaded, name)?;
        addresses::check_reach(&loaded.config, (name, arguments.listen.unwrap_or(node.listen)))?;
        disks::prepare(node)?;
        if arguments.own_session {
            process::leave_session();
        }
        again::after_panics();
        metrics::begin_tracing(tracing, &role.to_string(), &name.to_string());
        Ok(Self {
            arguments,
            name,
            metrics: arguments.metrics.or(node.metrics),
            loaded,
            protection,
            descriptors: runtime::raise_descriptors(),
            ended_for_good: CancellationToken::new(),
        })
    }

    /// Starts the tasks beside the server. Returns a token that a signal cancels, or the end of
    /// this server's place in the cluster.
    fn begin(&self) -> Outcome<CancellationToken> {
        lateness::watch();
        let arguments = self.arguments.clone();
        dfs_tasks::spawn(async move {
            tokio::time::sleep(READY_WITHIN).await;
            say_ready(&arguments);
        });
        moves::begin(&self.loaded, self.name, self.ended_for_good.clone());
        cancel_on_signal(self.ended_for_good.child_token())
    }

    /// Says that the server runs, and exports its metrics.
    fn announce(&self, read: impl Fn(&mut Readings) + Send + Sync + 'static) {
        say_ready(self.arguments);
        runtime::log_descriptors(self.descriptors);
        if let Some(protection) = self.protection {
            protection.log();
        }
        metrics::export(self.name.role, self.metrics, read);
    }
}

/// A stand-in has done its work when it is replaced. Any other server keeps its data.
fn leave(loaded: &ClusterFile) -> Outcome {
    let node = config::node_of(loaded)?;
    if node.stand_in {
        for directory in [&node.data, &loaded.config.credentials] {
            fs::remove_dir_all(directory).with_context(|| format!("cannot remove {}", directory.display()))?;
        }
        fs::remove_file(&loaded.path)?;
    }
    Ok(Code::Ok)
}

fn say_ready(arguments: &ServeArgs) {
    if let Err(error) = sd_notify::notify(&[sd_notify::NotifyState::Ready]) {
        tracing::warn!(%error, "systemd is not told that this server runs");
    }
    if arguments.say_ready {
        daemon::say_ready();
    }
}

/// The address of a storage node for others, if it is not the one on which it listens.
fn advertised(node: &NodeSection) -> Outcome<Option<SocketAddr>> {
    let Some(host) = node
        .host
        .as_ref()
        .filter(|_| node.advertise.is_none() && node.listen.ip().is_unspecified())
    else {
        return Ok(node.advertise);
    };
    let (like, port) = (node.listen.ip(), node.listen.port());
    // The name service may be down, or start later. The node goes on asking it.
    let own = |_| {
        dfs_net::machine::addresses()
            .into_iter()
            .map(|ip| SocketAddr::new(ip, port))
            .collect()
    };
    let found = dfs_net::names::resolve(host, port).unwrap_or_else(own);
    let chosen = dfs_net::names::choose(&found, Some(like));
    Ok(Some(chosen.with_context(|| {
        format!("{host} does not resolve, and this machine has no address")
    })?))
}

/// Rests before the start if there were several panics. `false`: the server must stop.
async fn rest(shutdown: &CancellationToken) -> bool {
    let rest = again::rest();
    if rest > Duration::ZERO {
        tracing::warn!(
            rest_s = rest.as_secs(),
            "waiting before the start, because this server panicked several times within an hour"
        );
    }
    tokio::select! {
        biased;
        () = shutdown.cancelled() => false,
        () = tokio::time::sleep(rest) => true,
    }
}

/// Interval between checks whether a failing disk works again.
const DISK_RESTS: Duration = Duration::from_secs(3);

const SPARE_DESCRIPTORS: usize = 16;

/// Whether the start failed because a resource has run out, which usually becomes available again.
const fn is_short(error: &dfs_common::Error) -> bool {
    matches!(error.code, ErrorCode::Overloaded | ErrorCode::NoSpace)
}

/// Waits for `rest`, then checks repeatedly whether a file can be written to the disk of `data`.
/// `false`: the server must stop.
async fn wait_for_disk(why: &impl fmt::Display, data: &Path, mut rest: Duration, shutdown: &CancellationToken) -> bool {
    tracing::warn!(error = %why, data = %data.display(), "waiting until a file can be written to the disk; then this server restarts");
    loop {
        let data = data.to_owned();
        let look = async {
            tokio::time::sleep(rest).await;
            dfs_tasks::spawn_blocking(move || takes_writes(&data)).await
        };
        // A disk that hangs delays the check, but not the end of this server.
        tokio::select! {
            () = shutdown.cancelled() => return false,
            looked = look => if let Ok(Ok(())) = looked {
                return true;
            }
        }
        rest = DISK_RESTS;
    }
}

/// Whether a server stopped for lack of space. The error passed through a library that keeps only
/// its text.
fn lacked_space(error: &dfs_common::Error) -> bool {
    [dfs_common::errno::ENOSPC, dfs_common::errno::EDQUOT]
        .iter()
        .any(|number| error.detail.contains(&format!("os error {number})")))
}

/// Waits until something can be written to the disk of `data`. `false`: the server must stop.
async fn wait_for_room(data: &Path, shutdown: &CancellationToken) -> bool {
    let mut is_logged = false;
    loop {
        let path = data.to_owned();
        let looked = dfs_tasks::spawn_blocking(move || Room::is_out(&path)).await;
        if !matches!(looked, Ok(true)) {
            return true;
        }
        if !is_logged {
            tracing::warn!(data = %data.display(), "the disk is full: this server starts when there is room");
            is_logged = true;
        }
        tokio::select! {
            () = shutdown.cancelled() => return false,
            () = tokio::time::sleep(DISK_RESTS) => {}
        }
    }
}

/// Checks that a file can be written and synced, and that there are enough descriptors for a start
/// to get as far as reporting errors.
fn takes_writes(data: &Path) -> std::io::Result<()> {
    let spare: std::io::Result<Vec<File>> = (0..SPARE_DESCRIPTORS).map(|_| File::open("/dev/null")).collect();
    spare?;
    let path = data.join("disk-check");
    let mut file = File::create(&path)?;
    file.write_all(b"This file may be removed.\n")?;
    file.sync_all()?;
    fs::remove_file(&path)
}

fn check_credentials(loaded: &ClusterFile, name: NodeName) -> Outcome<()> {
    let directory = &loaded.config.credentials;
    let credentials =
        Credentials::load(directory).with_context(|| format!("credentials in {}", directory.display()))?;
    let bearer = credentials.name();
    if bearer != name {
        return Err(Failure::new(format!(
            "credentials in {} are {bearer}'s, but {} is for {name}; give each node its own",
            directory.display(),
            loaded.path.display()
        )));
    }
    Ok(())
}
