//! What a mount knows of the cuts of a file: truncations, removals of garbage, and holes.

use std::ops::Range;

use dfs_common::wire::namespace::Attributes;
use dfs_common::{CutEpoch, CutsSince, LastCuts};

use super::acknowledged::Entry;
use super::state::{FileCore, cut_of};

impl FileCore {
    /// What the cuts that this mount knows of did to bytes that were written in this epoch. `None`
    /// if cuts that long ago are forgotten.
    pub fn cuts_since(&self, known: CutEpoch) -> Option<CutsSince> {
        let file = self.attributes.file.as_ref();
        file.map_or_else(|| LastCuts::default().since(known), |file| file.cuts.since(known))
    }

    /// The holes that others have punched since this epoch, as far as that is remembered.
    pub fn holes_since(&self, known: CutEpoch) -> Vec<Range<u64>> {
        let file = self.attributes.file.as_ref();
        file.map_or_else(Vec::new, |file| file.cuts.holes_since(known).collect())
    }

    /// Whether it is certain that no cut since has removed any byte of this write.
    pub fn outlived_cuts(&self, entry: &Entry) -> bool {
        let since = self.cuts_since(entry.cut);
        let has_hole = || self.holes_since(entry.cut).iter().any(|hole| hole.start < entry.end);
        since.is_some_and(|since| entry.end <= since.left_bytes) && !has_hole()
    }

    /// The offset up to which the file's bytes have survived all cuts since these writes were
    /// acknowledged.
    pub fn uncut_to<'a>(&self, entries: impl Iterator<Item = &'a Entry>) -> u64 {
        let were_cut = entries.filter(|entry| !self.outlived_cuts(entry));
        let left = were_cut.map(|entry| self.cuts_since(entry.cut).map_or(0, |since| since.left_bytes));
        left.min().unwrap_or(u64::MAX)
    }

    /// Whether a cut may have removed something that is not committed.
    pub fn may_be_cut(&self) -> bool {
        let cut = self.cut();
        self.kept.entries().any(|entry| entry.lacks.commit && entry.cut != cut)
    }

    /// Treats writes that no cut can have touched as if they were written in the present epoch.
    pub fn confirm_untouched(&mut self) {
        let cut = self.cut();
        let before = self.kept.uncommitted_before(cut);
        let numbers: Vec<u64> = before
            .iter()
            .filter(|entry| self.outlived_cuts(entry))
            .map(|entry| entry.number)
            .collect();
        self.kept.confirmed(&numbers, cut);
    }

    /// Whether no write and no cut of this mount can have left anything beyond the end. A cut that
    /// has not ended may have.
    pub fn has_clean_end(&self) -> bool {
        !self.unclean_end && !self.cut().is_cutting()
    }

    /// Takes in the answer to the command that began a cut by this mount, and returns its epoch.
    pub fn cut_begun(&mut self, attributes: &Attributes) -> CutEpoch {
        self.learn_own(attributes);
        self.content_changed();
        self.growing = None;
        self.cut()
    }

    /// Nothing lies beyond the end any more.
    pub const fn garbage_removed(&mut self) {
        self.unclean_end = false;
    }

    /// Takes in the answer to a command that set length and time, and returns what programs see.
    /// The command included every pending length.
    pub fn length_set(&mut self, attributes: &Attributes) -> Attributes {
        self.generation += 1;
        self.made_sparse &= attributes.length_bytes > 0;
        self.learn_own(attributes);
        self.length_reported();
        self.growing = None;
        self.view(attributes)
    }

    /// Takes in the answer to a command that made the file a clone. Its close is a finished write.
    pub fn base_appended(&mut self, attributes: &Attributes) {
        self.length_set(attributes);
        self.doubt_pages();
        self.unannounced = crate::pending::PendingChanges::Writes;
    }

    /// The truncation epoch that this mount knows.
    pub fn cut(&self) -> CutEpoch {
        cut_of(&self.attributes)
    }
}
