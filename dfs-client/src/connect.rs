//! Connects a mount to its cluster, and starts its background tasks.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::{ClusterId, ErrorCode, InodeId, Result, Role, TokenId, UserId};
use dfs_crypto::nonce::NonceSource;
use dfs_file::dirty::FLUSH_AGE_MS;
use dfs_net::BoxFuture;
use dfs_tasks::{keep, panic_if_requested};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::chunks::Chunks;
use crate::client::{Client, Shared};
use crate::conflicts::watch::keep_both;
use crate::handover::Handover;
use crate::kernel::Kernel;
use crate::keys::Keys;
use crate::leader::{Leader, LeaderSearch};
use crate::meta::{Introduction, Session};
use crate::mount::{Bounds, Mount};
use crate::network::{ClientNetwork, Transport, bind};
use crate::options::ClientOptions;
use crate::routing::RoutingCache;

/// Interval of the background task that sends old dirty data and reports lengths and times.
const TEND_MS: u64 = 100;

/// The same while there is nothing to send. A write that comes meanwhile is not due any sooner.
const TEND_IDLE_MS: u64 = FLUSH_AGE_MS;

/// Time between two returns of write leases on closed files.
const RETURN_EVERY: Duration = Duration::from_secs(1);

/// How long a new mount waits for the key service.
const KEYS_WAIT: Duration = Duration::from_secs(15);

/// Where a client's session comes from.
pub(crate) enum Origin {
    New,
    /// The session acts as the user whose S3 key or bearer token this is.
    Visitor(TokenId),
    /// Each request names such a token.
    Visitors,
    Resumed(Box<Handover>),
}

impl Client {
    /// Opens a session and fetches the routing table.
    pub async fn connect(options: ClientOptions) -> Result<Self> {
        Self::connect_from(options, Origin::New).await
    }

    /// Continues the session of an earlier program, or opens another if that has ended.
    /// [`Client::reopen_files`] must follow.
    #[doc(hidden)]
    pub async fn resume(options: ClientOptions, handover: Handover) -> Result<Self> {
        Self::connect_from(options, Origin::Resumed(Box::new(handover))).await
    }

    pub(crate) async fn connect_from(mut options: ClientOptions, origin: Origin) -> Result<Self> {
        let deadline = Instant::now() + options.deadline;
        let cluster = options.config.cluster_id()?;
        let endpoint = bind(&mut options.config, &options.credentials, options.listen).await?;
        dfs_net::keep_renewed(&endpoint, &options.config.credentials, options.config.key_addresses());
        Self::connect_by((options, origin), cluster, ClientNetwork::new(endpoint), deadline).await
    }

    /// Like [`Client::connect`], over a cluster in memory, for tests. Uses neither `listen` nor the
    /// credentials.
    #[doc(hidden)]
    pub async fn connect_over(options: ClientOptions, transport: Arc<dyn Transport>) -> Result<Self> {
        let deadline = Instant::now() + options.deadline;
        let cluster = options.config.cluster_id()?;
        Self::connect_by(
            (options, Origin::New),
            cluster,
            ClientNetwork::over(transport),
            deadline,
        )
        .await
    }

    fn connect_by(
        options: (ClientOptions, Origin),
        cluster: ClusterId,
        network: ClientNetwork,
        deadline: Instant,
    ) -> BoxFuture<'static, Result<Self>> {
        Box::pin(Self::open_session(options, cluster, network, deadline))
    }

    async fn open_session(
        (options, origin): (ClientOptions, Origin),
        cluster: ClusterId,
        network: ClientNetwork,
        deadline: Instant,
    ) -> Result<Self> {
        let (visitor, handover) = match &origin {
            Origin::New => (None, None),
            Origin::Visitor(token) => (Some(*token), None),
            Origin::Visitors => (Some(TokenId::of_user(UserId::ANONYMOUS)), None),
            Origin::Resumed(handover) => (None, Some(&**handover)),
        };
        let mut search = LeaderSearch::new(options.config.meta_addresses());
        if options.config.follow_moves {
            search.forget_configured();
        }
        let leader = Arc::new(Leader::new(network.clone(), search).in_mode_of(&options.config));
        let routing = Arc::new(RoutingCache::new());
        let own = Introduction {
            label: options.label.clone(),
            token: options.token.clone(),
            is_user: visitor.is_some() || UserId::of(options.credentials.name()).is_some(),
            visitor,
            is_shared: matches!(origin, Origin::Visitors),
        };
        let service = network.group(Role::Keys, options.config.key_addresses());
        let keys = Keys::new(cluster, options.keyring, service);
        let resumed = handover.map(|it| &it.session);
        let session = Session::open(Arc::clone(&leader), Arc::clone(&routing), own, keys, resumed, deadline).await?;
        routing.fetch(&leader, 0, deadline).await?;
        match handover {
            Some(handover) => begin_resumed(&session, handover, deadline).await?,
            None => begin_new(&session, deadline).await?,
        }
        let mount = Arc::new(Mount::new(
            Arc::clone(&session),
            Chunks::new(network.clone(), Arc::clone(&routing), Arc::clone(&session)).in_mode_of(&options.config)?,
            NonceSource::default(),
            Bounds {
                deadline: options.deadline,
                file_in_flight_bytes: options.file_in_flight_bytes,
                dirty_bytes: options.dirty_bytes,
                file_dirty_bytes: options.file_dirty_bytes,
                read_level: options.read_level,
                write_level: options.write_level,
            },
            (options.in_flight_bytes, options.read_ahead_bytes, options.kept_bytes),
        ));
        if let Some(handover) = handover {
            Self::take_over(&mount, handover);
        }
        let stop = CancellationToken::new();
        let kernel = Arc::new(Kernel::new(Arc::clone(&leader)));
        let tended = TaskContext {
            mount: Arc::clone(&mount),
            kernel: Arc::clone(&kernel),
            routing,
            leader: Arc::clone(&leader),
        };
        start_tasks(&tended, &stop);
        let client = Self::new(Shared {
            identity: (cluster, options.token),
            kernel,
            mount,
            leader,
            network,
            syncs_names: options.syncs_names,
            stop: stop.clone(),
        });
        if options.keeps_both {
            let weak = client.downgrade();
            let until = stop.clone();
            keep("keep-both", stop, move || {
                keep_both(weak.clone(), options.label.clone(), until.clone())
            });
        }
        Ok(client)
    }
}

