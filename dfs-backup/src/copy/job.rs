//! The options of a copy, and what the tasks of one pass share.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use dfs_common::ValidName;

use super::ends::{Directory, Original};
use super::inode::{Access, FileId, Inode};
use super::links::Links;
use super::plan::{self, AccessChange, Existing, ParentAccess};
use crate::crew::Crew;
use crate::error::Result;
use crate::tally::{Path, Tally};

/// Entries that a restore works on at the same time. Each may have 4 MiB of buffers.
const WORKERS: usize = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Copy,
    /// Changes nothing, and reports what a copy would change.
    Check,
}

/// One of `parts` equal shares of all pieces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    pub part: u64,
    pub parts: u64,
}

impl Sample {
    pub const ALL: Self = Self { part: 0, parts: 1 };

    /// `key` is the file's [`Original::sample_key`].
    pub(super) const fn has(self, key: u64, index: u64) -> bool {
        key.wrapping_add(index) % self.parts == self.part % self.parts
    }
}

/// How a file of the right length is judged if the source knows nothing of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    Compared(Sample),
    /// It is compared only if it has another mtime.
    ByTime,
}

#[derive(Clone, Debug)]
pub struct Options {
    pub action: Action,
    pub existing: Existing,
    pub contents: Contents,
    pub workers: usize,
    /// Other files are left out, unless they have several names.
    pub only: Option<Arc<HashSet<String>>>,
}

impl Options {
    pub const fn new(action: Action, existing: Existing) -> Self {
        Self {
            action,
            existing,
            contents: Contents::Compared(Sample::ALL),
            workers: WORKERS,
            only: None,
        }
    }

    pub(super) const fn is_import(&self) -> bool {
        matches!(self.existing, Existing::Update(_))
    }

    /// How the names of unfinished files begin, and how many hex digits follow.
    const fn drafts(&self) -> (&'static str, usize) {
        if self.is_import() {
            (".dfs-import-", 32)
        } else {
            (".dfs-restore-", 16)
        }
    }

    pub(super) fn is_draft(&self, name: &ValidName) -> bool {
        let (prefix, digits) = self.drafts();
        let hash = name.as_bytes().strip_prefix(prefix.as_bytes());
        hash.is_some_and(|hash| hash.len() == digits && hash.iter().all(u8::is_ascii_hexdigit))
    }

    /// The same in every run, so that the next one finds an unfinished file.
    pub(super) fn draft_of(&self, name: &ValidName, wanted: &NameSet) -> Result<ValidName> {
        let ((prefix, digits), mut hash) = (self.drafts(), blake3::hash(name.as_bytes()));
        loop {
            let draft = ValidName::new(format!("{prefix}{}", &hash.to_hex()[..digits]))?;
            if !wanted.contains(&draft) {
                return Ok(draft);
            }
            hash = blake3::hash(hash.as_bytes());
        }
    }
}

/// Names by their keyed hashes, so that a directory of millions fits into memory.
#[derive(Debug, Default)]
pub(super) struct NameSet {
    key: RandomState,
    hashes: HashSet<u64>,
}

impl NameSet {
    pub(super) fn insert(&mut self, name: &ValidName) {
        self.hashes.insert(self.key.hash_one(name.as_bytes()));
    }

    pub(super) fn contains(&self, name: &ValidName) -> bool {
        !self.hashes.is_empty() && self.hashes.contains(&self.key.hash_one(name.as_bytes()))
    }
}

/// Whether a pass leaves out what the source knows to be unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unchanged {
    Skipped,
    Visited,
}

/// One walk over the tree.
#[derive(Debug)]
pub(super) struct Pass {
    pub(super) options: Options,
    pub(super) unchanged: Unchanged,
    pub(super) tally: Arc<Tally>,
    pub(super) crew: Crew,
    pub(super) links: Links,
    pub(super) outside: ParentAccess,
    pub(super) has_skipped: AtomicBool,
    /// A step may have put a name in another directory wrong: it has changed a list that others may
    /// inherit, or kept an inode that has names of another file.
    pub(super) has_side_effects: AtomicBool,
}

/// A directory of the target whose entries are being copied.
pub(super) struct Parent {
    pub(super) directory: Arc<dyn Directory>,
    pub(super) above: ParentAccess,
    pub(super) wanted_names: NameSet,
}

/// One name in the target.
pub(super) struct Work {
    pub(super) parent: Arc<Parent>,
    pub(super) name: ValidName,
    pub(super) path: Path,
    pub(super) original: Arc<dyn Original>,
    /// `false`: the target is known to lack the name.
    pub(super) may_exist: bool,
}

impl Work {
    pub(super) async fn look(&self, wanted: &Inode) -> Result<Option<Inode>> {
        if !self.may_exist {
            return Ok(None);
        }
        self.parent.directory.look(&self.name, wanted).await
    }
}

impl Pass {
    pub(super) fn access(
        &self,
        wanted: &Inode,
        present: (FileId, &Access),
        parent: &ParentAccess,
    ) -> Option<AccessChange> {
        plan::access(wanted, present, (parent, &self.outside))
    }
}
