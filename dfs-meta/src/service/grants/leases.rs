//! What the leader remembers about caching leases. `caching` uses it.

use std::collections::BTreeMap;

use dfs_common::SessionId;
use dfs_lease::LeaseTable;
use parking_lot::Mutex;
use tokio::sync::watch;

/// The table of this server's term, if it leads.
#[derive(Debug)]
pub(crate) struct TermLeases {
    pub(crate) table: Mutex<Option<LeaseTable>>,
    /// The sessions that wait for a recall. Dropping a sender wakes its session. Locked after
    /// `table`.
    listeners: Mutex<BTreeMap<SessionId, watch::Sender<()>>>,
    /// Ticks when a session has dropped something.
    pub(crate) forgotten: watch::Sender<u64>,
}

impl TermLeases {
    pub(crate) fn new() -> Self {
        Self {
            table: Mutex::new(None),
            listeners: Mutex::default(),
            forgotten: watch::Sender::new(0),
        }
    }

    /// Returns a channel that closes when the session has something to drop. `None`: it has now.
    pub(crate) fn listen(&self, table: &LeaseTable, session: SessionId) -> Option<watch::Receiver<()>> {
        let subscribe = || self.listeners.lock().entry(session).or_default().subscribe();
        (!table.has_recalls(session)).then(subscribe)
    }

    /// Wakes the sessions that have something to drop, and no others: there may be hundreds.
    pub(crate) fn wake(&self) {
        if let Some(table) = self.table.lock().as_ref() {
            self.listeners.lock().retain(|&session, _| !table.has_recalls(session));
        }
    }
}
