//! One task owns the leader's soft state. Events arrive through one queue and are applied one at a
//! time. The changes that follow from them go to the group as one proposal at a time.
//!
//! A single owner needs no lock and no lock order. The cost is one hop through a channel for each
//! heartbeat and keep-alive, and no user waits for those.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_chain::Usage;
use dfs_common::wire::meta::{Heartbeat, HeartbeatAnswer, KeepAlive, KeepAliveAnswer, MetaResponse};
use dfs_common::{ChainId, Epoch, ErrorCode, InodeId, MemberState, NodeName, Rest, Result, RoutingTable, StorageId};
use dfs_net::BoxFuture;
use dfs_tasks::beat;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use super::ask::{Ask, Purgeable};
use super::clock::Moment;
use super::leader::{
    Bystanders, Fence, Leader, Leases, Moves, Quorum, Sessions, Survey, TrustedStores, Turns, Weights,
};
use super::shared::{AppliedState, Shared};
use dfs_chain::complete_reports;
use dfs_consensus::Leadership;
use dfs_namespace::command::{ClusterEvent, CommandKind};
use dfs_namespace::state::SessionsVersion;

/// How often the owner checks leases. The chains of a dead node are reconfigured within this time
/// and one proposal after its lease has ended.
const TICK: Duration = Duration::from_millis(25);

/// The same while no lease is near its end, and no node is a suspect.
const CALM_TICK_MS: u64 = dfs_consensus::HEARTBEAT_EVERY_MS;

/// A proposal about nodes and chains that takes longer is abandoned. The next one is computed from
/// the state at that time.
const PROPOSE_DEADLINE: Duration = Duration::from_secs(2);

/// Ends of resyncs in one proposal. The death of a node is a single event, but resyncs end one
/// chain at a time.
const BATCH_MAX: usize = 1024;

/// So many fit one command beside everything else.
const RESTS_MAX: usize = 8_192;

/// The owner pauses a millisecond for so many nodes between two decisions.
const NODES_A_MS: u64 = 20;

/// Time between two looks at locations, round trips and weights.
const SURVEY_EVERY_MS: u64 = 250;

/// Every node and mount hears of each rest, so rests wait a millisecond for so many chains. Until
/// the end of a rest is known, writes only go to all members.
const RESTING_CHAINS_A_MS: u64 = 32;

type Proposal = BoxFuture<'static, Result<()>>;

/// Whether the leader decides which storage nodes serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Nodes {
    Supervised,
    /// They send no heartbeats, and a test submits their events.
    Scripted,
}

/// The task that owns the leader's soft state; see the module documentation.
#[derive(Debug)]
pub(super) struct Owner {
    pub(super) asks: mpsc::Receiver<Ask>,
    pub(super) usage: watch::Sender<Usage>,
    pub(super) nodes: Nodes,
}

/// Why a report about the end of a resync is refused.
#[derive(Debug, thiserror::Error)]
enum ResyncRefusal {
    #[error("there is no chain {0}")]
    NoChain(ChainId),
    #[error("chain {chain} is in epoch {now}, the resync was in {epoch}")]
    OtherEpoch { chain: ChainId, now: Epoch, epoch: Epoch },
    #[error("storage-{node} is not syncing in chain {chain}")]
    NotSyncing { node: StorageId, chain: ChainId },
    #[error("storage-{from} is not the last serving member of chain {chain}, which alone copies to others")]
    NotTail { from: StorageId, chain: ChainId },
    #[error("too many resyncs end at once")]
    TooMany,
}

dfs_common::error_code!(ResyncRefusal {
    NoChain | OtherEpoch | NotSyncing => StaleEpoch,
    NotTail => Unauthorized,
    TooMany => Overloaded,
});

/// What a report about the end of a resync means.
enum Resync {
    Ended,
    /// The routing table already has it.
    AlreadyRecorded,
}

/// The soft state of one term of leadership, and the proposals that follow from it.
struct Term {
    leader: Leader,
    /// Version of the session list that the fence has.
    listed: Option<SessionsVersion>,
    /// Ends of resyncs, for the next proposal.
    resyncs: Vec<(ClusterEvent, oneshot::Sender<Result<()>>)>,
    /// Chains whose second member has caught up, for the next proposal. Reports are checked against
    /// the routing table, so its size bounds this set.
    settled: BTreeSet<(ChainId, Epoch)>,
    /// Chains that came to rest or left it, for the next proposal. Bounded in the same way.
    rests: BTreeMap<(ChainId, Epoch), Rest>,
    turns: Turns,
    next_look: Moment,
    next_survey: Moment,
    next_rests: Moment,
    proposing: Option<Proposal>,
    endorsing: super::endorsing::Endorsements,
    /// Callers whose events are in the proposal in flight.
    waiting_replies: Vec<oneshot::Sender<Result<()>>>,
}

