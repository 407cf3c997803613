//! Messages between metadata servers: openraft's requests as opaque bodies over a [`Transport`].
//!
//! Every body fits a message header: append batches are limited in bytes when they are read from
//! the log, snapshot parts by openraft's setting, commands when they are proposed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use dfs_common::MetaId;
use dfs_net::BootInstant;
use openraft::AnyError;
use openraft::error::{InstallSnapshotError, RPCError, RaftError, RemoteError, Unreachable};
use openraft::impls::EmptyNode;
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse, VoteRequest,
    VoteResponse,
};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::confirm::{Confirmations, HEARTBEAT_INTERVAL_MS, leader_id};
use super::error::Refusal;
use super::hearing::QuorumWatch;
use super::log::Log;
use super::machine::MachineStore;
use super::spares::{self, Spares};
use super::types::command_bytes;
use super::types::{LogId, TypeConfig, Vote};

pub(super) const KIND_APPEND: u8 = 1;
pub(super) const KIND_VOTE: u8 = 2;
pub(super) const KIND_SNAPSHOT_PART: u8 = 3;
/// Asks whether the sender may stand for election, and says where its log ends. The answer has the
/// milliseconds until it may and the wall clock, see `clocks`. `None`: a leader is alive, or the
/// sender's log is too old to get the receiver's vote.
pub(super) const KIND_MAY_I_STAND: u8 = 4;

/// Asks whether the receiver is alive, and tells it the leader's longest round trip. Answered at
/// once, with its wall clock and its report about itself.
pub(super) const KIND_HELLO: u8 = 5;
/// The leader of this term resigns and sends nothing for a while, so others may stand.
pub(super) const KIND_RESIGN: u8 = 6;
/// Asks where the receiver's log ends. See `joining`.
pub(super) const KIND_LOG_END: u8 = 7;
/// Asks a follower for its round trips to the other followers.
pub(super) const KIND_LINKS: u8 = 8;
/// An older server would log that question as an error of configuration.
pub(super) const LINKS_PROTOCOL: u32 = 37;

/// Deadline for questions about an election. A server that does not answer in time is not counted.
pub(super) const ASK_DEADLINE: Duration = Duration::from_millis(100);

/// Pause after a failed message. A server that returns is reached within this time; one that is
/// away costs ten attempts a second.
const BACKOFF: Duration = Duration::from_millis(100);

/// A server whose log disk has written nothing for this long is not fit to lead.
const STALL_LIMIT: Duration = Duration::from_millis(700);

/// How long a follower may wait to learn of a commit when no entry is sent. Well below the
/// heartbeat interval.
const COMMIT_DELAY: Duration = Duration::from_millis(50);

/// Sends an opaque message to another server's [`super::Consensus::handle`] and returns the answer.
/// Must not take longer than the deadline. Dropping the future cancels the call.
#[async_trait]
pub trait Transport: Send + Sync + 'static {
    async fn send(&self, to: MetaId, kind: u8, body: Vec<u8>, deadline: Duration) -> dfs_common::Result<Vec<u8>>;

    /// Like [`Self::send`], but need not wait for an answer. Only metadata servers may use it.
    async fn post(&self, to: MetaId, kind: u8, body: Vec<u8>, deadline: Duration) -> dfs_common::Result<()> {
        self.send(to, kind, body, deadline).await.map(drop)
    }

    /// Returns when the process of that server is certainly dead. Never returns if that cannot be
    /// known.
    async fn death(&self, _of: MetaId) {
        std::future::pending::<()>().await;
    }

    /// The longest round trip to a server of the group. Zero if all are near. Deadlines grow with
    /// it.
    fn round_trip(&self) -> Duration {
        Duration::ZERO
    }

    /// The shortest round trip to that server in the last seconds. Zero if it is near.
    fn distance(&self, _to: MetaId) -> Duration {
        Duration::ZERO
    }

    /// The server of any role that is farthest away, unless all are near.
    fn farthest(&self) -> Option<dfs_common::timing::Link> {
        None
    }

    /// Whether another program occupies this server's port, so that others notice the death of this
    /// process late.
    fn is_port_taken(&self) -> bool {
        false
    }
}

/// Whether messages of this kind move much data and must not delay the others.
#[must_use]
pub const fn is_bulk(kind: u8) -> bool {
    kind == KIND_SNAPSHOT_PART
}

