//! One metadata server: the real service and member, and what stands in for their shell.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use dfs_bft::{Block, Decision, Evidence, Group, Hash, Head, Member, Now, Record, Replica, SavedState};
use dfs_common::wire::byzantine::Ban;
use dfs_common::wire::meta::MetaRequest;
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{CertificateIssue, ErrorCode, Incarnation, MetaId, Result, StorageId, codec};
use dfs_consensus::{Consensus, ConsensusError, ConsensusStatus, Endorser, Leadership, Reply, apply_block};
use dfs_meta::service::{Colleagues, SimulatedService, StorageCaller};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;

use crate::lies::Key;
use crate::world::Event;

pub(crate) const MEMBERS: [MetaId; 4] = [MetaId(1), MetaId(2), MetaId(3), MetaId(4)];

/// What a service wants of its engine and of the other servers.
pub(crate) enum Wish {
    Endorse(Bytes, Reply, Duration),
    Settle(oneshot::Sender<u64>),
    Tell(MetaId, Arc<MetaRequest>),
}

/// One process: its place in the world, and how often that was started before.
pub(crate) type Life = (usize, u32);

pub(crate) struct Shell {
    life: Life,
    world: mpsc::UnboundedSender<Event>,
    leadership: watch::Sender<Leadership>,
    height: watch::Sender<u64>,
    bans: Mutex<BTreeMap<MetaId, Ban>>,
}

impl Shell {
    fn wish(&self, wish: Wish) {
        let _ = self.world.send(Event::Wish(self.life, wish));
    }

    pub(crate) fn convict(&self, evidence: &Evidence) {
        let (server, proof) = (evidence.server(), codec::encode(evidence).unwrap());
        self.ban(&Ban {
            server,
            issue: CertificateIssue(0),
            proof,
        });
    }
}

#[async_trait]
impl Consensus for Shell {
    async fn propose(&self, command: Vec<u8>, deadline: Duration) -> Result<Vec<u8>, ConsensusError> {
        self.endorse(command, deadline, deadline).await
    }

    async fn read_barrier(&self) -> Result<(), ConsensusError> {
        Ok(())
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    fn confirmed_within(&self, _: Duration) -> bool {
        self.leadership.borrow().is_self
    }

    async fn handle(&self, _: MetaId, _: u8, _: &[u8]) -> Result<Vec<u8>> {
        Err(ErrorCode::NotSupported.into())
    }

    fn status(&self) -> ConsensusStatus {
        ConsensusStatus {
            leadership: *self.leadership.borrow(),
            ..ConsensusStatus::default()
        }
    }

    async fn shutdown(&self) {}
}

#[async_trait]
impl Endorser for Shell {
    async fn endorse(
        &self,
        command: Vec<u8>,
        patience: Duration,
        deadline: Duration,
    ) -> Result<Vec<u8>, ConsensusError> {
        let (reply, outcome) = Reply::within(deadline);
        self.wish(Wish::Endorse(command.into(), reply, patience));
        outcome.await
    }

    async fn settle(&self) {
        let (reply, until) = oneshot::channel();
        self.wish(Wish::Settle(reply));
        if let Ok(until) = until.await {
            let _ = self.height.subscribe().wait_for(|&height| height >= until).await;
        }
    }

    fn bans(&self) -> Vec<Ban> {
        self.bans.lock().values().cloned().collect()
    }

    fn ban(&self, ban: &Ban) -> bool {
        let holds = codec::decode::<Evidence>(&ban.proof)
            .is_ok_and(|it| it.server() == ban.server && it.holds(&Key(ban.server)));
        if holds {
            self.bans.lock().entry(ban.server).or_insert_with(|| ban.clone());
        }
        holds
    }
}

impl Colleagues for Shell {
    fn tell(self: Arc<Self>, servers: &BTreeMap<MetaId, SocketAddr>, request: Arc<MetaRequest>) {
        for &server in servers.keys() {
            self.wish(Wish::Tell(server, Arc::clone(&request)));
        }
    }
}

/// The storage nodes only send heartbeats.
#[async_trait]
impl StorageCaller for Shell {
    async fn call(&self, _: StorageId, _: SocketAddr, _: &StorageRequest, _: Duration) -> Result<StorageResponse> {
        Err(ErrorCode::Unreachable.into())
    }

