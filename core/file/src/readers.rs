//! What a mount that writes to a file knows of the kernels of other mounts that have it open.
//!
//! Another mount asks the group before it gives a page to its kernel, and that recalls this mount's
//! write lease. So after one callback, no other kernel has pages for as long as the lease lasts,
//! and only a new length needs another callback.

use dfs_common::wire::callback::FileUse;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Elsewhere {
    #[default]
    Closed,
    WithoutPages,
    WithPages,
}

#[derive(Debug, Default)]
pub struct Readers {
    elsewhere: Elsewhere,
    /// Counts grants of the write lease.
    tenure: u64,
    /// Changes that were made without waiting for a callback, and how many of them one has
    /// followed.
    owed: u64,
    paid: u64,
    /// Callbacks that have begun and ended under the present lease.
    begun: u64,
    ended: u64,
}

/// A callback that has begun.
#[derive(Clone, Copy, Debug)]
pub struct OpenCallback {
    tenure: u64,
    owed: u64,
}

impl Readers {
    /// The write lease was granted.
    pub const fn granted(&mut self, elsewhere: FileUse) {
        (self.tenure, self.begun, self.ended) = (self.tenure + 1, 0, 0);
        self.elsewhere = match elsewhere {
            FileUse::Closed => Elsewhere::Closed,
            FileUse::Open => Elsewhere::WithPages,
        };
    }

    pub const fn file_use(&self) -> FileUse {
        match self.elsewhere {
            Elsewhere::Closed => FileUse::Closed,
            Elsewhere::WithoutPages | Elsewhere::WithPages => FileUse::Open,
        }
    }

    pub fn may_have_pages(&self) -> bool {
        self.elsewhere == Elsewhere::WithPages
    }

    /// A change was made whose callback has to wait. Returns whether it is the only one.
    pub const fn owe(&mut self) -> bool {
        let is_first = !self.is_owing();
        self.owed += 1;
        is_first
    }

    pub const fn is_owing(&self) -> bool {
        self.owed > self.paid
    }

    pub const fn begin(&mut self) -> OpenCallback {
        self.begun += 1;
        OpenCallback {
            tenure: self.tenure,
            owed: self.owed,
        }
    }

    /// `None`: the leader did not answer. The others then find the change by themselves.
    pub fn end(&mut self, calling: OpenCallback, answer: Option<FileUse>) {
        self.paid = self.paid.max(calling.owed);
        if calling.tenure != self.tenure {
            return;
        }
        self.ended += 1;
        match answer {
            Some(FileUse::Closed) => self.elsewhere = Elsewhere::Closed,
            Some(FileUse::Open) => self.elsewhere = Elsewhere::WithoutPages,
            None => {}
        }
    }

    /// Changes whenever a callback begins or ends. `None`: one is in progress.
    pub fn last_call(&self) -> Option<u64> {
        (self.begun == self.ended).then_some(self.ended)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_callback_counts_only_under_the_lease_in_which_it_began() {
        let mut readers = Readers::default();
        readers.granted(FileUse::Open);
        let calling = readers.begin();
        readers.granted(FileUse::Open);
        readers.end(calling, Some(FileUse::Closed));
        assert!(readers.may_have_pages());
        let calling = readers.begin();
        assert_eq!(readers.last_call(), None);
        readers.end(calling, Some(FileUse::Open));
        assert!(!readers.may_have_pages() && readers.file_use() == FileUse::Open);
    }

    #[test]
    fn a_change_during_a_callback_needs_another() {
        let mut readers = Readers::default();
        assert!(readers.owe());
        let calling = readers.begin();
        assert!(!readers.owe());
        readers.end(calling, Some(FileUse::Open));
        assert!(readers.is_owing());
        let calling = readers.begin();
        readers.end(calling, Some(FileUse::Open));
        assert!(!readers.is_owing());
    }
}
