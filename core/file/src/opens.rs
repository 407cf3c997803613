//! The life of a file's state: from the first open to the moment when nothing is left to do.

use dfs_common::planted::{self, Bug};
use dfs_common::wire::callback::FileUse;
use dfs_common::wire::namespace::Attributes;
use dfs_common::{Layout, SessionId};

use super::state::FileCore;
use super::unsynced::Unsynced;

/// What is remembered of a file that nobody has open.
#[derive(Debug)]
pub struct ClosedFile {
    own_change: Option<u64>,
    pub unsynced: Unsynced,
    /// Whether everything that others wrote to it is durable.
    is_foreign_durable: bool,
    elsewhere: FileUse,
}

impl ClosedFile {
    /// The kernel must not keep its pages at the next open.
    pub const fn doubt_pages(&mut self) {
        self.own_change = None;
    }
}

impl FileCore {
    /// The state for a first open. `lapses` counts how often the mount has lost its leases.
    pub fn resume(
        attributes: Attributes,
        layout: &Layout,
        closed: Option<ClosedFile>,
        session: SessionId,
        lapses: u64,
    ) -> Self {
        let mut file = Self::new(attributes, layout, closed.as_ref().and_then(|closed| closed.own_change));
        file.watch.length_as_of = file.history(session).others;
        file.watch.checked_as_of = lapses;
        if let Some(closed) = closed {
            // The write lease may have outlived the close.
            file.readers.granted(closed.elsewhere);
            file.unsynced = closed.unsynced;
            file.foreign_seen = u64::from(!closed.is_foreign_durable);
        }
        file
    }

    /// Adds the first opener. Returns whether the kernel may keep the pages that it has.
    pub fn open_first(&mut self, fresh: &Attributes, session: SessionId) -> bool {
        let keeps_pages = self.open_again(fresh);
        if keeps_pages {
            self.watch.give();
            self.watch.note_age(self.history(session).others);
        } else {
            self.note_foreign();
        }
        keeps_pages
    }

    /// Like [`FileCore::open_first`], for a state that is in use.
    pub fn open_again(&mut self, fresh: &Attributes) -> bool {
        self.add_opener();
        self.learn(fresh);
        self.own_change == Some(fresh.change) || planted::is(Bug::PagesKept)
    }

    pub const fn add_opener(&mut self) {
        self.opens += 1;
    }

    /// Returns whether it was the last.
    pub const fn remove_opener(&mut self) -> bool {
        self.opens = self.opens.saturating_sub(1);
        self.is_closed()
    }

    pub const fn is_closed(&self) -> bool {
        self.opens == 0
    }

    /// This mount has just created the file, so no other mount has written to it.
    pub const fn note_created(&mut self) {
        self.foreign_durable = self.foreign_seen;
    }

    /// The kernel has dropped the pages that it had before this `change` of the file.
    pub fn note_pages_dropped(&mut self, change: u64) {
        self.own_change = self.own_change.max(Some(change));
    }

    /// The attributes after this mount's last write, if it has written at all.
    pub fn written(&self) -> Option<&Attributes> {
        (self.pending_number > 0).then_some(&self.attributes)
    }

    /// Takes what outlives this state.
    pub fn retire(&mut self) -> ClosedFile {
        for (chain, number) in self.kept.drop_unsynced() {
            self.unsynced.gap(chain, number);
        }
        ClosedFile {
            own_change: self.own_change,
            elsewhere: self.readers.file_use(),
            is_foreign_durable: self.foreign_unsynced().is_none(),
            unsynced: std::mem::take(&mut self.unsynced),
        }
    }
}
