//! A mount's rights in Byzantine mode, where each of four servers keeps its own table.
//!
//! [`LeaseQuorum`] has a run of leases with each server, and shows the mount a single one. The
//! *members* are the servers that renew theirs in time.
//!
//! Invariant: a right counts only if three members have granted it, and only while all members
//! renew it. When one drops out, the mount begins another run. A change needs three servers too, so
//! an honest one has both granted the right and recalled it.

mod pause;
mod server;
mod written;

use std::collections::VecDeque;

use dfs_common::wire::byzantine::{MEMBERS, QUORUM, WITNESSES};
use dfs_common::wire::callback::{Callback, CallbackDone, CallbackKind};
use dfs_common::wire::lease::{
    Grant, GrantNumber, HoldRecall, LeaseRun, RecallQuestion, Recalls, WriteGrant, WriteLeaseRequest,
};
use dfs_common::wire::meta::MetaRequest;
use dfs_common::wire::snapshots::Paused;
use dfs_common::{InodeId, SessionId};

use self::pause::Pauses;
use self::server::{Server, Stage};
pub use self::written::WriteAttempt;
use self::written::WriteGrants;

/// A member that answers this much later than it should is dropped, before the leases expire.
const LATE_MS: u64 = 200;
/// Callbacks that are remembered until the mount answers them.
const CALLBACKS_MAX: usize = 4_096;

/// When the requests were sent by which three servers have renewed the mount's rights.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Renewal {
    pub leases_ms: Option<u64>,
    pub holds_ms: Option<u64>,
}

/// A request for recalls to one server.
#[derive(Clone, Debug)]
pub struct Poll {
    pub server: usize,
    pub question: RecallQuestion,
    sent_ms: u64,
}

/// A callback of one server, and the number by which the mount knows it.
#[derive(Clone, Copy, Debug)]
struct ServerCallback {
    number: u64,
    server: usize,
    term: u64,
    callback: Callback,
}

/// See the module. Servers are named by their position in the group.
#[derive(Debug, Default)]
pub struct LeaseQuorum {
    /// The mount's last question.
    asked: Option<RecallQuestion>,
    run: LeaseRun,
    /// The mount has not learned yet which write leases go on in this run.
    is_joining: bool,
    /// The number of the last answer to the mount, and whether the mount has carried it out.
    answered: u64,
    is_confirmed: bool,
    has_news: bool,
    recalls: Recalls,
    servers: [Server; MEMBERS],
    written: WriteGrants,
    pauses: Pauses,
    called: VecDeque<ServerCallback>,
    callbacks: u64,
}

impl LeaseQuorum {
    fn session(&self) -> SessionId {
        self.asked.as_ref().map_or(SessionId::SYSTEM, |asked| asked.session)
    }

    fn members(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(|server| server.is_member)
    }

    /// A server that answers.
    #[must_use]
    pub fn any_member(&self) -> Option<usize> {
        self.servers.iter().position(|server| server.is_member)
    }

    fn begin_run(&mut self) {
        self.run = LeaseRun {
            term: 1,
            number: self.run.number + 1,
        };
        (self.is_joining, self.is_confirmed) = (true, false);
        self.written.begin_run();
    }

    /// Takes the mount's question, which confirms the last answer.
    pub fn ask(&mut self, question: &RecallQuestion) {
        let is_new_session = question.session != self.session();
        if is_new_session {
            *self = Self {
                run: self.run,
                callbacks: self.callbacks,
                written: self.written.emptied(),
                ..Self::default()
            };
        }
        let is_behind = question.run < self.run && self.is_joining;
        self.asked = Some(question.clone());
        if !is_new_session && (question.run, question.done) == (self.run, self.answered) {
            self.is_confirmed = true;
            self.servers.iter_mut().for_each(Server::confirm);
        } else if !is_behind {
            self.begin_run();
        }
    }

    /// The requests to send now. Only a mount that is waiting for an answer may call this.
    pub fn polls(&mut self, now_ms: u64, wait_ms: u32) -> Vec<Poll> {
        let Some(asked) = self.asked.as_ref().filter(|_| self.is_confirmed) else {
            return Vec::new();
        };
        let mut polls = Vec::new();
        for (at, server) in self.servers.iter_mut().enumerate().filter(|(_, it)| it.is_due(now_ms)) {
            let wait_ms = if server.is_joining { 0 } else { wait_ms };
            server.stage = Stage::Polled {
                late_ms: now_ms + u64::from(wait_ms) + LATE_MS,
            };
            let question = RecallQuestion {
                session: asked.session,
                run: server.run,
                done: server.done,
                wait_ms,
                writing: if server.is_joining {
                    self.written.leased()
                } else {
                    Vec::new()
                },
                last_grant: server.last_grant,
                holds: asked.holds,
            };
            polls.push(Poll {
                server: at,
                question,
                sent_ms: now_ms,
            });
        }
        polls
    }

