//! Implements the [`Consensus`] trait with Raft: start, proposals, read barriers, messages.
//!
//! Proposals that wait together become one log entry (see `CommandBatch`). A few entries are in
//! flight at a time, so a single proposal is sent at once, and many proposals share one flush and
//! one round of messages. In the same way, readers that the leader's lease does not cover share one
//! round of confirmation.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use dfs_common::wire::meta::LEADER_CONFIRMED_MS;
use dfs_common::wire::observe::{About, SpanKind};
use dfs_common::{Error, MetaId};
use dfs_metrics::{CONSENSUS, ConsensusStep};
use dfs_net::{BootInstant, BoxFuture, wall_clock};
use dfs_tasks::Span;
use openraft::LogIdOptionExt;
use openraft::error::{InitializeError, RaftError};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, VoteRequest};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use super::confirm::{Confirmations, leader_id};
use super::elections::Elections;
use super::engine::{Consensus, ConsensusStatus, Leadership, SelfReport};
use super::error::{ConsensusError, Refusal, stopped};
use super::hearing::QuorumWatch;
use super::joining::{JoinState, mark_of};
use super::leadership::{beat, end_joining, watch_leadership};
use super::links::{self, Links};
use super::listening::{Poller, SelfReports};
use super::log::{Log, LogStore};
use super::machine::MachineStore;
use super::network::{
    EarlyVotes, KIND_APPEND, KIND_HELLO, KIND_LINKS, KIND_LOG_END, KIND_MAY_I_STAND, KIND_RESIGN, KIND_SNAPSHOT_PART,
    KIND_VOTE, LinkFactory, Transport,
};
use super::options::{RaftOptions, raft_config};
use super::queues::{
    BarrierReply, MAX_WAITING_COMMANDS, MAX_WAITING_READERS, Proposal, confirm_reads, propose_batches,
};
use super::recovery::recover;
use super::relief::{Turn, relieve};
use super::room::RoomLeft;
use super::spares::Spares;
use super::standing::Candidate;
use super::state_machine::StateMachine;
use super::types::{LogId, MAX_COMMAND_SIZE_BYTES, Raft, TypeConfig, UNAPPLIED_MAX_BYTES};
use crate::machine::LAST_APPLY;

/// The Raft engine.
pub struct RaftConsensus {
    me: MetaId,
    members: BTreeSet<MetaId>,
    transport: Arc<dyn Transport>,
    raft: Raft,
    log: Log,
    options: Arc<RaftOptions>,
    self_reports: SelfReports,
    links: Arc<Mutex<Links>>,
    joining: Arc<JoinState>,
    confirmations: Arc<Mutex<Confirmations>>,
    elections: Arc<Mutex<Elections>>,
    leadership: watch::Receiver<Leadership>,
    proposals: mpsc::Sender<Proposal>,
    barriers: mpsc::Sender<BarrierReply>,
    /// That is logged already.
    has_diverged: AtomicBool,
    stop: CancellationToken,
}

impl std::fmt::Debug for RaftConsensus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftConsensus")
            .field("me", &self.me)
            .finish_non_exhaustive()
    }
}

