//! Sessions of clients: their leases and the files that they have open. Pure.
//!
//! Open files are soft state: clients report them. A new leader starts without any and asks every
//! client for its whole list.
//!
//! An unlinked inode may be purged when no session can still have it open. One report after the
//! unlink does not prove that: the client may have composed it before it opened the file, and the
//! report may have arrived late. A client composes a report only after the answer to the previous
//! one, so the *second* report after the unlink was certainly composed after it.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use dfs_common::wire::meta::{KeepAlive, Panics, SESSION_LEASE_MS};
use dfs_common::{Error, InodeId, KeyRevision, MetaId, NodeName, SessionId, Timestamp};

use super::super::clock::Moment;
use dfs_consensus::clocks::is_near;

/// Opens that one session may report. A mount is bounded by its kernel's file table; this bounds a
/// hostile one.
const OPEN_MAX: usize = 1 << 20;

/// Opens that all sessions of one certificate may report together.
const CLIENT_OPEN_MAX: usize = 1 << 22;

/// Sessions of one certificate.
const CLIENT_SESSIONS_MAX: usize = 4_096;

/// A session whose reports are of no use lives for this many leases.
const LEASES_WITHOUT_REPORT: u64 = 2;

/// Sessions that keep removed files for longer than this are named in `dfs status`.
const KEPT_LONG_MS: u64 = 10 * 60 * 1_000;

/// Removed files that are examined for this, the first by number.
const KEPT_LISTED: usize = 16;

/// Metadata servers that a client's configuration may name. This is more than a group has.
pub(in crate::service) const CONFIGURED_MAX: usize = 16;

/// If the leader itself paused for longer, it extends all leases, as it does for storage nodes.
const STARVED_MS: u64 = 2_000;

/// A session that has not reported for this long has missed a keep-alive.
const SILENT_MS: u64 = 1_500;

/// A report that arrives this long after the term began was composed when nothing of an earlier
/// leader was cached any more.
const OWN_TERM_MS: u64 = 4_000;

/// Silent sessions, and removed files that none of them was told about.
#[derive(Debug, Default)]
pub(in crate::service) struct Bystanders {
    pub(in crate::service) sessions: BTreeSet<SessionId>,
    pub(in crate::service) files: Vec<InodeId>,
}

/// Why a session is refused.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{client} has {sessions} mounts, the most that one certificate may have; make another certificate")]
    Mounts { client: NodeName, sessions: usize },
    #[error(
        "session {session} reports more open files than the {of_mount} of a mount or the {of_client} of {client}",
        of_mount = OPEN_MAX,
        of_client = CLIENT_OPEN_MAX
    )]
    OpenFiles { session: SessionId, client: NodeName },
    #[error("session {0} has ended or was not renewed for {lease_ms} ms; mount again", lease_ms = SESSION_LEASE_MS)]
    Ended(SessionId),
}

dfs_common::error_code!(Refusal {
    Mounts | OpenFiles => Overloaded,
    Ended => SessionExpired,
});

/// Order of the events that this leader saw. It is finer than any clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::service) struct Turn(u64);

/// Sessions whose opens before some turn the leader may not know yet.
#[derive(Debug)]
pub(in crate::service) struct AwaitedReports {
    pub(in crate::service) since: Turn,
    pub(in crate::service) awaited: BTreeSet<SessionId>,
    /// Those of them that [`Sessions::silent`] names.
    pub(in crate::service) silent: BTreeSet<SessionId>,
}

#[derive(Debug)]
struct SessionRecord {
    /// The owner of its certificate; `None` until this leader gets a request from the session.
    client: Option<NodeName>,
    until: Moment,
    /// When its last report was accepted.
    reported: Moment,
    /// Set if the session was opened under this leader.
    opened: Option<Turn>,
    /// Number of the last accepted report; `None` until a whole list arrives.
    report: Option<u64>,
    last: Option<Turn>,
    before_last: Option<Turn>,
    open: BTreeSet<InodeId>,
    /// By how many nanoseconds its clock was ahead in its last report.
    clock_ahead_ns: i64,
    /// Where its client's configuration has the metadata servers.
    configured: BTreeMap<MetaId, SocketAddr>,
    /// The bugs in dfs that its client recently hit.
    panics: Option<Panics>,
    /// See [`KeepAlive::keys`].
    keys: KeyRevision,
}

impl SessionRecord {
    fn new(now: Moment, opened: Option<Turn>) -> Self {
        Self {
            client: None,
            until: now.after_ms(SESSION_LEASE_MS),
            reported: now,
            opened,
            report: None,
            last: None,
            before_last: None,
            open: BTreeSet::new(),
            clock_ahead_ns: 0,
            configured: BTreeMap::new(),
            panics: None,
            keys: KeyRevision(0),
        }
    }

