//! What must hold for the honest replicas, whatever the others do.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dfs_bft::{Block, Hash, Message, Phase, Statement};
use dfs_common::MetaId;

pub(crate) type Verdict = Result<(), String>;

#[derive(Default)]
pub(crate) struct Judge {
    decided: BTreeMap<u64, Hash>,
    said: BTreeMap<(MetaId, u64, u32, Phase), Statement>,
    /// The honest servers that have endorsed each command.
    endorsed: BTreeMap<Bytes, BTreeSet<MetaId>>,
    applied: BTreeSet<Bytes>,
    /// The highest value of the counter that a client has been told.
    pub(crate) acknowledged: u64,
    pub(crate) has_convicted: bool,
    /// Only safety could be checked.
    pub(crate) had_two_faults: bool,
}

#[expect(clippy::fn_params_excessive_bools, reason = "a condition, as in `assert!`")]
fn check(holds: bool, violation: impl FnOnce() -> String) -> Verdict {
    holds.then_some(()).ok_or_else(violation)
}

impl Judge {
    pub(crate) fn heights(&self) -> usize {
        self.decided.len()
    }

    pub(crate) fn endorsed(&mut self, by: MetaId, command: &Bytes) {
        self.endorsed.entry(command.clone()).or_default().insert(by);
    }

    pub(crate) fn sent(&mut self, by: MetaId, message: &Message) -> Verdict {
        let signed = match message {
            Message::State(signed) => signed,
            Message::Propose(proposal) => &proposal.statement,
            _ => return Ok(()),
        };
        let it = signed.what;
        // The first blocks of a group are empty, and a lost disk may forget votes for them.
        if signed.by != by || self.decided.len() < 2 {
            return Ok(());
        }
        let first = *self.said.entry((by, it.height, it.round, it.phase)).or_insert(it);
        check(first == it, || format!("meta-{by} has signed {first:?} and {it:?}"))
    }

    pub(crate) fn decided(&mut self, block: &Block, now_ms: u64) -> Verdict {
        if let Some(first) = self.decided.get(&block.height) {
            return check(*first == block.hash(), || {
                format!("two blocks at height {}", block.height)
            });
        }
        self.decided.insert(block.height, block.hash());
        let ahead_ms = block.time.nanos / 1_000_000 - now_ms.cast_signed();
        check(ahead_ms < 5_000, || format!("a block is dated {ahead_ms} ms ahead"))?;
        for command in block.entries.iter().map(|entry| &entry.command) {
            let honest = self.endorsed.get(command).map_or(0, BTreeSet::len);
            check(honest >= 2, || {
                format!("{command:?} is decided, which {honest} honest servers have endorsed")
            })?;
            check(self.applied.insert(command.clone()), || {
                format!("{command:?} is decided twice")
            })?;
        }
        Ok(())
    }

    /// A client has read this, and `before` was acknowledged when it began.
    pub(crate) fn read(&mut self, value: u64, before: u64) -> Verdict {
        self.acknowledged = self.acknowledged.max(value);
        check((before..=self.applied.len() as u64).contains(&value), || {
            format!("{value} is read after {before}")
        })
    }
}
