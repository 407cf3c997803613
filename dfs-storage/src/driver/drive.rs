//! Feeds events to the members of this node's chains, and carries out their effects.
//!
//! Answers leave first, then messages, and the store works last: the client and the neighbour need
//! not wait for this node's disk.

use std::collections::VecDeque;
use std::sync::Arc;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::StorageResponse;
use dfs_common::{ChainId, LiveSnapshots, Result, SessionId, StorageId};
use dfs_replica::{Effect, Input, Message, Now, Report, StoreWork, Then};

use super::chain::Chain;
use super::shell::{QueueFull, Shell};
use super::state::Driver;
use super::task::{ChunkCopy, Listing, ResyncReport, Task};
use crate::member_store::{self, Surroundings, View};

/// How often the shell calls [`Driver::tick`].
pub const TICK_MS: u64 = 20;

/// Pause between two reports of the same resync's end.
const REPORT_EVERY_MS: u64 = 200;

/// A planted bug's time for something that never happens.
const NEVER_MS: u64 = u32::MAX as u64;

/// The node around a member.
struct MemberHost<'a, S: Shell> {
    driver: &'a Driver<S::Caller>,
    shell: &'a S,
}

impl<S: Shell> Surroundings for MemberHost<'_, S> {
    fn admits(&self, session: SessionId) -> bool {
        self.driver.sessions.admits(session)
    }

    fn is_full(&self, member: StorageId) -> bool {
        self.driver.full.read().contains(&member)
    }

    fn may_copy(&self) -> bool {
        self.shell.may_copy()
    }

    fn snapshots(&self) -> Arc<LiveSnapshots> {
        self.driver.sessions.snapshots()
    }
}

impl<C> Driver<C> {
    /// Feeds one event to the member and carries out its effects, including those of the store work
    /// that ends at once.
    pub fn drive(&self, shell: &impl Shell<Caller = C>, chain: &Arc<Chain<C>>, input: Input) {
        let now = || {
            let ms = shell.now_ms();
            Now {
                ms,
                wall: shell.wall_clock(),
                lease: self.has_lease(ms),
                faulty: self.has_fault(),
            }
        };
        let view = View {
            store: &self.store,
            node: &MemberHost { driver: self, shell },
        };
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let drops_messages = planted::is(Bug::ConfigurationSendsNothing) && matches!(input, Input::Configure(_));
            let (answers, work) = chain.step(input, now, &view);
            // The member may have decided on a wrong answer of the index.
            if self.store.check_index().is_err() {
                self.current_fault(shell);
                return;
            }
            for (caller, answer) in answers {
                shell.answer(caller, answer);
            }
            if work.has_news {
                shell.beat_now();
            }
            for effect in work.effects {
                if !(drops_messages && matches!(effect, Effect::Send(_))) {
                    self.dispatch(shell, chain, effect);
                }
            }
            for work in work.store {
                inputs.extend(start_store_work(shell, chain, work));
            }
        }
    }

    /// Lets the members check their waiting requests for timeouts.
    pub fn tick(&self, shell: &impl Shell<Caller = C>) {
        for chain in self.chains() {
            if chain.wants_tick() && !planted::is(Bug::TicksForgotten) {
                self.drive(shell, &chain, Input::Tick);
            }
        }
    }

    /// Ends a [`Task::Send`].
    pub fn message_answered(
        &self,
        shell: &impl Shell<Caller = C>,
        chain: &Arc<Chain<C>>,
        then: Then,
        answer: Result<StorageResponse>,
    ) {
        self.drive(shell, chain, then.input(answer));
    }

    /// Does the work in the store on this thread, and returns the input that reports its end.
    pub fn execute(&self, shell: &impl Shell, chain: ChainId, work: StoreWork) -> Input {
        let replaced = match &work {
            StoreWork::Install { chunk, part, .. } if part.done => Some(*chunk),
            _ => None,
        };
        let input = member_store::execute(&self.store, chain, work);
        if let (Some(chunk), Input::InstallDone { result: Ok(()), .. }) = (replaced, &input) {
            shell.replaced(chunk);
        }
        input
    }

    /// Hands an effect that takes time, such as a message or a copy, to the shell.
    fn dispatch(&self, shell: &impl Shell<Caller = C>, chain: &Arc<Chain<C>>, effect: Effect) {
        let task = match effect {
            Effect::Send(message) if planted::is(Bug::DeadlineForgotten) => Task::Send(Message {
                within_ms: NEVER_MS,
                ..message
            }),
            Effect::Send(message) => Task::Send(message),
            Effect::CopyChunk {
                ticket,
                to,
                epoch,
                chunk,
            } => Task::Copy(ChunkCopy {
                to,
                epoch,
                chunk,
                ticket,
                copying: None,
            }),
            Effect::List {
                waiter,
                epoch,
                after,
                limit,
            } => Task::List(Listing {
                waiter,
                epoch,
                after,
                limit,
            }),
            Effect::Report(Report::ResyncDone { to, epoch }) => {
                tracing::info!(chain = %chain.id(), to = %to, %epoch, "every chunk is in sync");
                let once = planted::is(Bug::ResyncReportedOnce);
                let every_ms = if once { NEVER_MS } else { REPORT_EVERY_MS };
                Task::Report(ResyncReport { to, epoch, every_ms })
            }
            Effect::Report(Report::Fault(reason)) => {
                return self.set_fault(shell, &format!("chain {}: {reason}", chain.id()));
            }
            // The member keeps these reports itself, and `drive` carries out the other effects.
            Effect::Report(Report::Settled { .. } | Report::Rest { .. }) | Effect::Answer { .. } | Effect::Store(_) => {
                return;
            }
        };
        shell.start(chain, task);
    }
}

/// Starts work in the store. Returns the input that reports its end if it has ended already.
fn start_store_work<S: Shell>(shell: &S, chain: &Arc<Chain<S::Caller>>, work: StoreWork) -> Option<Input> {
    match work {
        StoreWork::Apply { after_ms, .. } => shell.store(chain, work, after_ms),
        StoreWork::Sync { ticket } => match shell.sync(chain, ticket) {
            Ok(()) => None,
            // With a full queue this thread syncs the store itself. That slows down whoever causes
            // the syncs, and shares the disk's work with all others that wait.
            Err(QueueFull) => shell.store(chain, work, 0),
        },
        work => shell.store(chain, work, 0),
    }
}
