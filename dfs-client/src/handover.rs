//! What a mount passes on to the program that replaces it (docs/internals/client.md).
//!
//! The session goes on, so locks and removed files stay. Everything else that the session owns is
//! made durable or given up, and no cache is passed on.
//!
//! Another release reads this as JSON. So a field is never renamed, and a new one needs a default.

use std::collections::BTreeSet;

use dfs_common::wire::keys::KeyClaim;
use dfs_common::{FileHandleId, InodeId, LockOwner, LockTable, MappedHost, SessionId, VolumeId};
use serde::{Deserialize, Serialize};

use crate::options::OpenMode;

/// The old program may still number some requests after it has reported its counters.
pub(crate) const COUNTER_GAP: u64 = 1 << 24;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Handover {
    pub(crate) session: SessionState,
    /// Storage nodes take a repeated number for a repeated request.
    pub(crate) next_mutation: u64,
    /// The group refuses a data id that the session has used.
    pub(crate) next_data: u64,
    pub(crate) next_handle: u64,
    pub(crate) last_program: u64,
    pub(crate) last_wait: u64,
    pub(crate) files: Vec<FileHandover>,
    /// A change was refused, and neither a handle nor a sync has said so.
    #[serde(default)]
    pub(crate) has_refusal: bool,
    /// Its age and cause. Each new leader must hear of it.
    #[serde(default)]
    pub(crate) last_loss: Option<(std::time::Duration, dfs_common::ErrorCode)>,
    /// The new program fetches these at once, so that it too goes on without key servers.
    #[serde(default)]
    pub(crate) keys: Vec<KeyClaim>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SessionState {
    pub(crate) id: SessionId,
    pub(crate) root: InodeId,
    pub(crate) host: Option<Box<MappedHost>>,
    pub(crate) recorded: BTreeSet<VolumeId>,
    pub(crate) lease_ms: u64,
    pub(crate) next_change: u64,
    /// The end of the inode numbers that the session has reserved.
    pub(crate) reserved_end: InodeId,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FileHandover {
    pub(crate) inode: InodeId,
    pub(crate) handles: Vec<(FileHandleId, OpenMode)>,
    /// A write or a change has failed, and the next fsync must say so.
    pub(crate) has_error: bool,
    pub(crate) locks: LockTable,
    /// Each with the handle through which it has locked.
    pub(crate) lockers: Vec<(LockOwner, FileHandleId)>,
    pub(crate) decides_locks: bool,
    /// Pages that the kernel may have mapped, by their offsets. They show which bytes a program has
    /// changed when the kernel writes them back.
    #[serde(default)]
    pub(crate) pages: Vec<(u64, Vec<u8>)>,
}

impl Handover {
    /// The open files, each with its handles.
    pub fn files(&self) -> impl Iterator<Item = (InodeId, &[(FileHandleId, OpenMode)])> {
        self.files.iter().map(|file| (file.inode, file.handles.as_slice()))
    }
}
