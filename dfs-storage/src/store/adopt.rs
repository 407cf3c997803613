//! Makes one chunk what the other members of its chain have, while this node serves.

use std::ops::Range;

use bytes::Bytes;
use dfs_common::wire::storage::{BlockRun, ChunkState};
use dfs_common::{ChainId, ChunkVersion};

use super::ChunkStore;
use super::entry::{Entry, replace};
use super::error::StoreError;
use super::format::payload_bytes;
use super::index::IndexChange;
use super::install::check_blocks;
use super::log::Draft;
use super::types::Urgency;

/// All that another member has in a range of blocks; payload as in [`super::ChunkRead`].
#[derive(Debug)]
pub struct Patch {
    pub blocks: Range<u32>,
    pub runs: Vec<BlockRun>,
    pub payload: Bytes,
}

/// Whether the blocks that `own` keeps for snapshots are all that `theirs` needs. A mutation that
/// it has missed may have saved more.
fn keeps_enough(own: &Entry, theirs: &ChunkState) -> bool {
    theirs.memory.pins.is_empty()
        || (own.version >= theirs.version && own.memory().pins.starts_with(&theirs.memory.pins))
}

impl ChunkStore {
    /// Returns `false` if the chunk's version is no longer `before`, or if a snapshot would lose
    /// blocks.
    pub fn adopt(
        &self,
        chain: ChainId,
        before: ChunkVersion,
        theirs: &ChunkState,
        patches: &[Patch],
    ) -> Result<bool, StoreError> {
        self.check_chain(chain, theirs.chunk)?;
        self.log.with_room(|| self.adopt_now(chain, before, theirs, patches))
    }

    fn adopt_now(
        &self,
        chain: ChainId,
        before: ChunkVersion,
        theirs: &ChunkState,
        patches: &[Patch],
    ) -> Result<bool, StoreError> {
        let chunk = theirs.chunk;
        let _staging = self.log.staging.read();
        let mut copies = Vec::new();
        for patch in patches {
            let mut rest = patch.payload.clone();
            for run in &patch.runs {
                check_blocks(chunk, run.first, run.blocks, run.last_length_bytes)?;
                let length = payload_bytes(run.blocks, run.last_length_bytes);
                if rest.len() < length
                    || run.first.0 < patch.blocks.start
                    || run.first.0 + run.blocks > patch.blocks.end
                {
                    let reason = "a neighbour's copy is not what was asked for".to_owned();
                    return Err(StoreError::Invalid { chunk, reason });
                }
                copies.push(
                    self.log
                        .append_data(chain, chunk, run, &rest.split_to(length), Urgency::Data)?,
                );
            }
        }
        self.log
            .append_state(Draft::state(chain, chunk, theirs.version), |_, _, index| {
                let mut entry = index.get(chunk).unwrap_or_default().into_owned();
                if entry.version != before || !keeps_enough(&entry, theirs) {
                    return None;
                }
                let pins = std::mem::take(&mut entry.pins);
                entry.set_memory(&theirs.memory);
                for (pin, own) in entry.pins.iter_mut().zip(pins) {
                    pin.kept = own.kept;
                }
                for patch in patches {
                    replace(&mut entry.extents, patch.blocks.clone(), None);
                }
                for copy in copies {
                    replace(&mut entry.extents, copy.first.0..copy.end(), Some(copy));
                    // A snapshot finds a block either among the present ones or in a pin.
                    for pin in entry.pins.iter_mut().filter(|pin| copy.version < pin.mark.version) {
                        replace(&mut pin.kept, copy.first.0..copy.end(), None);
                    }
                }
                entry.removed = entry.extents.is_empty();
                Some((entry.seal_state(), IndexChange::State(entry)))
            })
    }
}
