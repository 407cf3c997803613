//! Mounts that make and count directories, and storage nodes that renew their leases.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::{
    ChangeRequest, HEARTBEAT_MS, Heartbeat, MetaRequest, MetaResponse, Once, Signs, Update, UpdateId,
};
use dfs_common::wire::namespace::{Caller as User, NamespaceAnswer, NamespaceOp, NamespaceRead};
use dfs_common::{
    ErrorCode, Incarnation, InodeId, NodeName, RoutingTable, SequenceNumber, SessionId, StorageId, StoreId, ValidName,
};
use dfs_net::quorum::{Call, Reserve, ask_all};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use crate::judge::Judge;
use crate::network::{Dice, HEALS_MS, Host};
use crate::server::MEMBERS;
use crate::world::{Event, Request};

pub(crate) struct Caller {
    pub(crate) at: usize,
    pub(crate) name: NodeName,
    pub(crate) dice: Dice,
    pub(crate) reserve: Reserve,
    pub(crate) started: Instant,
    pub(crate) world: mpsc::UnboundedSender<Event>,
    pub(crate) judge: Arc<Mutex<Judge>>,
}

impl Caller {
    fn now_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    fn id(&mut self) -> UpdateId {
        UpdateId(u128::from(self.dice.below(u64::MAX)).to_le_bytes())
    }

    async fn ask(&mut self, request: &MetaRequest, time_ms: u64) -> Option<MetaResponse> {
        let id = self.id();
        let call = |at: usize, time| -> Call {
            let (reply, answer) = oneshot::channel();
            let _ = self.world.send(Event::Call(Box::new(Request {
                from: (Host::Caller(self.at), self.name),
                to: MEMBERS[at],
                what: (request.clone(), Some(id)),
                time,
                reply,
            })));
            Box::pin(async move {
                match timeout(time, answer).await {
                    Ok(Ok(response)) => response,
                    Ok(Err(_)) => MetaResponse::Failed(ErrorCode::Unreachable.into()),
                    Err(_) => MetaResponse::Failed(ErrorCode::Timeout.into()),
                }
            })
        };
        let reserve = matches!(request, MetaRequest::Read { .. }).then_some(&self.reserve);
        let agreed = ask_all(Instant::now() + Duration::from_millis(time_ms), reserve, &call).await;
        agreed.ok().map(|agreed| agreed.response)
    }

    async fn insist(&mut self, request: &MetaRequest) -> MetaResponse {
        loop {
            if let Some(response) = self.ask(request, 3_000).await {
                return response;
            }
        }
    }

    fn refuse(&self, answer: &MetaResponse) {
        self.judge
            .lock()
            .check(false, || format!("{} is answered {answer:?}", self.name));
    }

    /// Works until a change and a read have succeeded on the healed network.
    pub(crate) async fn mount(mut self) {
        let what = Update::OpenSession {
            label: String::new(),
            token: None,
        };
        let request = MetaRequest::Update(Once { id: self.id(), what });
        let session = match self.insist(&request).await {
            MetaResponse::SessionOpened { session, .. } => session,
            other => return self.refuse(&other),
        };
        for number in 1.. {
            let is_last = self.now_ms() >= HEALS_MS;
            self.make_directory(session, number).await;
            for _ in 0..3 {
                self.count_directories(session).await;
                let longest_ms = self.dice.pick(&[1, 10, 600]);
                sleep(Duration::from_millis(self.dice.below(if is_last {
                    1
                } else {
                    longest_ms
                })))
                .await;
            }
            if is_last {
                break;
            }
        }
    }

    async fn make_directory(&mut self, session: SessionId, number: u64) {
        let request = MetaRequest::Change(ChangeRequest {
            session,
            sequence: SequenceNumber(number),
            answered_below: SequenceNumber(number),
            caller: User { uid: 0, gid: 0 },
            op: NamespaceOp::Mkdir {
                parent: InodeId::ROOT,
                name: ValidName::new(format!("{session}-{number}")).unwrap(),
                mode: 0o755.into(),
            },
            hold: None,
            shown: None,
        });
        let before = {
            let mut judge = self.judge.lock();
            judge.asked += 1;
            judge.known
        };
        match self.insist(&request).await {
            MetaResponse::Change(answer) if answer.outcome.is_ok() => {
                let mut judge = self.judge.lock();
                judge.known = judge.known.max(before + 1);
            }
            other => self.refuse(&other),
        }
    }

    async fn count_directories(&mut self, session: SessionId) {
        let reads = vec![NamespaceRead::GetAttributes { inode: InodeId::ROOT }];
        let before = self.judge.lock().known;
        let response = self.insist(&MetaRequest::Read { session, reads }).await;
        match &response {
            MetaResponse::Read(answers) if let [Ok(NamespaceAnswer::Attributes(root))] = &answers[..] => {
                self.judge.lock().read(root.nlink - 2, before);
            }
            other => self.refuse(other),
        }
    }

    pub(crate) async fn storage_node(mut self) {
        let node = StorageId(self.name.number as u32);
        let (mut table, mut sessions, mut answered_ms) = (Arc::<RoutingTable>::default(), 0, 0);
        loop {
            let sent_ms = self.now_ms();
            let heartbeat = MetaRequest::Heartbeat(Heartbeat {
                configured: BTreeMap::new(),
                sessions,
                node,
                incarnation: Incarnation(1),
                store: StoreId::default(),
                address: SocketAddr::from(([127, 0, 0, 2], node.0 as u16)),
                routing: table.version,
                total_bytes: 1 << 40,
                used_bytes: 0,
                fault: None,
                resyncs: Vec::new(),
                retired: Vec::new(),
                signs: Signs {
                    unanswered_ms: (sent_ms - answered_ms) as u32,
                    ..Signs::default()
                },
                settled: Vec::new(),
                rests: Vec::new(),
            });
            if let Some(MetaResponse::Heartbeat(answer)) = self.ask(&heartbeat, 500).await {
                answered_ms = sent_ms;
                table = answer
                    .routing
                    .and_then(|update| update.applied_to(&table))
                    .unwrap_or(table);
                sessions = answer.sessions.map_or(sessions, |list| list.mark());
                if answer.lease {
                    self.judge
                        .lock()
                        .leased(node, sent_ms + answer.timing.self_fence_ms(), self.now_ms());
                }
            }
            sleep(Duration::from_millis(HEARTBEAT_MS)).await;
        }
    }
}
