//! Stands for election: the shell around `elections`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_common::{MetaId, Timestamp, codec};
use dfs_net::BootInstant;
use openraft::LogIdOptionExt;
use openraft::error::RaftError;
use openraft::raft::{VoteRequest, VoteResponse};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::clocks::Clocks;
use super::elections::{Elections, SAVING_MAX};
use super::engine::Leadership;
use super::joining::JoinState;
use super::log::Log;
use super::network::{ASK_DEADLINE, EarlyVotes, KIND_MAY_I_STAND, KIND_VOTE, Transport};
use super::types::{Raft, UNAPPLIED_MAX_BYTES, Vote};

/// Interval between checks whether it is time to stand.
const TICK: Duration = Duration::from_millis(10);

/// The same while this server leads. After that it leaves the first attempt to the others.
const LEADER_TICK: Duration = Duration::from_millis(200);

/// Longest pause that the others may ask for; their leases are shorter.
const PAUSE_MAX_MS: u32 = 1_000;

/// How much later a server stands that has much to apply. It would serve only after that, and the
/// engine would read all of it into memory at once.
const BACKLOG_DELAY: Duration = Duration::from_secs(1);

pub(super) struct Candidate {
    pub(super) raft: Raft,
    pub(super) me: MetaId,
    pub(super) members: BTreeSet<MetaId>,
    pub(super) log: Log,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) joining: Arc<JoinState>,
    pub(super) elections: Arc<Mutex<Elections>>,
    pub(super) clocks: Arc<Mutex<Clocks>>,
    pub(super) canvassed: EarlyVotes,
    pub(super) leadership: watch::Receiver<Leadership>,
}

impl Candidate {
    pub(super) async fn run(self) {
        tokio::join!(self.watch_leader(), self.stand());
    }

    /// Waits for the leader's kernel to report the death of its process.
    async fn watch_leader(&self) {
        let mut leadership = self.leadership.clone();
        loop {
            let leader = leadership
                .borrow_and_update()
                .leader
                .filter(|&leader| leader != self.me);
            let death = async {
                match leader {
                    Some(leader) => self.transport.death(leader).await,
                    None => std::future::pending().await,
                }
            };
            let other = async {
                let changed = leadership.wait_for(|now| now.leader.filter(|&leader| leader != self.me) != leader);
                changed.await.is_ok()
            };
            tokio::select! {
                () = death => {
                    if let Some(leader) = leader {
                        tracing::info!(%leader, "the leader's kernel reports that its process is dead");
                        self.elections.lock().died(leader.0);
                    }
                }
                goes_on = other => if !goes_on {
                    return;
                },
            }
        }
    }

    async fn stand(&self) {
        let mut chance = self.chance();
        loop {
            let leads = self.leadership.borrow().is_self;
            let pause = if leads {
                dfs_tasks::beat::pause(LEADER_TICK)
            } else {
                tokio::time::sleep(self.elections.lock().not_due_for(Instant::now()).max(TICK))
            };
            pause.await;
            {
                let metrics = self.raft.metrics();
                let metrics = metrics.borrow();
                if metrics.running_state.is_err() {
                    return;
                }
                if metrics.state == openraft::ServerState::Leader {
                    self.elections.lock().ended();
                    continue;
                }
            }
            if !self.is_due(chance) {
                continue;
            }
            let heard = self.elections.lock().last_heard();
            let pause_ms = self.ask_others().await;
            let now = Instant::now();
            chance = self.chance();
            self.elections.lock().tried(chance, now);
            let Some(pause_ms) = pause_ms else {
                continue;
            };
            if pause_ms > 0 {
                tokio::time::sleep(Duration::from_millis(u64::from(pause_ms.min(PAUSE_MAX_MS)))).await;
            }
            // By now somebody may lead, this server included, or may have got this server's vote.
            let leads = || self.raft.metrics().borrow().state == openraft::ServerState::Leader;
            let is_overtaken = || leads() || self.elections.lock().last_heard() != heard;
            let is_dragging = self.elections.lock().is_dragging();
            if is_dragging && !is_overtaken() && self.has_history().await {
                self.canvass().await;
            }
            if is_overtaken() {
                continue;
            }
            // This check comes last, so that nothing is committed between the others' answers and
            // the candidacy.
            if !self.has_history().await {
                tracing::info!(
                    "this server may lack history: it waits for a leader, or until all servers of its group are up"
                );
                continue;
            }
            tracing::info!("this server stands for election");
            self.elections.lock().pause(chance, Instant::now());
            if self.raft.trigger().elect().await.is_err() {
                return;
            }
        }
    }

