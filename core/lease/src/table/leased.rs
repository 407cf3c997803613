//! What the table knows of one inode.

use dfs_common::SessionId;
use dfs_common::wire::lease::GrantNumber;

use crate::access::Access;

#[derive(Debug, Default)]
pub(super) struct InodeLeases {
    pub(super) leases: Vec<Lease>,
    pub(super) writer: Option<Writer>,
    /// Claims under way, by their access.
    pub(super) reads: u32,
    pub(super) changes: u32,
    /// The numbers and sessions of those for the write lease, oldest first.
    pub(super) write_requests: Vec<(u64, SessionId)>,
    pub(super) cooling_until_ms: u64,
    /// Until then, a session that lost the write lease may have writes on their way.
    pub(super) unfenced_until_ms: u64,
}

#[derive(Debug)]
pub(super) struct Lease {
    pub(super) session: SessionId,
    pub(super) run: u64,
    /// Number of the recall that ends it.
    pub(super) recalled: Option<u64>,
}

/// The session that has the write lease on a file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Writer {
    pub(super) session: SessionId,
    pub(super) run: u64,
    pub(super) grant: GrantNumber,
    pub(super) recall: RecallState,
    /// When it was recalled first, or was last found to be overdue.
    pub(super) since_ms: Option<u64>,
}

/// Whether a write lease has been recalled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecallState {
    No,
    /// The answer may be lost, so it is recalled again after this time.
    Until(u64),
}

impl InodeLeases {
    pub(super) fn is_idle(&self, now_ms: u64) -> bool {
        let is_quiet = self.cooling_until_ms.max(self.unfenced_until_ms) <= now_ms;
        self.leases.is_empty() && self.writer.is_none() && self.reads == 0 && !self.is_changing() && is_quiet
    }

    pub(super) fn is_changing(&self) -> bool {
        self.changes > 0 || !self.write_requests.is_empty()
    }

    pub(super) fn begin(&mut self, access: Access, claim: (u64, SessionId)) {
        match access {
            Access::Read => self.reads += 1,
            Access::Change | Access::Measure => self.changes += 1,
            Access::Write => self.write_requests.push(claim),
        }
    }

    pub(super) fn end(&mut self, access: Access, number: u64) {
        match access {
            Access::Read => self.reads = self.reads.saturating_sub(1),
            Access::Change | Access::Measure => self.changes = self.changes.saturating_sub(1),
            Access::Write => self.write_requests.retain(|&(other, _)| other != number),
        }
    }
}

impl RecallState {
    pub(super) const fn is_due(self, now_ms: u64) -> bool {
        match self {
            Self::No => true,
            Self::Until(until_ms) => now_ms >= until_ms,
        }
    }
}