#[derive(Clone)]
pub(super) struct LinkFactory {
    pub(super) transport: Arc<dyn Transport>,
    pub(super) confirmations: Arc<Mutex<Confirmations>>,
    pub(super) log: Log,
    pub(super) machine: MachineStore,
    pub(super) hearing: Arc<Mutex<QuorumWatch>>,
    pub(super) canvassed: EarlyVotes,
    pub(super) snapshot_part_deadline: Duration,
    pub(crate) spares: Arc<Mutex<Spares>>,
}

/// For each server, a request for its vote that was sent ahead of the engine, and its answer that
/// grants the vote. The engine waits for a vote only for a fixed time.
pub(super) type EarlyVotes = Arc<Mutex<BTreeMap<u64, (Vec<u8>, Vec<u8>)>>>;

pub(super) struct Link {
    to: u64,
    network: LinkFactory,
    answered: Option<LastAnswer>,
    /// The last commit sent to the other server, and when.
    sent_commit: Option<(LogId, Instant)>,
    /// The snapshot that is being sent was found sound.
    has_verified: bool,
}

/// The last request that the other server accepted on this link.
struct LastAnswer {
    vote: Vote,
    sent: BootInstant,
    matched: Option<LogId>,
}

impl Link {
    /// The commit to send to the other server. Followers only apply committed entries, and nobody
    /// waits for that. So they learn of new commits every [`COMMIT_DELAY`] and apply them in
    /// batches, which does not delay new entries.
    fn commit_to_send(&mut self, committed: Option<LogId>) -> Option<LogId> {
        match (self.sent_commit, committed) {
            (Some((sent_commit, at)), Some(id)) if at.elapsed() < COMMIT_DELAY => Some(sent_commit.min(id)),
            (_, Some(id)) => {
                self.sent_commit = Some((id, Instant::now()));
                Some(id)
            }
            (_, None) => None,
        }
    }

    /// Whether an append has to be sent. One without entries is left out if the other server
    /// accepted the same leader and log a moment ago, because it would only announce a newer
    /// commit. openraft sends one after every commit, and the next entry would wait behind it. A
    /// link made for a read barrier has no answer yet, so its message is always sent.
    fn is_news(&self, rpc: &AppendEntriesRequest<TypeConfig>) -> bool {
        let known = self.answered.as_ref().is_some_and(|answered| {
            answered.vote == rpc.vote && answered.matched >= rpc.prev_log_id && answered.sent.elapsed() < COMMIT_DELAY
        });
        !(rpc.entries.is_empty() && known)
    }
}

impl RaftNetworkFactory<TypeConfig> for LinkFactory {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _node: &EmptyNode) -> Link {
        Link {
            to: target,
            network: self.clone(),
            answered: None,
            sent_commit: None,
            has_verified: false,
        }
    }
}

type CallError<E> = RPCError<u64, EmptyNode, E>;

impl Link {
    #[expect(clippy::result_large_err, reason = "openraft chooses the type")]
    async fn ask<Q, R, E>(&self, kind: u8, request: &Q, deadline: Duration) -> Result<R, CallError<E>>
    where
        Q: Serialize,
        R: DeserializeOwned,
        E: std::error::Error + DeserializeOwned,
    {
        let unreachable = |error: dfs_common::Error| RPCError::Unreachable(Unreachable::new(&error));
        let body = dfs_common::codec::encode(request).map_err(unreachable)?;
        let ahead = (kind == KIND_VOTE).then(|| self.network.canvassed.lock().remove(&self.to));
        let answer = match ahead.flatten() {
            Some((asked, answer)) if asked == body => answer,
            _ => self
                .network
                .transport
                .send(MetaId(self.to), kind, body, deadline)
                .await
                .map_err(unreachable)?,
        };
        dfs_common::codec::decode::<Result<R, E>>(&answer)
            .map_err(unreachable)?
            .map_err(|error| RPCError::RemoteError(RemoteError::new(self.to, error)))
    }
}

impl Link {
    /// Waits while the log grows, and the other followers store it in time.
    async fn rest_as_spare(&self) {
        let LinkFactory { log, spares, .. } = &self.network;
        let began = Instant::now();
        tokio::time::sleep(spares::REST).await;
        while began.elapsed() < spares::RESTS_MAX
            && let Some(last) = log.state().1
        {
            tokio::time::sleep(spares::REST).await;
            if log.state().1 == Some(last) || !spares.lock().has_quorum_without(self.to, last) {
                return;
            }
        }
    }

