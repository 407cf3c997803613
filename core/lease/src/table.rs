//! The leader's table: which session may cache what, and which changes wait for it.
//!
//! A change goes through three steps: [`LeaseTable::begin`] recalls the leases that other sessions
//! have on the inodes that it affects; [`LeaseTable::wait`] says for how long it must not be
//! applied yet; [`LeaseTable::end`] follows when it was applied or given up. In between, nobody is
//! granted a lease on these inodes. Reads of files that other sessions write to take the same
//! steps, and so do requests for write leases (see `write`).

mod callbacks;
pub(crate) mod capabilities;
mod epoch;
mod holder;
mod holds;
mod leased;
mod pause;
mod programs;
mod room;
mod users;
mod write;
mod writers;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dfs_common::planted::{self, Bug};
use dfs_common::wire::callback::Callback;
use dfs_common::wire::lease::{
    Grant, GrantNumber, LEASE_MS, LEASE_OVER_MS, LeaseRun, RecallQuestion, Recalls, WriteRecall,
};
use dfs_common::wire::meta::{Run, SESSION_LEASE_MS};
use dfs_common::{InodeId, SessionId, SnapshotSlot, VolumeId};
use writers::Pauses;

use crate::access::Access;
use crate::grant::KEPT;
use crate::sequence::{EventLog, Stamp};
use crate::sharing::Sharing;

use epoch::Holds;
pub use epoch::{HoldWait, Restriction, Trust};
use holder::{Holder, Recall, RecallKind, SESSION_LEASES_MAX, first_run};
use leased::{InodeLeases, Lease, RecallState, Writer};
pub use writers::PauseWait;

/// Maximum number of inodes in the table, at some 110 bytes each. When it is full, the session with
/// the most leases has to start a new run.
const INODES_MAX: usize = 1 << 19;

/// Interval between two searches of a full table for leases that are over.
const SWEEP_EVERY_MS: u64 = 1_000;

/// Maximum number of recalls in one answer.
const RECALLS_TOGETHER: usize = 4_096;

/// Maximum number of exceptions in one grant. An answer with more of them is not cached at all.
const EXCEPT_MAX: usize = 64;

/// An inode that several sessions use is not leased for this long after a change that had to recall
/// leases. Otherwise a writer would wait for its readers again and again.
const COOLING_MS: u64 = 500;

/// A write lease that is not returned is recalled again after this time.
const RECALL_AGAIN_MS: u64 = 2_000;

/// A write lease that has not been returned this long after its recall is overdue. A mount that
/// cannot write back what it has buffered gives up sooner, and returns the lease.
const OVERDUE_MS: u64 = 60_000;

/// Once a mount can reach the cluster again, it sends its pending writes within this time, or gives
/// them up.
const ON_THEIR_WAY_MS: u64 = 35_000;

/// Maximum number of inodes that are not leased because of [`COOLING_MS`]. With more, the oldest
/// are leased again early.
const COOLING_MAX: usize = 4_096;

impl Access {
    fn waits_for(self, writer: &Writer, by: SessionId) -> bool {
        writer.session != by && self != Self::Measure
    }
}

/// An access that has begun. Pass it to [`LeaseTable::end`].
#[derive(Debug)]
#[must_use]
pub struct Claim {
    term: u64,
    /// Requests for write leases are granted in this order.
    number: u64,
    by: SessionId,
    access: Access,
    inodes: Vec<InodeId>,
    since: Stamp,
    /// Another session had a lease on one of the inodes, or may have one from an earlier term.
    disturbs: bool,
}

impl Claim {
    #[must_use]
    pub const fn disturbs(&self) -> bool {
        self.disturbs
    }

    /// The claim is void in any other term.
    #[must_use]
    pub const fn term(&self) -> u64 {
        self.term
    }
}

/// The moment before a read, for the grant that follows it.
#[derive(Clone, Copy, Debug)]
pub struct ReadMark {
    term: u64,
    mark: Stamp,
}

/// What an access has to wait for.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Wait {
    /// The longest that it still has to wait; less if sessions confirm. `None`: it may take place
    /// now.
    pub longest_ms: Option<u64>,
    /// Sessions that did not confirm a recall before their leases were over.
    pub silent: Vec<SessionId>,
    /// Sessions that answer, but do not return a write lease in time.
    pub overdue: Vec<SessionId>,
    /// Other sessions have something new to return.
    pub recalls: bool,
}

