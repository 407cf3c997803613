//! Write leases: a session that has one on a file may buffer writes to it, and knows where it ends.
//!
//! At most one session has a write lease on a file, and nobody else has a lease on it then. The
//! holder returns it with a message of its own, after it has written back what it has buffered.

use dfs_common::planted::{self, Bug};
use dfs_common::wire::lease::{LEASE_MS, RecallQuestion, WriteLeaseRequest};
use dfs_common::wire::meta::SESSION_LEASE_MS;
use dfs_common::{InodeId, SessionId};

use crate::grant::{KEPT, ToWrite};

use super::{Access, Claim, INODES_MAX, LeaseTable, ON_THEIR_WAY_MS, RecallState, Trust, Writer};

impl LeaseTable {
    /// The inodes to which other sessions may have buffered writes.
    pub fn written_by_others(&self, than: SessionId, inodes: impl IntoIterator<Item = InodeId>) -> Vec<InodeId> {
        let is_unheard = self.unheard.iter().any(|&session| session != than);
        let is_written = |inode: &InodeId| {
            let writer = self.inodes.get(inode).and_then(|leased| leased.writer);
            is_unheard || writer.is_some_and(|writer| writer.session != than)
        };
        let written = inodes.into_iter().filter(is_written);
        written.filter(|_| !planted::is(Bug::ReadPassesWriter)).collect()
    }

    /// Recalls the room in a full volume: allowances, and removed files that wait for reports.
    /// Nobody waits for the mounts' confirmations. Returns whether they are asked.
    pub fn recall_room(&mut self, now_ms: u64, volume: dfs_common::VolumeId) -> bool {
        if !self.room.admit(now_ms, volume, self.sessions.len() as u64) {
            return false;
        }
        for holder in self.sessions.values_mut() {
            if holder.joined && now_ms < holder.over_ms() {
                holder.recall(
                    dfs_common::wire::lease::recall_of_room(volume),
                    super::holder::RecallKind::Cache,
                );
            }
        }
        true
    }

    /// The files to which the mounts of users may have buffered writes.
    pub fn written_by_users(&mut self) -> Vec<InodeId> {
        let mut found = Vec::new();
        self.written.retain(|&inode| {
            let writer = self.inodes.get(&inode).and_then(|leased| leased.writer);
            let trust = |writer: Writer| self.holds.get(&writer.session)?.begun;
            found.extend(writer.filter(|&it| trust(it) != Some(Trust::Host)).map(|_| inode));
            writer.is_some()
        });
        found
    }

    /// Whether this request belongs to the session's present run.
    pub fn is_current(&self, request: &WriteLeaseRequest) -> bool {
        let holder = self.sessions.get(&request.session);
        holder.is_some_and(|holder| {
            let is_on = holder.joined && !holder.is_full;
            is_on && (request.run.term, request.run.number) == (self.term, holder.run)
        })
    }

    /// Grants the write leases that a claim asks for, once it need not wait for others.
    pub fn grant_to_write(&mut self, now_ms: u64, claim: &Claim, request: &WriteLeaseRequest) -> ToWrite {
        while let Some(session) = self.unkept.pop_first() {
            self.lapse(now_ms, session);
        }
        self.lapsed.retain(|_, until_ms| now_ms < *until_ms);
        let has_lapsed = self.lapsed.keys().any(|&session| session != claim.by);
        let is_current = self.is_current(request);
        let Some(holder) = self.sessions.get(&claim.by) else {
            return ToWrite::Refused;
        };
        if claim.access != Access::Write || !is_current || now_ms >= holder.answered_ms + LEASE_MS {
            return ToWrite::Refused;
        }
        // A session that asks for a lease that it already has did not get the answer. It is granted
        // again even if others wait for it: the new grant is recalled at once.
        let is_used = |inode| {
            self.inodes.get(inode).is_some_and(|leased| {
                let is_own = leased.writer.is_some_and(|writer| writer.session == claim.by);
                let is_earlier = |&(number, by): &(u64, SessionId)| number < claim.number && by != claim.by;
                !is_own && (leased.reads + leased.changes > 0 || leased.write_requests.iter().any(is_earlier))
            })
        };
        if claim.inodes.iter().any(is_used) {
            return ToWrite::Later;
        }
        if self.written.len() > 2 * INODES_MAX {
            self.written.retain(|inode| self.inodes.contains_key(inode));
        }
        self.written.extend(&claim.inodes);
        self.last_grant.0 += 1;
        let writer = Writer {
            session: claim.by,
            run: holder.run,
            grant: self.last_grant,
            recall: RecallState::No,
            since_ms: None,
        };
        let mut after_silence = false;
        for &inode in &claim.inodes {
            let leased = self.inodes.entry(inode).or_default();
            leased.drop_over(&self.sessions);
            after_silence |= leased.unfenced_until_ms > now_ms || (has_lapsed && !self.fenced.contains(&inode));
            let before = leased.writer.replace(writer);
            let had = before.is_some_and(|before| (before.session, before.run) == (writer.session, writer.run));
            if let Some(holder) = self.sessions.get_mut(&claim.by) {
                holder.leases += usize::from(!had);
            }
        }
        self.forgotten += 1;
        ToWrite::Granted {
            number: self.last_grant,
            after_silence,
        }
    }