    fn is_due(&self, chance: u64) -> bool {
        let (time_to_vote, measured) = (self.log.time_to_vote(), self.transport.round_trip());
        let delay = if self.has_backlog() {
            BACKLOG_DELAY
        } else {
            Duration::ZERO
        };
        let mut elections = self.elections.lock();
        // The link may have become slower since the last leader spoke.
        let round_trip = elections.round_trip().max(measured);
        elections.vote_takes(time_to_vote + round_trip);
        Instant::now() >= elections.due(chance) + delay
    }

    fn has_backlog(&self) -> bool {
        let next = self.raft.data_metrics().borrow().last_applied.next_index();
        let last = self.log.state().1;
        last.is_some_and(|last| self.log.cut_short(next, last, UNAPPLIED_MAX_BYTES).is_some())
    }

    /// Asks for the votes of the next term ahead of the engine, which does not count a vote that
    /// takes longer than its election timeout. It gets these answers at once when it asks.
    async fn canvass(&self) {
        let term = self.log.vote().map_or(0, |vote| vote.leader_id.term);
        let request = VoteRequest::new(Vote::new(term + 1, self.me.0), self.log.state().1);
        let Ok(body) = codec::encode(&request) else { return };
        let began = Instant::now();
        let mut asked = JoinSet::new();
        for &member in self.members.iter().filter(|&&member| member != self.me) {
            let (transport, body) = (Arc::clone(&self.transport), body.clone());
            let canvassed = Arc::clone(&self.canvassed);
            asked.spawn(async move {
                let answer = transport.send(member, KIND_VOTE, body.clone(), SAVING_MAX).await?;
                if codec::decode::<Result<VoteResponse<u64>, RaftError<u64>>>(&answer)?.is_ok_and(|it| it.vote_granted)
                {
                    canvassed.lock().insert(member.0, (body, answer));
                }
                Ok::<_, dfs_common::Error>(())
            });
        }
        let mut missing = self.members.len() / 2;
        while missing > 0
            && let Some(answer) = asked.join_next().await
        {
            missing -= usize::from(matches!(answer, Ok(Ok(()))));
        }
        if missing == 0 {
            self.elections.lock().vote_takes(began.elapsed());
        }
    }

    /// A candidate votes for itself first, so the rule in `joining` applies.
    async fn has_history(&self) -> bool {
        let (_, last) = self.log.state();
        let group = (self.me, &self.members);
        self.joining.may_vote_for(self.me, last, group, &self.transport).await
    }

    /// In how many milliseconds a majority, this server included, would vote. `None`: no majority
    /// would, because servers hear a leader, have a newer log, or do not answer.
    async fn ask_others(&self) -> Option<u32> {
        let log_end = codec::encode(&self.log.state().1).ok()?;
        let mut asked = JoinSet::new();
        for &member in self.members.iter().filter(|&&member| member != self.me) {
            let (transport, clocks) = (Arc::clone(&self.transport), Arc::clone(&self.clocks));
            let log_end = log_end.clone();
            asked.spawn(async move {
                let began = BootInstant::now();
                let answer = transport
                    .send(member, KIND_MAY_I_STAND, log_end, ASK_DEADLINE)
                    .await
                    .ok()?;
                let (pause_ms, wall) = codec::decode::<(Option<u32>, Timestamp)>(&answer).ok()?;
                clocks.lock().heard(member, wall, (began, BootInstant::now()));
                pause_ms
            });
        }
        let needed = self.members.len() / 2;
        let mut pauses = Vec::new();
        while pauses.len() < needed
            && let Some(answer) = asked.join_next().await
        {
            pauses.extend(answer.ok().flatten());
        }
        if pauses.len() < needed {
            return None;
        }
        let own = self.elections.lock().may_stand_in_ms(Instant::now())?;
        Some(pauses.into_iter().fold(own, u32::max))
    }

    /// A random number, different on each server and each time. Its quality does not matter.
    fn chance(&self) -> u64 {
        use std::hash::BuildHasher;
        std::hash::RandomState::new().hash_one(self.me.0)
    }
}
