//! Removals of whole trees, which the metadata group carries out by itself. From protocol 37 on.

use serde::{Deserialize, Serialize};

use crate::{Error, InodeId, NodeName, Timestamp};

/// A directory that is removed with everything below it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removal {
    pub root: InodeId,
    /// Where the directory was at the start.
    pub path: String,
    /// The same as its parent, and the slot of its name there.
    pub place: (InodeId, u64),
    pub by: NodeName,
    pub began: Timestamp,
    /// Names that are gone.
    pub removed: u64,
    /// The inodes of a volume at the start. 0 for any other tree.
    pub expected: u64,
    pub state: RemovalState,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemovalState {
    Running,
    Done,
    Cancelled,
    Failed(Error),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemovalAction {
    /// It changes nothing if that removal is running.
    Start,
    Cancel,
}

impl Removal {
    pub const fn is_running(&self) -> bool {
        matches!(self.state, RemovalState::Running)
    }
}
