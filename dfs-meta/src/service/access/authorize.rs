//! Authorization: which requests a peer may send. The role and number in its certificate decide,
//! before anything else in the request is examined.

use dfs_common::wire::audit::AuditRequest;
use dfs_common::wire::gateway::GatewayRequest;
use dfs_common::wire::health::HealthRequest;
use dfs_common::wire::lease::LeasedRequest;
use dfs_common::wire::meta::{MetaRequest, Update};
use dfs_common::wire::observe::Question;
use dfs_common::wire::transaction::TransactionRequest;
use dfs_common::wire::upgrade::UpgradeRequest;
use dfs_common::{Error, NodeName, Role, UserId};

use crate::service::request_error::RequestError;

/// What a client wants with its request.
const fn purpose(request: &MetaRequest) -> &'static str {
    match request {
        MetaRequest::Tokens | MetaRequest::TokenKeys => "use tokens",
        MetaRequest::CloseSession { .. } => "close a session",
        MetaRequest::KeepAlive(_) => "renew a session",
        MetaRequest::Change(_) | MetaRequest::Changes(_) | MetaRequest::Leased(LeasedRequest::Change(_)) => {
            "change the namespace"
        }
        MetaRequest::Reserve { .. } | MetaRequest::Release(_) | MetaRequest::AllowInodes(_) | MetaRequest::Hold(_) => {
            "hold inodes"
        }
        MetaRequest::AwaitedLock(_) | MetaRequest::Transaction(_) => "lock files",
        MetaRequest::Gateway(_) => "run a gateway",
        MetaRequest::WriteLease(_) | MetaRequest::Paused(_) => "write to files",
        MetaRequest::Snapshots(_) => "run commands about snapshots",
        MetaRequest::Running { .. } => "run programs",
        MetaRequest::CallBack(_) | MetaRequest::CallbackDone(_) => "share files",
        MetaRequest::Read { .. }
        | MetaRequest::Recalls(_)
        | MetaRequest::Leased(_)
        | MetaRequest::FileEvents { .. }
        | MetaRequest::Usage { .. } => "read the namespace",
        _ => "read the cluster's status",
    }
}

/// What the mount of a user sends.
const fn is_for_users(request: &MetaRequest) -> bool {
    matches!(
        request,
        MetaRequest::CloseSession { .. }
            | MetaRequest::KeepAlive(_)
            | MetaRequest::Change(_)
            | MetaRequest::Read { .. }
            | MetaRequest::Recalls(_)
            | MetaRequest::Leased(_)
            | MetaRequest::WriteLease(_)
            | MetaRequest::CallBack(_)
            | MetaRequest::CallbackDone(_)
            | MetaRequest::Paused(_)
            | MetaRequest::Changes(_)
            | MetaRequest::Reserve { .. }
            | MetaRequest::Release(_)
            | MetaRequest::Hold(_)
            | MetaRequest::AllowInodes(_)
            | MetaRequest::ReservedCapability(_)
            | MetaRequest::AwaitedLock(_)
            | MetaRequest::Running { .. }
            | MetaRequest::Capability { .. }
            | MetaRequest::Trash { .. }
            | MetaRequest::FileEvents { .. }
            | MetaRequest::Usage { .. }
            | MetaRequest::Opens { .. }
            | MetaRequest::Report { .. }
            | MetaRequest::Lost { .. }
            | MetaRequest::Abandon { .. }
            | MetaRequest::Upgrade(UpgradeRequest::Announce { .. })
            | MetaRequest::MovedServers
            | MetaRequest::KeyServers
            | MetaRequest::Tokens
            | MetaRequest::TokenKeys
            | MetaRequest::Audit(AuditRequest::Refused { .. })
            | MetaRequest::Transaction(TransactionRequest::Claim(_) | TransactionRequest::End(_))
            | MetaRequest::Routing { .. }
    )
}

