//! The storage server: opens the store and the endpoint, runs the node, and shuts both down.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::{Error, Result, Role, StorageId};
use dfs_crypto::certificate::Credentials;
use dfs_metrics::Readings;
use dfs_net::{BoxFuture, Endpoint};
use tokio_util::sync::CancellationToken;

use super::network::{NodeNetwork, Transport};
use super::opening::{OpenOutcome, Owner, open_store, rebuild};
use super::options::{StopReason, StorageOptions};
use super::quic::{QuicTransport, StorageService};
use super::running::RunningNode;
use super::start_error::StartError;
use super::{capacity, metrics};

/// How long a faulty node keeps running so that its heartbeats report the fault. One is enough; the
/// others are there in case it is lost.
const FAULT_REPORT_TIME: Duration = Duration::from_millis(300);

/// How long a server that has run out of something waits for its connections to close.
const CLOSE_WAIT: Duration = Duration::from_secs(2);

/// A running storage server.
pub struct StorageServer {
    pub(super) running: RunningNode,
    address: SocketAddr,
    endpoint: Endpoint,
    closing: CancellationToken,
    serving: tokio::task::JoinHandle<()>,
    ends_on_fault: bool,
}

impl std::fmt::Debug for StorageServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StorageServer")
            .field("address", &self.address)
            .finish_non_exhaustive()
    }
}

