//! The metadata group as a mount sees it: the real state machine, and what a leader keeps in memory
//! beside it (sessions, wanted holds).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::{
    HOLD_TAKEN_MS, KeepAlive, KeepAliveAnswer, MetaRequest, MetaResponse, RESERVED_INODES, SESSION_LEASE_MS,
};
use dfs_common::wire::namespace::{Attributes, NamespaceChange, NamespaceOp};
use dfs_common::{Error, ErrorCode, Hold, HoldEpoch, InodeId, Result, SessionId};
use dfs_lease::Access;
use dfs_namespace::command::{CommandKind, Outcome};
use dfs_namespace::{Growing, Obstacle};
use tokio::sync::watch;
use tokio::time::Instant;

use super::cluster::Cluster;

/// Time to clear what obstructs a request, like the server's request deadline.
pub const OBSTACLE_TIME: Duration = Duration::from_secs(4);

#[derive(Debug)]
struct SessionRecord {
    until: Instant,
    report: Option<u64>,
    /// Turn of the last report that was accepted, and of the one before it.
    last: Option<u64>,
    before_last: Option<u64>,
    opened: u64,
    open: BTreeSet<InodeId>,
}

/// Models the leader's `sessions`: leases and open inodes.
#[derive(Debug, Default)]
pub struct Sessions {
    turn: u64,
    live: BTreeMap<SessionId, SessionRecord>,
    orphans: BTreeMap<InodeId, u64>,
}

impl Sessions {
    fn opened(&mut self, session: SessionId) {
        self.turn += 1;
        let new = SessionRecord {
            until: Instant::now() + Duration::from_millis(SESSION_LEASE_MS),
            report: None,
            last: None,
            before_last: None,
            opened: self.turn,
            open: BTreeSet::new(),
        };
        self.live.insert(session, new);
    }

    /// Returns `None` if there is no such session, else whether the whole list of open inodes is
    /// needed.
    fn keep_alive(&mut self, message: &KeepAlive) -> Option<bool> {
        self.turn += 1;
        let turn = self.turn;
        let session = self.live.get_mut(&message.session)?;
        session.until = Instant::now() + Duration::from_millis(SESSION_LEASE_MS);
        if session.report == Some(message.report) && !message.all {
            return Some(false);
        }
        if message.all {
            session.open.clear();
        } else if session.report.is_none() || session.report != message.report.checked_sub(1) {
            session.report = None;
            session.before_last = None;
            session.last = None;
            return Some(true);
        }
        for inode in &message.closed {
            session.open.remove(inode);
        }
        session.open.extend(&message.opened);
        session.report = Some(message.report);
        session.before_last = session.last;
        session.last = Some(turn);
        Some(false)
    }

    pub fn next_expiry(&self) -> Option<Instant> {
        self.live.values().map(|session| session.until).min()
    }

    pub fn expire(&mut self, now: Instant) -> Vec<SessionId> {
        let over: Vec<_> = self
            .live
            .iter()
            .filter(|(_, session)| session.until <= now)
            .map(|(&id, _)| id)
            .collect();
        for session in &over {
            self.live.remove(session);
        }
        over
    }

    pub fn purgeable(&mut self, orphans: &[InodeId]) -> Vec<InodeId> {
        let turn = self.turn;
        self.orphans = orphans
            .iter()
            .map(|inode| (*inode, self.orphans.get(inode).copied().unwrap_or(turn)))
            .collect();
        let gone = |inode: &InodeId, unlinked: u64| {
            self.live.values().all(|session| {
                let speaks = session.opened > unlinked || session.before_last.is_some_and(|turn| turn > unlinked);
                speaks && !session.open.contains(inode)
            })
        };
        self.orphans
            .iter()
            .filter(|&(inode, &unlinked)| gone(inode, unlinked))
            .map(|(&inode, _)| inode)
            .collect()
    }
}

/// Holds that another session wants, and since when; and the files whose locks it wants.
#[derive(Debug)]
pub struct Wants(
    watch::Sender<BTreeMap<SessionId, (HoldEpoch, Instant)>>,
    parking_lot::Mutex<BTreeMap<SessionId, Vec<InodeId>>>,
);

impl Default for Wants {
    fn default() -> Self {
        Self(watch::Sender::new(BTreeMap::new()), parking_lot::Mutex::default())
    }
}

