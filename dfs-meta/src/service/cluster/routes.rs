//! Tells mounts and storage nodes what has changed in the routing table.

use std::sync::Arc;

use dfs_common::wire::routing::{RoutingHistory, RoutingUpdate};
use dfs_common::{RoutingTable, RoutingVersion};
use parking_lot::Mutex;

/// Every server keeps this, so that a new leader need not send everybody the whole table.
#[derive(Debug, Default)]
pub(crate) struct Routes(Mutex<RoutingHistory>);

impl Routes {
    pub(crate) fn note(&self, table: &Arc<RoutingTable>) {
        let mut history = self.0.lock();
        if table.version > history.table().version {
            history.advance(Arc::clone(table));
        }
    }

    /// Brings a table of the known version to `table`, or to a later one.
    pub(crate) fn since(&self, known: RoutingVersion, table: &Arc<RoutingTable>) -> Option<RoutingUpdate> {
        if known >= table.version {
            return None;
        }
        self.note(table);
        self.0.lock().since(known)
    }
}
