//! How the pending commit of a file changes, and when a growing file needs none.

use dfs_common::planted::{self, Bug};
use dfs_common::units::GROWTH_BYTES;
use dfs_common::wire::namespace::{Attributes, SetAttributes, SetTime, WriteCommit};
use dfs_common::{Error, Hold, Timestamp, VolumeId};

use super::dirty::FLUSH_AGE_MS;
use super::pending::{CommitReason, GrowingFile, Lengths, PendingChanges, PendingCommit};
use super::state::{FileCore, cut_of};

/// The length of a growing file is committed after this long.
const GROWING_AGE_MS: u64 = 1_000;

impl FileCore {
    /// The growth that the group should know of after this commit. `holds` is this mount's hold of
    /// the file, if it has one.
    pub(crate) fn growing_after(&mut self, reason: CommitReason, holds: Option<Hold>) -> Option<GrowingFile> {
        let hold = holds?;
        let known = self.growing.filter(|growing| growing.hold == hold);
        match reason {
            CommitReason::Last | CommitReason::Close => None,
            CommitReason::Due | CommitReason::Passing => known,
            // The first fsync of a file is usually the last one as well.
            CommitReason::Synced if !std::mem::replace(&mut self.synced_before, true) => known,
            CommitReason::Synced => known.or(Some(GrowingFile {
                hold,
                since: self.pending_number,
                confirmed: false,
                promised: 0,
                promised_write: 0,
            })),
        }
    }

    /// The commit that only says that the file has stopped growing, if there is nothing else to
    /// commit. Its number is 0, which no pending commit has.
    pub(crate) fn final_commit(&self, reason: CommitReason) -> Option<(WriteCommit, u64)> {
        let bare = WriteCommit {
            extend_to_bytes: None,
            mtime: None,
            clear_suid: false,
            growing: false,
            cut: self.cut(),
            sparse: false,
            closes: false,
        };
        let is_last = matches!(reason, CommitReason::Last | CommitReason::Close);
        (is_last && self.growing.is_some()).then_some((bare, 0))
    }

    pub const fn unannounced(&self) -> PendingChanges {
        self.unannounced
    }

    /// The commit that announces a finished write whose data the group knows of already.
    pub fn take_announcement(&mut self) -> Option<WriteCommit> {
        let is_due = self.unannounced != PendingChanges::Nothing && self.is_quiet();
        is_due.then(|| {
            self.unannounced = PendingChanges::Nothing;
            WriteCommit::announcement(self.cut())
        })
    }

    /// A commit that ended this growth has failed, or may have taken effect. In either case the
    /// growth must be announced again.
    pub(crate) fn doubt_growing(&mut self, was: GrowingFile) {
        self.growing.get_or_insert(GrowingFile {
            since: 0,
            confirmed: false,
            ..was
        });
    }

    /// The group now certainly knows of this growth.
    pub fn confirm_growing(&mut self, known: Option<GrowingFile>) {
        if let (Some(growing), Some(known)) = (&mut self.growing, known)
            && growing.since == known.since
        {
            growing.confirmed = true;
        }
    }

    /// Whether [`FileCore::promise`] would succeed.
    pub fn may_promise(&self, hold: Option<Hold>) -> bool {
        self.growing
            .is_some_and(|growing| growing.confirmed && Some(growing.hold) == hold)
            && self.pending.is_none_or(|pending| !pending.times)
            && (self.attributes.volume == VolumeId::DEFAULT
                || self.length() <= self.attributes.length_bytes.saturating_add(GROWTH_BYTES))
    }

    /// Whether this commit of a held file may begin a growth, in the eyes of the group.
    pub fn may_begin_growth(&self, reason: CommitReason) -> bool {
        match (reason, self.growing) {
            (CommitReason::Last | CommitReason::Close, _) => false,
            (_, Some(growing)) => !growing.confirmed,
            (_, None) => reason == CommitReason::Synced && self.synced_before,
        }
    }

    /// Treats the pending commit as done if the group would find the length by itself. `hold` is
    /// this mount's hold of the file, checked after the data reached the chains.
    pub fn promise(&mut self, hold: Option<Hold>) -> bool {
        let may = self.may_promise(hold);
        if may && let Some(growing) = &mut self.growing {
            growing.promised = self.pending_number;
            growing.promised_write = self.kept.newest();
        }
        may
    }

    /// The hold has ended, and the group has found the length in the chunks; `fresh` is the result.
    /// The group may have looked before the last promise, because a machine that was suspended
    /// trusts its lease for too long. So everything pending is committed again, unless another
    /// mount has cut the file since. In that case the cut also removed what was promised, as far as
    /// anybody can know.
    pub fn hold_lost(&mut self, fresh: &Attributes) {
        let cut_since = cut_of(fresh) != self.cut();
        let growing = self.growing.take();
        self.attributes = fresh.clone();
        self.own_change = None;
        self.tail = None;
        self.note_foreign();
        let Some(growing) = growing.filter(|_| cut_since) else {
            return;
        };
        self.kept.forget_lengths(growing.promised_write);
        if self
            .pending
            .is_some_and(|pending| pending.number <= growing.promised && !pending.times)
        {
            self.pending = None;
        }
    }