/// What mounts and tools of clients send.
const fn is_for_mounts(request: &MetaRequest) -> bool {
    matches!(
        request,
        MetaRequest::CloseSession { .. }
            | MetaRequest::KeepAlive(_)
            | MetaRequest::Change(_)
            | MetaRequest::Changes(_)
            | MetaRequest::Reserve { .. }
            | MetaRequest::Release(_)
            | MetaRequest::Hold(_)
            | MetaRequest::AllowInodes(_)
            | MetaRequest::ReservedCapability(_)
            | MetaRequest::Read { .. }
            | MetaRequest::Recalls(_)
            | MetaRequest::Leased(_)
            | MetaRequest::WriteLease(_)
            | MetaRequest::CallBack(_)
            | MetaRequest::CallbackDone(_)
            | MetaRequest::Paused(_)
            | MetaRequest::Running { .. }
            | MetaRequest::AwaitedLock(_)
            | MetaRequest::Capability { .. }
            | MetaRequest::Trash { .. }
            | MetaRequest::FileEvents { .. }
            | MetaRequest::Usage { .. }
            | MetaRequest::Opens { .. }
            | MetaRequest::Report { .. }
            | MetaRequest::Lost { .. }
            | MetaRequest::Abandon { .. }
            | MetaRequest::Upgrade(UpgradeRequest::Announce { .. } | UpgradeRequest::Status)
            | MetaRequest::Volumes
            | MetaRequest::Snapshots(_)
            | MetaRequest::Quotas { .. }
            | MetaRequest::Audit(AuditRequest::Refused { .. })
            | MetaRequest::Sessions
            | MetaRequest::Leases { .. }
            | MetaRequest::Health(HealthRequest::Events { .. })
            | MetaRequest::Transaction(_)
            | MetaRequest::Gateway(
                GatewayRequest::Identify(_)
                    | GatewayRequest::Borrow(_)
                    | GatewayRequest::Report(_)
                    | GatewayRequest::Leave(_)
            )
    )
}

/// Like [`audience`].
fn audience_of_update(peer: NodeName, update: &Update) -> (&'static str, bool, &'static str) {
    let (is_user, is_admin) = (UserId::of(peer).is_some(), peer.role == Role::Admin);
    let for_mounts = |what| (what, peer.role == Role::Client || is_admin, "clients and admins");
    let for_hosts = |what| {
        (
            what,
            (peer.role == Role::Client && !is_user) || is_admin,
            "hosts and administrators",
        )
    };
    let for_users = |what| (what, is_user || is_admin, "users of the cluster and admins");
    match update {
        Update::OpenSession { token: None, .. } => for_mounts("open a session"),
        Update::OpenSession { token: Some(_), .. } => for_users("open a session"),
        Update::Allow(_) | Update::KeepBase(_) => for_mounts("write to files"),
        Update::OpenGatewaySession { .. } => for_hosts("run a gateway"),
        Update::IssueGatewayToken(_) | Update::IssueToken { .. } | Update::RevokeToken(_) => for_users("use tokens"),
        Update::ResolveConflict { .. } => for_hosts("list and resolve conflicts"),
        Update::EmptyTrash(_) => for_hosts("empty the trash"),
        Update::RecordKeyEvent { .. } => ("manage the keys of files", peer.role == Role::Keys, "key servers"),
        _ => ("administer the cluster", is_admin, "administrators"),
    }
}

/// The purpose of a request, whether this peer may send it, and who may. Whatever is not named is
/// for administrators.
fn audience(peer: NodeName, request: &MetaRequest) -> (&'static str, bool, &'static str) {
    if is_for_mounts(request) {
        let may = matches!(peer.role, Role::Client | Role::Admin);
        return (purpose(request), may, "clients and admins");
    }
    match request {
        MetaRequest::Update(update) => audience_of_update(peer, &update.what),
        MetaRequest::Status => (
            purpose(request),
            !matches!(peer.role, Role::Meta | Role::Keys),
            "clients, admins and storage nodes",
        ),
        MetaRequest::Routing { .. } => (
            "read the routing table",
            !matches!(peer.role, Role::Meta | Role::Keys),
            "clients, admins and storage nodes",
        ),
        MetaRequest::Heartbeat(heartbeat) => (
            "send that heartbeat",
            peer == NodeName::from(heartbeat.node),
            "the storage node it is about",
        ),
        MetaRequest::KeyServers | MetaRequest::MovedServers => ("find the servers", true, "members"),
        MetaRequest::Tokens | MetaRequest::TokenKeys => (
            purpose(request),
            UserId::of(peer).is_some() || peer.role == Role::Admin,
            "users of the cluster and admins",
        ),
        MetaRequest::Upgrade(UpgradeRequest::Turn) => (
            "take a turn to restart",
            matches!(peer.role, Role::Meta | Role::Keys | Role::Storage),
            "servers",
        ),
        MetaRequest::Observe(Question::History { .. }) => (
            "read the history",
            matches!(peer.role, Role::Meta | Role::Admin),
            "metadata servers and admins",
        ),
        MetaRequest::Damage => (
            "ask for damage",
            matches!(peer.role, Role::Client | Role::Admin),
            "clients and admins",
        ),
        MetaRequest::Conflicts { .. } => (
            "list and resolve conflicts",
            matches!(peer.role, Role::Client | Role::Admin),
            "clients and admins",
        ),
        MetaRequest::DataOwners(_) => (
            "find the files of chunks",
            matches!(peer.role, Role::Client | Role::Admin),
            "clients and admins",
        ),
        MetaRequest::Diverged(_) | MetaRequest::Uncut { .. } | MetaRequest::Reconciled { .. } => (
            "say what a storage node brought back",
            peer.role == Role::Storage,
            "storage nodes",
        ),
        MetaRequest::Audit(AuditRequest::RefusedByNode(_)) => {
            ("report refusals", peer.role == Role::Storage, "storage nodes")
        }
        // Whether this node does the resync is checked against the chain later.
        MetaRequest::ResyncDone { .. } => ("end a resync", peer.role == Role::Storage, "storage nodes"),
        MetaRequest::Keys(_) => ("manage the keys of files", peer.role == Role::Keys, "key servers"),
        MetaRequest::Outvoted(_) => (
            "report a storage node",
            matches!(peer.role, Role::Client | Role::Admin),
            "clients and admins",
        ),
        MetaRequest::Consensus { .. } | MetaRequest::Chore(_) => {
            ("take part in consensus", peer.role == Role::Meta, "metadata servers")
        }
        _ => ("administer the cluster", peer.role == Role::Admin, "administrators"),
    }
}

