//! Revokes certificates, and tells this server's endpoint which ones are valid
//! (docs/internals/access.md).

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dfs_common::wire::meta::MetaResponse;
use dfs_common::{NodeName, Result, Role};
use dfs_crypto::PeerIdentity;
use dfs_namespace::command::{CommandKind, Outcome};
use dfs_net::Endpoint;
use tokio::time::Instant;
use tracing::info;

use crate::service::files::sessions::{self, Mount};
use crate::service::requester::Requester;
use crate::service::shared::{Shared, unexpected};

/// Requests between two readings of the group's time. Heartbeats alone make 30 a second.
const TIME_EVERY: u64 = 16;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{0} cannot revoke its own certificate; let another administrator join first")]
    Own(NodeName),
    #[error("the certificate of a metadata server ends when it is replaced; see: dfs meta replace --help")]
    Meta,
    #[error(
        "the certificate of a key server ends when it is replaced: dfs keys replace. It has the key of the authority, so after a theft see also: dfs credentials renew --new-authority"
    )]
    Keys,
    #[error("{0} is confined to a volume, and ends with the certificate of its host: dfs cert revoke {1}")]
    Confined(NodeName, NodeName),
    #[error("{0}")]
    Invalid(String),
}

dfs_common::error_code!(Refusal {
    Own | Meta | Keys | Confined => InvalidArgument,
    Invalid => Unauthorized,
});

/// Checks the certificate of each request against the applied state.
#[derive(Debug)]
pub(crate) struct Gate {
    endpoint: Endpoint,
    /// The access epoch whose revocations the endpoint knows.
    epoch: AtomicU64,
    /// The version of the routing table whose host names it knows.
    routing: AtomicU64,
    requests: AtomicU64,
}

impl Gate {
    pub(crate) const fn new(endpoint: Endpoint) -> Self {
        Self {
            endpoint,
            epoch: AtomicU64::new(0),
            routing: AtomicU64::new(0),
            requests: AtomicU64::new(0),
        }
    }

    /// The endpoint then closes the connections of invalid certificates, and accepts no new ones.
    pub(crate) fn admit(&self, shared: &Shared, peer: &PeerIdentity) -> Result<()> {
        let (_, _, epoch, _) = shared.state.sessions_version();
        if self.epoch.load(Ordering::Acquire) != epoch.0 {
            self.endpoint.refuse(&shared.state.revoked()?);
            self.endpoint.hear_key_servers(&shared.state.moved_key_servers()?);
            self.epoch.store(epoch.0, Ordering::Release);
        }
        let is_due = self.requests.fetch_add(1, Ordering::Relaxed).is_multiple_of(TIME_EVERY);
        if is_due {
            let table = shared.routing.borrow();
            if self.routing.swap(table.version.0, Ordering::Relaxed) != table.version.0 {
                self.endpoint.hear_reported_names(&table);
            }
        }
        // Only the leader knows the clocks of the others.
        if (is_due || self.endpoint.group_time().is_none()) && shared.leads() {
            self.endpoint.hear_time(shared.clock.command_time());
        }
        Ok(self.endpoint.accepts(peer).map_err(Refusal::Invalid)?)
    }
}

/// The sessions of these certificates end before this returns.
pub(crate) async fn revoke(shared: &Shared, by: Requester, name: NodeName, time: Duration) -> Result<MetaResponse> {
    let peer = by.name;
    match name.role {
        _ if name == peer => return Err(Refusal::Own(name).into()),
        _ if name.member() != name => return Err(Refusal::Confined(name, name.member()).into()),
        Role::Meta => return Err(Refusal::Meta.into()),
        Role::Keys => return Err(Refusal::Keys.into()),
        Role::Client | Role::Admin | Role::Storage => {}
    }
    info!(%peer, %name, "an administrator revokes certificates");
    let until = Instant::now() + time;
    // A late copy must spare the sessions of certificates that were issued since.
    let later = match shared.propose(by.once(CommandKind::Revoke(name)), time).await? {
        Outcome::Revoked(later) => later,
        Outcome::Administered(Err(refusal)) => return Err(refusal),
        other => return Err(unexpected(&other)),
    };
    let mut ended = Vec::new();
    for info in shared.state.sessions()? {
        if info.session < later && shared.state.owner_of(info.session)?.map(NodeName::member) == Some(name) {
            ended.push(info.session);
        }
    }
    if !ended.is_empty() {
        let left = until.saturating_duration_since(Instant::now());
        sessions::end_all(shared, ended, Mount::MayRun, left).await?;
    }
    Ok(MetaResponse::Administered)
}

pub(crate) async fn list(shared: &Shared) -> Result<MetaResponse> {
    shared.consensus.read_barrier().await?;
    Ok(MetaResponse::Revoked(shared.state.revoked()?))
}