impl Cluster {
    pub async fn meta(self: &Arc<Self>, request: MetaRequest) -> Result<MetaResponse> {
        match request {
            MetaRequest::Update(dfs_common::wire::meta::Once {
                what: dfs_common::wire::meta::Update::OpenSession { label, .. },
                ..
            }) => match self.submit(CommandKind::OpenSession { label }) {
                Outcome::SessionOpened(session) => {
                    self.inner().sessions.opened(session);
                    self.poke();
                    Ok(MetaResponse::SessionOpened {
                        host: None,
                        notices: dfs_common::wire::meta::Notices::default(),
                        session,
                        lease_ms: SESSION_LEASE_MS as u32,
                        time: dfs_net::wall_clock(),
                        root: InodeId::ROOT,
                    })
                }
                other => panic!("{other:?}"),
            },
            MetaRequest::CloseSession { session } => {
                self.end_session(session);
                Ok(MetaResponse::SessionClosed)
            }
            MetaRequest::KeepAlive(message) => {
                let known = self.inner().sessions.keep_alive(&message);
                let send_all = known.ok_or_else(|| {
                    Error::new(
                        ErrorCode::SessionExpired,
                        format!("session {} has ended", message.session),
                    )
                })?;
                let table = self.state.routing();
                let newer = table.version > message.routing;
                Ok(MetaResponse::KeepAlive(KeepAliveAnswer {
                    notices: dfs_common::wire::meta::Notices::default(),
                    send_all,
                    routing: newer.then(|| table.as_ref().clone().into()),
                    time: dfs_net::wall_clock(),
                    keys: dfs_common::KeyRevision(0),
                }))
            }
            MetaRequest::Change(change) => self.plain_change(change).await.map(MetaResponse::Change),
            MetaRequest::Leased(request) => self.leased(request).await.map(MetaResponse::Leased),
            MetaRequest::WriteLease(request) => Ok(MetaResponse::WriteLease(self.write_lease(request).await)),
            MetaRequest::Recalls(question) => self.recalls(question).await.map(MetaResponse::Recalls),
            MetaRequest::Changes(changes) => {
                let by = changes[0].request.session;
                let affected: Vec<_> = changes
                    .iter()
                    .flat_map(|change| {
                        let named = change.premise.versions().iter().map(|version| version.inode);
                        change
                            .request
                            .op
                            .parents()
                            .chain(change.request.op.subject())
                            .chain(named)
                    })
                    .collect();
                match self
                    .propose_claimed(CommandKind::HeldChanges(changes), by, affected)
                    .await?
                {
                    Outcome::Changes(answers) => Ok(MetaResponse::Changes(answers)),
                    other => panic!("{other:?}"),
                }
            }
            MetaRequest::Reserve { session, known } => {
                let count = RESERVED_INODES;
                match self.submit(CommandKind::Reserve { session, known, count }) {
                    Outcome::Reserved(reserved) => reserved.map(MetaResponse::Reserved),
                    other => panic!("{other:?}"),
                }
            }
            MetaRequest::Release(hold) => match self.submit(CommandKind::Release(hold)) {
                Outcome::Released(epoch) => Ok(MetaResponse::Released(epoch)),
                other => panic!("{other:?}"),
            },
            MetaRequest::Wanted { hold, wait_ms } => {
                let wait = Duration::from_millis(u64::from(wait_ms)).min(Duration::from_millis(500));
                Ok(MetaResponse::Wanted(self.wanted(hold, wait).await))
            }
            MetaRequest::Hold(request) => Ok(MetaResponse::Held(self.hold_existing(request).await?.map(Box::new))),
            MetaRequest::Read { session, reads } => {
                let (answers, _) = self.read(session, &reads).await?;
                Ok(MetaResponse::Read(answers))
            }
            MetaRequest::Routing { known, wait_ms } => {
                let mut updates = self.routing.subscribe();
                let wait = Duration::from_millis(u64::from(wait_ms));
                let newer = tokio::time::timeout(wait, updates.wait_for(|table| table.version > known)).await;
                let table = newer
                    .ok()
                    .and_then(|found| found.ok().map(|table| table.as_ref().clone()));
                Ok(MetaResponse::Routing(table.map(Into::into)))
            }
            MetaRequest::LocksWanted { session, .. } => {
                let wanted = self.wants.1.lock().remove(&session);
                Ok(MetaResponse::LocksWanted(wanted.unwrap_or_default()))
            }
            // No mount has a kernel here, so none has anything to drop or to wait for.
            MetaRequest::CallBack(_) => Ok(MetaResponse::CalledBack(dfs_common::wire::callback::FileUse::Closed)),
            other => panic!("no mount asks for {other:?}"),
        }
    }

    fn end_session(&self, session: SessionId) {
        self.submit(CommandKind::EndSessions {
            sessions: vec![session],
        });
        self.inner().sessions.live.remove(&session);
        self.end_leases(session);
    }

    /// Ends the sessions of the mount with this label.
    pub fn evict(&self, label: &str) {
        for info in self.state.sessions().unwrap().iter().filter(|info| info.label == label) {
            self.log(|| format!("session {} is evicted", info.session));
            self.end_session(info.session);
        }
    }

    /// A new leader begins, without what the last one had in memory. The caller must have dropped
    /// the requests that were in progress there.
    pub fn elect(&self) {
        self.log(|| "a new leader".to_owned());
        self.wants.0.send_replace(BTreeMap::new());
        self.begin_term();
    }

    pub async fn propose(&self, kind: CommandKind) -> Result<Outcome> {
        let until = Instant::now() + OBSTACLE_TIME;
        loop {
            match self.submit(kind.clone()) {
                Outcome::Obstructed(obstacle) => self.clear(obstacle, until).await?,
                outcome => return Ok(outcome),
            }
        }
    }

