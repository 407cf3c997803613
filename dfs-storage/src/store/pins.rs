//! The blocks of a chunk that snapshots still have. Pure.
//!
//! The first mutation of a generation adds a *pin*, which remembers that mutation's version. A
//! snapshot belongs to the first pin whose generation is not earlier, and shows the blocks that are
//! older than that version. When a mutation replaces a block that is older than the last pin, the
//! last pin keeps it. So no block is copied.
//!
//! Invariant: among the present blocks and those of one pin and all later ones, each block has at
//! most one version that is older than the pin.

use std::ops::Range;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::PinMark;
use dfs_common::{DataId, Generation, LiveSnapshots, SnapshotId, VolumeId};

use super::entry::{Entry, Extent, Pin, replace, within};
use super::types::Selection;

impl Pin {
    pub(super) const fn snapshot(&self) -> SnapshotId {
        self.mark.generation.after
    }

    fn shows(&self, extent: &Extent) -> bool {
        extent.version < self.mark.version
    }

    fn keep(&mut self, extent: Extent) {
        replace(&mut self.kept, extent.first.0..extent.end(), Some(extent));
    }
}

impl Entry {
    /// Must be called before a mutation takes effect. Returns the extents that are kept of the
    /// blocks that it replaces.
    pub(super) fn preserve(&mut self, mark: PinMark, blocks: Range<u32>) -> Vec<Extent> {
        if mark.generation.after > self.pins.last().map_or(SnapshotId(0), Pin::snapshot) {
            self.pins.reserve_exact(1);
            self.pins.push(Pin { mark, kept: Vec::new() });
        }
        let Some(pin) = self.pins.last_mut() else {
            return Vec::new();
        };
        let kept: Vec<Extent> = within(&self.extents, blocks)
            .filter(|extent| pin.shows(extent))
            .collect();
        for &extent in &kept {
            pin.keep(extent);
        }
        kept
    }

    pub(super) fn has_kept(&self) -> bool {
        self.pins.iter().any(|pin| !pin.kept.is_empty())
    }

    /// The present extents, and those that pins keep.
    pub(super) fn all_extents(&self) -> impl Iterator<Item = &Extent> {
        self.extents.iter().chain(self.pins.iter().flat_map(|pin| &pin.kept))
    }

    pub(super) fn layers_mut(&mut self) -> impl Iterator<Item = &mut Vec<Extent>> {
        std::iter::once(&mut self.extents).chain(self.pins.iter_mut().map(|pin| &mut pin.kept))
    }

    fn pin_of(&self, snapshot: SnapshotId) -> usize {
        self.pins.partition_point(|pin| pin.snapshot() < snapshot)
    }

    /// The selected extents within these blocks, in order. Only those of `All` overlap.
    pub(super) fn select(&self, selection: Selection, blocks: &Range<u32>) -> Vec<Extent> {
        let pins = match selection {
            Selection::Present => &[][..],
            Selection::AsOf(snapshot) => &self.pins[self.pin_of(snapshot)..],
            Selection::WrittenBy(_) | Selection::All => &self.pins[..],
        };
        let is_selected = |extent: &Extent| match selection {
            Selection::AsOf(_) => pins.first().is_none_or(|pin| pin.shows(extent)),
            Selection::WrittenBy(version) => extent.version == version,
            Selection::Present | Selection::All => true,
        };
        let layers = std::iter::once(&self.extents).chain(pins.iter().map(|pin| &pin.kept));
        let mut found: Vec<Extent> = layers
            .flat_map(|layer| within(layer, blocks.clone()))
            .filter(is_selected)
            .collect();
        found.sort_by_key(|extent| extent.first);
        found
    }

    /// The blocks that were written or removed between a snapshot and a later state, in order.
    pub(super) fn changed(&self, since: SnapshotId, until: Selection) -> Vec<Range<u32>> {
        let first = self.pin_of(since);
        let end = match until {
            Selection::AsOf(later) => self.pin_of(later),
            _ => self.pins.len(),
        };
        let between = self.pins.get(first..end).unwrap_or_default();
        let Some(pin) = between.first() else { return Vec::new() };
        let mut extents = self.select(until, &(0..u32::MAX));
        extents.retain(|extent| !pin.shows(extent));
        extents.extend(
            between
                .iter()
                .flat_map(|later| &later.kept)
                .filter(|extent| pin.shows(extent)),
        );
        extents.sort_by_key(|extent| extent.first);
        let mut ranges: Vec<Range<u32>> = Vec::new();
        for extent in extents {
            match ranges.last_mut() {
                Some(last) if last.end >= extent.first.0 => last.end = last.end.max(extent.end()),
                _ => ranges.push(extent.first.0..extent.end()),
            }
        }
        ranges
    }

    /// Whether a mutation came after the first of these snapshots, and before the end of the range.
    pub(super) fn is_written(&self, volume: VolumeId, snapshots: Range<SnapshotId>) -> bool {
        let between = self
            .pins
            .get(self.pin_of(snapshots.start)..self.pin_of(snapshots.end))
            .unwrap_or_default();
        between
            .iter()
            .any(|pin| [volume, VolumeId::UNKNOWN].contains(&pin.mark.generation.volume))
    }

    /// Each pin's generation, after the snapshot of the pin before it.
    fn spans(&self) -> impl Iterator<Item = (SnapshotId, Generation)> {
        let before = std::iter::once(SnapshotId(0)).chain(self.pins.iter().map(Pin::snapshot));
        before.zip(self.pins.iter().map(|pin| pin.mark.generation))
    }

    pub(super) fn has_dead_pins(&self, data: DataId, live: &LiveSnapshots) -> bool {
        self.spans().any(|(after, until)| !live.may_have(data, after, until))
    }

    /// Drops the pins that no snapshot belongs to. The pin before takes over what it shows.
    pub(super) fn unpin(&mut self, data: DataId, live: &LiveSnapshots) {
        let is_live: Vec<bool> = self
            .spans()
            .map(|(after, until)| live.may_have(data, after, until))
            .collect();
        for (pin, is_live) in std::mem::take(&mut self.pins).into_iter().zip(is_live) {
            if is_live {
                self.pins.push(pin);
            } else if let Some(before) = self.pins.last_mut().filter(|_| !planted::is(Bug::UnpinDropsShared)) {
                for extent in pin.kept {
                    if before.shows(&extent) {
                        before.keep(extent);
                    }
                }
            }
        }
    }

    /// Each kept extent, with the span of the snapshots that show it.
    pub(super) fn kept_spans(&self) -> impl Iterator<Item = (&Extent, SnapshotId, Generation)> {
        self.pins.iter().flat_map(move |pin| {
            pin.kept.iter().map(move |extent| {
                let earlier = &self.pins[..self.pins.partition_point(|other| !other.shows(extent))];
                (
                    extent,
                    earlier.last().map_or(SnapshotId(0), Pin::snapshot),
                    pin.mark.generation,
                )
            })
        })
    }
}
