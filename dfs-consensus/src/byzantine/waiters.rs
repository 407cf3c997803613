//! What the engine's task is asked, and the callers that wait for their commands.
//!
//! The slowest server gets to a command after three others have decided it. So outcomes that nobody
//! has waited for are kept for a moment.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bytes::Bytes;
use dfs_bft::{Hash, Head, Message, Replica};
use dfs_common::MetaId;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::error::ConsensusError;

const KEPT_FOR: Duration = Duration::from_secs(2);
const KEPT_MAX: usize = 4_096;

pub(super) enum Event {
    Messages(MetaId, Vec<Message>, OwnedSemaphorePermit),
    Endorse(Bytes, Waiter),
    /// The reply is the height at which this server's endorsements so far have expired.
    Settle(oneshot::Sender<u64>),
    /// The reply is dropped when the file is no longer needed.
    Install(Head, PathBuf, oneshot::Sender<()>),
}

type Reply = oneshot::Sender<Result<Vec<u8>, ConsensusError>>;

pub(super) struct Waiter {
    reply: Reply,
    /// It gives up then, unless three servers have endorsed the command.
    until: Instant,
}

impl Waiter {
    pub(super) fn new(reply: Reply, patience: Duration) -> Self {
        Self {
            reply,
            until: Instant::now() + patience,
        }
    }
}

#[derive(Default)]
pub(super) struct Waiters {
    waiting: BTreeMap<Hash, Vec<Waiter>>,
    outcomes: BTreeMap<Hash, (Instant, Vec<u8>)>,
    order: VecDeque<(Instant, Hash)>,
}

impl Waiters {
    /// Returns whether the command has to be endorsed.
    pub(super) fn add(&mut self, command: Hash, waiter: Waiter) -> bool {
        if let Some((_, outcome)) = self.outcomes.remove(&command) {
            let _ = waiter.reply.send(Ok(outcome));
            return false;
        }
        self.waiting.entry(command).or_default().push(waiter);
        true
    }

    pub(super) fn applied(&mut self, command: Hash, outcome: Vec<u8>) {
        let waiters = self.waiting.remove(&command).into_iter().flatten();
        if waiters
            .filter_map(|waiter| waiter.reply.send(Ok(outcome.clone())).ok())
            .count()
            == 0
        {
            let now = Instant::now();
            self.outcomes.insert(command, (now, outcome));
            self.order.push_back((now, command));
        }
    }

    /// Withdraws the commands for which nobody waits any more, and forgets old outcomes.
    pub(super) fn sweep(&mut self, replica: &mut Replica) {
        let now = Instant::now();
        self.waiting.retain(|&command, waiters| {
            let is_ready = replica.is_ready(command);
            for waiter in waiters.extract_if(.., |it| it.reply.is_closed() || (now >= it.until && !is_ready)) {
                let _ = waiter.reply.send(Err(ConsensusError::Unendorsed));
            }
            if waiters.is_empty() {
                replica.withdraw(command);
            }
            !waiters.is_empty()
        });
        while let Some(&(at, command)) = self.order.front()
            && (now >= at + KEPT_FOR || self.order.len() > KEPT_MAX)
        {
            self.order.pop_front();
            if self.outcomes.get(&command).is_some_and(|(kept, _)| *kept == at) {
                self.outcomes.remove(&command);
            }
        }
    }
}
