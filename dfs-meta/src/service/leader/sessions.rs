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
use dfs_common::{Error, ErrorCode, InodeId, KeyRevision, MetaId, NodeName, Reason, SessionId, Timestamp};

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

impl Reason for Refusal {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Mounts { .. } | Self::OpenFiles { .. } => ErrorCode::Overloaded,
            Self::Ended(_) => ErrorCode::SessionExpired,
        }
    }
}

/// Order of the events that this leader saw. It is finer than any clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Turn(u64);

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
struct Unlinked {
    seen: Turn,
    at: Moment,
}

/// What the leader heard from a session.
#[derive(Clone, Copy, Debug)]
pub(in crate::service) struct Heard {
    pub(in crate::service) client: Option<NodeName>,
    pub(in crate::service) silent_ms: u64,
    pub(in crate::service) open_files: u64,
    pub(in crate::service) keys: KeyRevision,
}

#[derive(Debug)]
pub(in crate::service) struct Sessions {
    turn: Turn,
    ticked: Moment,
    live: BTreeMap<SessionId, SessionRecord>,
    totals: Totals,
    /// Unlinked inodes of the purge task's last scan, each with the time when it was first seen.
    orphans: BTreeMap<InodeId, Unlinked>,
}

impl Sessions {
    /// Gives every session a new lease, since its client may have renewed it with the previous
    /// leader.
    pub(in crate::service) fn new(now: Moment, sessions: impl IntoIterator<Item = SessionId>) -> Self {
        Self {
            turn: Turn(0),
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
    pub(in crate::service) fn heard(&self, now: Moment) -> BTreeMap<SessionId, Heard> {
        let heard = |session: &SessionRecord| Heard {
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
        let new = Unlinked {
            seen: self.turn,
            at: now,
        };
        self.orphans = orphans
            .iter()
            .map(|inode| (*inode, self.orphans.get(inode).copied().unwrap_or(new)))
            .collect();
        let all_speak_until = self.live.values().map(SessionRecord::speaks_until).min();
        let may_go = |inode: &InodeId, unlinked: &Unlinked| {
            all_speak_until.is_none_or(|until| until > Some(unlinked.seen)) && !self.totals.holders.contains_key(inode)
        };
        let ready = self.orphans.iter().filter(|(inode, unlinked)| may_go(inode, unlinked));
        ready.map(|(&inode, _)| inode).collect()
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
mod tests {
    use dfs_common::{Role, RoutingVersion};
    use proptest::prelude::*;

    use super::*;

    fn report(session: u64, number: u64, all: bool, opened: &[u64], closed: &[u64]) -> KeepAlive {
        let inodes = |numbers: &[u64]| numbers.iter().copied().map(InodeId).collect();
        KeepAlive {
            panics: None,
            configured: BTreeMap::new(),
            session: SessionId(session),
            routing: RoutingVersion(0),
            all,
            opened: inodes(opened),
            closed: inodes(closed),
            report: number,
            clock: Timestamp::default(),
            keys: dfs_common::KeyRevision(0),
        }
    }

    const NOW: Moment = Moment::from_ms(0);
    const CLIENT: NodeName = NodeName::new(Role::Client, 1);

    #[test]
    fn an_unlinked_file_lives_until_its_last_close() {
        let mut sessions = Sessions::new(NOW, [SessionId(1), SessionId(2)]);
        let file = [InodeId(9)];
        let say = |sessions: &mut Sessions, message| sessions.keep_alive(NOW, CLIENT, &message).unwrap();
        assert!(!say(&mut sessions, report(1, 1, true, &[9], &[])));
        assert!(!say(&mut sessions, report(2, 1, true, &[], &[])));
        assert_eq!(sessions.purgeable(NOW, &file), []);
        for number in 2..5 {
            assert!(!say(&mut sessions, report(1, number, false, &[], &[])));
            assert!(!say(&mut sessions, report(2, number, false, &[], &[])));
            assert_eq!(sessions.purgeable(NOW, &file), [], "session 1 holds it");
        }
        assert!(!say(&mut sessions, report(1, 5, false, &[], &[9])));
        assert_eq!(sessions.purgeable(NOW, &file), file);
    }

    #[test]
    fn one_report_after_the_unlink_is_not_enough() {
        let mut sessions = Sessions::new(NOW, [SessionId(1)]);
        let file = [InodeId(9)];
        assert_eq!(sessions.purgeable(NOW, &file), []);
        sessions.keep_alive(NOW, CLIENT, &report(1, 1, true, &[], &[])).unwrap();
        assert_eq!(
            sessions.purgeable(NOW, &file),
            [],
            "it may have been on its way since before the unlink"
        );
        sessions
            .keep_alive(NOW, CLIENT, &report(1, 2, false, &[], &[]))
            .unwrap();
        assert_eq!(sessions.purgeable(NOW, &file), file);
    }

    #[test]
    fn a_lost_difference_asks_for_the_whole_list() {
        let mut sessions = Sessions::new(NOW, [SessionId(1)]);
        assert!(
            sessions
                .keep_alive(NOW, CLIENT, &report(1, 7, false, &[], &[]))
                .unwrap(),
            "a new leader"
        );
        assert!(
            !sessions
                .keep_alive(NOW, CLIENT, &report(1, 8, true, &[4], &[]))
                .unwrap()
        );
        assert!(
            !sessions
                .keep_alive(NOW, CLIENT, &report(1, 9, false, &[5], &[]))
                .unwrap()
        );
        assert!(
            !sessions
                .keep_alive(NOW, CLIENT, &report(1, 9, false, &[5], &[]))
                .unwrap(),
            "a retry"
        );
        assert!(
            sessions
                .keep_alive(NOW, CLIENT, &report(1, 11, false, &[], &[4]))
                .unwrap()
        );
        assert_eq!(sessions.purgeable(NOW, &[InodeId(4)]), []);
    }

    #[test]
    fn sessions_expire_and_get_a_fresh_lease_from_a_new_leader() {
        let mut sessions = Sessions::new(NOW, [SessionId(1)]);
        let late = NOW.after_ms(SESSION_LEASE_MS);
        sessions.opened(NOW.after_ms(1), CLIENT, SessionId(2));
        assert_eq!(sessions.expired(NOW.after_ms(SESSION_LEASE_MS - 1)), []);
        assert_eq!(sessions.expired(late), [SessionId(1)]);
        let error = sessions
            .keep_alive(NOW, CLIENT, &report(3, 1, true, &[], &[]))
            .unwrap_err();
        assert_eq!(error.code, ErrorCode::SessionExpired);
        sessions.ended(&[SessionId(1)]);
        assert_eq!(sessions.expired(late), []);
        let again = Sessions::new(late, [SessionId(2)]);
        assert_eq!(again.expired(late.after_ms(SESSION_LEASE_MS - 1)), []);
    }

    #[test]
    fn sessions_that_came_after_the_unlink_do_not_matter() {
        let mut sessions = Sessions::new(NOW, []);
        assert_eq!(sessions.purgeable(NOW, &[InodeId(3)]), [InodeId(3)], "nobody is there");
        sessions.opened(NOW, CLIENT, SessionId(1));
        assert_eq!(sessions.purgeable(NOW, &[InodeId(3), InodeId(4)]), [InodeId(3)]);
    }

    #[test]
    fn who_never_says_what_he_has_open_keeps_removed_files_for_two_leases() {
        let mut sessions = Sessions::new(NOW, [SessionId(1), SessionId(2)]);
        let file = [InodeId(9)];
        sessions.keep_alive(NOW, CLIENT, &report(2, 1, true, &[], &[])).unwrap();
        let mut now = NOW;
        while sessions.expired(now) != [SessionId(1)] {
            assert!(now.since(NOW) <= LEASES_WITHOUT_REPORT * SESSION_LEASE_MS);
            now = now.after_ms(1_000);
            let number = now.since(NOW);
            assert!(
                sessions
                    .keep_alive(now, CLIENT, &report(1, 2 * number, false, &[], &[]))
                    .unwrap()
            );
            sessions
                .keep_alive(now, CLIENT, &report(2, 1 + number / 1_000, false, &[], &[]))
                .unwrap();
            assert_eq!(sessions.purgeable(now, &file), []);
        }
        sessions.ended(&[SessionId(1)]);
        assert_eq!(sessions.purgeable(now, &file), file);
    }

    #[test]
    fn the_same_report_for_ever_renews_no_lease_for_ever() {
        let mut sessions = Sessions::new(NOW, [SessionId(1)]);
        let mut now = NOW;
        while sessions.expired(now).is_empty() {
            assert!(now.since(NOW) <= LEASES_WITHOUT_REPORT * SESSION_LEASE_MS);
            let first = now == NOW;
            sessions
                .keep_alive(now, CLIENT, &report(1, 1, first, &[], &[]))
                .unwrap();
            now = now.after_ms(1_000);
        }
    }

    #[test]
    fn who_keeps_a_removed_file_for_long_is_named() {
        let mut sessions = Sessions::new(NOW, [SessionId(1), SessionId(2)]);
        for session in [1, 2] {
            let open: &[u64] = if session == 1 { &[9] } else { &[] };
            sessions
                .keep_alive(NOW, CLIENT, &report(session, 1, true, open, &[]))
                .unwrap();
        }
        sessions.purgeable(NOW, &[InodeId(9)]);
        for (session, number) in [(1, 2), (1, 3), (2, 2), (2, 3)] {
            sessions
                .keep_alive(NOW, CLIENT, &report(session, number, false, &[], &[]))
                .unwrap();
        }
        assert_eq!(sessions.keepers(NOW.after_ms(KEPT_LONG_MS)), BTreeMap::new());
        let late = NOW.after_ms(KEPT_LONG_MS + 1);
        assert_eq!(sessions.keepers(late), BTreeMap::from([(SessionId(1), InodeId(9))]));
    }

    #[test]
    fn a_certificate_has_only_so_many_sessions() {
        let mut sessions = Sessions::new(NOW, []);
        for session in 0..CLIENT_SESSIONS_MAX as u64 {
            sessions.may_open(CLIENT).unwrap();
            sessions.opened(NOW, CLIENT, SessionId(session));
        }
        assert_eq!(sessions.may_open(CLIENT).unwrap_err().code, ErrorCode::Overloaded);
        sessions.may_open(NodeName::new(Role::Client, 2)).unwrap();
        sessions.ended(&[SessionId(7)]);
        sessions.may_open(CLIENT).unwrap();
    }

    proptest! {
        /// Compares with the truth: clients open and close files at random, and report the files
        /// that are open when they compose a report.
        #[test]
        fn nothing_open_is_ever_purged(steps in proptest::collection::vec((0_u8..4, 0_u64..4, 0_u64..3), 1..120)) {
            let mut sessions = Sessions::new(NOW, (0..3).map(SessionId));
            let mut open = vec![BTreeSet::<InodeId>::new(); 3];
            let mut on_the_way: Vec<Option<KeepAlive>> = vec![None; 3];
            let mut number = [0_u64; 3];
            let mut unlinked = BTreeSet::<InodeId>::new();
            for (step, inode, client) in steps {
                let (inode, at) = (InodeId(inode), client as usize);
                match step {
                    0 if !unlinked.contains(&inode) => { open[at].insert(inode); }
                    0 => { open[at].remove(&inode); }
                    1 => { unlinked.insert(inode); }
                    2 => {
                        if let Some(message) = on_the_way[at].take() {
                            prop_assert!(!sessions.keep_alive(NOW, CLIENT, &message).unwrap());
                        }
                        number[at] += 1;
                        let list: Vec<u64> = open[at].iter().map(|inode| inode.0).collect();
                        on_the_way[at] = Some(report(client, number[at], true, &list, &[]));
                    }
                    _ => {
                        let orphans: Vec<InodeId> = unlinked.iter().copied().collect();
                        for inode in sessions.purgeable(NOW, &orphans) {
                            prop_assert!(open.iter().all(|open| !open.contains(&inode)), "{inode} is open");
                        }
                    }
                }
            }
        }
    }
}