    /// Notes that this session has lost its leases without returning them.
    pub fn lapse(&mut self, now_ms: u64, session: SessionId) {
        let until_ms = now_ms + SESSION_LEASE_MS + ON_THEIR_WAY_MS;
        self.lapsed.insert(session, until_ms);
        self.fenced.clear();
    }

    /// A session that ends in silence, or without following a recall, may have left data beyond the
    /// end of its files. The next writer removes that with its new truncation epoch, instead of
    /// waiting for a commit of it.
    pub(super) fn leave_unfenced(&mut self, now_ms: u64, session: SessionId) {
        if self.unheard.contains(&session) {
            return self.lapse(now_ms, session);
        }
        let Some(holder) = self.sessions.get(&session) else {
            return;
        };
        let is_silent = holder.over_ms() <= now_ms;
        let has_failed = |writer: Writer| writer.session == session && (is_silent || writer.since_ms.is_some());
        for inode in &self.written {
            if let Some(leased) = self.inodes.get_mut(inode)
                && leased.writer.is_some_and(has_failed)
            {
                leased.unfenced_until_ms = now_ms + ON_THEIR_WAY_MS;
            }
        }
    }

    /// The session has written back what it had buffered of these files.
    pub fn returned(&mut self, request: &WriteLeaseRequest) {
        if request.run.term != self.term {
            return;
        }
        for &(inode, grant) in &request.returned {
            let Some(leased) = self.inodes.get_mut(&inode) else {
                continue;
            };
            let returned = (request.session, request.run.number, grant);
            let is_returned = |writer: &mut Writer| (writer.session, writer.run, writer.grant) == returned;
            if leased.writer.take_if(is_returned).is_some() {
                self.written.remove(&inode);
                self.forgotten += 1;
                // Whoever had the lease has begun a new truncation epoch.
                leased.unfenced_until_ms = 0;
                if !self.lapsed.is_empty() && self.fenced.len() < INODES_MAX {
                    self.fenced.insert(inode);
                }
                if let Some(holder) = self.sessions.get_mut(&request.session) {
                    holder.leases = holder.leases.saturating_sub(1);
                }
                if leased.is_idle(0) {
                    self.inodes.remove(&inode);
                }
            }
        }
    }

    /// A session that begins this run wants to keep write leases that it had in the run `before`,
    /// or under an earlier leader, whose leases still keep everybody else away.
    pub(super) fn keep_write_leases(&mut self, question: &RecallQuestion, before: Option<u64>) {
        let is_later = |rival: &SessionId| {
            let holder = self.sessions.get(rival);
            holder.is_some_and(|holder| holder.last_grant >= question.last_grant)
        };
        let writer_of = |inode| Some(self.inodes.get(inode)?.writer?.session);
        if before.is_none()
            && question
                .writing
                .iter()
                .filter_map(writer_of)
                .any(|rival| is_later(&rival))
        {
            // It had lost its leases under the last leader, and may have writes on their way.
            self.unkept.insert(question.session);
            return;
        }
        let Some(holder) = self.sessions.get_mut(&question.session) else {
            return;
        };
        let had = |inode| {
            let writer = self.inodes.get(inode).and_then(|leased| leased.writer);
            let writer = writer.map(|writer| (writer.session, writer.run));
            before.is_none_or(|run| writer == Some((question.session, run)))
        };
        if !question.writing.iter().all(had) || self.inodes.len() + question.writing.len() > INODES_MAX {
            return;
        }
        self.written.extend(&question.writing);
        holder.kept = true;
        holder.last_grant = question.last_grant;
        holder.leases += question.writing.len();
        let writer = Writer {
            session: question.session,
            run: holder.run,
            grant: KEPT,
            recall: RecallState::No,
            since_ms: None,
        };
        for &inode in &question.writing {
            let earlier = self.inodes.entry(inode).or_default().writer.replace(writer);
            // A rival that was heard first has let its leases expire. So it does not rely on this
            // one, and asks for it again before it extends the file.
            if let Some(rival) = earlier.filter(|earlier| earlier.session != question.session)
                && let Some(holder) = self.sessions.get_mut(&rival.session)
            {
                holder.leases = holder.leases.saturating_sub(1);
                self.unkept.insert(rival.session);
            }
        }
    }
}
