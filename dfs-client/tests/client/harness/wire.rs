//! The connection from one mount to the servers, with delays and faults.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Reply, Transport};
use dfs_common::wire::lease::LeasedRequest;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{Error, ErrorCode, MetaId, NodeName, Result, StorageId};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::cluster::Cluster;
use super::dice::Dice;
use super::group::HOST;

/// A mount may wait this long for an answer before it asks again.
const ANSWER_WAITED_FOR: Duration = Duration::from_secs(6);

/// The connections that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cable {
    Group,
    Nodes,
    Both,
}

/// What happens to the next requests that change something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// They never arrive.
    Request,
    /// They take effect, but their answers are lost.
    Answer,
    /// They arrive late.
    Late,
}

#[derive(Debug)]
struct Gate {
    dice: Dice,
    /// The mount was killed: it sends nothing more.
    dead: bool,
    group_cut_until: Instant,
    nodes_cut_until: Instant,
    group_losses: Vec<Loss>,
    node_losses: Vec<Loss>,
    /// Until then, the mount may wait for an answer that a cut has swallowed.
    unanswered_until: Instant,
    /// Requests in flight that change something and have not taken effect yet.
    on_the_way: u32,
}

/// See the module.
pub struct Wire {
    cluster: Arc<Cluster>,
    peer: NodeName,
    gate: Mutex<Gate>,
    /// Set when the mount is killed: whether its requests in flight still arrive.
    fate: watch::Sender<Option<bool>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum To {
    Group,
    Node,
}

/// What happens to one request.
struct Fate {
    travel: Duration,
    back: Duration,
    lost: Option<Loss>,
    /// Whether a loss is reported as a broken connection. Otherwise the request gets no answer at
    /// all.
    says_so: bool,
}

impl Wire {
    pub fn new(cluster: &Arc<Cluster>, seed: u64) -> Arc<Self> {
        Self::of(HOST, cluster, seed)
    }

    pub fn of(peer: NodeName, cluster: &Arc<Cluster>, seed: u64) -> Arc<Self> {
        let now = Instant::now();
        Arc::new(Self {
            cluster: Arc::clone(cluster),
            peer,
            gate: Mutex::new(Gate {
                dice: Dice::new(seed),
                dead: false,
                group_cut_until: now,
                nodes_cut_until: now,
                group_losses: Vec::new(),
                node_losses: Vec::new(),
                unanswered_until: now,
                on_the_way: 0,
            }),
            fate: watch::Sender::new(None),
        })
    }

    pub fn cut(&self, cable: Cable, for_ms: u64) {
        let until = Instant::now() + Duration::from_millis(for_ms);
        let mut gate = self.gate.lock();
        if cable != Cable::Nodes {
            gate.group_cut_until = gate.group_cut_until.max(until);
        }
        if cable != Cable::Group {
            gate.nodes_cut_until = gate.nodes_cut_until.max(until);
        }
    }

    /// Whether requests or answers are still to be lost, or have just been lost.
    pub fn is_losing(&self) -> bool {
        let gate = self.gate.lock();
        let is_unanswered = Instant::now() < gate.unanswered_until;
        is_unanswered || !gate.group_losses.is_empty() || !gate.node_losses.is_empty()
    }

    fn note_unanswered(&self) {
        self.gate.lock().unanswered_until = Instant::now() + ANSWER_WAITED_FOR;
    }

    pub fn lose(&self, cable: Cable, loss: Loss, count: u32) {
        let mut gate = self.gate.lock();
        for _ in 0..count {
            if cable != Cable::Nodes {
                gate.group_losses.push(loss);
            }
            if cable != Cable::Group {
                gate.node_losses.push(loss);
            }
        }
    }

