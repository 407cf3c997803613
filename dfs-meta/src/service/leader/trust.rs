//! Condemned stores that an administrator trusts. Pure.
//!
//! When the node reports its fault in a heartbeat, the leader answers that it should open the store
//! again. The leader repeats this until the node reports no fault, for at most a minute. This is
//! soft state: if the leader changes meanwhile, the administrator has to repeat the command.

use std::collections::BTreeMap;

use dfs_common::wire::meta::Heartbeat;
use dfs_common::{NodeName, Result, StorageId, StoreId};

use super::super::clock::Moment;
use super::super::request_error::RequestError;

/// How long the leader repeats its answer. A node gets it within two heartbeats, and restarts
/// within seconds.
const TRUST_MS: u64 = 60_000;

/// At most one entry for each node that reported a fault.
#[derive(Debug, Default)]
pub(in crate::service) struct TrustedStores {
    until: BTreeMap<StorageId, (StoreId, Moment)>,
}

impl TrustedStores {
    /// `faulty` is the store whose fault the node reports; `None` if the node is silent or reports
    /// no fault.
    pub(in crate::service) fn note(&mut self, now: Moment, node: StorageId, faulty: Option<StoreId>) -> Result<()> {
        let name = NodeName::from(node);
        let Some(store) = faulty else {
            return Err(RequestError::NoFault(name).into());
        };
        self.until.insert(node, (store, now.after_ms(TRUST_MS)));
        Ok(())
    }

    /// The store that the sender of this heartbeat should open again.
    pub(in crate::service) fn heard(&mut self, now: Moment, heartbeat: &Heartbeat) -> Option<StoreId> {
        let &(store, until) = self.until.get(&heartbeat.node)?;
        let over = heartbeat.fault.is_none() || heartbeat.store != store || now >= until;
        if over {
            self.until.remove(&heartbeat.node);
            return None;
        }
        Some(store)
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use dfs_common::wire::meta::Signs;
    use dfs_common::{ErrorCode, Incarnation, RoutingVersion};

    use super::*;

    fn heartbeat(store: u8, fault: Option<&str>) -> Heartbeat {
        Heartbeat {
            configured: std::collections::BTreeMap::new(),
            sessions: 0,
            node: StorageId(1),
            incarnation: Incarnation(1),
            store: StoreId([store; 16]),
            address: SocketAddr::from(([127, 0, 0, 1], 7001)),
            routing: RoutingVersion(0),
            total_bytes: 0,
            used_bytes: 0,
            fault: fault.map(str::to_owned),
            resyncs: Vec::new(),
            settled: Vec::new(),
            rests: Vec::new(),
            retired: Vec::new(),
            signs: Signs::default(),
        }
    }

    #[test]
    fn a_node_is_told_until_its_fault_is_gone_and_never_of_another_store() {
        let at = Moment::from_ms;
        let store = StoreId([7; 16]);
        let mut trusted = TrustedStores::default();
        assert_eq!(
            trusted.note(at(0), StorageId(1), None).unwrap_err().code,
            ErrorCode::Busy
        );
        assert_eq!(trusted.heard(at(0), &heartbeat(7, Some("EIO"))), None);
        trusted.note(at(0), StorageId(1), Some(store)).unwrap();
        for ms in [1, 200, TRUST_MS - 1] {
            assert_eq!(trusted.heard(at(ms), &heartbeat(7, Some("EIO"))), Some(store));
        }
        assert_eq!(trusted.heard(at(300), &heartbeat(7, None)), None, "it is open again");
        assert_eq!(
            trusted.heard(at(301), &heartbeat(7, Some("EIO"))),
            None,
            "that is another fault"
        );
        trusted.note(at(0), StorageId(1), Some(store)).unwrap();
        assert_eq!(trusted.heard(at(1), &heartbeat(8, Some("EIO"))), None);
        trusted.note(at(0), StorageId(1), Some(store)).unwrap();
        assert_eq!(trusted.heard(at(TRUST_MS), &heartbeat(7, Some("EIO"))), None);
    }
}
