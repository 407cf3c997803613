//! Implements the [`Consensus`] trait for Byzantine mode: the shell around `dfs_bft`.
//!
//! Every server that has caught up counts as leading, and runs the whole service. To propose is to
//! endorse, so a command takes effect when three servers have proposed the same bytes. The state
//! machine gets them with the block's time in front.

mod event;
mod greetings;
mod journal;
mod keyring;
mod links;
mod task;
mod transfer;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use dfs_bft::{Group, Message};
use dfs_common::wire::byzantine::{Ban, MEMBERS};
use dfs_common::{ErrorCode, MetaId, codec};
use dfs_crypto::Credentials;
use dfs_metrics::{CONSENSUS, ConsensusStep};
use dfs_net::{BoxFuture, CancellationToken};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};

use self::event::Event;
pub use self::event::Reply;
use self::greetings::{Greetings, Progress};
use self::journal::Journal;
pub use self::journal::apply as apply_block;
pub(crate) use self::journal::position_of;
pub use self::keyring::Conviction;
use self::keyring::Keyring;
use self::links::{KIND_GREETING, KIND_MESSAGES, KIND_SNAPSHOT_READ, Links};
use self::task::Task;
use self::transfer::Transfer;
use crate::engine::{Consensus, ConsensusStatus, Endorser, Leadership};
use crate::error::{ConsensusError, Refusal, stopped};
use crate::network::Transport;
use crate::options::RaftOptions;
use crate::room::RoomLeft;
use crate::state_machine::StateMachine;
use crate::types::MAX_COMMAND_SIZE_BYTES;

const EVENTS_MAX: usize = 8_192;
/// Messages of one server that may wait, so that its flood leaves room for the others.
const OF_ONE_MAX: usize = 64;

/// Applies every decision in the journal.
pub(crate) fn replay(options: &RaftOptions, machine: &dyn StateMachine) -> Result<(), ConsensusError> {
    Journal::open(options, machine).map(|(journal, ..)| journal.log.close())
}

/// The engine of Byzantine mode.
#[derive(derive_more::Debug)]
#[debug("ByzantineConsensus({})", options.me)]
pub struct ByzantineConsensus {
    options: Arc<RaftOptions>,
    keyring: Arc<Keyring>,
    greetings: Arc<Greetings>,
    transfer: Arc<Transfer>,
    events: mpsc::Sender<Event>,
    shares: BTreeMap<MetaId, Arc<Semaphore>>,
    leadership: watch::Receiver<Leadership>,
    progress: watch::Receiver<Progress>,
    stop: CancellationToken,
}

impl ByzantineConsensus {
    /// Recovers what is on disk and joins the others. The errors are those of `RaftConsensus`.
    pub fn start(
        options: RaftOptions,
        credentials: Credentials,
        transport: Arc<dyn Transport>,
        machine: Arc<dyn StateMachine>,
    ) -> BoxFuture<'static, Result<Arc<Self>, ConsensusError>> {
        Box::pin(async move {
            let members = <[MetaId; MEMBERS]>::try_from(options.members.iter().copied().collect::<Vec<_>>());
            let members = members.map_err(|_| stopped("Byzantine mode needs exactly four metadata servers"))?;
            let options = Arc::new(options);
            let keyring = Arc::new(Keyring::new(&credentials).map_err(stopped)?);
            let opening = (Arc::clone(&options), Arc::clone(&machine));
            let opened = dfs_tasks::spawn_blocking(move || Journal::open(&opening.0, &*opening.1));
            let (journal, snapshots, resumed) = opened.await.map_err(stopped)??;

            let stop = CancellationToken::new();
            let (events, inbox) = mpsc::channel(EVENTS_MAX);
            let (leads, leadership) = watch::channel(Leadership::default());
            let (publish, progress) = watch::channel(Progress::default());
            let transfer = Arc::new(Transfer::new(snapshots, Arc::clone(&transport), machine));
            let greetings = Arc::new(Greetings::new(&options, &keyring, &transport));
            let group = Group {
                me: options.me,
                members,
                keys: Arc::clone(&keyring) as _,
            };
            let others = || members.into_iter().filter(|&member| member != options.me);
            let links = Links::start(others(), &transport, &stop);
            let parts = (
                Arc::clone(&options),
                Arc::clone(&keyring),
                Arc::clone(&greetings),
                Arc::clone(&transfer),
            );
            let task = Task::new(parts, (group, resumed), (journal, links), (leads, publish));
            dfs_tasks::spawn(task.run(inbox, stop.clone()));
            for other in others() {
                dfs_tasks::spawn(
                    stop.clone()
                        .run_until_cancelled_owned(Arc::clone(&greetings).keep_greeting(other)),
                );
            }
            let catching_up = Arc::clone(&transfer).keep_up(Arc::clone(&greetings), progress.clone(), events.clone());
            dfs_tasks::spawn(stop.clone().run_until_cancelled_owned(catching_up));

            let shares = others()
                .map(|other| (other, Arc::new(Semaphore::new(OF_ONE_MAX))))
                .collect();
            Ok(Arc::new(Self {
                options,
                keyring,
                greetings,
                transfer,
                events,
                shares,
                leadership,
                progress,
                stop,
            }))
        })
    }

    /// Whether messages of this kind belong to this engine, and not to Raft.
    #[must_use]
    pub const fn sends(kind: u8) -> bool {
        kind >= KIND_MESSAGES
    }
}