/// See the module.
#[derive(Debug)]
pub struct LeaseTable {
    term: u64,
    /// From then on, no lease of an earlier term counts.
    earlier_until_ms: u64,
    /// Sessions that may still rely on leases of an earlier term.
    unheard: BTreeSet<SessionId>,
    sessions: BTreeMap<SessionId, Holder>,
    inodes: BTreeMap<InodeId, InodeLeases>,
    changes: EventLog<InodeId>,
    cooling: VecDeque<(u64, InodeId)>,
    sharing: Sharing,
    holds: BTreeMap<SessionId, Holds>,
    /// Changes under way that may take permissions from users.
    restrictions: Vec<Restriction>,
    programs: BTreeMap<InodeId, BTreeMap<SessionId, Run>>,
    /// The keys of `programs` that have each session.
    programs_of: BTreeMap<SessionId, BTreeSet<InodeId>>,
    /// Number of the last claim.
    claims: u64,
    swept_ms: u64,
    /// Rises when a change that waits may go on.
    forgotten: u64,
    /// Sessions that lost leases of an earlier term or a hold without returning them, and until
    /// when they may still have writes on their way. Nobody knows to which files.
    lapsed: BTreeMap<SessionId, u64>,
    /// Sessions that could not keep their write leases from an earlier term. They lapse with the
    /// next grant.
    unkept: BTreeSet<SessionId>,
    /// Files that got a new truncation epoch after the last session had lapsed.
    fenced: BTreeSet<InodeId>,
    /// The last grant of write leases.
    last_grant: GrantNumber,
    /// The volumes of the files that each session was told about.
    volumes: BTreeMap<SessionId, BTreeSet<VolumeId>>,
    pauses: Pauses,
    room: room::RoomRecalls,
    /// All files with a write lease, and some whose lease has ended without a return.
    written: BTreeSet<InodeId>,
}

impl LeaseTable {
    /// `live`: all sessions that an earlier leader may have granted leases to.
    #[must_use]
    pub fn new(term: u64, now_ms: u64, live: impl IntoIterator<Item = SessionId>) -> Self {
        let live: BTreeSet<SessionId> = live.into_iter().collect();
        Self {
            term,
            pauses: Pauses::new(live.clone()),
            earlier_until_ms: now_ms + LEASE_OVER_MS,
            unheard: live
                .into_iter()
                .filter(|_| !planted::is(Bug::NewLeaderHurries))
                .collect(),
            sessions: BTreeMap::new(),
            inodes: BTreeMap::new(),
            changes: EventLog::default(),
            cooling: VecDeque::new(),
            sharing: Sharing::default(),
            holds: BTreeMap::new(),
            restrictions: Vec::new(),
            programs: BTreeMap::new(),
            programs_of: BTreeMap::new(),
            claims: 0,
            swept_ms: 0,
            forgotten: 0,
            lapsed: BTreeMap::new(),
            unkept: BTreeSet::new(),
            fenced: BTreeSet::new(),
            last_grant: KEPT,
            volumes: BTreeMap::new(),
            room: room::RoomRecalls::default(),
            written: BTreeSet::new(),
        }
    }

    #[must_use]
    pub const fn term(&self) -> u64 {
        self.term
    }

    /// Rises when a change that waits may go on.
    #[must_use]
    pub const fn forgotten(&self) -> u64 {
        self.forgotten
    }

    /// Processes the recalls that a session confirms. `false`: it has to start another run first.
    pub fn hear(&mut self, question: &RecallQuestion) -> bool {
        let session = question.session;
        self.hear_holds(session, question.holds);
        let holder = self.sessions.entry(session).or_insert_with(|| Holder::new(session));
        if question.run.term != self.term || question.run.number != holder.wanted_run() {
            return false;
        }
        let was_full = holder.is_full;
        if was_full {
            holder.reset();
        }
        if !holder.joined {
            holder.joined = true;
            // Otherwise others may have used these files since.
            let before = was_full.then_some(question.run.number - 1);
            let may_keep = self.unheard.remove(&question.session) || was_full;
            self.forgotten += 1;
            if may_keep {
                self.keep_write_leases(question, before);
            }
            return true;
        }
        while let Some(&Recall {
            number, inode, kind, ..
        }) = holder.open.front()
            && number <= question.done
        {
            holder.open.pop_front();
            if kind != RecallKind::Cache {
                continue;
            }
            self.forgotten += 1;
            if let Some(leased) = self.inodes.get_mut(&inode) {
                let before = leased.leases.len();
                leased
                    .leases
                    .retain(|lease| (lease.session, lease.recalled) != (question.session, Some(number)));
                // A late question of a session that has ended begins to count again.
                holder.leases = holder.leases.saturating_sub(before - leased.leases.len());
            }
        }
        true
    }

