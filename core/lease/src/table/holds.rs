//! Holds and lock delegations. The replicated state says who has them, so they outlast a leader.
//! The table renews and recalls them.
//!
//! Invariant: a hold is taken only after the leader has stopped renewing it for [`LEASE_OVER_MS`].
//! So no mount relies on a hold that it has lost, even if it is cut off. A lock delegation is never
//! taken from a live session, because processes rely on their locks.

use std::collections::BTreeSet;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::lease::{HoldRecall, LEASE_OVER_MS};
use dfs_common::{Hold, HoldEpoch, InodeId, SessionId};

use super::epoch::{HoldWait, Holds, PendingRecall, Progress, Restriction, Trust};
use super::holder::RecallKind;
use super::leased::{InodeLeases, Lease};
use super::{Access, LeaseTable};

/// A session that takes longer to return an inode loses all its holds.
const RETURN_MS: u64 = 1_000;

/// A recall is repeated after this time, since it is lost when the session begins another run.
pub(super) const AGAIN_MS: u64 = 250;

/// Nobody waits for a recall that has not been repeated for this long.
const ABANDONED_MS: u64 = 1_500;

/// A user's holds end when they depend on more directories.
const DEPENDENCIES_MAX: usize = 1 << 16;

impl LeaseTable {
    /// `None`: the session has a later epoch. The replicated state must have confirmed this one.
    fn epoch_mut(&mut self, hold: Hold) -> Option<&mut Holds> {
        let holds = self.holds.entry(hold.session).or_default();
        if holds.epoch < Some(hold.epoch) {
            *holds = Holds {
                epoch: Some(hold.epoch),
                ..Holds::default()
            };
        }
        (holds.epoch == Some(hold.epoch)).then_some(holds)
    }

    fn unrecalled(&self, hold: Hold) -> Option<&Holds> {
        let holds = self.holds.get(&hold.session)?;
        (holds.epoch == Some(hold.epoch) && holds.recalled.is_none()).then_some(holds)
    }

    /// The session has reserved inode numbers. Returns whether it may use the epoch.
    pub fn begin_holds(&mut self, now_ms: u64, hold: Hold, trust: Trust) -> bool {
        let is_changing = trust == Trust::User && self.restrictions.contains(&Restriction::Everywhere);
        let Some(holds) = self
            .epoch_mut(hold)
            .filter(|holds| holds.recalled.is_none() && !is_changing)
        else {
            return false;
        };
        if holds.renewed_ms.is_none() {
            holds.begun = Some(trust);
        }
        holds.renewed_ms = Some(now_ms);
        true
    }

    /// Returns whether the session may go on using the epoch.
    pub fn renew_holds(&mut self, now_ms: u64, hold: Hold, trust: Trust) -> bool {
        let Some(holds) = self.epoch_mut(hold) else {
            return false;
        };
        if trust == Trust::User && holds.begun.is_none() {
            holds.recall(now_ms);
        }
        match &mut holds.recalled {
            None => holds.renewed_ms = Some(now_ms),
            Some((_, progress @ Progress::Untold)) => *progress = Progress::Told,
            Some(_) => {}
        }
        holds.recalled.is_none()
    }

    /// The session asks for recalls, and wants to renew these holds.
    pub(super) fn hear_holds(&mut self, session: SessionId, asked: Option<HoldEpoch>) {
        let Some(holds) = self.holds.get_mut(&session) else {
            return;
        };
        holds.asked = asked;
        if let (None, Some((_, progress @ Progress::Told))) = (asked, &mut holds.recalled) {
            *progress = Progress::Stopped;
            self.forgotten += 1;
        }
    }

    #[must_use]
    pub fn epoch_of(&self, session: SessionId) -> Option<HoldEpoch> {
        self.holds.get(&session)?.epoch
    }

    /// Whether the session waits to renew an epoch that is recalled.
    pub(super) fn must_tell_of_recall(&self, session: SessionId) -> bool {
        let holds = self.holds.get(&session);
        holds.is_some_and(|holds| holds.asked.is_some() && holds.asked == holds.epoch && holds.recalled.is_some())
    }

    /// Whether the session may hold inodes of which this leader does not know.
    pub(super) fn has_earlier_holds(&self, session: SessionId) -> bool {
        let holds = self.holds.get(&session);
        holds.is_some_and(|holds| holds.begun.is_none() && holds.renewed_ms.is_some())
    }

