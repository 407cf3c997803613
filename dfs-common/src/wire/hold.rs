//! Holds: the right to change inodes and to report that later. A session holds what it creates from
//! the beginning, and asks for inodes that exist already.

use serde::{Deserialize, Serialize};

use super::namespace::Attributes;
use crate::access::Permissions;
use crate::actor::Actor;
use crate::id::{Hold, HoldEpoch, InodeId};
use crate::name::ValidName;
use crate::volume::Owner;

/// The session may assign the inode numbers `first..end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    pub first: InodeId,
    pub end: InodeId,
    pub epoch: HoldEpoch,
}

/// Begins an epoch of holds, or continues it. Like an answer with recalls, it renews their lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reserved {
    pub reservation: Reservation,
    /// The session must release the epoch instead.
    pub is_recalled: bool,
    /// In whose name the session acts during the epoch. `None`: it is a host's.
    pub actor: Option<Actor>,
}

/// What the access list that governs a held inode grants the user of the session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListGrant {
    /// There is no list, or the session is a host's.
    #[default]
    NoList,
    Grants(Permissions),
}

/// Asks how many inodes the session may create for an owner, in the volume of a held directory.
/// The allowance ends with the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InodeRequest {
    pub hold: Hold,
    pub directory: InodeId,
    pub owner: Owner,
}

/// Asks to hold a directory, and files in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldRequest {
    pub hold: Hold,
    pub directory: InodeId,
    /// Files to hold too.
    pub files: Vec<ValidName>,
    /// How many more files to hold: those that follow the last of `files` in a listing.
    pub others: u32,
}

/// What the session holds after a [`HoldRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldDirectory {
    pub directory: Attributes,
    /// The directory above it. Nobody else can move it away from there while it is held.
    pub parent: InodeId,
    /// The names in the directory: all, or those of `files`.
    pub names: Vec<(ValidName, InodeId)>,
    pub is_complete: bool,
    /// Files in the directory, and directories without entries.
    pub files: Vec<Attributes>,
    /// The same for all of them.
    pub list: ListGrant,
}

impl HeldDirectory {
    /// Everything that is held.
    pub fn inodes(&self) -> impl Iterator<Item = InodeId> + '_ {
        std::iter::once(&self.directory)
            .chain(&self.files)
            .map(|attributes| attributes.inode)
    }
}

/// Most names and most files in one [`HeldDirectory`].
pub const HELD_TOGETHER: usize = 1_000;
