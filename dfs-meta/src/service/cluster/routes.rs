//! Tells mounts and storage nodes what has changed in the routing table.

use std::sync::Arc;

use dfs_common::wire::routing::{RoutingHistory, RoutingUpdate};
use dfs_common::{RoutingTable, RoutingVersion};
use dfs_consensus::Mode;
use parking_lot::Mutex;

/// Every server keeps this, so that a new leader need not send everybody the whole table.
#[derive(Debug, Default)]
pub(crate) struct Routes {
    history: Mutex<RoutingHistory>,
    /// A server knows only the changes since its start. Where three answers must be equal, all
    /// send the whole table.
    sends_whole: bool,
}

impl Routes {
    pub(crate) fn of(mode: Mode) -> Self {
        Self {
            history: Mutex::default(),
            sends_whole: mode == Mode::Byzantine,
        }
    }

    pub(crate) fn note(&self, table: &Arc<RoutingTable>) {
        let mut history = self.history.lock();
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
        let history = self.history.lock();
        if self.sends_whole {
            return Some(Arc::clone(history.table()).into());
        }
        history.since(known)
    }
}