    /// Makes the session begin another run, with an empty cache.
    pub fn renew(&mut self, session: SessionId) {
        if let Some(holder) = self.sessions.get_mut(&session) {
            holder.is_full |= holder.joined;
        }
    }

    /// Drops the leases that the session may have from an earlier leader.
    pub fn forget_earlier(&mut self, session: SessionId) {
        self.unheard.remove(&session);
    }

    /// Whether there is something to tell this session.
    #[must_use]
    pub fn has_recalls(&self, session: SessionId) -> bool {
        self.sessions
            .get(&session)
            .is_none_or(|holder| !holder.joined || holder.is_full || !holder.open.is_empty())
            || self.must_tell_of_recall(session)
            || self.must_tell_of_pause(session)
    }

    /// The answer to a request for recalls. It renews the session's leases.
    pub fn answer(&mut self, now_ms: u64, session: SessionId) -> Recalls {
        let term = self.term;
        let alone = self.is_alone(session);
        let pause = self.tell_of_pause(session);
        let Some(holder) = self.sessions.get_mut(&session) else {
            return Recalls {
                run: LeaseRun {
                    term,
                    number: first_run(session),
                },
                alone,
                pause,
                ..Recalls::default()
            };
        };
        let oldest = holder.open.front().and_then(|recall| recall.sent_ms);
        holder.is_full |= oldest.is_some_and(|sent_ms| now_ms >= sent_ms + LEASE_OVER_MS);
        // A session that is to drop everything and does not is as good as silent.
        if !(holder.joined && holder.is_full) {
            holder.answered_ms = now_ms;
            if let Some(until_ms) = self.lapsed.get_mut(&session).filter(|_| holder.joined) {
                *until_ms = (*until_ms).min(now_ms + ON_THEIR_WAY_MS);
            }
        }
        for recall in holder.open.iter_mut().take(RECALLS_TOGETHER) {
            recall.sent_ms = recall.sent_ms.or(Some(now_ms));
        }
        let mut answer = Recalls {
            run: LeaseRun {
                term,
                number: holder.wanted_run(),
            },
            number: holder.recalls,
            kept: holder.kept,
            alone,
            pause,
            ..Recalls::default()
        };
        for &Recall {
            number, inode, kind, ..
        } in holder.open.iter().take(RECALLS_TOGETHER)
        {
            answer.number = number;
            match kind {
                RecallKind::Cache => answer.inodes.push(inode),
                RecallKind::Write(recall) => answer.write_leases.push(recall),
                RecallKind::Hold(recall) => answer.holds.push(recall),
                RecallKind::Locks => answer.locks.push(inode),
                RecallKind::Callback(kind) => answer.callbacks.push(Callback { number, inode, kind }),
            }
        }
        answer
    }

    /// To be called before state is read, for [`LeaseTable::grant`].
    #[must_use]
    pub fn reading(&self) -> ReadMark {
        ReadMark {
            term: self.term,
            mark: self.changes.now(),
        }
    }

    /// Leases a session the inodes that an answer describes, which was read after `since`.
    pub fn grant(
        &mut self,
        now_ms: u64,
        session: SessionId,
        since: ReadMark,
        inodes: impl IntoIterator<Item = InodeId>,
    ) -> Option<Grant> {
        if since.term != self.term || !self.has_room(now_ms) {
            return None;
        }
        let holder = self.sessions.get_mut(&session)?;
        holder.is_full |= holder.joined && holder.leases >= SESSION_LEASES_MAX;
        if !holder.joined || holder.is_full || now_ms >= holder.answered_ms + LEASE_MS {
            return None;
        }
        let mut except = Vec::new();
        for inode in inodes {
            self.sharing.read(now_ms, session, inode);
            let leased = self.inodes.entry(inode).or_default();
            let is_busy = (leased.is_changing() && !planted::is(Bug::GrantDuringChange))
                || leased.writer.is_some_and(|writer| writer.session != session)
                || leased.cooling_until_ms > now_ms
// No change recalls the list of snapshots.
|| inode.snapshot() == Some(SnapshotSlot::LIST)
                || self.changes.has_since(since.mark, &inode);
            if is_busy {
                if leased.is_idle(now_ms) {
                    self.inodes.remove(&inode);
                }
                if except.len() == EXCEPT_MAX {
                    return None;
                }
                except.push(inode);
                continue;
            }
            let run = holder.run;
            let lease = Lease {
                session,
                run,
                recalled: None,
            };
            if let Some(earlier) = leased.leases.iter_mut().find(|lease| lease.session == session) {
                holder.leases += usize::from(earlier.run != run);
                *earlier = lease;
            } else {
                holder.leases += 1;
                leased.leases.reserve_exact(1);
                leased.leases.push(lease);
            }
        }
        Some(Grant {
            run: LeaseRun {
                term: self.term,
                number: holder.run,
            },
            except,
        })
    }

