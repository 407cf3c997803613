//! What a mount has to know about a held directory that existed before.

use std::collections::BTreeSet;

use dfs_common::wire::hold::HELD_TOGETHER;
use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::{InodeId, ValidName};

/// Files that are held along with the first one that is changed.
pub(super) const OTHERS_MIN: u32 = 63;

/// See [`Existing::pause`].
const PAUSE_MIN: u32 = 8;
const PAUSE_MAX: u32 = 1_024;

/// What is particular about a held directory that was not created here.
#[derive(Debug)]
pub(super) struct Existing {
    /// Names that do not exist. `None`: the table has all names that do.
    pub(super) absent: Option<BTreeSet<ValidName>>,
    /// The directory above it, if that is known.
    pub(super) parent: Option<InodeId>,
    /// Answers to questions that were asked before this moment may be outdated.
    pub(super) since: u64,
    /// Files that were held together last.
    together: u32,
    /// How many held files have been changed since.
    pub(super) used: u32,
    /// The table has all files that can be held.
    pub(super) has_all: bool,
    /// After a request that did not get its file, this many changes are sent before the next one.
    pause: u32,
    /// Changes that were sent since.
    pub(super) sent: u32,
    /// Round trips spent on single names and files. After enough of them the directory is listed.
    pub(super) round_trips: u64,
}

/// How a request for a file has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// The file is held now, or none was asked for.
    Useful,
    InVain,
}

/// What would have to be held to make a change here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Missing {
    pub(crate) directory: InodeId,
    /// A file, and how many of those that follow it.
    pub(crate) file: Option<(ValidName, u32)>,
}

/// Where a name leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Inode(InodeId),
    /// There is no such name.
    Nothing,
    Unknown,
}

/// Where names lead to that are not in the table. Found out beforehand, because nothing may be
/// asked of the leases while the table is locked.
pub(crate) type Known<'a> = [((InodeId, &'a ValidName), Target)];

impl Existing {
    pub(super) const fn new(absent: Option<BTreeSet<ValidName>>, since: u64) -> Self {
        Self {
            absent,
            parent: None,
            since,
            together: 0,
            used: 0,
            has_all: false,
            pause: 0,
            sent: 0,
            round_trips: 0,
        }
    }

    /// Takes in the answer to a request for a file and others: how many were held.
    pub(super) fn asked(&mut self, together: u32, request: Request) {
        (self.together, self.used, self.sent) = (together, 0, 0);
        self.round_trips += 1;
        self.pause = match request {
            Request::Useful => 0,
            Request::InVain => (self.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX),
        };
    }

    pub(super) fn count_absent(&self) -> usize {
        self.absent.as_ref().map_or(0, BTreeSet::len)
    }

    /// How many files to hold along with the one that this change needs. `None`: that one alone is
    /// not worth it.
    ///
    /// A program that changes a second file of a small directory usually continues with the others.
    /// Until the table has all names of a large one, its files are held in the order of its
    /// listing, as long as they are changed in that order.
    pub(super) fn others(&self, op: &NamespaceOp) -> Option<u32> {
        let all = HELD_TOGETHER as u32 - 1;
        match self.together {
            _ if self.has_all || self.sent < self.pause => None,
            0 => Some(OTHERS_MIN),
            _ if self.absent.is_none() => Some(all),
            together if self.used >= together / 2 => Some((together * 4).min(all)),
            // Those were the wrong ones.
            together if self.sent >= together => Some(OTHERS_MIN),
            // A rename that is sent ends the hold on the directory.
            _ => matches!(op, NamespaceOp::Rename { .. }).then_some(0),
        }
    }
}
