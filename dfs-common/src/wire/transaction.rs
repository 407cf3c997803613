//! Transactions: what one commits, and the locks that it may take before.

use derive_more::Display;
use serde::{Deserialize, Serialize};

use super::attributes::{InodeVersion, NewMode, SetAttributes};
use crate::inline::InlineContent;
use crate::{InodeId, SessionId, ValidName};

/// One command applies a whole transaction, and all other commands wait for it. These limits bound
/// that wait.
pub const STEPS_MAX: usize = 1_000;
pub const GUARDS_MAX: usize = 12_000;
/// Of names, guards and attributes. The contents of files do not count.
pub const COMMIT_MAX_BYTES: usize = 512 << 10;
pub const LABEL_MAX_BYTES: usize = 200;
pub const LOCKS_MAX: usize = 1_000;
pub const TRANSACTION_MAX_SECONDS: u64 = 3_600;

/// A running transaction repeats its [`Claim`] this often.
pub const CLAIM_EVERY_MS: u64 = 300;
/// Without that, its locks are free after this time.
pub const CLAIM_OVER_MS: u64 = 1_200;

/// Changes that take effect together, and only if every guard holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Atomic {
    /// Where the paths of the steps begin.
    pub root: InodeId,
    pub guards: Vec<Guard>,
    pub steps: Vec<Step>,
    /// For the audit record that ties the changes together. `None`: they need none.
    pub label: Option<String>,
    /// The transaction whose locks end with it, by its number in the session.
    pub number: Option<u64>,
    /// The inodes whose leases the leader has recalled, in ascending order. The leader fills it in.
    pub claimed: Vec<InodeId>,
}

/// Something that a transaction has read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Guard {
    /// For a directory, this covers all its names.
    Unchanged(InodeVersion),
    /// The name leads to this inode, or to none.
    Name {
        parent: InodeId,
        name: ValidName,
        inode: Option<InodeId>,
    },
}

/// One change. It sees the steps before it. No symlink is followed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// Empty: the root itself, which only changes of attributes may name.
    pub path: Vec<ValidName>,
    pub action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Gives the path this content. A file that is there passes on its owner, permissions, policy
    /// and extended attributes, so `mode` is only for a new name.
    Put {
        content: Content,
        length_bytes: u64,
        mode: NewMode,
    },
    /// The file is at least this long.
    Extend {
        length_bytes: u64,
    },
    /// Anything but a directory.
    Remove,
    /// The same if there is such a thing.
    RemoveIfThere,
    Mkdir(NewMode),
    /// Unless there is a directory. A new one gets the extended attribute `mark`.
    MkdirIfMissing {
        mode: NewMode,
        mark: Vec<u8>,
    },
    Rmdir,
    /// Only if it is empty, has this extended attribute, and may be removed.
    Prune {
        mark: Vec<u8>,
    },
    Symlink {
        target: Vec<u8>,
    },
    /// Anything but a directory, to this path.
    Rename {
        to: Vec<ValidName>,
    },
    SetAttributes(SetAttributes),
    /// `None` removes it, if it exists.
    SetXattr {
        name: Vec<u8>,
        value: Option<Vec<u8>>,
    },
}

/// A file whose data is durable on its chains, or the data itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// This session has created it without a name.
    Staged(InodeId),
    /// It loses this name.
    Named(Vec<ValidName>),
    /// `NotSupported`, `KeyMisbound` and `NoKey` then mean that a staged file may still do.
    Inline(Box<InlineContent>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Display)]
#[display("{session}.{number}")]
pub struct TransactionId {
    pub session: SessionId,
    pub number: u64,
}

/// What a transaction locks: a name, which need not exist, or with `None` the directory itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LockName {
    pub directory: InodeId,
    pub name: Option<ValidName>,
}

impl std::fmt::Display for LockName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{name:?} in directory {}", self.directory),
            None => write!(f, "directory {}", self.directory),
        }
    }
}

/// A transaction runs, and wants these locks. It names all that it has too, so that a new leader
/// learns them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    pub id: TransactionId,
    pub label: String,
    pub age_ms: u64,
    /// They are taken in this order.
    pub locks: Vec<LockName>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionRequest {
    /// Waits up to [`CLAIM_EVERY_MS`] for the locks.
    Claim(Claim),
    End(TransactionId),
    List,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionAnswer {
    Granted,
    Waiting,
    Ended,
    List(Vec<TransactionStatus>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionStatus {
    pub id: TransactionId,
    pub label: String,
    pub age_ms: u64,
    pub holds: Vec<LockName>,
    /// A lock, and the transaction that has it.
    pub waits_for: Option<(LockName, TransactionId)>,
}

impl Atomic {
    pub fn contents(&self) -> impl Iterator<Item = &Content> {
        self.steps.iter().filter_map(|step| match &step.action {
            Action::Put { content, .. } => Some(content),
            _ => None,
        })
    }

    #[must_use]
    pub fn has_inline_content(&self) -> bool {
        self.contents().any(|content| matches!(content, Content::Inline(_)))
    }

    /// On a full disk, a transaction may still remove things.
    #[must_use]
    pub fn takes_room(&self) -> bool {
        let removes = |step: &Step| {
            matches!(
                step.action,
                Action::Remove | Action::RemoveIfThere | Action::Rmdir | Action::Prune { .. }
            )
        };
        !self.steps.iter().all(removes)
    }
}