    /// Whether another inode fits. If not, looks for leases that are over, and has the session with
    /// the most leases drop them.
    fn has_room(&mut self, now_ms: u64) -> bool {
        if self.inodes.len() < INODES_MAX {
            return true;
        }
        if now_ms >= self.swept_ms + SWEEP_EVERY_MS {
            self.swept_ms = now_ms;
            let sessions = &self.sessions;
            self.inodes.retain(|_, leased| {
                leased.drop_over(sessions);
                !leased.is_idle(now_ms)
            });
        }
        if self.inodes.len() < INODES_MAX {
            return true;
        }
        if let Some(most) = self.sessions.values_mut().max_by_key(|holder| holder.leases) {
            most.is_full |= most.joined;
        }
        false
    }

    /// Begins an access to these inodes: recalls the leases of other sessions that are in its way.
    pub fn begin(
        &mut self,
        now_ms: u64,
        by: SessionId,
        access: Access,
        inodes: impl IntoIterator<Item = InodeId>,
    ) -> Claim {
        let inodes: BTreeSet<InodeId> = inodes.into_iter().collect();
        let mut disturbs = self.unheard.iter().any(|&session| session != by);
        self.claims += 1;
        for &inode in &inodes {
            self.inodes.entry(inode).or_default().begin(access, (self.claims, by));
            disturbs |= self.recall(now_ms, by, access, inode);
            if access != Access::Read {
                self.sharing.changed(now_ms, by, inode);
            }
        }
        Claim {
            term: self.term,
            number: self.claims,
            by,
            access,
            inodes: inodes.into_iter().collect(),
            since: self.changes.now(),
            disturbs,
        }
    }

    /// Recalls what other sessions have that is in the way of this access. Returns whether they
    /// have anything.
    fn recall(&mut self, now_ms: u64, by: SessionId, access: Access, inode: InodeId) -> bool {
        let Some(leased) = self.inodes.get_mut(&inode) else {
            return false;
        };
        leased.drop_over(&self.sessions);
        let mut any = false;
        let others = leased.leases.iter_mut().filter(|lease| lease.session != by);
        for lease in others.filter(|_| access != Access::Read) {
            any = true;
            if let Some(holder) = self.sessions.get_mut(&lease.session) {
                lease.recalled = lease.recalled.or_else(|| Some(holder.recall(inode, RecallKind::Cache)));
            }
        }
        if any {
            self.sharing.watch(now_ms, by, inode);
        }
        if let Some(writer) = leased.writer.as_mut().filter(|writer| access.waits_for(writer, by)) {
            any = true;
            if writer.recall.is_due(now_ms)
                && let Some(holder) = self.sessions.get_mut(&writer.session)
            {
                writer.recall = RecallState::Until(now_ms + RECALL_AGAIN_MS);
                writer.since_ms = writer.since_ms.or(Some(now_ms));
                let recall = WriteRecall {
                    inode,
                    grant: writer.grant,
                    to_write: access == Access::Write,
                };
                holder.recall(inode, RecallKind::Write(recall));
            }
        }
        any
    }

    /// Whether other sessions may still answer from their caches about what this change affects, or
    /// have buffered writes of what this read is about.
    pub fn wait(&mut self, now_ms: u64, claim: &Claim) -> Wait {
        let mut wait = Wait::default();
        if claim.inodes.is_empty() {
            return wait;
        }
        if now_ms >= self.earlier_until_ms {
            while let Some(session) = self.unheard.pop_first() {
                self.lapse(now_ms, session);
            }
        } else if self.unheard.iter().any(|&session| session != claim.by) {
            wait.longest_ms = Some(self.earlier_until_ms - now_ms);
        }
        for &inode in &claim.inodes {
            let Some(leased) = self.inodes.get(&inode) else {
                continue;
            };
            let is_in_way = |writer: &Writer| claim.access.waits_for(writer, claim.by);
            // Of several sessions that ask for a write lease, one gets it first.
            let is_due = leased
                .writer
                .is_some_and(|writer| is_in_way(&writer) && writer.recall.is_due(now_ms));
            wait.recalls |= is_due && self.recall(now_ms, claim.by, claim.access, inode);
            let Some(leased) = self.inodes.get_mut(&inode) else {
                continue;
            };
            if let Some(writer) = leased.writer.as_mut().filter(|writer| is_in_way(writer))
                && writer.since_ms.is_some_and(|since_ms| now_ms >= since_ms + OVERDUE_MS)
            {
                writer.since_ms = Some(now_ms);
                wait.overdue.push(writer.session);
            }
            let leases = leased.leases.iter().filter(|_| claim.access != Access::Read);
            let leases = leases.filter(|_| !planted::is(Bug::RecallUnwaited));
            let leases = leases.map(|lease| (lease.session, lease.run));
            let writer = leased
                .writer
                .filter(is_in_way)
                .map(|writer| (writer.session, writer.run));
            let writer = writer.filter(|_| claim.access != Access::Write || !planted::is(Bug::TwoWriters));
            for (session, run) in leases.chain(writer).filter(|&(session, _)| session != claim.by) {
                let Some(holder) = self.sessions.get(&session).filter(|holder| holder.run == run) else {
                    continue;
                };
                match holder.over_ms().saturating_sub(now_ms) {
                    0 if wait.silent.contains(&session) => {}
                    0 => wait.silent.push(session),
                    left_ms => wait.longest_ms = wait.longest_ms.max(Some(left_ms)),
                }
            }
        }
        for &session in &wait.silent {
            self.expire(now_ms, session);
        }
        wait
    }

