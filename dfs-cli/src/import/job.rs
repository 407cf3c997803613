//! What an import works on.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::attributes::Selection;
use super::claim::Claim;
use super::content::Holes;
use super::directory::Directory;
use super::tally::Tally;
use super::walk::Entry;

/// What all passes share.
pub(super) struct Import {
    pub(super) source: Directory,
    pub(super) target: Claim,
    pub(super) selection: Selection,
    pub(super) holes: Holes,
    pub(super) overwrites: bool,
    pub(super) jobs: usize,
    pub(super) tally: Tally,
}

/// The entries that a pass works on.
#[derive(Clone, Copy)]
pub(super) enum Scope<'a> {
    All,
    /// Those that were found different.
    Different(&'a BTreeSet<PathBuf>),
}

impl Scope<'_> {
    /// The names of a file with several are linked to whichever comes first, so none is left out.
    pub(super) fn includes(self, entry: &Entry) -> bool {
        match self {
            Self::All => true,
            Self::Different(paths) => entry.has_other_names() || paths.contains(&entry.path),
        }
    }
}