    /// Recalls the whole epoch.
    pub fn recall_epoch(&mut self, now_ms: u64, hold: Hold) -> HoldWait {
        let since_ms = self.epoch_mut(hold).map_or(now_ms, |holds| holds.recall(now_ms));
        self.take_or_wait(now_ms, hold, since_ms)
    }

    /// Recalls held inodes that are in the way of an access. To be repeated until the session has
    /// returned them.
    pub fn recall_holds(&mut self, now_ms: u64, hold: Hold, inodes: &[InodeId], access: Access) -> HoldWait {
        let is_listening = self.sessions.get(&hold.session).is_some_and(|holder| holder.joined);
        let Some(holds) = self.epoch_mut(hold) else {
            return HoldWait::Wait { longest_ms: 1 };
        };
        let is_awaited = |it: &PendingRecall| now_ms < it.sent_ms.unwrap_or(it.since_ms) + ABANDONED_MS;
        holds.awaited.retain(|_, it| is_awaited(it));
        let (mut since_ms, mut due) = (now_ms, Vec::new());
        for &inode in inodes {
            let awaited = holds.awaited.entry(inode).or_insert(PendingRecall {
                since_ms: now_ms,
                sent_ms: None,
            });
            since_ms = since_ms.min(awaited.since_ms);
            if is_listening && awaited.sent_ms.is_none_or(|sent_ms| now_ms >= sent_ms + AGAIN_MS) {
                awaited.sent_ms = Some(now_ms);
                due.push(inode);
            }
        }
        if now_ms >= since_ms + RETURN_MS {
            holds.recall(now_ms);
        }
        let since_ms = holds
            .recalled
            .map_or(since_ms, |(recalled_ms, _)| since_ms.min(recalled_ms));
        for inode in due {
            self.send_hold_recall(hold, inode, access);
        }
        for &inode in inodes {
            self.sharing.recalled(now_ms, hold.session, inode, access);
        }
        self.take_or_wait(now_ms, hold, since_ms)
    }

    fn send_hold_recall(&mut self, Hold { session, epoch }: Hold, inode: InodeId, access: Access) {
        let Some(holder) = self.sessions.get_mut(&session) else {
            return;
        };
        // A change that is under way would not recall the new lease.
        let is_busy = self.inodes.get(&inode).is_some_and(InodeLeases::is_changing);
        let keeps_cache = access == Access::Read && !is_busy && self.inodes.len() < super::INODES_MAX;
        if keeps_cache {
            let leases = &mut self.inodes.entry(inode).or_default().leases;
            let had = leases
                .iter()
                .any(|lease| (lease.session, lease.run) == (session, holder.run));
            holder.leases += usize::from(!had);
            leases.retain(|lease| lease.session != session);
            leases.push(Lease {
                session,
                run: holder.run,
                recalled: None,
            });
        }
        holder.recall(
            inode,
            RecallKind::Hold(HoldRecall {
                inode,
                epoch,
                keeps_cache,
            }),
        );
    }

    fn take_or_wait(&mut self, now_ms: u64, hold: Hold, wanted_ms: u64) -> HoldWait {
        let is_silent = self
            .sessions
            .get(&hold.session)
            .is_some_and(|holder| holder.over_ms() <= now_ms);
        let earlier_until_ms = self.earlier_until_ms;
        let Some(holds) = self.epoch_mut(hold) else {
            return HoldWait::Wait { longest_ms: 1 };
        };
        let relied_on_ms = holds.renewed_ms.map_or(0, |renewed_ms| renewed_ms + LEASE_OVER_MS);
        // A mount that is releasing its holds renews them no more, and gets the time to finish.
        let granted_ms = if is_silent { 0 } else { wanted_ms + LEASE_OVER_MS };
        let left_ms = relied_on_ms
            .max(earlier_until_ms)
            .max(granted_ms)
            .saturating_sub(now_ms);
        if left_ms > 0 && !planted::is(Bug::HoldTakenEarly) {
            let longest_ms = left_ms.min(AGAIN_MS);
            return HoldWait::Wait { longest_ms };
        }
        holds.recall(now_ms);
        HoldWait::Take
    }

    /// The session has returned these inodes, or with none, some other replicated right.
    pub fn holds_returned(&mut self, session: SessionId, inodes: &[InodeId]) {
        if let Some(holds) = self.holds.get_mut(&session) {
            for inode in inodes {
                holds.awaited.remove(inode);
            }
        }
        self.forgotten += 1;
    }