impl Owner {
    pub(super) async fn run(mut self, shared: Arc<Shared>, shutdown: CancellationToken) {
        let mut leadership = shared.consensus.leadership();
        let mut routing = shared.routing.clone();
        let (mut ticked, mut is_calm) = (Instant::now(), false);
        let mut term: Option<Term> = None;
        loop {
            let mut asked = None;
            let should_lead = term.is_some() || leadership.borrow().is_self;
            let proposal = async {
                match term.as_mut().and_then(|term| term.proposing.as_mut()) {
                    Some(proposal) => proposal.await,
                    None => std::future::pending().await,
                }
            };
            let due = if is_calm {
                beat::end(ticked, Duration::from_millis(CALM_TICK_MS))
            } else {
                ticked + TICK
            };
            tokio::select! {
                () = shutdown.cancelled() => return,
                result = proposal => {
                    if let Some(term) = &mut term {
                        term.proposed(&result);
                    }
                }
                ask = self.asks.recv() => match ask {
                    Some(ask) => asked = Some(ask),
                    None => return,
                },
                changed = leadership.changed() => {
                    if changed.is_err() {
                        return;
                    }
                }
                changed = routing.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    // The new table is read below.
                    routing.mark_unchanged();
                }
                () = sleep_until(due), if should_lead => {
                    ticked = Instant::now();
                    if let Some(term) = &mut term {
                        let table = Arc::clone(&shared.routing.borrow());
                        term.leader.tick(shared.clock.now(), &table);
                    }
                }
            }
            let now = *leadership.borrow();
            // Before the answer: a request may arrive together with the news that this server
            // leads.
            follow(&mut term, now, &shared).await;
            let table = Arc::clone(&shared.routing.borrow());

            is_calm = false;
            if let Some(term) = &mut term {
                if let Some(ask) = asked {
                    term.answer(&shared, &table, ask);
                }
                // Both look at every node, so they must not follow every heartbeat of many.
                let now = shared.clock.now();
                if now >= term.next_look && self.nodes == Nodes::Supervised {
                    term.next_look = now.after_ms(table.nodes.len() as u64 / NODES_A_MS);
                    self.publish_usage(&term.leader, &table);
                    term.propose(&shared);
                    is_calm = shared.byzantine.is_none() && term.leader.leases.is_calm(now, 2 * CALM_TICK_MS, &table);
                }
            }
        }
    }

    fn publish_usage(&self, leader: &Leader, routing: &RoutingTable) {
        let disks = leader
            .leases
            .disks()
            .filter(|(node, _)| routing.nodes.contains_key(node));
        let usage = dfs_chain::usage(routing, &disks.collect());
        if *self.usage.borrow() != usage {
            self.usage.send_replace(usage);
        }
    }
}

/// Creates the soft state when a term of leadership begins, and drops it when the term ends.
async fn follow(term: &mut Option<Term>, leadership: Leadership, shared: &Arc<Shared>) {
    let wanted = leadership.is_self.then_some(leadership.term);
    let present = term.as_ref().map(|term| term.leader.term);
    if wanted == present {
        return;
    }
    *term = None;
    let Some(number) = wanted else {
        info!(term = leadership.term, "this metadata server no longer leads");
        return;
    };
    let sessions = match shared.blocking(AppliedState::sessions).await {
        Ok(sessions) => sessions,
        Err(e) => {
            // Expiry and purge would be wrong without them. The next tick tries again.
            error!(error = %e, "cannot read the sessions");
            return;
        }
    };
    info!(term = number, sessions = sessions.len(), "this metadata server leads");
    let now = shared.clock.now();
    let table = Arc::clone(&shared.routing.borrow());
    *term = Some(Term {
        leader: Leader {
            term: number,
            began: now,
            leases: Leases::new(now, &table),
            moves: Moves::new(now),
            survey: Survey::default(),
            weights: Weights::default(),
            sessions: Sessions::new(now, sessions.into_iter().map(|info| info.session)),
            fence: Fence::default(),
            trusted: TrustedStores::default(),
        },
        listed: None,
        resyncs: Vec::new(),
        settled: BTreeSet::new(),
        rests: BTreeMap::new(),
        turns: Turns::default(),
        next_look: now,
        next_survey: now,
        next_rests: now,
        proposing: None,
        endorsing: super::endorsing::Endorsements::default(),
        waiting_replies: Vec::new(),
    });
}

