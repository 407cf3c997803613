//! When to ask for holds on existing directories, and when not.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::{Backoff, InodeId};
use tokio::time::Instant;

/// Changes that are sent before the mount asks to hold something.
const SENT_FIRST: u32 = 2;

/// Changes count as made in a row if no pause between them is longer than this.
const IN_A_ROW: Duration = Duration::from_millis(100);

/// After a directory was refused, it is not asked for again for this long. The first pause is
/// short, since another mount may only have listed it.
const REFUSED: Backoff = Backoff::new(Duration::from_millis(20), REFUSED_LONGEST);
const REFUSED_LONGEST: Duration = Duration::from_secs(3);

/// Directories that are remembered as refused.
const REFUSED_MAX: usize = 1_024;

/// After a volume has allowed no inodes, none are asked for during this time.
const NO_INODES: Duration = Duration::from_secs(1);

/// A change whose outcome is unknown may still take effect within this time.
const IN_DOUBT: Duration = Duration::from_mins(1);

/// What was asked for, and what not to ask for.
#[derive(Debug, Default)]
pub(super) struct Requests {
    /// Directories that are asked for at present. Changes in them wait.
    pub(super) arriving: BTreeSet<InodeId>,
    refused: BTreeMap<InodeId, (Instant, Backoff)>,
    in_doubt_until: Option<Instant>,
    no_inodes_until: Option<Instant>,
    /// Changes in a row that could not be made here, and the time of the last.
    sent: u32,
    last: Option<Instant>,
}

impl Requests {
    pub(super) fn is_arriving(&self, op: &NamespaceOp) -> bool {
        !self.arriving.is_empty() && op.parents().any(|parent| self.arriving.contains(&parent))
    }

    pub(super) fn is_any_arriving(&self) -> bool {
        !self.arriving.is_empty()
    }

    /// Nobody knows whether a change that was sent takes effect.
    pub(super) fn doubt(&mut self) {
        self.in_doubt_until = Some(Instant::now() + IN_DOUBT);
    }

    pub(super) fn refuse_inodes(&mut self) {
        self.no_inodes_until = Some(Instant::now() + NO_INODES);
    }

    pub(super) fn may_ask_for_inodes(&self) -> bool {
        self.no_inodes_until.is_none_or(|until| until <= Instant::now())
    }

    /// Whether it is time to ask for this directory.
    pub(super) fn is_due(&mut self, directory: InodeId) -> bool {
        let now = Instant::now();
        let is_in_a_row = self.last.is_some_and(|last| now < last + IN_A_ROW);
        self.sent = if is_in_a_row { self.sent.saturating_add(1) } else { 1 };
        self.last = Some(now);
        let is_later = |time: &Instant| now < *time;
        self.sent > SENT_FIRST
            && !self.in_doubt_until.as_ref().is_some_and(is_later)
            && !self.refused.get(&directory).is_some_and(|(until, _)| is_later(until))
            && !self.arriving.contains(&directory)
    }

    pub(super) fn refuse(&mut self, directory: InodeId) {
        let now = Instant::now();
        if self.refused.len() >= REFUSED_MAX {
            self.refused.retain(|_, (until, _)| now < *until);
        }
        if self.refused.len() < REFUSED_MAX {
            let (until, pauses) = self.refused.entry(directory).or_insert((now, REFUSED));
            if now > *until + REFUSED_LONGEST {
                pauses.reset();
            }
            *until = now + pauses.next_pause();
        }
    }

    /// A change was made under the hold on this directory, so asking for it was worth it.
    pub(super) fn used(&mut self, op: &NamespaceOp) {
        for parent in op.parents() {
            self.refused.remove(&parent);
        }
    }
}
