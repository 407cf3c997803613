//! Callbacks: one mount has the others that use a file bring their kernels up to date, and waits
//! for that before it answers its own caller.
//!
//! A kernel serves mappings, `sendfile` and `copy_file_range` from its cache without asking, and
//! reports the last close of a file only in the background. A callback grants nothing, and the
//! leader forgets it with the answer.

use serde::{Deserialize, Serialize};

use crate::id::{InodeId, SessionId};

/// What the other mounts are to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallbackKind {
    /// Those that have the file open write back the stores to its mappings and drop its pages.
    DropPages {
        /// The file's new length, if that has changed.
        length_bytes: Option<u64>,
    },
    /// Those that have locked the file or run it release what their closed descriptors had.
    FinishCloses,
    /// The file is about to move to another tier. Those that have it open answer `Closed` if they
    /// only read it, and know from then on that it is leaving. From protocol 37 on.
    Leaving,
}

/// A mount asks the leader to call the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallbackRequest {
    pub session: SessionId,
    pub inode: InodeId,
    pub kind: CallbackKind,
}

/// The leader calls a mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Callback {
    /// Its place among the recalls for this session.
    pub number: u64,
    pub inode: InodeId,
    pub kind: CallbackKind,
}

/// Whether programs have a file open in a way that depends on their kernel's cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FileUse {
    Closed,
    Open,
}

/// A mount has carried out a callback.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallbackDone {
    pub session: SessionId,
    /// The term of the leader that called.
    pub term: u64,
    pub number: u64,
    pub file_use: FileUse,
}