    /// Recalls the delegation of a file's locks. Returns when to repeat that.
    pub fn recall_locks(&mut self, session: SessionId, inode: InodeId) -> u64 {
        if let Some(holder) = self.sessions.get_mut(&session).filter(|holder| holder.joined)
            && !holder
                .open
                .iter()
                .any(|it| (it.inode, it.kind) == (inode, RecallKind::Locks))
        {
            holder.recall(inode, RecallKind::Locks);
        }
        AGAIN_MS
    }

    /// To be called before a user gets holds whose permissions depend on these inodes. `false`: it
    /// must not get them.
    pub fn depend_on(&mut self, now_ms: u64, hold: Hold, inodes: BTreeSet<InodeId>) -> bool {
        let is_begun = self.unrecalled(hold).is_some_and(|holds| holds.begun.is_some());
        if !is_begun || self.restrictions.iter().any(|it| it.concerns(&inodes)) {
            return false;
        }
        let Some(holds) = self.epoch_mut(hold) else {
            return false;
        };
        holds.dependencies.extend(inodes);
        if holds.dependencies.len() > DEPENDENCIES_MAX {
            holds.recall(now_ms);
        }
        holds.recalled.is_none()
    }

    /// The user makes these directories below its dependencies. It may return one, and keep holds
    /// below it.
    pub fn depend_on_new(&mut self, now_ms: u64, hold: Hold, directories: BTreeSet<InodeId>) {
        if self
            .unrecalled(hold)
            .is_some_and(|holds| holds.begun == Some(Trust::User))
        {
            self.depend_on(now_ms, hold, directories);
        }
    }

    /// Whether a mount may have made one more link before it learned that the disk is full.
    pub fn admit_link(&mut self, session: SessionId) -> bool {
        self.holds.get_mut(&session).is_some_and(|holds| {
            holds.links_without_room += 1;
            holds.is_writer && holds.links_without_room <= dfs_common::wire::meta::UNREPORTED_MAX
        })
    }

    /// The session moves a directory down. Returns its holds, and their sum of such levels.
    pub fn sink(&mut self, session: SessionId, levels: usize) -> Option<(Hold, usize)> {
        let holds = self.holds.get_mut(&session)?;
        holds.sunk_levels += levels;
        holds.epoch.map(|epoch| (Hold { session, epoch }, holds.sunk_levels))
    }

    /// The user has got a hold in a directory in which it may create files.
    pub fn note_writer(&mut self, hold: Hold) {
        if let Some(holds) = self
            .holds
            .get_mut(&hold.session)
            .filter(|holds| holds.epoch == Some(hold.epoch))
        {
            holds.is_writer = true;
        }
    }

    #[must_use]
    pub fn is_writer(&self, hold: Hold) -> bool {
        self.unrecalled(hold).is_some_and(|holds| holds.is_writer)
    }

    /// Recalls the holds of users that depend on what is about to change, except those of the
    /// session that changes it. No such holds are granted until [`LeaseTable::end_restriction`].
    pub fn begin_restriction(&mut self, now_ms: u64, by: SessionId, restriction: Restriction) -> Vec<Hold> {
        let mut recalled = Vec::new();
        for (&session, holds) in &mut self.holds {
            if let (Some(epoch), Some(Trust::User)) = (holds.epoch, holds.begun)
                && session != by
                && restriction.concerns(&holds.dependencies)
            {
                holds.recall(now_ms);
                recalled.push(Hold { session, epoch });
            }
        }
        self.restrictions.push(restriction);
        recalled
    }

    pub fn end_restriction(&mut self, restriction: &Restriction) {
        if let Some(at) = self.restrictions.iter().position(|it| it == restriction) {
            self.restrictions.swap_remove(at);
        }
    }

    /// Since when the epoch is recalled, if its mount may still make or report changes under it.
    #[must_use]
    pub fn unstopped_since(&self, hold: Hold) -> Option<u64> {
        let holds = self
            .holds
            .get(&hold.session)
            .filter(|holds| holds.epoch == Some(hold.epoch))?;
        let (since_ms, progress) = holds.recalled?;
        (progress != Progress::Stopped && !holds.dependencies.is_empty()).then_some(since_ms)
    }
}