impl Term {
    #[expect(clippy::too_many_lines, reason = "one arm for each request")]
    fn answer(&mut self, shared: &Shared, routing: &Arc<RoutingTable>, ask: Ask) {
        let now = shared.clock.now();
        // A closed reply channel means that the caller has gone, which is harmless.
        match ask {
            Ask::Heartbeat(heartbeat, reply) => self.heartbeat(shared, routing, &heartbeat, reply),
            Ask::Trust(node, reply) => {
                let faulty = self.leader.leases.faulty(now, node);
                let _ = reply.send(self.leader.trusted.note(now, node, faulty));
            }
            Ask::Died {
                node,
                incarnation,
                reply,
            } => {
                self.leader.leases.died(now, node, incarnation);
                let _ = reply.send(());
            }
            Ask::ResyncDone {
                from,
                chain,
                epoch,
                node,
                reply,
            } => match self.check_resync(routing, from, (chain, epoch), node) {
                Ok(Resync::Ended) => self
                    .resyncs
                    .push((ClusterEvent::Resynced { chain, epoch, node }, reply)),
                Ok(Resync::AlreadyRecorded) => {
                    let _ = reply.send(Ok(()));
                }
                Err(e) => {
                    let _ = reply.send(Err(e));
                }
            },
            Ask::MayOpen(client, reply) => {
                let _ = reply.send(self.leader.sessions.may_open(client));
            }
            Ask::KeepAlive(client, message, reply) => {
                let _ = reply.send(self.keep_alive(shared, routing, client, &message));
            }
            Ask::SessionOpened(client, session, reply) => {
                self.leader.sessions.opened(now, client, session);
                let _ = reply.send(());
            }
            Ask::SessionsEnded(sessions, reply) => {
                self.leader.sessions.ended(&sessions);
                let _ = reply.send(());
            }
            Ask::ExpiredSessions(reply) => {
                if let Err(e) = self.list_sessions(shared) {
                    warn!(error = %e, "cannot read the sessions, so only known ones expire");
                }
                let expired = if self.leader.leases.stood_still(now) {
                    Vec::new()
                } else {
                    self.leader.sessions.expired(now)
                };
                let _ = reply.send(expired);
            }
            Ask::Sessions(reply) => {
                let _ = reply.send(self.leader.sessions.heard(now));
            }
            Ask::Purgeable(orphans, bystanders, reply) => {
                let _ = reply.send(self.purgeable(shared, routing, &orphans, &bystanders));
            }
            Ask::Reports(since, reply) => drop(reply.send(self.leader.sessions.awaited_reports(now, since))),
            Ask::Openers(files, reply) => {
                let _ = reply.send(files.iter().map(|&file| self.leader.sessions.openers(file)).collect());
            }
            Ask::Listed(since, reply) => {
                if self.list_sessions(shared).is_ok() {
                    let serving = self.leader.leases.may_serve(now, routing);
                    let _ = reply.send(self.leader.fence.confirmations(since, &serving));
                }
            }
            Ask::Fenced(since, reply) => {
                if self.list_sessions(shared).is_err() {
                    return;
                }
                let since = since.unwrap_or_else(|| self.leader.fence.ended());
                let serving = self.leader.leases.may_serve(now, routing);
                let _ = reply.send((since, self.leader.fence.is_known(since, &serving)));
            }
            Ask::Status(reply) => {
                let _ = reply.send(self.leader.status(now, routing));
            }
        }
    }

    fn keep_alive(
        &mut self,
        shared: &Shared,
        routing: &Arc<RoutingTable>,
        client: NodeName,
        message: &KeepAlive,
    ) -> Result<KeepAliveAnswer> {
        let time = shared.clock.command_time();
        let answer = self.leader.sessions.keep_alive(shared.clock.now(), client, message);
        self.leader
            .survey
            .note_link(shared.clock.now(), client, message.farthest);
        self.leader.sessions.read_clock(message.session, message.clock, time);
        Ok(KeepAliveAnswer {
            send_all: answer?,
            routing: shared.routes.since(message.routing, routing),
            time,
            keys: shared.state.key_announcement()?.revision,
            notices: shared.notices()?,
        })
    }