impl StorageServer {
    /// Opens the store and the endpoint. The node takes part as soon as the metadata group lists
    /// this start of it.
    ///
    /// A store that cannot be trusted is rebuilt first. This may have to wait until other nodes
    /// have complete copies; `shutdown` ends the wait.
    ///
    /// # Errors
    /// If the data directory is in use or belongs to another cluster, node or format, if the port
    /// is in use, or if the credentials are wrong. The message is one clear line.
    pub fn start(options: StorageOptions, shutdown: &CancellationToken) -> BoxFuture<'_, Result<Self>> {
        Box::pin(Self::open(options, shutdown))
    }

    async fn open(options: StorageOptions, shutdown: &CancellationToken) -> Result<Self> {
        let (credentials, owner) = load_credentials(&options)?;
        // Recovery reads the log, which would block an async worker.
        let for_store = options.clone();
        let opening = dfs_tasks::spawn_blocking(move || open_store(&for_store, owner))
            .await
            .map_err(StartError::panicked("opening the store"))??;
        let incarnation = match &opening {
            OpenOutcome::Done(opened) => opened.incarnation,
            OpenOutcome::Condemned(held, _) => held.incarnation,
        };
        let endpoint = Endpoint::bind_as(&credentials, options.listen, incarnation)
            .await
            .map_err(Error::from)?;
        dfs_net::keep_renewed(&endpoint, &options.credentials, options.config.key_addresses());
        endpoint.hear_names(&options.config.names);
        let address = endpoint.local_address();
        let advertised = options.advertise.unwrap_or(address);
        let transport: Arc<dyn Transport> = Arc::new(QuicTransport::new(endpoint.clone()));
        let network = || NodeNetwork::of(Arc::clone(&transport), &options.config, credentials.issue());
        let opened = match opening {
            OpenOutcome::Done(opened) => *opened,
            OpenOutcome::Condemned(held, reason) => {
                rebuild(&options, held, owner, reason, (&network(), advertised), shutdown).await?
            }
        };
        // Logged only here, so that a start that fails prints a single line.
        tracing::info!(
            chunks = opened.report.chunks,
            records = opened.report.records,
            torn_bytes = opened.report.torn_tail_bytes,
            damaged = opened.report.rot.len(),
            "store opened"
        );
        let (data, chunks) = (opened.directory.path().to_path_buf(), opened.directory.chunks());
        let mut network = network();
        network.notary = super::notary::Notary::of(&options.config, &credentials)?;
        let mut running = RunningNode::start(opened, owner.id, advertised, network, options.scrub_bytes_per_s)?;
        let deletion = super::deletion::watch(Arc::clone(&running.node), chunks);
        running.tasks.spawn(dfs_tasks::erased(deletion));
        if options.capacity_bytes.is_none() {
            running
                .tasks
                .spawn(dfs_tasks::erased(capacity::run(Arc::clone(&running.node), data)));
        }
        if let Some(host) = options.config.node.as_ref().and_then(|node| node.host.clone()) {
            running.tasks.spawn(dfs_tasks::erased(super::membership::follow_name(
                Arc::clone(&running.node),
                host,
            )));
        }
        let service = Arc::new(StorageService {
            pacing: options.config.pacing(),
            node: Arc::clone(&running.node),
        });
        let closing = CancellationToken::new();
        let serving = dfs_tasks::spawn({
            let (endpoint, closing) = (endpoint.clone(), closing.clone());
            async move { endpoint.serve(service, closing).await }
        });
        tracing::info!(name = %owner.name, %address, incarnation = %running.node.incarnation, "storage server started");
        Ok(Self {
            running,
            address,
            endpoint,
            closing,
            serving,
            ends_on_fault: options.ends_on_fault,
        })
    }

    /// The address that the server listens on.
    #[must_use]
    pub const fn local_address(&self) -> SocketAddr {
        self.address
    }

    /// Reads what this node knows about itself, until it stops.
    pub fn readings(&self) -> impl Fn(&mut Readings) + Send + Sync + use<> {
        let node = Arc::downgrade(&self.running.node);
        move |readings| {
            if let Some(node) = node.upgrade() {
                metrics::read(&node, readings);
            }
        }
    }

    fn faulty(&self) -> StopReason {
        let store = &self.running.node.store;
        let condemned = store.condemned();
        if condemned.is_none()
            && let Some(reason) = store.fault()
        {
            return StopReason::Short { reason };
        }
        let reason = condemned.clone().or_else(|| self.running.node.current_fault());
        StopReason::Faulty {
            reason: reason.unwrap_or_default(),
            condemned: condemned.is_some(),
        }
    }

    /// Serves until `shutdown`, then drains and closes the store.
    ///
    /// Returns earlier if a resource has run out for good, if an administrator trusts a store that
    /// has a fault, and, with [`StorageOptions::ends_on_fault`], on any other fault.
    ///
    /// # Errors
    /// If the store cannot be closed cleanly.
    pub async fn run_until(self, shutdown: CancellationToken) -> Result<StopReason> {
        let node = &self.running.node;
        let failed = async {
            node.failed.cancelled().await;
            if !self.ends_on_fault && !matches!(self.faulty(), StopReason::Short { .. }) {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = failed => {
                // Heartbeats report the fault first, so that the metadata group reconfigures the
                // chains at once.
                tokio::time::sleep(FAULT_REPORT_TIME).await;
                let ended = self.faulty();
                if matches!(ended, StopReason::Short { .. }) {
                    // The resource may stay short for a while, so this process releases what it
                    // holds of it.
                    self.running.node.stopping.cancel();
                    self.closing.cancel();
                    let _ = tokio::time::timeout(CLOSE_WAIT, self.endpoint.close()).await;
                }
                return Ok(ended);
            }
            // Even without `ends_on_fault`, so that the next start reopens the store.
            () = node.trusted.cancelled() => return Ok(self.faulty()),
        }
        self.running.node.stopping.cancel();
        let stopped = self.running.stop().await;
        self.closing.cancel();
        self.endpoint.close().await;
        let _ = self.serving.await;
        stopped.map(|()| StopReason::Stopped)
    }
}

/// Loads the server's certificate and key, and checks that they belong to a storage server of this
/// cluster.
fn load_credentials(options: &StorageOptions) -> Result<(Credentials, Owner)> {
    let credentials = Credentials::load(&options.credentials).map_err(|source| StartError::Credentials {
        at: options.credentials.clone(),
        source,
    })?;
    let cluster = options.config.cluster_id()?;
    if credentials.cluster() != cluster {
        return Err(StartError::OtherCluster {
            credentials: options.credentials.clone(),
            found: credentials.cluster(),
            configured: cluster,
        }
        .into());
    }
    let name = credentials.name();
    match (name.role, u32::try_from(name.number)) {
        (Role::Storage, Ok(number)) => {
            let id = StorageId(number);
            Ok((credentials, Owner { cluster, name, id }))
        }
        _ => Err(StartError::OtherRole(name).into()),
    }
}
