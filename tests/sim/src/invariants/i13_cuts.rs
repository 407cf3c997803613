//! I13, I3: a cut removes nothing that was written after it, and a mutation that was sent before it
//! no longer takes effect, whatever a member has forgotten or copied meanwhile. Reads of a removed
//! file fail, and do not return holes.
//!
//! Every version of a chunk has one history, so its newest truncation epoch follows from the
//! previous version and the mutation. The checker computes that epoch by itself. It compares it
//! with the epoch that each mutation carries, and with the epoch that each store then reports.

use dfs_common::wire::storage::Origin;
use dfs_common::{ChunkId, ChunkVersion, CutEpoch};

use crate::watch::Watch;
use crate::world::World;

impl World {
    /// Checks a mutation that a store has applied to the version `before`.
    pub(crate) fn watch_cut(
        &mut self,
        at: usize,
        chunk: ChunkId,
        (before, version): (ChunkVersion, ChunkVersion),
        origin: Origin,
    ) {
        let Some(store) = self.nodes[at].store() else { return };
        let says = store.cut(chunk);
        if let Err(detail) = self.watch.cut(chunk, (before, version), origin, says) {
            self.fail("I13", format!("storage-{}: {detail}", at + 1));
        }
    }
}

impl Watch {
    fn cut(
        &mut self,
        chunk: ChunkId,
        (before, version): (ChunkVersion, ChunkVersion),
        origin: Origin,
        says: CutEpoch,
    ) -> Result<(), String> {
        let seen = if before.is_none() {
            CutEpoch::NONE
        } else {
            let Some(&seen) = self.cuts.get(&(chunk, before)) else {
                return Ok(());
            };
            seen
        };
        let now = seen.max(origin.cut);
        self.cuts.insert((chunk, version), now);
        if origin.cut < seen {
            return Err(format!(
                "chunk {chunk} had seen truncation epoch {seen} at {before}, and {:?} of epoch {} took effect on it",
                origin.id, origin.cut
            ));
        }
        if says != now {
            return Err(format!(
                "chunk {chunk} has seen truncation epoch {now} at {version}, and the store remembers {says}"
            ));
        }
        Ok(())
    }

    /// Records that the removal of a chunk's file was acknowledged.
    pub(crate) fn removed(&mut self, chunk: u64, tick: u64) {
        self.gone.entry(chunk).or_insert(tick);
    }

    /// Fails if a read that began at `called` must not return data or holes.
    pub(crate) fn read_of_removed(&self, chunk: u64, called: u64) -> Result<(), String> {
        match self.gone.get(&chunk) {
            Some(&since) if called > since => Err(format!(
                "chunk {chunk} is of a file that was removed before the read began, and was read all the same"
            )),
            _ => Ok(()),
        }
    }
}
