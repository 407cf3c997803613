//! What a mutation does to the entry of its chunk. Pure.

use std::ops::Range;

use dfs_common::ChunkVersion;
use dfs_common::wire::storage::{Origin, PinMark};

use super::entry::{Entry, Extent, Health, replace};
use super::format::Lsn;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BlockChange {
    Write(Extent),
    /// These blocks become holes.
    Punch(Range<u32>),
    Remove,
}

/// The record of a mutation, without its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LoggedMutation {
    pub(super) lsn: Lsn,
    pub(super) version: ChunkVersion,
    pub(super) origin: Origin,
    pub(super) blocks: BlockChange,
}

/// What a mutation has done to its entry.
pub(super) struct EntryChange {
    pub(super) taken: Vec<Extent>,
    pub(super) put: Vec<Extent>,
    /// The part of `taken` that a pin keeps.
    pub(super) kept: Vec<Extent>,
    pub(super) was_removed: bool,
    pub(super) is_removed: bool,
    pub(super) is_gone: bool,
}

impl Entry {
    pub(super) fn mutate(&mut self, mutation: &LoggedMutation) -> EntryChange {
        let (was_removed, version) = (self.removed, mutation.version);
        let removes = mutation.blocks == BlockChange::Remove;
        self.lsn = mutation.lsn;
        self.advance(mutation.origin, version);
        let (blocks, new) = match &mutation.blocks {
            BlockChange::Write(extent) => (extent.first.0..extent.end(), Some(*extent)),
            BlockChange::Punch(blocks) => (blocks.clone(), None),
            BlockChange::Remove => (0..u32::MAX, None),
        };
        if new.is_none() {
            self.trimmed = version;
        }
        let generation = mutation.origin.generation;
        let kept = self.preserve(PinMark { generation, version }, blocks.clone());
        let (taken, put) = replace(&mut self.extents, blocks, new);
        self.removed = removes || (self.removed && new.is_none());
        // Damage may concern what snapshots show.
        if removes && self.pins.is_empty() {
            self.health = Health::Sound;
        }
        EntryChange {
            taken,
            put,
            kept,
            was_removed,
            is_removed: self.removed,
            is_gone: self.is_gone(),
        }
    }
}
