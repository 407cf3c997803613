//! What a syncing member has received in this epoch (`install`).
//!
//! A message may still arrive after its sender has given up. So a chunk that came in sync in this
//! epoch is never dropped, nor replaced by an older copy, in the same epoch. The store may also
//! need time for a request that was admitted: until it has finished, the chunk accepts nothing
//! else.

use std::collections::BTreeMap;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::InstallPart;
use dfs_common::{ChunkId, ChunkVersion};

use super::refusal::Refusal;

#[derive(Clone, Debug, Default)]
pub(super) struct Intake {
    /// Chunks that came in sync in this epoch, each with its latest version.
    in_sync: BTreeMap<ChunkId, ChunkVersion>,
    installing: BTreeMap<ChunkId, ChunkVersion>,
    /// Parts of copies, and drops, that the store has not finished yet.
    copying: Counts,
    dropping: Counts,
    active: bool,
}

/// Number of operations in progress for each chunk.
type Counts = BTreeMap<ChunkId, u32>;

fn begin(counts: &mut Counts, chunk: ChunkId) {
    *counts.entry(chunk).or_default() += 1;
}

fn end(counts: &mut Counts, chunk: ChunkId) {
    if let Some(count) = counts.get_mut(&chunk) {
        *count -= 1;
        if *count == 0 {
            counts.remove(&chunk);
        }
    }
}

impl Intake {
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Called when the predecessor has begun the resync.
    pub(super) const fn activate(&mut self) {
        self.active = true;
    }

    pub(super) fn is_copying(&self, chunk: ChunkId) -> bool {
        self.copying.contains_key(&chunk)
    }

    pub(super) fn is_installing(&self, chunk: ChunkId) -> bool {
        self.installing.contains_key(&chunk) || self.is_copying(chunk) || self.dropping.contains_key(&chunk)
    }

    pub(super) fn is_in_sync(&self, chunk: ChunkId) -> bool {
        self.in_sync.contains_key(&chunk)
    }

    /// Records an applied mutation; does nothing unless this member is syncing.
    pub(super) fn note_applied(&mut self, chunk: ChunkId, version: ChunkVersion) {
        if self.active {
            self.in_sync.insert(chunk, version);
        }
    }

    /// Checks whether this part of a copy may go to the store now.
    pub(super) fn check_part(&self, chunk: ChunkId, version: ChunkVersion, part: &InstallPart) -> Result<(), Refusal> {
        if self.dropping.contains_key(&chunk) || (part.begin && self.is_copying(chunk)) {
            return Err(Refusal::BeingWritten(chunk));
        }
        let newer = self.in_sync.get(&chunk).is_some_and(|&in_sync| in_sync > version);
        if newer && !planted::is(Bug::OlderCopyAccepted) {
            return Err(Refusal::CopyTooOld { chunk, copied: version });
        }
        if !part.begin && self.installing.get(&chunk) != Some(&version) {
            return Err(Refusal::CopyNotBegun { chunk, copied: version });
        }
        Ok(())
    }

    pub(super) fn begin_part(&mut self, chunk: ChunkId, version: ChunkVersion) {
        self.active = true;
        self.installing.insert(chunk, version);
        begin(&mut self.copying, chunk);
    }

    /// Called when the store has this part. `copied` is the version of the chunk if the copy is
    /// complete.
    pub(super) fn end_part(&mut self, chunk: ChunkId, copied: Option<ChunkVersion>) {
        end(&mut self.copying, chunk);
        if let Some(version) = copied {
            self.installing.remove(&chunk);
            self.in_sync.insert(chunk, version);
        }
    }

    /// Called when the store has failed to take a part. The copy must begin anew.
    pub(super) fn abandon_copy(&mut self, chunk: ChunkId) {
        end(&mut self.copying, chunk);
        self.installing.remove(&chunk);
    }

    pub(super) fn begin_drop(&mut self, chunk: ChunkId) {
        begin(&mut self.dropping, chunk);
    }

    pub(super) fn end_drop(&mut self, chunk: ChunkId) {
        end(&mut self.dropping, chunk);
    }
}