    fn purgeable(
        &mut self,
        shared: &Shared,
        routing: &RoutingTable,
        orphans: &[InodeId],
        bystanders: &Bystanders,
    ) -> Purgeable {
        let now = shared.clock.now();
        let mut unused = self.leader.sessions.purgeable(now, orphans);
        unused.extend(self.leader.sessions.purgeable_despite(now, bystanders));
        unused.sort_unstable();
        unused.dedup();
        let serving = self.leader.leases.may_serve(now, routing);
        let ready = match self.list_sessions(shared) {
            Ok(()) => self.leader.fence.purgeable(&unused, &serving),
            Err(_) => Vec::new(),
        };
        let closed = orphans.iter().filter(|&&inode| !self.leader.sessions.is_open(inode));
        let mut undecided: BTreeSet<InodeId> = closed.copied().collect();
        for inode in &ready {
            undecided.remove(inode);
        }
        let silent = self.leader.sessions.silent(now);
        Purgeable {
            ready,
            undecided,
            silent,
        }
    }

    fn heartbeat(
        &mut self,
        shared: &Shared,
        routing: &Arc<RoutingTable>,
        heartbeat: &Heartbeat,
        reply: oneshot::Sender<MetaResponse>,
    ) {
        if let Err(e) = self.list_sessions(shared) {
            // With a lease but without the list, the node would refuse every session or serve an
            // evicted one.
            warn!(error = %e, "cannot read the sessions, so a heartbeat is not answered");
            return;
        }
        let now = shared.clock.now();
        let confirmed = is_confirmed(shared, routing);
        let quorum = if confirmed { Quorum::Confirms } else { Quorum::Silent };
        let lease = self.leader.leases.heartbeat(now, heartbeat, quorum, routing);
        if let Some(store) = self.leader.trusted.heard(now, heartbeat) {
            let _ = reply.send(MetaResponse::ReopenStore { store });
            return;
        }
        self.note_complete(routing, heartbeat);
        self.leader.moves.heard(heartbeat);
        let name = NodeName::from(heartbeat.node);
        self.leader.survey.note_link(now, name, heartbeat.signs.farthest);
        if let Some(machine) = &heartbeat.signs.machine {
            self.leader.survey.note_machine(name, heartbeat.address.ip(), machine);
        }
        // A faulty node gives up its store if the table shows that others have the data. So it must
        // not get an old table from a leader that no quorum has confirmed.
        let table = shared
            .routes
            .since(heartbeat.routing, routing)
            .filter(|_| confirmed || heartbeat.fault.is_none());
        let _ = reply.send(MetaResponse::Heartbeat(HeartbeatAnswer {
            lease,
            stand_aside: self.leader.leases.aside(heartbeat.node).is_some(),
            routing: table,
            timing: routing.timing,
            retire: self.leader.moves.retire(heartbeat.node),
            full: self.leader.leases.full(),
            sessions: self.leader.fence.heartbeat(heartbeat),
            time: shared.clock.command_time(),
            own_key: shared.byzantine.as_ref().map(|byzantine| byzantine.own_key),
        }));
    }

    /// Brings the fence and the sessions up to date with the replicated state.
    fn list_sessions(&mut self, shared: &Shared) -> Result<()> {
        if self.listed != Some(shared.state.sessions_version()) {
            let (version, list) = shared.state.live_sessions()?;
            // A request that is abandoned after its proposal never announces its session. That
            // session must still expire, and count for its certificate.
            for &session in &list.live {
                if !self.leader.sessions.contains(session)
                    && let Some(client) = shared.state.owner_of(session)?
                {
                    self.leader.sessions.opened(shared.clock.now(), client, session);
                }
            }
            if shared.byzantine.is_some() {
                // Three other servers may have ended them without this one.
                self.leader.sessions.end_unless(|session| list.admits(session));
            }
            self.leader.fence.learn(list);
            self.listed = Some(version);
        }
        Ok(())
    }

    /// Records which chains have a complete second member, or rest, according to their heads. A
    /// head repeats its report with every heartbeat until the routing table contains it.
    fn note_complete(&mut self, routing: &RoutingTable, heartbeat: &Heartbeat) {
        for event in complete_reports(routing, heartbeat) {
            match event {
                ClusterEvent::Settled { chain, epoch } => {
                    self.settled.insert((chain, epoch));
                }
                ClusterEvent::Rest { chain, epoch, rest } => {
                    let latest = self.rests.entry((chain, epoch)).or_default();
                    *latest = rest.max(*latest);
                }
                _ => {}
            }
        }
    }