    fn renew(&mut self, now: Moment) {
        let last = self.reported.after_ms(LEASES_WITHOUT_REPORT * SESSION_LEASE_MS);
        self.until = now.after_ms(SESSION_LEASE_MS).min(last).max(self.until);
    }

    /// All files that it opened before this turn are in `open`, unless they were closed again.
    fn speaks_until(&self) -> Option<Turn> {
        self.opened.max(self.before_last)
    }

    /// After this, the next report must be a whole list.
    fn forget_reports(&mut self) {
        self.report = None;
        self.before_last = None;
        self.last = None;
    }
}

/// Sums over the sessions of one certificate.
#[derive(Debug, Default)]
struct Client {
    sessions: usize,
    open: usize,
}

/// Sums over all sessions. Every report updates them, so that no request has to visit all sessions.
#[derive(Debug, Default)]
struct Totals {
    clients: BTreeMap<NodeName, Client>,
    /// How many sessions have a file open.
    holders: BTreeMap<InodeId, u32>,
}

impl Totals {
    fn came(&mut self, session: &mut SessionRecord, client: NodeName) {
        if session.client.is_none() {
            session.client = Some(client);
            self.clients.entry(client).or_default().sessions += 1;
        }
    }

    fn left(&mut self, mut session: SessionRecord) {
        self.close_all(&mut session);
        if let Some(client) = session.client
            && let Entry::Occupied(mut of) = self.clients.entry(client)
        {
            of.get_mut().sessions -= 1;
            if of.get().sessions == 0 {
                of.remove();
            }
        }
    }

    fn of(&mut self, session: &SessionRecord) -> Option<&mut Client> {
        self.clients.get_mut(&session.client?)
    }

    fn open(&mut self, session: &mut SessionRecord, inode: InodeId) {
        if session.open.insert(inode) {
            *self.holders.entry(inode).or_default() += 1;
            if let Some(client) = self.of(session) {
                client.open += 1;
            }
        }
    }

    fn close(&mut self, session: &mut SessionRecord, inode: InodeId) {
        if session.open.remove(&inode) {
            self.let_go(inode);
            if let Some(client) = self.of(session) {
                client.open -= 1;
            }
        }
    }

    fn close_all(&mut self, session: &mut SessionRecord) {
        let open = std::mem::take(&mut session.open);
        if let Some(client) = self.of(session) {
            client.open -= open.len();
        }
        for inode in open {
            self.let_go(inode);
        }
    }

    fn let_go(&mut self, inode: InodeId) {
        if let Entry::Occupied(mut holders) = self.holders.entry(inode) {
            *holders.get_mut() -= 1;
            if *holders.get() == 0 {
                holders.remove();
            }
        }
    }
}

/// A removed file that waits for its last close.
#[derive(Clone, Copy, Debug)]
struct Orphan {
    seen: Turn,
    at: Moment,
}

/// What the leader heard from a session.
#[derive(Clone, Copy, Debug)]
pub(in crate::service) struct SessionReport {
    pub(in crate::service) client: Option<NodeName>,
    pub(in crate::service) silent_ms: u64,
    pub(in crate::service) open_files: u64,
    pub(in crate::service) keys: KeyRevision,
}

#[derive(Debug)]
pub(in crate::service) struct Sessions {
    turn: Turn,
    began: Moment,
    ticked: Moment,
    live: BTreeMap<SessionId, SessionRecord>,
    totals: Totals,
    /// Unlinked inodes of the purge task's last scan, each with the time when it was first seen.
    orphans: BTreeMap<InodeId, Orphan>,
}

impl Sessions {
    /// Gives every session a new lease, since its client may have renewed it with the previous
    /// leader.
    pub(in crate::service) fn new(now: Moment, sessions: impl IntoIterator<Item = SessionId>) -> Self {
        Self {
            turn: Turn(0),
            began: now,
            ticked: now,
            live: sessions
                .into_iter()
                .map(|session| (session, SessionRecord::new(now, None)))
                .collect(),
            totals: Totals::default(),
            orphans: BTreeMap::new(),
        }
    }

    fn next_turn(&mut self) -> Turn {
        self.turn = Turn(self.turn.0 + 1);
        self.turn
    }

    /// # Errors
    /// `Overloaded` if the certificate has as many sessions as it may have.
    pub(in crate::service) fn may_open(&self, client: NodeName) -> Result<(), Error> {
        let sessions = self.totals.clients.get(&client).map_or(0, |client| client.sessions);
        if sessions < CLIENT_SESSIONS_MAX {
            return Ok(());
        }
        Err(Refusal::Mounts { client, sessions }.into())
    }

