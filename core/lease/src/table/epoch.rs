//! What the leader remembers of one epoch of a session's holds. `holds` has the rules.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::{HoldEpoch, InodeId};

/// Whether the group checks the permissions of a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Trust {
    #[default]
    Host,
    User,
}

/// What an access has to do about a hold that is in its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoldWait {
    /// It asks again after this time, or when something was returned.
    Wait { longest_ms: u64 },
    /// The mount no longer relies on the epoch, so the leader may end it.
    Take,
}

/// A change that may take permissions from users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Restriction {
    /// Of principals or roles.
    Everywhere,
    /// Of the mode, the access list or the place of these inodes.
    Of(Vec<InodeId>),
}

impl Restriction {
    #[must_use]
    pub fn concerns(&self, dependencies: &BTreeSet<InodeId>) -> bool {
        match self {
            Self::Everywhere => true,
            Self::Of(inodes) => inodes.iter().any(|inode| dependencies.contains(inode)),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PendingRecall {
    pub(super) since_ms: u64,
    pub(super) sent_ms: Option<u64>,
}

/// How far a mount has followed the recall of all its holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Untold,
    Told,
    Stopped,
}

/// One epoch of one session.
#[derive(Debug, Default)]
pub(super) struct Holds {
    pub(super) epoch: Option<HoldEpoch>,
    /// `None`: the epoch began under an earlier leader, so its dependencies are unknown.
    pub(super) begun: Option<Trust>,
    pub(super) renewed_ms: Option<u64>,
    /// The epoch that its last request for recalls has named.
    pub(super) asked: Option<HoldEpoch>,
    /// Since when it is not renewed any more.
    pub(super) recalled: Option<(u64, Progress)>,
    pub(super) awaited: BTreeMap<InodeId, PendingRecall>,
    /// For a user: the directories above its holds, and those whose access lists govern them.
    pub(super) dependencies: BTreeSet<InodeId>,
    /// By how many levels the user has moved directories down.
    pub(super) sunk_levels: usize,
    /// Links that it has reported since the disk is full.
    pub(super) links_without_room: u64,
    /// The user has been allowed to change names in a directory.
    pub(super) is_writer: bool,
}

impl Holds {
    pub(super) fn recall(&mut self, now_ms: u64) -> u64 {
        self.recalled.get_or_insert((now_ms, Progress::Untold)).0
    }
}