#[async_trait]
impl Endorser for ByzantineConsensus {
    async fn endorse(
        &self,
        command: Vec<u8>,
        patience: Duration,
        deadline: Duration,
    ) -> Result<Vec<u8>, ConsensusError> {
        if command.len() > MAX_COMMAND_SIZE_BYTES {
            return Err(ConsensusError::TooBig(command.len()));
        }
        let timed = CONSENSUS.begin_within(ConsensusStep::Propose, deadline);
        let (reply, outcome) = Reply::within(deadline);
        self.events.try_send(Event::Endorse(
            command.into(),
            reply,
            patience + 2 * self.greetings.round_trip(),
        ))?;
        let outcome = outcome.await;
        timed.end(outcome.as_ref().err().map(ConsensusError::code));
        outcome
    }

    async fn settle(&self) {
        let (reply, height) = oneshot::channel();
        if self.events.send(Event::Settle(reply)).await.is_ok()
            && let Ok(height) = height.await
        {
            let _ = self.progress.clone().wait_for(|now| now.height >= height).await;
        }
    }

    fn bans(&self) -> Vec<Ban> {
        self.keyring.bans()
    }

    fn ban(&self, ban: &Ban) -> bool {
        self.keyring.ban(ban)
    }
}

#[async_trait]
impl Consensus for ByzantineConsensus {
    async fn propose(&self, command: Vec<u8>, deadline: Duration) -> Result<Vec<u8>, ConsensusError> {
        self.endorse(command, deadline, deadline).await
    }

    /// The caller compares three answers, of which an honest one has all that was acknowledged.
    async fn read_barrier(&self) -> Result<(), ConsensusError> {
        Ok(())
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// What one server grants is worth nothing alone, so it needs no confirmation.
    fn confirmed_within(&self, _: Duration) -> bool {
        self.leadership.borrow().is_self
    }

    async fn handle(&self, from: MetaId, kind: u8, body: &[u8]) -> Result<Vec<u8>, dfs_common::Error> {
        let share = self
            .shares
            .get(&from)
            .filter(|_| !self.keyring.is_banned(from))
            .ok_or(Refusal::Banned(from))?;
        let place = Arc::clone(share)
            .acquire_owned()
            .await
            .map_err(|_| ErrorCode::Unreachable)?;
        match kind {
            KIND_MESSAGES => {
                let messages: Vec<Message> = codec::decode(body)?;
                let event = Event::Messages(from, messages, place);
                self.events.try_send(event).map_err(ConsensusError::from)?;
                Ok(Vec::new())
            }
            KIND_GREETING => {
                let progress = self.progress.borrow().clone();
                codec::encode(
                    &self
                        .greetings
                        .answer(&codec::decode(body)?, &progress, self.transfer.offer()),
                )
            }
            KIND_SNAPSHOT_READ => self.transfer.read(codec::decode(body)?).await,
            _ => Err(Refusal::unknown_kind(from, kind).into()),
        }
    }

    fn status(&self) -> ConsensusStatus {
        let progress = self.progress.borrow().clone();
        ConsensusStatus {
            leadership: *self.leadership.borrow(),
            last_log_index: Some(progress.height),
            last_applied_index: Some(progress.height),
            snapshot_index: self.transfer.offer().map(|offer| offer.height),
            joining: !progress.takes_part,
            stopped: progress.stopped.clone(),
            ..self.greetings.status(&progress)
        }
    }

    fn lacks_room(&self) -> bool {
        self.options.room.left() != RoomLeft::Ample
    }

    async fn shutdown(&self) {
        self.stop.cancel();
        self.events.closed().await;
    }
}