    /// Adds times to the pending commit of earlier writes. That saves a command when `tar` and `cp
    /// -p` set them, and others see a file's times only after its writer has flushed anyway.
    /// Returns `false` if the change must be sent now.
    pub fn defer(&mut self, set: &SetAttributes, now: Timestamp, now_ms: u64) -> bool {
        let fixed = |time: Option<SetTime>| time.is_none_or(|time| matches!(time, SetTime::To(_)));
        let only_times = fixed(set.atime)
            && fixed(set.mtime)
            && set.ctime.is_none()
            && set.mode.is_none()
            && set.uid.is_none()
            && set.gid.is_none();
        // After the last close nobody would commit it.
        if self.is_committed() || self.opens == 0 || !only_times {
            return false;
        }
        if let Some(SetTime::To(mtime)) = set.mtime {
            self.set_mtime(mtime);
        }
        if let Some(SetTime::To(atime)) = set.atime {
            self.deferred_atime = Some(atime);
        }
        self.last_write_at = self.last_write_at.max(now);
        self.note_pending(now_ms);
        if let Some(pending) = &mut self.pending {
            pending.times = true;
        }
        true
    }

    /// A command has set length and time. Anything else that is pending stays.
    pub(crate) fn length_reported(&mut self) {
        self.unannounced = self.unannounced.max(PendingChanges::Length);
        if self.deferred_atime.is_none() && self.kept.uncommitted_end() == 0 {
            self.pending = None;
        } else if let Some(pending) = &mut self.pending {
            pending.mtime = self.attributes.mtime;
            self.last_write = self.attributes.mtime;
        }
    }

    /// `utimes` has set this mtime. Earlier writes that are still in flight must not overwrite it.
    pub(crate) fn set_mtime(&mut self, mtime: Timestamp) {
        self.last_write = mtime;
        if let Some(pending) = &mut self.pending {
            pending.mtime = mtime;
        }
    }

    /// Adds something that was done at `since_ms` to the pending commit.
    pub(crate) fn note_pending(&mut self, since_ms: u64) {
        self.pending_number += 1;
        self.unannounced = PendingChanges::Writes;
        let before = self.pending;
        self.pending = Some(PendingCommit {
            mtime: self.last_write,
            number: self.pending_number,
            since_ms: before.map_or(since_ms, |pending| pending.since_ms),
            times: before.is_some_and(|pending| pending.times),
        });
    }

    /// Whether the pending commit is old enough to be sent without an fsync or close, so that
    /// others see a log grow.
    pub fn is_commit_due(&self, now_ms: u64) -> bool {
        let age_ms = match self.growing {
            // Anybody who looks at the file gets its present length anyway.
            Some(_) => GROWING_AGE_MS,
            None => FLUSH_AGE_MS,
        };
        self.pending
            .is_some_and(|pending| now_ms.saturating_sub(pending.since_ms) >= age_ms)
    }

    /// The pending commit as part of a command, and its number.
    pub(crate) fn commit(&self, lengths: Lengths) -> Option<(WriteCommit, u64)> {
        let end = self.kept.uncommitted_end();
        let (mtime, number) = match self.pending {
            Some(pending) => (pending.mtime, pending.number),
            None if end > 0 => (self.last_write, self.pending_number),
            None => return None,
        };
        let commit = WriteCommit {
            // Sent even if it is below the length known here, because another mount may have
            // truncated the file.
            extend_to_bytes: Some(end).filter(|&end| end > 0 && !planted::is(Bug::LengthUnreported)),
            mtime: Some(mtime),
            clear_suid: self.unprivileged_writes > 0,
            growing: lengths == Lengths::Found,
            cut: self.cut(),
            sparse: self.made_sparse,
            closes: false,
        };
        Some((commit, number))
    }

    /// The file was removed, so the group has no length to find.
    pub const fn end_growth(&mut self) {
        self.growing = None;
    }

    /// Gives up a commit that keeps failing after the last close.
    pub fn abandon_commit(&mut self) {
        self.pending = None;
        self.forget_unreported();
    }

    /// The group forbids the commit, so the file keeps the length that it has there.
    pub fn lose_commit(&mut self, error: Error) {
        self.abandon_commit();
        self.content_changed();
        self.lose_slab(error);
    }

    pub(crate) fn forget_unreported(&mut self) {
        self.unannounced = PendingChanges::Nothing;
        self.kept.forget_lengths(u64::MAX);
        self.deferred_atime = None;
        self.growing = None;
    }

    /// A commit that began at `began_ms` has succeeded, and has covered everything up to `number`.
    pub(crate) fn commit_done(&mut self, number: u64, began_ms: u64) {
        match &mut self.pending {
            Some(pending) if pending.number == number => {
                self.pending = None;
                self.unprivileged_writes = 0;
            }
            Some(pending) => pending.since_ms = pending.since_ms.max(began_ms),
            None => {}
        }
    }
}