    /// Kills the mount. Its requests in flight either all arrive at once or are all lost.
    pub async fn kill(&self) {
        {
            let mut gate = self.gate.lock();
            gate.dead = true;
            let arrives = gate.dice.one_in(2);
            self.fate.send_replace(Some(arrives));
        }
        while self.gate.lock().on_the_way > 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    fn is_cut(&self, to: To) -> bool {
        let gate = self.gate.lock();
        let until = match to {
            To::Group => gate.group_cut_until,
            To::Node => gate.nodes_cut_until,
        };
        Instant::now() < until
    }

    /// `None` if the cable is cut or the mount is dead.
    fn send(&self, to: To, changes: bool) -> Option<Fate> {
        if self.is_cut(to) {
            return None;
        }
        let mut gate = self.gate.lock();
        if gate.dead {
            return None;
        }
        let lost = match to {
            To::Group if changes => gate.group_losses.pop(),
            To::Node if changes => gate.node_losses.pop(),
            _ => None,
        };
        let dice = &mut gate.dice;
        let mut travel_ms = dice.below(3);
        if lost == Some(Loss::Late) {
            travel_ms = dice.between(50, 1_500);
        }
        let fate = Fate {
            travel: Duration::from_millis(travel_ms),
            back: Duration::from_millis(dice.below(3)),
            lost,
            says_so: !dice.one_in(4),
        };
        gate.on_the_way += u32::from(changes);
        Some(fate)
    }

    /// Waits until a request arrives. Returns `false` if it is lost.
    async fn arrive(&self, fate: &Fate) -> bool {
        let mut doom = self.fate.subscribe();
        let arrives = tokio::select! {
            biased;
            doomed = doom.wait_for(Option::is_some) => doomed.is_ok_and(|fate| *fate == Some(true)),
            () = sleep(fate.travel) => true,
        };
        arrives && fate.lost != Some(Loss::Request)
    }

    /// Delivers a request and runs `work` to its end even if the mount dies, as a server does.
    fn transmit<T: Send + 'static>(
        self: &Arc<Self>,
        to: To,
        changes: bool,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> oneshot::Receiver<Result<T>> {
        let (sender, receiver) = oneshot::channel();
        let wire = Arc::clone(self);
        let Some(fate) = self.send(to, changes) else {
            self.note_unanswered();
            // The request is never answered.
            tokio::spawn(async move {
                let _never = sender;
                std::future::pending::<()>().await;
            });
            return receiver;
        };
        tokio::spawn(async move {
            let arrived = wire.arrive(&fate).await;
            let answer = if arrived { Some(work.await) } else { None };
            wire.gate.lock().on_the_way -= u32::from(changes);
            sleep(fate.back).await;
            let answer = answer.filter(|_| fate.lost != Some(Loss::Answer));
            let cut = wire.is_cut(to) || wire.gate.lock().dead;
            match answer {
                Some(answer) if !cut => {
                    let _ = sender.send(answer);
                }
                None if !cut && fate.says_so => {
                    let _ = sender.send(Err(Error::new(ErrorCode::Unreachable, "the connection broke")));
                }
                _ => {
                    wire.note_unanswered();
                    let _never = sender;
                    std::future::pending::<()>().await;
                }
            }
        });
        receiver
    }
}

async fn sleep(time: Duration) {
    if time.is_zero() {
        tokio::task::yield_now().await;
    } else {
        tokio::time::sleep(time).await;
    }
}

/// The mount's end of its wire.
pub struct End(pub Arc<Wire>);

impl Transport for End {
    fn meta<'a>(&'a self, _: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        let changes = matches!(
            request,
            MetaRequest::Change(_) | MetaRequest::Changes(_) | MetaRequest::Leased(LeasedRequest::Change(_))
        );
        let (cluster, peer, request) = (Arc::clone(&self.0.cluster), self.0.peer, request.clone());
        let answer = self
            .0
            .transmit(To::Group, changes, async move { cluster.meta(peer, request).await });
        Box::pin(async move { answer.await.unwrap_or_else(|_| Err(ErrorCode::Unreachable.into())) })
    }

    fn storage<'a>(
        &'a self,
        node: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        let changes = !matches!(request, StorageRequest::Read { .. });
        let (cluster, request, payload) = (Arc::clone(&self.0.cluster), request.clone(), payload.to_vec());
        let answer = self.0.transmit(To::Node, changes, async move {
            cluster.storage(node, request, payload).await
        });
        Box::pin(async move { answer.await.unwrap_or_else(|_| Err(ErrorCode::Unreachable.into())) })
    }
}