    /// Refuses to send while this leader has resigned, see `hearing`.
    fn may_speak(&self) -> Result<(), Unreachable> {
        if self.network.hearing.lock().is_mute(Instant::now()) {
            return Err(Unreachable::new(&Refusal::Resigned));
        }
        Ok(())
    }
}

/// No server has this number.
const NOBODY: u64 = 0;

/// The vote in an answer, as the engine may see it. A vote for this server in a later term than the
/// request's was asked for ahead of the engine (see `standing`). The engine would adopt it without
/// ending its leadership, and then neither lead nor stand. So it learns only of the term.
fn disowned(answered: Vote, sent: Vote) -> Vote {
    let ((term, server), (own_term, me)) = (leader_id(&answered), leader_id(&sent));
    if server == me && term > own_term {
        Vote::new(term, NOBODY)
    } else {
        answered
    }
}

impl RaftNetwork<TypeConfig> for Link {
    async fn append_entries(
        &mut self,
        mut rpc: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, CallError<RaftError<u64>>> {
        self.may_speak()?;
        // A leader whose own disk hangs cannot acknowledge anything. If it falls silent, the others
        // elect a new one.
        let stalled = self.network.log.stalled_for();
        if stalled > STALL_LIMIT {
            return Err(Unreachable::new(&Refusal::Stalled(stalled)).into());
        }
        // The engine counts this server's copy before it is on disk. The others must not treat an
        // entry as committed until it is.
        rpc.leader_commit = rpc.leader_commit.min(self.network.log.last_durable());
        if !self.is_news(&rpc) {
            return Ok(AppendEntriesResponse::Success);
        }
        rpc.leader_commit = self.commit_to_send(rpc.leader_commit);
        let (sent, asked) = (BootInstant::now(), Instant::now());
        let deadline = Duration::from_millis(HEARTBEAT_INTERVAL_MS);
        let mut answer = self.ask(KIND_APPEND, &rpc, deadline).await?;
        if rpc.entries.is_empty() {
            self.network.hearing.lock().answered_heartbeat(self.to, asked);
        }
        if let AppendEntriesResponse::HigherVote(vote) = &mut answer {
            *vote = disowned(*vote, rpc.vote);
        } else {
            self.network
                .confirmations
                .lock()
                .answered(leader_id(&rpc.vote), self.to, sent);
        }
        self.answered = matches!(answer, AppendEntriesResponse::Success).then(|| LastAnswer {
            vote: rpc.vote,
            sent,
            matched: rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id),
        });
        let size = (rpc.entries.len(), command_bytes(&rpc.entries));
        if let Some(last) = rpc.entries.last().filter(|_| answer.is_success())
            && self.network.spares.lock().acknowledge(self.to, last.log_id, size)
        {
            // The engine reads the next entries only when it has this answer.
            self.rest_as_spare().await;
        }
        Ok(answer)
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, CallError<RaftError<u64, InstallSnapshotError>>> {
        self.has_verified &= rpc.offset > 0;
        // Not before the first part was taken, or a dead server would keep this one reading.
        if !self.has_verified && (rpc.offset > 0 || rpc.done) {
            let sound = self.network.machine.is_sound(&rpc.meta).await;
            if !sound.map_err(|error| Unreachable::new(&error))? {
                // The engine then begins again with the newest snapshot.
                return Err(Unreachable::new(&AnyError::error("the snapshot was replaced")).into());
            }
            self.has_verified = true;
        }
        self.may_speak()?;
        let deadline = if rpc.done {
            option.hard_ttl()
        } else {
            self.network.snapshot_part_deadline
        };
        let answer: InstallSnapshotResponse<u64> = self.ask(KIND_SNAPSHOT_PART, &rpc, deadline).await?;
        let vote = disowned(answer.vote, rpc.vote);
        Ok(InstallSnapshotResponse { vote })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, CallError<RaftError<u64>>> {
        let mut answer: VoteResponse<u64> = self.ask(KIND_VOTE, &rpc, option.hard_ttl()).await?;
        answer.vote = disowned(answer.vote, rpc.vote);
        Ok(answer)
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(BACKOFF))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_that_has_asked_for_later_votes_learns_only_of_their_term() {
        let own = Vote::new_committed(4, 1);
        let seen = disowned(Vote::new(5, 1), own);
        assert!(seen > own && seen.leader_id.node_id != 1, "{seen}");
        for other in [own, Vote::new(4, 1), Vote::new(5, 2), Vote::new_committed(5, 2)] {
            assert_eq!(disowned(other, own), other);
        }
    }
}
