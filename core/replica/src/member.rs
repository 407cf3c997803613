//! A member of a chain as its node runs it: the core, and the state that the node's heartbeat
//! reports to the metadata group.
//!
//! The driver in `dfs-storage` runs it, in a real node and in the simulator alike.

use dfs_common::planted::{self, Bug};
use dfs_common::wire::meta::ResyncProgress;
use dfs_common::{ChainId, ChainInfo, ChunkId, Epoch, Rest, StorageId};

use super::effect::{Effect, Report, StoreWork};
use super::state::ReplicaCore;
use super::types::{Input, Now, StoreView};

/// How long a member that is about to leave waits for its pending work to end.
const RETIRE_WITHIN_MS: u64 = 500;

/// See the module.
#[derive(Debug)]
pub struct Member {
    core: ReplicaCore,
    /// The last epoch in which this node, as head, reported that the second member is complete.
    settled: Epoch,
    /// The last state of the chain's rest that this node reported as head, and its epoch.
    rest: (Epoch, Rest),
    /// Set when this node is about to leave the chain, or its position in it: the epoch in which it
    /// no longer serves, and the time at which it stopped, in milliseconds.
    retired: Option<(Epoch, u64)>,
}

/// The effects of a step.
#[derive(Debug, Default)]
pub struct Work {
    /// Answers, messages and reports. The node carries them out first, so that its neighbour works
    /// at the same time.
    pub effects: Vec<Effect>,
    pub store: Vec<StoreWork>,
    /// Whether the node should send a heartbeat at once, because this member has something to
    /// report.
    pub has_news: bool,
}

/// What a node's heartbeat reports about its chains.
#[derive(Debug, Default)]
pub struct Reports {
    pub settled: Vec<(ChainId, Epoch)>,
    pub rests: Vec<(ChainId, Epoch, Rest)>,
    pub retired: Vec<(ChainId, Epoch)>,
}

impl Member {
    #[must_use]
    pub fn new(chain: ChainId, node: StorageId) -> Self {
        Self {
            core: ReplicaCore::new(chain, node),
            settled: Epoch(0),
            rest: (Epoch(0), Rest::default()),
            retired: None,
        }
    }

    /// Sets the time between two rounds of forgetting tombstones.
    #[must_use]
    pub fn forgetting_every(mut self, ms: u64) -> Self {
        self.core = self.core.forgetting_every(ms);
        self
    }

    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.core.epoch()
    }

    #[must_use]
    pub fn progress(&self) -> Option<ResyncProgress> {
        self.core.progress()
    }

    #[must_use]
    pub fn wants_tick(&self) -> bool {
        self.core.wants_tick()
    }

    #[must_use]
    pub fn is_pending(&self, chunk: ChunkId) -> bool {
        self.core.is_pending(chunk)
    }

    #[must_use]
    pub fn is_quiet(&self) -> bool {
        self.core.is_quiet()
    }

    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.core.is_idle()
    }

    #[must_use]
    pub fn is_waited_for(&self, chunk: ChunkId) -> bool {
        self.core.is_waited_for(chunk)
    }

    /// Handles one input and returns the effects for the node to carry out.
    pub fn step(&mut self, now: Now, input: Input, store: &dyn StoreView) -> Work {
        let retired = self.retired.is_some_and(|(epoch, _)| epoch == self.epoch());
        let now = Now {
            lease: now.lease && (!retired || planted::is(Bug::RetiredServes)),
            ..now
        };
        let mut work = Work::default();
        for effect in self.core.step(now, input, store) {
            match effect {
                Effect::Store(store) => work.store.push(store),
                Effect::Report(Report::Settled { epoch }) => {
                    self.settled = epoch;
                    work.has_news = true;
                }
                Effect::Report(Report::Rest { epoch, rest }) => {
                    self.rest = self.rest.max((epoch, rest));
                    work.has_news = true;
                }
                effect => work.effects.push(effect),
            }
        }
        work
    }

    /// Stops serving clients in this epoch. This is final, because the metadata group's next step
    /// relies on it.
    pub fn retire(&mut self, epoch: Epoch, now_ms: u64) {
        if epoch == self.epoch() && self.retired.is_none_or(|(retired, _)| retired != epoch) {
            self.retired = Some((epoch, now_ms));
            self.core.resting.is_urgent = true;
        }
    }

    /// Whether this node has stopped serving in the current epoch, and its pending work has ended
    /// or has had enough time to end. A head's work includes letting the chain rest.
    fn has_retired(&self, now_ms: u64) -> bool {
        let is_done = || self.is_idle() && !self.core.has_incomplete_members();
        self.retired.is_some_and(|(epoch, since_ms)| {
            epoch == self.epoch() && (is_done() || now_ms >= since_ms.saturating_add(RETIRE_WITHIN_MS))
        })
    }

    /// Whether a member whose configuration is of `epoch` needs this one.
    #[must_use]
    pub fn concerns(epoch: Epoch, config: &ChainInfo) -> bool {
        epoch < config.epoch || epoch == config.epoch && (config.settled || config.rest > Rest::default())
    }
}

impl Reports {
    /// Adds what the metadata group does not know yet about a chain. `config` is the newest
    /// configuration that this node has from the group.
    pub fn add(&mut self, config: &ChainInfo, member: &Member, now_ms: u64) {
        let (chain, epoch) = (config.id, config.epoch);
        if !config.settled && member.settled == epoch {
            self.settled.push((chain, epoch));
        }
        let (said_in, rest) = member.rest;
        if said_in == epoch && rest > config.rest {
            self.rests.push((chain, epoch, rest));
        }
        if member.has_retired(now_ms) {
            self.retired.push((chain, member.epoch()));
        }
    }
}
