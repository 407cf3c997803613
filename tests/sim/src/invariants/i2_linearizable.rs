//! I2: the history of each block keeps what the levels promise. dfs-history checks it.
//!
//! - Reads at QUORUM and ALL with writes at QUORUM and ALL are linearizable. A write at ONE may
//!   take effect at any later time, or never. But once a read at QUORUM has returned it, it counts
//!   as a write at QUORUM.
//! - If every write is at ALL, reads at ONE and ALL are linearizable (CRAQ's rule). Reads at QUORUM
//!   are excluded, because they may show a write that is not on every member yet.
//! - Reads at ALL with writes at any level are linearizable while no head leaves the chain. Writes
//!   that a head acknowledged alone are lost with it.
//! - A read at ONE is at least as new as every write acknowledged at ALL. For a single client,
//!   reads never go back (`clients`).
//!
//! I1 alone covers a chain that lost unsynced data with all of its copies, which is allowed.

use dfs_common::Level;
use dfs_history::{Action, Budget, ClientId, Key, Operation, Verdict, check};

use crate::chunks::chain_of;
use crate::schedule::{BLOCKS, CHUNKS};
use crate::watch::{Put, PutResult, Seen};
use crate::world::World;

/// Search steps after which a register is counted as undecided.
const STEPS: u64 = 300_000;

/// Operations on one chunk that must be linearizable together.
struct Promise {
    what: &'static str,
    /// Reads at these levels are checked.
    reads: &'static [Level],
    /// Acknowledged writes below this level may take effect later, or never.
    writes: Level,
}

impl World {
    pub(crate) fn judge_histories(&mut self) {
        for chunk in 0..CHUNKS {
            let chain = chain_of(chunk);
            if self.watch.amnesty.contains(&chain) {
                continue;
            }
            let mut promises = vec![Promise {
                what: "QUORUM",
                reads: &[Level::Quorum, Level::All],
                writes: Level::Quorum,
            }];
            let mut puts = self.watch.puts.iter().filter(|put| put.chunk == chunk);
            if puts.all(|put| put.level == Level::All) {
                promises.push(Promise {
                    what: "writes at ALL",
                    reads: &[Level::One, Level::All],
                    writes: Level::All,
                });
            }
            if !self.watch.head_left.contains(&chain) {
                promises.push(Promise {
                    what: "reads at ALL under one head",
                    reads: &[Level::All],
                    writes: Level::One,
                });
            }
            for promise in promises {
                self.judge_history(chunk, &promise);
            }
            self.judge_staleness(chunk);
        }
    }

    fn judge_history(&mut self, chunk: u64, promise: &Promise) {
        let key = |block: u32| Key(chunk as u32 * BLOCKS + block);
        let client = |who: u64| ClientId(who as u32);
        let mut history: Vec<Operation<u64>> = Vec::new();
        for put in self.watch.puts.iter().filter(|put| put.chunk == chunk) {
            let returned = match put.put_result {
                PutResult::Refused => continue,
                PutResult::Done(at) if put.level >= promise.writes => Some(at),
                PutResult::Done(_) | PutResult::Unknown => None,
            };
            let action = match put.expected {
                None => Action::Write(put.value),
                // A version has exactly one value, so a condition on the version is a condition on
                // the value.
                Some(expected) => Action::Cas {
                    expected,
                    new: put.value,
                    swapped: returned.map(|_| true),
                },
            };
            history.push(Operation {
                client: client(put.who),
                key: key(put.block),
                action,
                called: put.called,
                returned,
            });
        }
        let reads = self.watch.reads.iter();
        for seen in reads.filter(|seen| seen.chunk == chunk && promise.reads.contains(&seen.level)) {
            history.push(Operation {
                client: client(seen.who),
                key: key(seen.block),
                action: Action::Read(seen.value),
                called: seen.called,
                returned: Some(seen.returned),
            });
        }
        match check(&history, &0, Budget { steps: STEPS }) {
            Verdict::Linearizable => {}
            Verdict::Undecided { .. } => self.undecided += 1,
            Verdict::Violation(counterexample) => {
                self.fail("I2", format!("chunk {chunk}, {}: {counterexample}", promise.what));
            }
        }
    }

    /// Checks reads at ONE against writes at all levels.
    fn judge_staleness(&mut self, chunk: u64) {
        let puts: Vec<Put> = self
            .watch
            .puts
            .iter()
            .filter(|put| put.chunk == chunk)
            .copied()
            .collect();
        let stale = |seen: &Seen| {
            let here = || puts.iter().filter(|put| put.block == seen.block);
            let newest = here()
                .filter(|put| {
                    put.level == Level::All && matches!(put.put_result, PutResult::Done(at) if at < seen.called)
                })
                .max_by_key(|put| put.called)?;
            let explained = here().any(|put| {
                put.value == seen.value
                    && put.put_result != PutResult::Refused
                    && !matches!(put.put_result, PutResult::Done(returned) if returned < newest.called)
            });
            (!explained).then(|| {
                format!(
                    "client {} read {:#x} at ONE from block {} of chunk {chunk}, after {:#x} of client {} was acknowledged at ALL",
                    seen.who, seen.value, seen.block, newest.value, newest.who
                )
            })
        };
        let reads = self.watch.reads.iter();
        let found = reads
            .filter(|seen| seen.chunk == chunk && seen.level == Level::One)
            .find_map(stale);
        if let Some(detail) = found {
            self.fail("I2", detail);
        }
    }
}