    async fn death(&self, _: StorageId, _: SocketAddr, _: Incarnation) {
        std::future::pending::<()>().await;
    }
}

/// Dropping it is kill -9.
pub(crate) struct Server {
    pub(crate) id: MetaId,
    pub(crate) life: Life,
    pub(crate) member: Member<Reply>,
    pub(crate) service: SimulatedService,
    pub(crate) shell: Arc<Shell>,
    pub(crate) requests: JoinSet<()>,
    pub(crate) journal: Vec<Record>,
    pub(crate) synced: usize,
    pub(crate) decisions: Vec<Arc<Decision>>,
}

impl Server {
    pub(crate) fn start(
        id: MetaId,
        life: Life,
        now: Now,
        journal: Vec<Record>,
        world: &mpsc::UnboundedSender<Event>,
    ) -> Self {
        let mut resumed = SavedState {
            base: Head {
                height: 0,
                primary: MEMBERS[0],
            },
            decisions: Vec::new(),
            steps: Vec::new(),
            silent_until: None,
        };
        for record in journal.iter().cloned() {
            match record {
                Record::Step(step) => resumed.steps.push(step),
                Record::SilentUntil(height) => resumed.silent_until = Some(height),
                Record::Decided(decision) => {
                    resumed.steps.clear();
                    resumed.decisions.push(decision);
                }
            }
        }
        let shell = Arc::new(Shell {
            life,
            world: world.clone(),
            leadership: watch::Sender::default(),
            height: watch::Sender::default(),
            bans: Mutex::default(),
        });
        let service = SimulatedService::start(id, now.clock, Arc::clone(&shell)).unwrap();
        let decisions = resumed.decisions.clone();
        for decision in &decisions {
            let _ = apply_block(service.machine(), &decision.block);
        }
        let group = Group {
            me: id,
            members: MEMBERS,
            keys: Arc::new(Key(id)),
        };
        Self {
            id,
            life,
            member: Member::new(Replica::new(group, now, resumed)),
            service,
            shell,
            requests: JoinSet::new(),
            synced: journal.len(),
            journal,
            decisions,
        }
    }

    pub(crate) fn height(&self) -> u64 {
        self.member.replica.head().height
    }

    pub(crate) fn apply(&mut self, now: Now, block: &Block) -> Result<(), ConsensusError> {
        let outcomes = apply_block(self.service.machine(), block)?;
        self.member.applied(now, block, outcomes);
        Ok(())
    }

    pub(crate) fn look(&mut self, now: Now) {
        self.member
            .replica
            .set_banned(self.shell.bans.lock().keys().copied().collect());
        self.member.sweep(now);
        while self.requests.try_join_next().transpose().unwrap().is_some() {}
    }

    pub(crate) fn publish(&mut self) {
        self.member.follow();
        let (head, term) = (self.member.replica.head(), self.member.term());
        let now = Leadership {
            leader: Some(head.primary),
            term: term.unwrap_or(0),
            is_self: term.is_some(),
        };
        self.shell
            .leadership
            .send_if_modified(|known| std::mem::replace(known, now) != now);
        self.shell
            .height
            .send_if_modified(|known| std::mem::replace(known, head.height) != head.height);
    }

    pub(crate) fn digest_of_state(&self) -> Hash {
        let mut rows = Vec::new();
        let mut sink = |key: &[u8], value: &[u8]| {
            rows.extend([key, value].concat());
            Ok(())
        };
        self.service.machine().export(&mut sink).unwrap();
        Hash::of(&rows)
    }
}