/// Fetches keys, so that the mount goes on without key servers. A user may have no right to the
/// default volume.
async fn begin_new(session: &Session, deadline: Instant) -> Result<()> {
    if session.is_of_user() {
        return Ok(());
    }
    let prepared = session.prepare_keys(InodeId::ROOT, deadline.min(Instant::now() + KEYS_WAIT));
    let prepared = prepared.await;
    if prepared.is_err() {
        session.end(Instant::now() + Duration::from_secs(1)).await;
    }
    prepared
}

async fn begin_resumed(session: &Arc<Session>, handover: &Handover, deadline: Instant) -> Result<()> {
    const KEYS_PATIENCE: Duration = Duration::from_millis(250);
    match session.release_earlier_holds(&handover.session, deadline).await {
        // Its first keep-alive opens another session.
        Err(error) if error.code == ErrorCode::SessionExpired => {}
        released => released?,
    }
    // Programs wait for this mount, so keys that it cannot get must not stop it.
    let (session, claims) = (Arc::clone(session), handover.keys.clone());
    let fetching = dfs_tasks::spawn(async move {
        if !session.is_of_user() {
            let _ = session.prepare_keys(InodeId::ROOT, deadline).await;
        }
        for claim in claims {
            let _ = session.keys.prepare(claim, deadline).await;
        }
    });
    let _ = tokio::time::timeout(KEYS_PATIENCE, fetching).await;
    Ok(())
}

/// Starts the background tasks, which run until `stop`. Their state lies in the structures that
/// they share, so that a task which panics can be started again.
fn start_tasks(tended: &TaskContext, stop: &CancellationToken) {
    let task = |name, work: fn(TaskContext, CancellationToken) -> BoxFuture<'static, ()>| {
        let tended = tended.clone();
        let until = stop.clone();
        keep(name, stop.clone(), move || work(tended.clone(), until.clone()));
    };
    task("changes", |all, stop| {
        Box::pin(Arc::clone(&all.mount.session).run_ahead(all.mount, stop))
    });
    task("keep-alive", |all, stop| {
        Box::pin(Arc::clone(&all.mount.session).keep_alive(stop))
    });
    task("losses", |all, stop| {
        Box::pin(Arc::clone(&all.mount.session).tell_losses(stop))
    });
    task("keys", |all, stop| {
        Box::pin(Arc::clone(&all.mount.session).keep_keys(stop))
    });
    task("leases", |all, stop| {
        Box::pin(Arc::clone(&all.mount.session).keep_leases(all.mount, stop))
    });
    task("rechecks", |all, stop| {
        Box::pin(all.kernel.keep_rechecking(all.mount, stop))
    });
    task("routing", |all, stop| Box::pin(all.routing.watch(all.leader, stop)));
    task("tend", |all, stop| Box::pin(tend(all.mount, stop)));
    task("locks", |all, stop| Box::pin(all.mount.keep_locks(stop)));
}

/// What the background tasks of a mount share.
#[derive(Clone)]
struct TaskContext {
    mount: Arc<Mount>,
    kernel: Arc<Kernel>,
    routing: Arc<RoutingCache>,
    leader: Arc<Leader>,
}

async fn tend(mount: Arc<Mount>, stop: CancellationToken) {
    let mut returned = Instant::now();
    while !stop.is_cancelled() {
        panic_if_requested("mount");
        mount.tend();
        if returned.elapsed() >= RETURN_EVERY {
            returned = Instant::now();
            mount.return_idle_leases();
            let mount = Arc::clone(&mount);
            dfs_tasks::spawn(async move { mount.return_allowances().await });
        }
        let pause_ms = if mount.is_idle() { TEND_IDLE_MS } else { TEND_MS };
        let pause = tokio::time::sleep(Duration::from_millis(pause_ms));
        stop.run_until_cancelled(pause).await;
    }
}