    /// When to call [`Self::polls`] and [`Self::answer`] again, unless a server answers first.
    #[must_use]
    pub fn next_ms(&self, now_ms: u64) -> u64 {
        self.servers
            .iter()
            .filter_map(Server::next_ms)
            .filter(|&ms| ms > now_ms)
            .min()
            .unwrap_or(now_ms + LATE_MS)
    }

    fn drop_member(&mut self, now_ms: u64, at: usize) {
        if self.servers[at].leave(now_ms) {
            self.begin_run();
        }
    }

    /// Takes a server's answer. `None`: the request has failed.
    pub fn hear(&mut self, now_ms: u64, poll: &Poll, recalls: Option<Recalls>) {
        let at = poll.server;
        if poll.question.session != self.session() {
            return;
        }
        let Some(recalls) = recalls else {
            self.drop_member(now_ms, at);
            return self.servers[at].fail(now_ms);
        };
        if recalls.run != poll.question.run {
            self.drop_member(now_ms, at);
            self.written.forget(at);
            return self.servers[at].begin_run(now_ms, &recalls);
        }

        if self.servers[at].is_joining && recalls.kept {
            self.written.keep(at, &poll.question.writing);
        }
        let members = self.members().count();
        self.servers[at].renew(now_ms, (poll.sent_ms, poll.question.holds), &recalls, members);
        self.pauses.hear(now_ms, at, recalls.pause);
        self.has_news = true;

        self.recalls.inodes.extend(recalls.inodes);
        self.recalls.locks.extend(recalls.locks);
        // A caching lease of one server is worth nothing.
        self.recalls
            .holds
            .extend(recalls.holds.into_iter().map(|it| HoldRecall {
                keeps_cache: false,
                ..it
            }));
        for recall in recalls.write_leases {
            self.written.recall(now_ms, at, recall);
        }
        for callback in recalls.callbacks {
            self.call_back(at, recalls.run.term, callback);
        }
    }

    /// The kernel takes a file's new length only from the second server that names it.
    fn call_back(&mut self, server: usize, term: u64, callback: Callback) {
        let confirms = |it: &ServerCallback| {
            it.server != server && (it.callback.inode, it.callback.kind) == (callback.inode, callback.kind)
        };
        let kind = match callback.kind {
            CallbackKind::DropPages { .. } if !self.called.iter().rev().take(4 * MEMBERS).any(confirms) => {
                CallbackKind::DropPages { length_bytes: None }
            }
            kind => kind,
        };
        if self.called.len() >= CALLBACKS_MAX {
            self.called.pop_front();
        }
        self.callbacks += 1;
        let number = self.callbacks;
        self.called.push_back(ServerCallback {
            number,
            server,
            term,
            callback,
        });
        self.recalls.callbacks.push(Callback {
            number,
            kind,
            ..callback
        });
    }

    /// The answer to the mount's question, if there is something to say.
    pub fn answer(&mut self, now_ms: u64) -> Option<(Recalls, Renewal)> {
        let late = self
            .servers
            .iter()
            .position(|it| it.is_late(now_ms) && self.members().all(|other| other.renewed_ms >= it.renewed_ms));
        if let Some(late) = late.filter(|_| self.members().count() > QUORUM) {
            self.drop_member(now_ms, late);
        }
        let asked = self.asked.as_ref()?;
        let (holds, is_in_run, members) = (asked.holds, asked.run == self.run, self.members().count());
        let has_recalls = self.written.has_recalls() || self.servers.iter().any(|it| it.stage == Stage::Heard);
        if is_in_run
            && !has_recalls
            && !(if self.is_joining {
                members >= QUORUM
            } else {
                self.has_news
            })
        {
            return None;
        }

        let mut recalls = Recalls::default();
        if is_in_run {
            recalls = std::mem::take(&mut self.recalls);
            if std::mem::take(&mut self.is_joining) {
                recalls.kept = self
                    .written
                    .resume(&asked.writing, self.servers.each_ref().map(|it| it.is_member));
            }
            recalls.write_leases = self.written.take_recalls();
            self.servers.iter_mut().for_each(Server::deliver);
        }
        let verdicts: Vec<Option<u64>> = self.servers.iter().filter_map(|it| it.renewal_of(holds?)).collect();
        let mut renewed: Vec<u64> = verdicts.iter().flatten().copied().collect();
        renewed.sort_unstable();
        let refusals = verdicts.len() - renewed.len();

        (self.answered, self.is_confirmed, self.has_news) = (self.answered + 1, false, false);
        let recalls = Recalls {
            run: self.run,
            number: self.answered,
            renews_holds: refusals == 0 || (refusals < WITNESSES && members > QUORUM),
            alone: self.members().filter(|it| it.is_alone).count() >= QUORUM,
            is_read_only: self.members().filter(|it| it.is_read_only).count() >= WITNESSES,
            pause: self.pauses.present(),
            ..recalls
        };
        let renewal = Renewal {
            leases_ms: self
                .members()
                .map(|it| it.renewed_ms)
                .min()
                .filter(|_| members >= QUORUM),
            holds_ms: renewed.into_iter().rev().nth(QUORUM - 1),
        };
        Some((recalls, renewal))
    }