/// # Errors
/// `Unauthorized`, with the peer, the request, and the roles that may send it.
pub(crate) fn authorize(peer: NodeName, request: &MetaRequest) -> Result<(), Error> {
    if UserId::of(peer).is_some() && !is_for_users(request) && !matches!(request, MetaRequest::Update(_)) {
        return Err(RequestError::ForHosts {
            peer,
            what: purpose(request),
        }
        .into());
    }
    let (what, allowed, who) = audience(peer, request);
    if allowed {
        return Ok(());
    }
    Err(RequestError::ForOthers { peer, what, who }.into())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::net::SocketAddr;

    use dfs_common::wire::meta::{Heartbeat, Signs};
    use dfs_common::{ChainId, Epoch, ErrorCode, HealthCode, Incarnation, RoutingVersion, StorageId, StoreId};

    use super::*;

    #[test]
    fn roles_get_what_is_theirs() {
        let names = [Role::Meta, Role::Storage, Role::Client, Role::Admin].map(|role| NodeName::new(role, 2));
        let heartbeat = |node| {
            MetaRequest::Heartbeat(Heartbeat {
                sessions: 0,
                node: StorageId(node),
                incarnation: Incarnation(1),
                store: StoreId::default(),
                address: SocketAddr::from(([127, 0, 0, 1], 1)),
                routing: RoutingVersion(0),
                total_bytes: 0,
                used_bytes: 0,
                fault: None,
                resyncs: Vec::new(),
                retired: Vec::new(),
                signs: Signs::default(),
                settled: Vec::new(),
                rests: Vec::new(),
                configured: BTreeMap::new(),
            })
        };
        let mute = Update::Mute {
            code: HealthCode::NodeDown,
            seconds: 60,
        };
        let table: [(MetaRequest, [bool; 4]); 9] = [
            (mute.once(), [false, false, false, true]),
            (MetaRequest::Status, [false, true, true, true]),
            (MetaRequest::Sessions, [false, false, true, true]),
            (
                Update::OpenSession {
                    label: String::new(),
                    token: None,
                }
                .once(),
                [false, false, true, true],
            ),
            (
                MetaRequest::Routing {
                    known: RoutingVersion(0),
                    wait_ms: 0,
                },
                [false, true, true, true],
            ),
            (heartbeat(2), [false, true, false, false]),
            (heartbeat(3), [false; 4]),
            (
                MetaRequest::ResyncDone {
                    chain: ChainId(1),
                    epoch: Epoch(1),
                    node: StorageId(1),
                },
                [false, true, false, false],
            ),
            (
                MetaRequest::Consensus {
                    kind: 0,
                    body: Vec::new(),
                },
                [true, false, false, false],
            ),
        ];
        for (request, allowed) in table {
            for (name, allowed) in names.into_iter().zip(allowed) {
                let result = authorize(name, &request);
                assert_eq!(result.is_ok(), allowed, "{name} {request:?}");
                if let Err(e) = result {
                    assert!(e.code == ErrorCode::Unauthorized && e.detail.contains(&name.to_string()));
                }
            }
        }
    }
}
