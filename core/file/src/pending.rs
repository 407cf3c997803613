//! What this mount has not reported of a file yet: the pending commit, and whether the file is
//! growing without commits. `commit` says how they change.

use dfs_common::{Hold, Timestamp};

/// The pending commit: what metadata must still be told of data that is on the chains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingCommit {
    pub mtime: Timestamp,
    /// Distinguishes it from the one that a commit in progress already covers.
    pub number: u64,
    pub since_ms: u64,
    /// It has times that `utimes` set, which cannot be found in any chunk.
    pub times: bool,
}

/// Why a commit is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitReason {
    /// An fsync, which may be the first of many.
    Synced,
    /// The pending commit is old or large. It is sent in the background.
    Due,
    /// Anything else that does not change whether the file is growing.
    Passing,
    /// No more writes are expected for now.
    Last,
    /// The same, because a program closes the file. The group records a finished write.
    Close,
}

/// What has changed in a file since this mount last told the group of a finished write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PendingChanges {
    Nothing,
    /// Only the last close announces this. A shell closes one descriptor of a file between its
    /// truncation and the first write.
    Length,
    Writes,
}

/// A growing file: the group knows that this mount may extend the file without reporting its
/// length, as long as the mount holds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GrowingFile {
    pub hold: Hold,
    /// Number of the newest pending commit when the growth began. No other growth of this file has
    /// the same.
    pub since: u64,
    /// Whether the group certainly knows of the growth.
    pub confirmed: bool,
    /// Newest pending commit that an fsync treated as done: if the hold is lost, the group finds
    /// the length in the chunks.
    pub promised: u64,
    /// Newest write that such an fsync covered.
    pub promised_write: u64,
}

/// How the group learns of the file's later lengths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lengths {
    /// This mount commits them.
    Committed,
    /// The file is growing: the group finds them in the chunks if the mount vanishes.
    Found,
}

impl Lengths {
    pub const fn after(growing: Option<GrowingFile>) -> Self {
        match growing {
            Some(_) => Self::Found,
            None => Self::Committed,
        }
    }
}