    fn check_resync(
        &self,
        routing: &RoutingTable,
        from: StorageId,
        (chain, epoch): (ChainId, Epoch),
        node: StorageId,
    ) -> Result<Resync> {
        let info = routing.chain(chain).ok_or(ResyncRefusal::NoChain(chain))?;
        if info.epoch != epoch {
            return if info.epoch > epoch && info.state_of(node) == Some(MemberState::Serving) {
                Ok(Resync::AlreadyRecorded)
            } else {
                let now = info.epoch;
                Err(ResyncRefusal::OtherEpoch { chain, now, epoch }.into())
            };
        }
        // A new member of a shard chain without a head has rebuilt its shards by itself.
        let is_rebuilt = chain.is_shard() && from == node && info.head().is_none();
        if info.tail() != Some(from) && !is_rebuilt {
            return Err(ResyncRefusal::NotTail { from, chain }.into());
        }
        let awaited = if is_rebuilt {
            MemberState::Waiting
        } else {
            MemberState::Syncing
        };
        match info.state_of(node) {
            Some(state) if state == awaited && self.resyncs.len() < BATCH_MAX => Ok(Resync::Ended),
            Some(state) if state == awaited => Err(ResyncRefusal::TooMany.into()),
            _ => Err(ResyncRefusal::NotSyncing { node, chain }.into()),
        }
    }

    /// Starts the next proposal if there are events to propose and no proposal is in flight.
    fn propose(&mut self, shared: &Arc<Shared>) {
        if self.proposing.is_some() {
            return;
        }
        let (now, table) = (shared.clock.now(), Arc::clone(&shared.routing.borrow()));
        let mut events = Vec::new();
        let is_survey_due = now >= self.next_survey;
        if is_survey_due {
            self.next_survey = now.after_ms(SURVEY_EVERY_MS);
            super::cluster::surveying::gather(shared, &mut self.leader.survey, &table);
            // This needs no confirmation, which a far quorum gives in time only afterwards.
            events.extend(self.leader.survey.timing(now, table.timing));
        }
        // A leader that gets no answers from the group may be cut off from storage nodes too. The
        // nodes that it misses may be well, and its proposal might still be committed later.
        if is_confirmed(shared, &table) && !self.leader.leases.stood_still(now) {
            self.decide(now, &table, &mut events);
            if is_survey_due {
                events.extend(self.leader.weights.events(now, &table, self.leader.leases.disks()));
                let (leases, protocol) = (&self.leader.leases, shared.state.protocol().unwrap_or(0));
                let resyncs = leases.reports().flat_map(|(_, report)| &report.resyncs);
                let turns = self
                    .turns
                    .events((now, protocol), &table, &leases.disks().collect(), resyncs);
                events.extend(turns.into_iter().take(BATCH_MAX));
            }
        }
        if shared.byzantine.is_some() {
            // A node that asks again finds its resync in the table.
            for reply in self.waiting_replies.drain(..) {
                let _ = reply.send(Err(ErrorCode::Overloaded.into()));
            }
            return self
                .endorsing
                .submit(shared, (now, table.version), events, &mut self.leader.leases);
        }
        if events.is_empty() {
            return;
        }
        for event in &events {
            super::cluster::surveying::log(event, &self.leader.leases);
        }
        let shared = Arc::clone(shared);
        self.proposing = Some(Box::pin(async move {
            shared.propose(CommandKind::Cluster(events), PROPOSE_DEADLINE).await?;
            Ok(())
        }));
    }

    fn decide(&mut self, now: Moment, table: &RoutingTable, events: &mut Vec<ClusterEvent>) {
        // Before a node's registration, which may create the first chains.
        events.extend(self.leader.survey.locations(table));
        events.extend(self.leader.leases.events(now, table));
        events.extend(self.leader.moves.events(now, table, &self.leader.leases.full()));
        for (event, reply) in self.resyncs.drain(..) {
            events.push(event);
            self.waiting_replies.push(reply);
        }
        let settled = std::mem::take(&mut self.settled).into_iter();
        events.extend(settled.map(|(chain, epoch)| ClusterEvent::Settled { chain, epoch }));
        if now >= self.next_rests {
            self.next_rests = now.after_ms(table.chains.len() as u64 / RESTING_CHAINS_A_MS);
            let rests = std::iter::from_fn(|| self.rests.pop_first()).take(RESTS_MAX);
            events.extend(rests.map(|((chain, epoch), rest)| ClusterEvent::Rest { chain, epoch, rest }));
        }
    }

    fn proposed(&mut self, result: &Result<()>) {
        self.proposing = None;
        if let Err(e) = result {
            warn!(error = %e, "a change of nodes or chains was not committed; it is tried again");
        }
        for reply in self.waiting_replies.drain(..) {
            let _ = reply.send(result.clone());
        }
    }
}

fn is_confirmed(shared: &Shared, routing: &RoutingTable) -> bool {
    let within = Duration::from_millis(routing.timing.leader_confirmed_ms());
    shared.consensus.confirmed_within(within)
}
