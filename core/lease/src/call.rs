//! One callback to one session, on its way through the table of leases.

use dfs_common::wire::callback::{CallbackKind, FileUse};
use dfs_common::{InodeId, SessionId};

/// A callback to one session.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    pub(crate) session: SessionId,
    pub(crate) inode: InodeId,
    pub(crate) kind: CallbackKind,
    /// The run in which it was queued, and its number.
    pub(crate) queued: Option<(u64, u64)>,
}

impl Call {
    #[must_use]
    pub const fn new(session: SessionId, inode: InodeId, kind: CallbackKind) -> Self {
        Self {
            session,
            inode,
            kind,
            queued: None,
        }
    }

    #[must_use]
    pub const fn session(&self) -> SessionId {
        self.session
    }
}

/// How far a [`Call`] has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallState {
    /// It was queued just now. The session's leases last this long.
    Queued {
        longest_ms: u64,
    },
    Waiting {
        longest_ms: u64,
    },
    Answered(FileUse),
    /// The session's leases ended before it answered.
    Silent,
    /// The session has no leases, and will begin a new run.
    Absent,
}
