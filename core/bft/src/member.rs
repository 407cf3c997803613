//! A replica as its server uses it: when the server may answer requests, and who waits for which
//! command.
//!
//! The slowest server gets to a command after three others have decided it. So outcomes that nobody
//! has waited for are kept for a moment.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::message::{Block, Hash};
use crate::pool::WINDOW;
use crate::replica::{Now, Replica};

const KEPT_MS: u64 = 2_000;
const KEPT_MAX: usize = 4_096;

/// Waits for the outcome of a command. It is dropped if this server does not serve.
pub trait Caller {
    fn has_left(&self) -> bool;
    /// `None`: too few servers have endorsed the command. Returns whether the caller was there.
    fn answer(self, outcome: Option<Vec<u8>>) -> bool;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Readiness {
    CatchingUp,
    /// Until this height, what it has endorsed before its start may still take effect.
    Settling(u64),
    /// Since this height, which is its term.
    Serving(u64),
}

#[derive(Debug)]
pub struct Member<C> {
    pub replica: Replica,
    standing: Readiness,
    /// Each caller gives up at its time, unless three servers have endorsed the command.
    waiting: BTreeMap<Hash, Vec<(C, u64)>>,
    outcomes: BTreeMap<Hash, (u64, Vec<u8>)>,
    order: VecDeque<(u64, Hash)>,
}

impl<C: Caller> Member<C> {
    pub const fn new(replica: Replica) -> Self {
        Self {
            replica,
            standing: Readiness::CatchingUp,
            waiting: BTreeMap::new(),
            outcomes: BTreeMap::new(),
            order: VecDeque::new(),
        }
    }

    /// `None`: the server must not answer requests.
    pub const fn term(&self) -> Option<u64> {
        match self.standing {
            Readiness::Serving(term) => Some(term),
            Readiness::CatchingUp | Readiness::Settling(_) => None,
        }
    }

    /// Must be called when the blocks that were decided are applied.
    pub fn follow(&mut self) {
        let (height, votes) = (self.replica.head().height, self.replica.votes());
        match self.standing {
            Readiness::CatchingUp if votes && self.replica.decided_elsewhere().is_some_and(|other| height >= other) => {
                self.standing = Readiness::Settling(height + WINDOW);
                self.replica.want(height + WINDOW);
            }
            Readiness::CatchingUp => self.replica.want(self.replica.silent_until().unwrap_or(0)),
            Readiness::Settling(term) if height >= term => self.standing = Readiness::Serving(term),
            Readiness::Settling(_) | Readiness::Serving(_) => {}
        }
    }

    pub fn endorse(&mut self, now: Now, command: Bytes, caller: C, patience_ms: u64) {
        if self.term().is_none() {
            return;
        }
        let hash = Hash::of(&command);
        if let Some((_, outcome)) = self.outcomes.remove(&hash) {
            caller.answer(Some(outcome));
            return;
        }
        self.waiting
            .entry(hash)
            .or_default()
            .push((caller, now.ms + patience_ms));
        self.replica.endorse(now, command);
    }

    /// Returns the height at which the commands that this server has given up are applied or void.
    pub fn settle(&mut self, now: Now) -> u64 {
        self.sweep(now);
        let height = self.replica.head().height + WINDOW;
        self.replica.want(height);
        height
    }

    pub fn applied(&mut self, now: Now, block: &Block, outcomes: Vec<Vec<u8>>) {
        for (entry, outcome) in block.entries.iter().zip(outcomes) {
            let hash = Hash::of(&entry.command);
            let mut is_taken = false;
            for (caller, _) in self.waiting.remove(&hash).unwrap_or_default() {
                is_taken |= caller.answer(Some(outcome.clone()));
            }
            if !is_taken {
                self.outcomes.insert(hash, (now.ms, outcome));
                self.order.push_back((now.ms, hash));
            }
        }
    }

    /// Withdraws the commands for which nobody waits any more, and forgets old outcomes.
    pub fn sweep(&mut self, now: Now) {
        self.waiting.retain(|&command, callers| {
            let is_ready = self.replica.is_ready(command);
            let is_over = |(caller, until_ms): &mut (C, u64)| caller.has_left() || (now.ms >= *until_ms && !is_ready);
            for (caller, _) in callers.extract_if(.., is_over) {
                caller.answer(None);
            }
            if callers.is_empty() {
                self.replica.withdraw(command);
            }
            !callers.is_empty()
        });
        while let Some(&(at_ms, command)) = self.order.front()
            && (now.ms >= at_ms + KEPT_MS || self.order.len() > KEPT_MAX)
        {
            self.order.pop_front();
            if self
                .outcomes
                .get(&command)
                .is_some_and(|(kept_ms, _)| *kept_ms == at_ms)
            {
                self.outcomes.remove(&command);
            }
        }
    }
}
