//! Tells whether a change of this mount has overlapped with a request that may grant holds. The
//! answer to such a request is outdated about everything that the change touched.
//!
//! Each request is judged by what happened after it was sent. On a busy mount some request is
//! always in flight, and what overlapped with that one must not spoil the answers to later ones.

use std::collections::BTreeMap;

use dfs_common::{InodeId, ValidName};

/// Most scopes that are remembered. Beyond that, the requests in flight grant no hold.
const SCOPES_MAX: usize = 4_096;

/// A part of the namespace that a change touches.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Inode(InodeId),
    /// A name in a directory.
    Name(InodeId, ValidName),
    /// Which directories are in this one. Only a rename moves one elsewhere.
    Children(InodeId),
}

/// Numbers the requests that may grant holds, in the order in which they are sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(u64);

#[derive(Debug, Default)]
pub(super) struct Overlaps {
    in_flight: usize,
    latest: Ticket,
    /// For each scope, the latest request at the time when it was last touched.
    touched: BTreeMap<Scope, Ticket>,
    /// What overlapped with this request and earlier ones is forgotten.
    forgotten: Ticket,
}

impl Overlaps {
    pub(super) const fn begin(&mut self) -> Ticket {
        self.in_flight += 1;
        self.latest.0 += 1;
        self.latest
    }

    pub(super) fn end(&mut self) {
        self.in_flight = self.in_flight.saturating_sub(1);
        if self.in_flight == 0 {
            self.touched.clear();
        }
    }

    pub(super) fn touch(&mut self, scope: Scope) {
        if self.in_flight == 0 {
            return;
        }
        if self.touched.len() >= SCOPES_MAX {
            self.touched.clear();
            self.forgotten = self.latest;
        }
        self.touched.insert(scope, self.latest);
    }

    /// Whether the scope may have been touched since this request was sent.
    pub(super) fn is_touched(&self, since: Ticket, scope: &Scope) -> bool {
        since <= self.forgotten || self.touched.get(scope).is_some_and(|&latest| since <= latest)
    }
}
