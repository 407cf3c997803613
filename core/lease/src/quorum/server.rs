//! A mount's run of leases with one of four servers.

use dfs_common::HoldEpoch;
use dfs_common::wire::byzantine::QUORUM;
use dfs_common::wire::lease::{GrantNumber, GrantOrder, LeaseRun, Recalls};

use crate::grant::KEPT;

/// Between two requests that bring nothing, so that no server can keep the mount busy.
const POLL_EVERY_MS: u64 = 50;
/// A server that has dropped out stays out this long, since each time costs the mount its cache.
const OUT_MS: u64 = 5_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stage {
    #[default]
    Idle,
    Polled {
        late_ms: u64,
    },
    /// It has sent recalls that the mount has not got yet.
    Heard,
    /// The mount is carrying them out.
    Delivered,
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Server {
    pub(super) stage: Stage,
    pub(super) run: LeaseRun,
    pub(super) done: u64,
    /// The next request is the first of its run.
    pub(super) is_joining: bool,
    pub(super) is_member: bool,
    pub(super) is_alone: bool,
    pub(super) is_read_only: bool,
    pub(super) renewed_ms: u64,
    pub(super) last_grant: GrantOrder,
    /// What it has said last about an epoch of holds: when it has renewed them, if it has.
    holds: Option<(HoldEpoch, Option<u64>)>,
    poll_ms: u64,
    out_until_ms: u64,
}

impl Server {
    pub(super) fn is_due(&self, now_ms: u64) -> bool {
        self.stage == Stage::Idle && now_ms >= self.poll_ms
    }

    pub(super) fn is_late(&self, now_ms: u64) -> bool {
        self.is_member && matches!(self.stage, Stage::Polled { late_ms } if now_ms >= late_ms)
    }

    pub(super) const fn next_ms(&self) -> Option<u64> {
        match self.stage {
            Stage::Idle => Some(self.poll_ms),
            Stage::Polled { late_ms } => Some(late_ms),
            Stage::Heard | Stage::Delivered => None,
        }
    }

    /// Returns whether it was a member.
    pub(super) const fn leave(&mut self, now_ms: u64) -> bool {
        if self.is_member {
            self.out_until_ms = now_ms + OUT_MS;
        }
        std::mem::replace(&mut self.is_member, false)
    }

    pub(super) const fn fail(&mut self, now_ms: u64) {
        (self.stage, self.poll_ms, self.holds) = (Stage::Idle, now_ms + POLL_EVERY_MS, None);
    }

    pub(super) const fn begin_run(&mut self, now_ms: u64, recalls: &Recalls) {
        let pause_ms = if self.is_joining { POLL_EVERY_MS } else { 0 };
        (self.stage, self.poll_ms) = (Stage::Idle, now_ms + pause_ms);
        (self.run, self.done, self.is_joining) = (recalls.run, recalls.number, true);
    }

    /// `members` is how many the mount has at present.
    pub(super) fn renew(
        &mut self,
        now_ms: u64,
        (sent_ms, holds): (u64, Option<HoldEpoch>),
        recalls: &Recalls,
        members: usize,
    ) {
        if std::mem::take(&mut self.is_joining) && recalls.kept {
            self.note_grant(KEPT);
        }
        let is_empty = recalls.inodes.is_empty()
            && recalls.write_leases.is_empty()
            && recalls.callbacks.is_empty()
            && recalls.holds.is_empty()
            && recalls.locks.is_empty();
        (self.stage, self.poll_ms) = if is_empty {
            (Stage::Idle, sent_ms + POLL_EVERY_MS)
        } else {
            (Stage::Heard, now_ms)
        };
        (self.done, self.renewed_ms) = (recalls.number, sent_ms);
        (self.is_alone, self.is_read_only) = (recalls.alone, recalls.is_read_only);
        self.holds = holds.map(|epoch| (epoch, recalls.renews_holds.then_some(sent_ms)));
        self.is_member |= members < QUORUM || now_ms >= self.out_until_ms;
    }

    pub(super) fn note_grant(&mut self, number: GrantNumber) {
        self.last_grant = self.last_grant.max(GrantOrder {
            term: self.run.term,
            number,
        });
    }

    /// `None`: it has not answered about this epoch. `Some(None)`: it has recalled it.
    #[expect(clippy::option_option, reason = "callers count both kinds")]
    pub(super) fn renewal_of(&self, epoch: HoldEpoch) -> Option<Option<u64>> {
        self.holds
            .filter(|&(of, _)| of == epoch)
            .map(|(_, renewed_ms)| renewed_ms)
    }

    pub(super) fn deliver(&mut self) {
        if self.stage == Stage::Heard {
            self.stage = Stage::Delivered;
        }
    }

    pub(super) fn confirm(&mut self) {
        if self.stage == Stage::Delivered {
            self.stage = Stage::Idle;
        }
    }
}