impl RaftConsensus {
    /// Recovers what is on disk and joins the others.
    ///
    /// # Errors
    /// See [`ConsensusError::wants_empty_state`] and [`ConsensusError::wants_rebuild`] for the
    /// errors that the caller can repair.
    pub fn start(
        options: RaftOptions,
        transport: Arc<dyn Transport>,
        machine: Arc<dyn StateMachine>,
    ) -> BoxFuture<'static, Result<Arc<Self>, ConsensusError>> {
        Box::pin(async move {
            let options = Arc::new(options);
            let recovery = {
                let options = options.clone();
                dfs_tasks::spawn_blocking(move || recover(&options, machine))
            };
            let (log, covered, machine, joining) = recovery.await.map_err(stopped)??;

            let me = options.me.0;
            let members: BTreeSet<u64> = options.members.iter().map(|id| id.0).collect();
            let confirmations = Arc::new(Mutex::new(Confirmations::new(me, members.clone())));
            let elections = Arc::new(Mutex::new(Elections::new(me, members.clone(), Instant::now())));
            let hearing = Arc::new(Mutex::new(QuorumWatch::new(me, &members, Instant::now())));
            let network = LinkFactory {
                transport: transport.clone(),
                confirmations: confirmations.clone(),
                log: log.clone(),
                machine: machine.clone(),
                hearing: hearing.clone(),
                canvassed: Arc::default(),
                snapshot_part_deadline: options.snapshot_part_deadline,
                spares: Arc::new(Mutex::new(Spares::new(members.len()))),
            };
            let canvassed = Arc::clone(&network.canvassed);
            let store = LogStore {
                log: log.clone(),
                covered,
            };
            let raft = start_engine(&options, network, store, machine.clone()).await?;
            let (leadership_sender, leadership) = watch::channel(Leadership::default());
            let (proposals, proposed) = mpsc::channel(MAX_WAITING_COMMANDS);
            let (barriers, asked) = mpsc::channel(MAX_WAITING_READERS);
            let this = Arc::new(Self {
                me: options.me,
                members: options.members.clone(),
                transport,
                raft,
                log,
                options: Arc::clone(&options),
                self_reports: SelfReports::default(),
                links: Arc::default(),
                joining: Arc::new(joining),
                confirmations,
                elections,
                leadership,
                proposals,
                barriers,
                has_diverged: AtomicBool::new(false),
                stop: CancellationToken::new(),
            });
            this.spawn(watch_leadership(
                this.raft.clone(),
                this.me,
                this.joining.clone(),
                leadership_sender,
            ));
            this.spawn(this.listening(hearing).run());
            this.spawn(this.standing(canvassed).run());
            let (links, others) = (Arc::clone(&this.links), &this.members - &[this.me].into());
            this.spawn(links::survey(
                links,
                this.transport.clone(),
                others,
                this.leadership.clone(),
            ));
            this.spawn(beat(this.raft.clone(), this.leadership.clone()));
            this.spawn(propose_batches(this.raft.clone(), proposed));
            let place = this.members.range(..this.me).count();
            let turn = Turn::new(place, options.snapshot_worth);
            this.spawn(relieve(this.raft.clone(), Arc::clone(&options.room), turn));
            this.spawn(confirm_reads(this.raft.clone(), asked));
            this.spawn(machine.verify_behind());
            Ok(this)
        })
    }

    /// Starts a task that runs until shutdown.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        dfs_tasks::spawn(self.stop.clone().run_until_cancelled_owned(task));
    }

    fn listening(&self, hearing: Arc<Mutex<QuorumWatch>>) -> Poller {
        Poller {
            links: Arc::clone(&self.links),
            me: self.me,
            members: self.members.clone(),
            transport: self.transport.clone(),
            hearing,
            clocks: Arc::clone(&self.options.clocks),
            elections: Arc::clone(&self.elections),
            room: Arc::clone(&self.options.room),
            self_reports: Arc::clone(&self.self_reports),
            leadership: self.leadership.clone(),
        }
    }

    fn standing(&self, canvassed: EarlyVotes) -> Candidate {
        Candidate {
            canvassed,
            raft: self.raft.clone(),
            me: self.me,
            members: self.members.clone(),
            log: self.log.clone(),
            transport: self.transport.clone(),
            joining: self.joining.clone(),
            elections: self.elections.clone(),
            clocks: Arc::clone(&self.options.clocks),
            leadership: self.leadership.clone(),
        }
    }

    pub const fn me(&self) -> MetaId {
        self.me
    }

    #[cfg(test)]
    pub(super) fn committed_index(&self) -> Option<u64> {
        self.log.committed().map(|id| id.index)
    }

    /// Whether the lease allows this server to answer a read without asking the others.
    fn may_read_now(&self) -> bool {
        self.confirmed_within(Duration::from_millis(LEADER_CONFIRMED_MS))
    }

    fn confirmed(&self, term: u64, within: Duration) -> bool {
        self.confirmations.lock().confirmed(term, within, BootInstant::now())
    }

    async fn order(&self, command: Vec<u8>, deadline: Duration) -> Result<Vec<u8>, ConsensusError> {
        if command.len() > MAX_COMMAND_SIZE_BYTES {
            return Err(ConsensusError::TooBig(command.len()));
        }
        let (reply, answer) = oneshot::channel();
        let proposal = Proposal {
            command: command.into(),
            reply,
        };
        self.proposals.try_send(proposal)?;
        match tokio::time::timeout(deadline, answer).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(stopped("it was shut down")),
            Err(_) => Err(ConsensusError::Timeout(deadline.as_millis() as u64)),
        }
    }

    /// Confirms with the others that this server leads.
    async fn confirm(&self) -> Result<(), ConsensusError> {
        let (reply, answer) = oneshot::channel();
        self.barriers.try_send(reply)?;
        answer.await.unwrap_or_else(|_| Err(stopped("it was shut down")))
    }

    fn report(&self) -> SelfReport {
        SelfReport {
            room: self.options.room.report(),
            port_taken: self.transport.is_port_taken(),
            panics: dfs_tasks::recent(),
            farthest: self.transport.farthest(),
            joining: self.joining.is_active(),
            service: self.options.service_report.lock().clone(),
        }
    }

    /// Refuses a leader that would replace what this server has applied. Raft rules that out, but
    /// restored disks do not, and the engine would panic.
    fn check_history(&self, request: &AppendEntriesRequest<TypeConfig>) -> Result<(), Refusal> {
        let Some(applied) = self.raft.data_metrics().borrow().last_applied else {
            return Ok(());
        };
        let sent = request
            .prev_log_id
            .iter()
            .chain(request.entries.iter().map(|entry| &entry.log_id));
        let mut old = sent.take_while(|id| id.index <= applied.index);
        let is_current = leader_id(&request.vote).0 >= self.leadership.borrow().term;
        if !is_current || !old.any(|id| *id > applied || self.log.log_id(id.index).is_some_and(|own| own != *id)) {
            return Ok(());
        }
        if !self.has_diverged.swap(true, Ordering::Relaxed) {
            tracing::error!("{}", Refusal::Diverged);
        }
        Err(Refusal::Diverged)
    }

    /// As much of the leader's commit as [`UNAPPLIED_MAX_BYTES`] allows. Later messages repeat the
    /// rest, and the entries are acknowledged all the same.
    fn commit_in_reach(&self, request: &AppendEntriesRequest<TypeConfig>, last: Option<LogId>) -> Option<LogId> {
        let next = self.raft.data_metrics().borrow().last_applied.next_index();
        let in_log = request.leader_commit.min(request.prev_log_id);
        let short = in_log.and_then(|upto| self.log.cut_short(next, upto, UNAPPLIED_MAX_BYTES));
        short.or(request.leader_commit.min(last))
    }

    async fn handle_append(&self, mut request: AppendEntriesRequest<TypeConfig>) -> dfs_common::Result<Vec<u8>> {
        let (vote, committed) = (request.vote, request.leader_commit.map(|id| id.index));
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        self.check_history(&request)?;
        request.leader_commit = self.commit_in_reach(&request, last);
        let answer = self.raft.append_entries(request).await;
        if matches!(&answer, Ok(answer) if !matches!(answer, AppendEntriesResponse::HigherVote(_))) {
            let (term, leader) = leader_id(&vote);
            self.elections.lock().heard(leader, term, Instant::now());
        }
        // The engine answers as soon as the entries are in memory.
        if let Some(last) = last
            && matches!(&answer, Ok(answer) if answer.is_success())
        {
            self.log.durable(last).await.map_err(Refusal::NotDurable)?;
        }
        if matches!(&answer, Ok(answer) if answer.is_success()) && self.joining.is_active() {
            let applied = self.raft.data_metrics().borrow().last_applied.map(|id| id.index);
            if self.joining.heard(&vote, committed, applied, Instant::now()) {
                end_joining(&self.joining).await;
            }
        }
        dfs_common::codec::encode(&answer)
    }

    async fn handle_vote(&self, request: VoteRequest<u64>) -> dfs_common::Result<Vec<u8>> {
        let (_, standing) = leader_id(&request.vote);
        let group = (self.me, &self.members);
        let history = self
            .joining
            .may_vote_for(MetaId(standing), request.last_log_id, group, &self.transport);
        if !history.await {
            return Err(Refusal::NoHistory(self.me).into());
        }
        if self.elections.lock().may_have_vouched(Instant::now()) {
            return Err(Refusal::JustStarted(self.me).into());
        }
        let candidate = leader_id(&request.vote);
        let within = Duration::from_millis(LEADER_CONFIRMED_MS);
        if !self
            .confirmations
            .lock()
            .let_vote_pass(candidate, within, BootInstant::now())
        {
            return Err(Refusal::Leads(self.me).into());
        }
        let asked = Instant::now();
        let answer = self.raft.vote(request).await;
        match &answer {
            Ok(answer) if answer.vote_granted => {
                let mut elections = self.elections.lock();
                elections.vote_takes(asked.elapsed());
                elections.voted(Instant::now());
            }
            Ok(answer) if leader_id(&answer.vote) < candidate => self.confirmations.lock().vote_refused(candidate),
            _ => {}
        }
        dfs_common::codec::encode(&answer)
    }
}

