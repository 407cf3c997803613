//! Authorization: which requests a peer may send. The role and number in its certificate decide,
//! before anything else in the request is examined.

use dfs_common::confined::ConfinedHost;
use dfs_common::wire::meta::MetaRequest;
use dfs_common::{Error, NodeName, Role, UserId};

use crate::service::properties::{Senders, properties};
use crate::service::request_error::RequestError;

/// # Errors
/// `Unauthorized`, with the peer, the request, and the roles that may send it.
pub(crate) fn authorize(peer: NodeName, request: &MetaRequest) -> Result<(), Error> {
    let (it, role, is_user) = (properties(request), peer.role, UserId::of(peer).is_some());
    let (what, is_admin, is_mount) = (
        it.purpose,
        role == Role::Admin,
        matches!(role, Role::Client | Role::Admin),
    );
    let (allowed, who) = match it.senders {
        Senders::Hosts | Senders::HostsAndNodes if is_user => return Err(RequestError::ForHosts { peer, what }.into()),
        Senders::Admins => (is_admin, "administrators"),
        Senders::Mounts | Senders::Hosts => (is_mount, "clients and admins"),
        Senders::Users => (
            is_user && ConfinedHost::of(peer).is_none() || is_admin,
            "users of the cluster and admins",
        ),
        Senders::MountsAndNodes | Senders::HostsAndNodes => {
            (is_mount || role == Role::Storage, "clients, admins and storage nodes")
        }
        Senders::Nodes => (role == Role::Storage, "storage nodes"),
        Senders::Node(node) => (peer == node.into(), "the storage node it is about"),
        Senders::KeyServers => (role == Role::Keys, "key servers"),
        Senders::Group => (role == Role::Meta, "metadata servers"),
        Senders::GroupAndAdmins => (role == Role::Meta || is_admin, "metadata servers and admins"),
        Senders::Servers => (!is_mount, "servers"),
        Senders::Members => (true, "members"),
    };
    if allowed {
        return Ok(());
    }
    Err(RequestError::ForOthers { peer, what, who }.into())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::net::SocketAddr;

    use dfs_common::wire::meta::{Heartbeat, Signs, Update};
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