    pub async fn clear(&self, obstacle: Obstacle, until: Instant) -> Result<()> {
        match obstacle {
            Obstacle::Held(hold) => self.end_hold(hold, until).await,
            Obstacle::Growing(growing) => self.find_length(growing, until).await,
            Obstacle::Locks { inode, session } => {
                assert!(Instant::now() < until, "the locks of inode {inode} are not returned");
                self.wants.1.lock().insert(session, vec![inode]);
                tokio::time::sleep(Duration::from_millis(100)).await;
                Ok(())
            }
        }
    }

    async fn end_hold(&self, hold: Hold, until: Instant) -> Result<()> {
        let mut since = Instant::now();
        self.wants.0.send_if_modified(|wants| match wants.get(&hold.session) {
            Some(&(epoch, noted)) if epoch >= hold.epoch => {
                since = noted;
                false
            }
            _ => {
                wants.insert(hold.session, (hold.epoch, since));
                true
            }
        });
        loop {
            if !self.state.is_held(hold).unwrap() {
                break;
            }
            if since.elapsed() >= Duration::from_millis(HOLD_TAKEN_MS) {
                self.log(|| format!("a hold is taken: {hold:?}"));
                self.submit(CommandKind::Release(hold));
                self.lapse(hold.session);
                break;
            }
            if Instant::now() >= until {
                return Err(Error::new(ErrorCode::Overloaded, "it is held and not given up yet"));
            }
            tokio::time::sleep(Duration::from_millis(8)).await;
        }
        self.wants.0.send_if_modified(|wants| {
            let over = wants.get(&hold.session).is_some_and(|want| want.0 <= hold.epoch);
            if over {
                wants.remove(&hold.session);
            }
            over
        });
        Ok(())
    }

    async fn wanted(&self, hold: Hold, wait: Duration) -> bool {
        let mut wants = self.wants.0.subscribe();
        let wanted = wants.wait_for(|wants| wants.get(&hold.session).is_some_and(|want| want.0 >= hold.epoch));
        let wanted = tokio::time::timeout(wait, wanted).await.is_ok();
        wanted || !self.state.is_held(hold).unwrap()
    }

    /// Asks the heads of all chains for the length of a file whose writer did not report it.
    async fn find_length(&self, growing: Growing, until: Instant) -> Result<()> {
        let from = growing.layout.chunk_of(growing.length_bytes);
        let well = |cluster: &Self| {
            let table = cluster.state.routing();
            let inner = cluster.inner();
            table.chains.values().all(|chain| {
                let mut able = chain.serving().take(2);
                chain.head().is_some() && !able.any(|node| inner.down.contains_key(&node))
            })
        };
        while !well(self) {
            if Instant::now() >= until {
                return Err(Error::new(
                    ErrorCode::Overloaded,
                    "a chain does not say how long the file is",
                ));
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let mut length_bytes = growing.length_bytes;
        for data in self.inner().chains.values() {
            if let Some((chunk, end)) = data.file_end(growing.data, from) {
                length_bytes = length_bytes.max(growing.layout.chunk_start(chunk) + u64::from(end));
            }
        }
        self.log(|| format!("inode {} is found to be {length_bytes} long", growing.inode));
        let found = Growing {
            length_bytes,
            ..growing
        };
        let claim = self.claim(SessionId::SYSTEM, Access::Measure, [growing.inode]).await;
        self.submit(CommandKind::FoundLength(found));
        self.end(&claim);
        Ok(())
    }
}

/// Describes a change without its times and keys, which differ from run to run.
pub fn asked(op: &NamespaceOp) -> String {
    match op {
        NamespaceOp::BeginCut { inode, kind, .. } => format!("BeginCut of {inode}: {kind:?}"),
        NamespaceOp::SetLength {
            inode,
            length_bytes,
            cut,
            ..
        } => format!("SetLength of {inode} to {length_bytes}, cut {cut:?}"),
        NamespaceOp::CommitWrite { inode, commit } => format!(
            "CommitWrite to {inode}: to {:?}, growing {}, cut {}",
            commit.extend_to_bytes, commit.growing, commit.cut
        ),
        other => {
            let all = format!("{other:?}");
            all.split(' ').next().unwrap_or_default().to_owned()
        }
    }
}

/// Describes the parts of an outcome that help to explain a failure.
pub fn reported(outcome: &Result<NamespaceChange>) -> String {
    let of = |attributes: &Attributes| {
        let cut = attributes.file.as_ref().map(|file| file.cut.0);
        format!(
            "length {}, change {}, cut {cut:?}",
            attributes.length_bytes, attributes.change
        )
    };
    match outcome {
        Ok(NamespaceChange::Entry { attributes, .. } | NamespaceChange::CutBegun { attributes, .. }) => of(attributes),
        Ok(other) => format!("{other:?}"),
        Err(error) => error.to_string(),
    }
}