/// Starts Raft, and founds the group if this is a new cluster's first server.
async fn start_engine(
    options: &RaftOptions,
    network: LinkFactory,
    store: LogStore,
    machine: MachineStore,
) -> Result<Raft, ConsensusError> {
    let config = raft_config(options)?;
    let raft = Raft::new(options.me.0, Arc::new(config), network, store, machine)
        .await
        .map_err(stopped)?;
    // `elections` decides when to stand.
    raft.runtime_config().elect(false);
    if options.members.first() == Some(&options.me) {
        initialize(&raft, options.members.iter().map(|id| id.0).collect()).await?;
    }
    Ok(raft)
}

/// Writes the first configuration, once in a cluster's life.
async fn initialize(raft: &Raft, members: BTreeSet<u64>) -> Result<(), ConsensusError> {
    if raft.is_initialized().await.map_err(stopped)? {
        return Ok(());
    }
    match raft.initialize(members).await {
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(stopped(error)),
    }
}

fn plain(error: &ConsensusError) -> Error {
    let (code, detail) = (error.code(), error.to_string());
    Error { code, detail }
}

#[async_trait]
impl Consensus for RaftConsensus {
    async fn propose(&self, command: Vec<u8>, deadline: Duration) -> Result<Vec<u8>, ConsensusError> {
        let timed = CONSENSUS.begin_within(ConsensusStep::Propose, deadline);
        let span = Span::step("consensus");
        let outcome = self.order(command, deadline).await;
        timed.end(outcome.as_ref().err().map(ConsensusError::code));
        let applied = *LAST_APPLY.lock();
        if let Some((trace, (begun, took))) = span.trace().filter(|_| outcome.is_ok()).zip(applied) {
            Span::under(Some(trace), SpanKind::Step, "apply", About::default()).end_as(begun, took);
        }
        span.end(outcome.as_ref().err().map(plain).as_ref());
        outcome
    }

