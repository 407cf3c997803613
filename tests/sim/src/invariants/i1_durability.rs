//! I1: an acknowledged write survives within the bound of its level (docs/concepts/semantics.md,
//! "Levels").
//!
//! - QUORUM, ALL, or ONE if a sync at QUORUM or ALL covers it: the write survives as long as one
//!   complete member keeps its memory or its disk. After a power cut that took all of them at once
//!   (`amnesty`), everything that such a sync covers survives. For other writes, the client's next
//!   sync fails.
//! - ONE: the same, except for writes that the head acknowledged alone before it left the chain.
//!   Without a change of head, nothing is lost.
//!
//! This is checked with the reads that follow the end of all faults: the value of a block must not
//! be one that an acknowledged write, which has to survive, has certainly overwritten. (I2 checks
//! that earlier reads fit too.)

use dfs_common::Level;

use crate::chunks::chain_of;
use crate::schedule::{BLOCKS, CHUNKS};
use crate::watch::{Put, PutResult};
use crate::world::World;

impl World {
    pub(crate) fn judge_durability(&mut self) {
        let mut lost = Vec::new();
        for chunk in 0..CHUNKS {
            let chain = chain_of(chunk);
            let (amnesty, head_left) = (
                self.watch.amnesty.contains(&chain),
                self.watch.head_left.contains(&chain),
            );
            let is_bound = |put: &Put| {
                let safe = put.durable.is_some_and(|durable| durable >= Level::Quorum);
                let alone = put.level == Level::One && !safe;
                matches!(put.put_result, PutResult::Done(_))
                    && !put.given_up
                    && if alone {
                        !head_left && (!amnesty || put.durable.is_some())
                    } else {
                        safe || !amnesty
                    }
            };
            for block in 0..BLOCKS {
                let here = |put: &&Put| put.chunk == chunk && put.block == block;
                let Some(last) = self
                    .watch
                    .reads
                    .iter()
                    .rev()
                    .find(|seen| seen.chunk == chunk && seen.block == block)
                else {
                    continue;
                };
                let bound = self.watch.puts.iter().filter(here).filter(|put| is_bound(put));
                let Some(newest) = bound.max_by_key(|put| put.called) else {
                    continue;
                };
                // A put explains the value that is there, unless it had certainly ended before the
                // newest put began.
                let explained = self.watch.puts.iter().filter(here).any(|put| {
                    put.value == last.value
                        && put.put_result != PutResult::Refused
                        && !matches!(put.put_result, PutResult::Done(returned) if returned < newest.called)
                });
                if !explained {
                    lost.push(format!(
                        "block {block} of chunk {chunk} holds {:#x} at the end; {:#x} of client {} was acknowledged at {} after that was overwritten{}",
                        last.value,
                        newest.value,
                        newest.who,
                        newest.level,
                        newest.durable.map_or_else(String::new, |level| format!(" (durable at {level})"))
                    ));
                }
            }
        }
        for detail in lost {
            self.fail("I1", detail);
        }
    }
}