    pub(in crate::service) fn opened(&mut self, now: Moment, client: NodeName, session: SessionId) {
        let turn = self.next_turn();
        let session = self
            .live
            .entry(session)
            .or_insert_with(|| SessionRecord::new(now, Some(turn)));
        self.totals.came(session, client);
    }

    pub(in crate::service) fn ended(&mut self, sessions: &[SessionId]) {
        for session in sessions {
            if let Some(session) = self.live.remove(session) {
                self.totals.left(session);
            }
        }
    }

    pub(in crate::service) fn end_unless(&mut self, lives: impl Fn(SessionId) -> bool) {
        for (_, session) in self.live.extract_if(.., |&id, _| !lives(id)) {
            self.totals.left(session);
        }
    }

    /// Records what the clock of the session's client shows.
    pub(in crate::service) fn read_clock(&mut self, session: SessionId, clock: Timestamp, time: Timestamp) {
        if let Some(session) = self.live.get_mut(&session) {
            session.clock_ahead_ns = clock.nanos.saturating_sub(time.nanos);
        }
    }

    /// Clients whose clocks are wrong, with the nanoseconds by which each is ahead.
    pub(in crate::service) fn wrong_clocks(&self) -> BTreeMap<SessionId, i64> {
        let ahead = self.live.iter().map(|(&id, session)| (id, session.clock_ahead_ns));
        ahead.filter(|&(_, ahead_ns)| !is_near(ahead_ns, 0)).collect()
    }

    /// Where clients' configurations have the metadata servers.
    pub(in crate::service) fn configured(&self) -> BTreeMap<SessionId, BTreeMap<MetaId, SocketAddr>> {
        let live = self.live.iter();
        live.map(|(&id, session)| (id, session.configured.clone())).collect()
    }

    /// Sessions whose clients recently hit bugs in dfs.
    pub(in crate::service) fn panicked(&self) -> BTreeMap<SessionId, Panics> {
        let live = self.live.iter();
        live.filter_map(|(&id, session)| Some((id, session.panics.clone()?)))
            .collect()
    }

    /// What this leader heard from each session.
    pub(in crate::service) fn heard(&self, now: Moment) -> BTreeMap<SessionId, SessionReport> {
        let heard = |session: &SessionRecord| SessionReport {
            client: session.client,
            silent_ms: now.since(session.reported),
            open_files: session.open.len() as u64,
            keys: session.keys,
        };
        self.live.iter().map(|(&id, session)| (id, heard(session))).collect()
    }

    pub(in crate::service) fn contains(&self, session: SessionId) -> bool {
        self.live.contains_key(&session)
    }

    pub(in crate::service) fn len(&self) -> usize {
        self.live.len()
    }

    /// Renews the lease and applies the report. Returns whether the next report must be a whole
    /// list.
    ///
    /// A client that only sends reports of no use loses its session after a while: no removed file
    /// can be purged while it is unknown which files that client has open.
    ///
    /// # Errors
    /// `SessionExpired` for a session that does not exist, `Overloaded` for too many open files.
    pub(in crate::service) fn keep_alive(
        &mut self,
        now: Moment,
        client: NodeName,
        message: &KeepAlive,
    ) -> Result<bool, Error> {
        let turn = self.next_turn();
        let Some(session) = self.live.get_mut(&message.session) else {
            return Err(Refusal::Ended(message.session).into());
        };
        let totals = &mut self.totals;
        totals.came(session, client);
        session.renew(now);
        let configured = message.configured.iter().take(CONFIGURED_MAX);
        session.configured = configured.map(|(&id, &at)| (id, at)).collect();
        session.keys = message.keys;
        session.panics = message.panics.as_ref().map(Panics::checked);
        if session.report == Some(message.report) && !message.all {
            // A retry of a report whose answer was lost.
            return Ok(false);
        }
        if message.all {
            totals.close_all(session);
        } else if session.report.is_none() || session.report != message.report.checked_sub(1) {
            session.forget_reports();
            return Ok(true);
        }
        for &inode in &message.closed {
            totals.close(session, inode);
        }
        for &inode in &message.opened {
            totals.open(session, inode);
        }
        let of_client = totals.of(session).map_or(0, |client| client.open);
        if session.open.len() > OPEN_MAX || of_client > CLIENT_OPEN_MAX {
            totals.close_all(session);
            session.forget_reports();
            return Err(Refusal::OpenFiles {
                session: message.session,
                client,
            }
            .into());
        }
        session.report = Some(message.report);
        session.before_last = session.last;
        session.last = Some(turn);
        session.reported = now;
        session.renew(now);
        Ok(false)
    }

    /// Sessions whose lease is over. They stay here until a command has ended them.
    pub(in crate::service) fn expired(&self, now: Moment) -> Vec<SessionId> {
        self.live
            .iter()
            .filter(|(_, session)| session.until <= now)
            .map(|(&id, _)| id)
            .collect()
    }