    /// Ends the run of a session whose leases are over, so that it learns what it has missed.
    fn expire(&mut self, now_ms: u64, session: SessionId) {
        if let Some(holder) = self.sessions.get_mut(&session) {
            holder.silent = Some((holder.run, now_ms + SESSION_LEASE_MS + ON_THEIR_WAY_MS));
            holder.reset();
            self.forgotten += 1;
        }
    }

    /// The access has taken place, or was given up. Returns the moment for the grant with its
    /// answer. `None`: others have changed some of these inodes meanwhile, or are changing them, so
    /// the answer may be out of date already.
    pub fn end(&mut self, now_ms: u64, claim: &Claim) -> Option<ReadMark> {
        if claim.term != self.term {
            return None;
        }
        let changes = claim.access != Access::Read;
        let mut is_alone = true;
        for &inode in &claim.inodes {
            is_alone &= !self.changes.has_since(claim.since, &inode);
            let leased = self.inodes.entry(inode).or_default();
            is_alone &= leased.changes == 1;
            leased.end(claim.access, claim.number);
            self.forgotten += u64::from(!leased.write_requests.is_empty());
            if claim.disturbs && changes {
                leased.cooling_until_ms = now_ms + COOLING_MS;
                self.cooling.push_back((leased.cooling_until_ms, inode));
            } else if leased.is_idle(now_ms) {
                self.inodes.remove(&inode);
            }
        }
        if changes {
            self.changes.record(claim.inodes.iter().copied());
        }
        while let Some(&(until_ms, inode)) = self.cooling.front()
            && (until_ms <= now_ms || self.cooling.len() > COOLING_MAX)
        {
            self.cooling.pop_front();
            if let Some(leased) = self.inodes.get_mut(&inode)
                && leased.cooling_until_ms == until_ms
            {
                leased.cooling_until_ms = 0;
                if leased.is_idle(now_ms) {
                    self.inodes.remove(&inode);
                }
            }
        }
        is_alone.then(|| self.reading())
    }

    /// The sessions that may stand in the way of others until [`Self::ended`]. Some come twice.
    pub fn known_sessions(&self) -> impl Iterator<Item = SessionId> {
        let writers = self.pauses.earlier.iter().chain(self.pauses.written.keys());
        let holders = self.sessions.keys().chain(self.holds.keys()).chain(self.volumes.keys());
        let runners = self.programs_of.keys();
        holders.chain(writers).chain(runners).copied()
    }

    /// The session has ended, after it stopped relying on its leases.
    pub fn ended(&mut self, now_ms: u64, session: SessionId) {
        self.leave_unfenced(now_ms, session);
        self.sessions.remove(&session);
        self.volumes.remove(&session);
        self.pauses.forget(session);
        self.holds.remove(&session);
        self.end_programs(session);
        self.unheard.remove(&session);
        self.forgotten += 1;
    }
}

impl InodeLeases {
    /// Drops the leases of runs that are over.
    fn drop_over(&mut self, sessions: &BTreeMap<SessionId, Holder>) {
        let is_current = |session, run| sessions.get(&session).is_some_and(|holder| holder.run == run);
        self.leases.retain(|lease| is_current(lease.session, lease.run));
        let over = self.writer.take_if(|writer| !is_current(writer.session, writer.run));
        if let Some(writer) = over
            && let Some((run, until_ms)) = sessions.get(&writer.session).and_then(|holder| holder.silent)
            && writer.run <= run
        {
            self.unfenced_until_ms = until_ms;
        }
    }
}