    /// A server's grant as part of one in the mount's run.
    #[must_use]
    pub fn translate(&self, server: usize, grant: Grant) -> Option<Grant> {
        self.counts(server, grant.run)
            .then_some(Grant { run: self.run, ..grant })
    }

    fn counts(&self, server: usize, run: LeaseRun) -> bool {
        self.servers[server].is_member && self.servers[server].run == run
    }

    /// Takes the returns in the mount's request, and begins to ask for the rest.
    pub fn begin_write(&mut self, request: &WriteLeaseRequest) -> Option<WriteAttempt> {
        if (request.session, request.run) != (self.session(), self.run) {
            return None;
        }
        self.written.give_back(&request.returned);
        (!request.wanted.is_empty()).then(|| self.written.begin(request))
    }

    #[must_use]
    pub fn write_request(
        &self,
        server: usize,
        wanted: Vec<InodeId>,
        returned: Vec<(InodeId, GrantNumber)>,
    ) -> WriteLeaseRequest {
        WriteLeaseRequest {
            session: self.session(),
            run: self.servers[server].run,
            wanted,
            returned,
        }
    }

    /// Takes a server's grant in this run, also a late one. Returns its part in the attempt.
    pub fn granted(
        &mut self,
        (server, run): (usize, LeaseRun),
        attempt: &WriteAttempt,
        grant: WriteGrant,
    ) -> Option<WriteGrant> {
        if self.servers[server].run != run {
            return None;
        }
        self.servers[server].note_grant(grant.number);
        self.written.granted(server, attempt, grant.number);
        self.counts(server, run).then_some(WriteGrant {
            number: attempt.number,
            ..grant
        })
    }

    /// Whether to give up, because other servers have granted the same files to another mount.
    #[must_use]
    pub fn is_contested(&self, now_ms: u64, attempt: &WriteAttempt) -> bool {
        self.written.is_contested(now_ms, attempt)
    }

    /// Ends an attempt, which three servers may have granted. Returns whether the mount has the
    /// leases.
    pub fn end_write(&mut self, attempt: &WriteAttempt, grant: Option<&WriteGrant>) -> bool {
        attempt.session == self.session() && self.written.end(attempt, grant.filter(|_| attempt.run == self.run))
    }

    pub fn paused(&mut self, paused: Paused) {
        self.pauses.report(paused);
    }

    /// The mount's answer to a callback, for the server that has called.
    #[must_use]
    pub fn callback_done(&self, done: CallbackDone) -> Option<(usize, MetaRequest)> {
        let called = self.called.iter().rev().find(|it| it.number == done.number)?;
        let done = CallbackDone {
            term: called.term,
            number: called.callback.number,
            ..done
        };
        Some((called.server, MetaRequest::CallbackDone(done)))
    }

    /// What single servers have to be told now.
    pub fn take_notices(&mut self) -> Vec<(usize, MetaRequest)> {
        let returns = self
            .written
            .take_returns()
            .into_iter()
            .enumerate()
            .filter(|(_, all)| !all.is_empty());
        let returns = returns.map(|(at, all)| (at, MetaRequest::WriteLease(self.write_request(at, Vec::new(), all))));
        let mut notices: Vec<_> = returns.collect();
        notices.extend(
            self.pauses
                .take_reports()
                .into_iter()
                .map(|(at, it)| (at, MetaRequest::Paused(it))),
        );
        notices
    }
}

#[cfg(test)]
mod tests;