    pub(in crate::service) fn tick(&mut self, now: Moment) {
        let deaf_ms = now.since(self.ticked);
        if deaf_ms > STARVED_MS {
            let longest = now.after_ms(SESSION_LEASE_MS);
            for session in self.live.values_mut() {
                session.until = session.until.after_ms(deaf_ms).min(longest.max(session.until));
            }
        }
        self.ticked = now;
    }

    /// Of these unlinked inodes, returns those that no session can still have open. The others are
    /// remembered for the next call, which must pass them again and may pass more.
    pub(in crate::service) fn purgeable(&mut self, now: Moment, orphans: &[InodeId]) -> Vec<InodeId> {
        let new = Orphan {
            seen: self.turn,
            at: now,
        };
        self.orphans = orphans
            .iter()
            .map(|inode| (*inode, self.orphans.get(inode).copied().unwrap_or(new)))
            .collect();
        let all_speak_until = self.live.values().map(SessionRecord::speaks_until).min();
        let may_go = |inode: &InodeId, unlinked: &Orphan| {
            all_speak_until.is_none_or(|until| until > Some(unlinked.seen)) && !self.totals.holders.contains_key(inode)
        };
        let ready = self.orphans.iter().filter(|(inode, unlinked)| may_go(inode, unlinked));
        ready.map(|(&inode, _)| inode).collect()
    }

    /// The silent sessions that have reported everything they opened under earlier leaders.
    pub(in crate::service) fn silent(&self, now: Moment) -> BTreeSet<SessionId> {
        let is_known = |session: &SessionRecord| {
            session.opened.is_some() || (session.report.is_some() && session.reported.since(self.began) >= OWN_TERM_MS)
        };
        let live = self.live.iter();
        let silent = live.filter(|(_, session)| now.since(session.reported) >= SILENT_MS && is_known(session));
        silent.map(|(&id, _)| id).collect()
    }

    /// Those files of the last [`Sessions::purgeable`] that wait only for these bystanders.
    pub(in crate::service) fn purgeable_despite(&self, now: Moment, bystanders: &Bystanders) -> Vec<InodeId> {
        if bystanders.files.is_empty() {
            return Vec::new();
        }
        let silent = self.silent(now);
        let is_excused = |id| silent.contains(id) && bystanders.sessions.contains(id);
        let others = self.live.iter().filter(|(id, _)| !is_excused(id));
        let all_speak_until = others.map(|(_, session)| session.speaks_until()).min();
        let may_go = |inode: &InodeId| {
            let is_reported = |unlinked: &Orphan| all_speak_until.is_none_or(|until| until > Some(unlinked.seen));
            self.orphans.get(inode).is_some_and(is_reported) && !self.is_open(*inode)
        };
        bystanders.files.iter().copied().filter(may_go).collect()
    }

    pub(in crate::service) fn awaited_reports(&self, now: Moment, since: Option<Turn>) -> AwaitedReports {
        let since = since.unwrap_or(self.turn);
        let behind = self
            .live
            .iter()
            .filter(|(_, session)| session.speaks_until() <= Some(since));
        let awaited: BTreeSet<_> = behind.map(|(&id, _)| id).collect();
        let silent = &self.silent(now) & &awaited;
        AwaitedReports { since, awaited, silent }
    }

    /// The sessions that have reported the file as open, or have not reported to this leader yet.
    pub(in crate::service) fn openers(&self, inode: InodeId) -> Vec<SessionId> {
        let is_unknown = |session: &SessionRecord| session.report.is_none() && session.opened.is_none();
        let live = self.live.iter();
        let openers = live.filter(|(_, session)| is_unknown(session) || session.open.contains(&inode));
        openers.map(|(&id, _)| id).collect()
    }

    /// Whether a session has reported that it has the file open.
    pub(in crate::service) fn is_open(&self, inode: InodeId) -> bool {
        self.totals.holders.contains_key(&inode)
    }

    /// Sessions that keep files removed long ago, with one such file each.
    pub(in crate::service) fn keepers(&self, now: Moment) -> BTreeMap<SessionId, InodeId> {
        let old = self.orphans.iter();
        let old = old.filter(|(_, unlinked)| now.since(unlinked.at) > KEPT_LONG_MS);
        let keepers = old.take(KEPT_LISTED).flat_map(|(&inode, unlinked)| {
            let live = self.live.iter();
            let keep = live.filter(move |(_, session)| {
                session.speaks_until() <= Some(unlinked.seen) || session.open.contains(&inode)
            });
            keep.map(move |(&id, _)| (id, inode))
        });
        keepers.collect()
    }
}

#[cfg(test)]
mod tests;
