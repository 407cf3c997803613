//! One attempt to send a file's pending commit. Writes go on while it is under way, so its outcome
//! is applied only to what the attempt included.

use std::collections::BTreeSet;

use dfs_common::wire::namespace::{Attributes, Caller, NamespaceOp, SetAttributes, SetTime, WriteCommit};
use dfs_common::{CutEpoch, Error, ErrorCode, Hold, InodeId, Timestamp};

use super::pending::{CommitReason, GrowingFile, Lengths, PendingChanges};
use super::state::{FileCore, cut_of};

/// One attempt to commit, and what the file's state was when it began.
#[derive(Debug)]
pub struct CommitAttempt {
    commit: Option<WriteCommit>,
    /// Number of the pending commit, if there is one.
    number: u64,
    deferred_atime: Option<Timestamp>,
    last_write_at: Timestamp,
    /// The growth that the group knew of before, and the one that it knows of afterwards.
    was: Option<GrowingFile>,
    next: Option<GrowingFile>,
    /// The newest acknowledged write, and the truncation epoch.
    newest: u64,
    cut: CutEpoch,
    /// Writes that preceded every later cut if the group is still in the same epoch.
    acknowledged: BTreeSet<u64>,
    /// The caller waits for the group even if the file is held, so that a commit that is refused
    /// with the end of the hold is made again. Otherwise the next fsync reports it as lost.
    is_awaited: bool,
}

impl CommitAttempt {
    pub fn begin(file: &mut FileCore, reason: CommitReason, holds: Option<Hold>) -> Self {
        let next = file.growing_after(reason, holds);
        let pending = file.commit(Lengths::after(next)).or_else(|| file.final_commit(reason));
        let was = file.growing;
        if pending.is_some() && next.is_none() {
            // From here on no fsync may rely on the growth that this commit ends.
            file.growing = None;
        }
        let cut = file.cut();
        let closes = reason == CommitReason::Close;
        if closes && pending.is_some() {
            file.unannounced = PendingChanges::Nothing;
        }
        let (commit, number) = pending.map_or((None, 0), |(commit, number)| {
            (Some(WriteCommit { closes, ..commit }), number)
        });
        Self {
            commit,
            number,
            // It is set only together with a pending commit.
            deferred_atime: file.deferred_atime.take(),
            last_write_at: file.last_write_at,
            was,
            next,
            newest: file.kept.newest(),
            cut,
            acknowledged: file.kept.may_follow_cuts(cut),
            is_awaited: match reason {
                CommitReason::Synced | CommitReason::Due => true,
                // A program that has synced a file is likely to sync it again.
                CommitReason::Passing | CommitReason::Last | CommitReason::Close => {
                    file.synced_before && commit.is_some()
                }
            },
        }
    }

    /// The change that is sent, in one with `set`, or else with `mount` as its caller. `None` if
    /// there is nothing to send.
    pub fn op(
        &self,
        inode: InodeId,
        set: Option<(Caller, SetAttributes)>,
        mount: Caller,
    ) -> Option<(Caller, NamespaceOp)> {
        let set = match (set, self.deferred_atime) {
            (set, None) => set,
            (set, Some(atime)) => {
                let (caller, mut set) = set.unwrap_or((mount, SetAttributes::default()));
                set.atime = set.atime.or(Some(SetTime::To(atime)));
                Some((caller, set))
            }
        };
        match (set, self.commit) {
            (Some((caller, set)), commit) => Some((caller, NamespaceOp::SetAttributes { inode, set, commit })),
            (None, Some(commit)) => Some((mount, NamespaceOp::CommitWrite { inode, commit })),
            (None, None) => None,
        }
    }

    /// The hold within which the change must be made: a promised length must not overwrite what
    /// others did after the hold was lost.
    pub fn within(&self) -> Option<Hold> {
        self.was.or(self.next).map(|growing| growing.hold)
    }

    pub const fn is_awaited(&self) -> bool {
        self.is_awaited
    }

    /// `answer` has the file's attributes after the change, and `mtime` is what the change set.
    /// Returns the attributes that programs see.
    pub fn succeeded(
        &self,
        file: &mut FileCore,
        began_ms: u64,
        answer: Option<&Attributes>,
        mtime: Option<SetTime>,
    ) -> Option<Attributes> {
        let end = self.commit.and_then(|commit| commit.extend_to_bytes).unwrap_or(0);
        file.kept.committed((self.newest, end), self.cut);
        file.commit_done(self.number, began_ms);
        if self.commit.is_some() && file.growing.is_none() {
            file.growing = self.next;
        }
        let Some(attributes) = answer else {
            file.own_change = None;
            return None;
        };
        if cut_of(attributes) == self.cut {
            file.kept.preceded_cuts(&self.acknowledged);
        }
        file.learn_own(attributes);
        if mtime.is_some() && file.last_write_at == self.last_write_at {
            file.set_mtime(attributes.mtime);
        }
        Some(file.view(attributes))
    }

    pub fn failed(&self, file: &mut FileCore, began_ms: u64, error: &Error) {
        // Unless a newer one has replaced it.
        file.deferred_atime = file.deferred_atime.or(self.deferred_atime);
        if self.commit.is_some_and(|commit| commit.closes) {
            file.unannounced = PendingChanges::Writes;
        }
        if let Some(was) = self.was {
            file.doubt_growing(was);
        }
        // A commit that can never succeed must not stay pending forever.
        if matches!(error.code, ErrorCode::NotFound | ErrorCode::StaleInode) {
            file.commit_done(self.number, began_ms);
            file.forget_unreported();
        }
    }
}