    async fn read_barrier(&self) -> Result<(), ConsensusError> {
        if self.may_read_now() {
            return Ok(());
        }
        let timed = CONSENSUS.begin(ConsensusStep::Confirm);
        let span = Span::step("confirm leadership");
        let confirmed = self.confirm().await;
        span.end(confirmed.as_ref().err().map(plain).as_ref());
        timed.end(confirmed.as_ref().err().map(ConsensusError::code));
        confirmed
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    fn confirmed_within(&self, within: Duration) -> bool {
        let now = *self.leadership.borrow();
        now.is_self && self.confirmed(now.term, within)
    }

    async fn handle(&self, from: MetaId, kind: u8, body: &[u8]) -> Result<Vec<u8>, dfs_common::Error> {
        match kind {
            KIND_APPEND => self.handle_append(dfs_common::codec::decode(body)?).await,
            KIND_VOTE => self.handle_vote(dfs_common::codec::decode(body)?).await,
            KIND_SNAPSHOT_PART => {
                let request: InstallSnapshotRequest<TypeConfig> = dfs_common::codec::decode(body)?;
                let bytes = request.data.len() as u64;
                let room = self.options.room.check(bytes).or_else(|_| {
                    // This may free the room that is reserved for such cases.
                    self.options.room.look();
                    self.options.room.check(bytes)
                });
                room.map_err(Refusal::NoRoom)?;
                let (term, leader) = leader_id(&request.vote);
                let answer = self.raft.install_snapshot(request).await;
                if answer.is_ok() {
                    self.elections.lock().heard(leader, term, Instant::now());
                }
                dfs_common::codec::encode(&answer)
            }
            KIND_MAY_I_STAND => {
                let leads =
                    self.confirmed_within(Duration::from_millis(LEADER_CONFIRMED_MS) + 2 * self.transport.round_trip());
                // A candidate that cannot win would still end the election of one that can. Servers
                // of earlier versions do not say where their log ends.
                let is_behind = !body.is_empty() && self.log.state().1 > dfs_common::codec::decode(body)?;
                if is_behind {
                    self.elections.lock().refused(from.0);
                }
                let answer = self.elections.lock().may_stand_in_ms(Instant::now());
                dfs_common::codec::encode(&(answer.filter(|_| !leads && !is_behind), wall_clock()))
            }
            // This includes everything that this server has acknowledged, or sent as a leader.
            KIND_LOG_END => dfs_common::codec::encode(&self.log.state().1),
            KIND_LINKS => {
                let others = &self.members - &[self.me, from].into();
                dfs_common::codec::encode(&links::measure(&self.transport, others).await)
            }
            KIND_HELLO => {
                let round_trip_ms = body.try_into().map_or(0, u16::from_le_bytes);
                self.elections
                    .lock()
                    .set_round_trip(Duration::from_millis(round_trip_ms.into()));
                dfs_common::codec::encode(&(wall_clock(), self.report()))
            }
            KIND_RESIGN => {
                let term: u64 = dfs_common::codec::decode(body)?;
                self.elections.lock().resigned(from.0, term, Instant::now());
                Ok(Vec::new())
            }
            _ => Err(Refusal::unknown_kind(from, kind).into()),
        }
    }

    fn lacks_room(&self) -> bool {
        self.options.room.left() != RoomLeft::Ample
    }

    fn status(&self) -> ConsensusStatus {
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow();
        let now = BootInstant::now();
        let sent = self.confirmations.lock().sent().clone();
        ConsensusStatus {
            leadership: *self.leadership.borrow(),
            last_log_index: metrics.last_log_index,
            last_applied_index: metrics.last_applied.map(|id| id.index),
            last_entry: mark_of(self.log.state().1),
            last_applied: mark_of(metrics.last_applied),
            snapshot_index: metrics.snapshot.map(|id| id.index),
            purged_index: metrics.purged.map(|id| id.index),
            matched: metrics
                .replication
                .iter()
                .flatten()
                .map(|(&id, matched)| (MetaId(id), matched.map(|id| id.index)))
                .collect(),
            answered_ms_ago: sent
                .into_iter()
                .map(|(id, at)| (MetaId(id), now.saturating_duration_since(at).as_millis() as u64))
                .collect(),
            joining: self.joining.is_active(),
            self_reports: {
                let others = self.self_reports.lock();
                let others = others.iter().map(|(&id, (report, _))| (id, report.clone()));
                others.chain([(self.me, self.report())]).collect()
            },
            broken_links: self.links.lock().broken(),
            stopped: metrics.running_state.as_ref().err().map(ToString::to_string),
        }
    }

    async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "consensus did not stop cleanly");
        }
        self.stop.cancel();
        let log = self.log.clone();
        let _ = dfs_tasks::spawn_blocking(move || log.close()).await;
    }
}
