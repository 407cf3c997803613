//! What a syncing member has received in this epoch (`install`).
//!
//! A message may still arrive after its sender has given up. So a chunk that came in sync in this
//! epoch is never dropped, nor replaced by an older copy, in the same epoch. The store may also
//! need time for a request that was admitted: until it has finished, the chunk accepts nothing
//! else. A late first part restarts the staged copy, so every other part must directly follow the
//! one that was taken last.

use std::collections::BTreeMap;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::InstallPart;
use dfs_common::{ChunkId, ChunkVersion};

use super::refusal::Refusal;

#[derive(Clone, Debug, Default)]
pub(super) struct Intake {
    /// Chunks that came in sync in this epoch, each with its latest version.
    in_sync: BTreeMap<ChunkId, ChunkVersion>,
    /// The last part that was taken of each unfinished copy.
    installing: BTreeMap<ChunkId, Place>,
    /// Parts of copies, and drops, that the store has not finished yet.
    copying: Counts,
    dropping: Counts,
    active: bool,
}

/// The version that is copied, the sender's attempt, and the number of a part.
type Place = (ChunkVersion, u64, u32);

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
        if self.dropping.contains_key(&chunk) || self.is_copying(chunk) {
            return Err(Refusal::BeingWritten(chunk));
        }
        let newer = self.in_sync.get(&chunk).is_some_and(|&in_sync| in_sync > version);
        if newer && !planted::is(Bug::OlderCopyAccepted) {
            return Err(Refusal::CopyTooOld { chunk, copied: version });
        }
        if let Some(before) = part.number.checked_sub(1)
            && self.installing.get(&chunk) != Some(&(version, part.attempt, before))
        {
            return Err(Refusal::CopyNotBegun { chunk, copied: version });
        }
        Ok(())
    }

    pub(super) fn begin_part(&mut self, chunk: ChunkId, version: ChunkVersion, part: &InstallPart) {
        self.active = true;
        self.installing.insert(chunk, (version, part.attempt, part.number));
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

#[cfg(test)]
mod tests {
    use dfs_common::wire::storage::ChunkMemory;

    use super::*;

    fn offer(intake: &mut Intake, (attempt, number): (u64, u32)) -> bool {
        let (chunk, version) = (ChunkId::default(), ChunkVersion::NONE);
        let part = InstallPart {
            attempt,
            number,
            done: false,
            pin: None,
            runs: Vec::new(),
            memory: ChunkMemory::default(),
        };
        intake
            .check_part(chunk, version, &part)
            .map(|()| intake.begin_part(chunk, version, &part))
            .is_ok()
    }

    #[test]
    fn a_late_part_leaves_no_gap_in_a_copy() {
        for (before, last, is_taken) in [
            (&[(2, 0), (2, 1)][..], (2, 2), true),
            (&[(2, 0), (2, 1), (2, 0)], (2, 2), false),
            (&[(2, 0), (1, 0)], (2, 1), false),
            (&[(2, 0)], (1, 1), false),
            (&[(2, 0), (2, 1)], (2, 1), false),
        ] {
            let mut intake = Intake::default();
            for &part in before {
                assert!(offer(&mut intake, part));
                intake.end_part(ChunkId::default(), None);
            }
            assert_eq!(offer(&mut intake, last), is_taken, "{last:?} after {before:?}");
        }
    }

    #[test]
    fn a_part_cannot_overtake_another_in_the_store() {
        let mut intake = Intake::default();
        assert!(offer(&mut intake, (1, 0)) && !offer(&mut intake, (1, 1)));
    }
}
