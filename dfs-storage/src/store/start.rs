//! Where the log continues after recovery, and the segments that it needs for that.

use std::collections::VecDeque;
use std::sync::Arc;

use dfs_common::{DiskCall, Meaning};
use dfs_disk::{Disk, meaning};

use super::error::StoreError;
use super::format::{DATA_START, Lsn, SegmentHeader, SegmentState, Sequence};
use super::index::{Index, Segment, SegmentFile};
use super::segments::{FreeSegment, Geometry, RESERVE_SEGMENTS, segment_name, write_synced};

/// State of the log after recovery.
pub(super) struct Start {
    /// Segment and offset at which the log continues, if its end is sound.
    pub(super) active: Option<(Arc<SegmentFile>, u32)>,
    pub(super) next: Lsn,
    pub(super) last: Lsn,
    pub(super) checkpointed: Lsn,
    pub(super) checkpoint_bytes: u64,
    /// Length of the log after the checkpoint.
    pub(super) replayed_bytes: u64,
    /// Segments whose headers were not read.
    pub(super) unchecked: Vec<Sequence>,
    pub(super) free: VecDeque<FreeSegment>,
    pub(super) slots: u32,
    pub(super) next_slot: u32,
    pub(super) next_sequence: Sequence,
    /// The disk had no room for all of the reserved segments.
    pub(super) disk_full: bool,
}

impl Start {
    /// Creates the reserved segments now, so that other programs cannot take their space.
    pub(super) fn make_reserve(
        &mut self,
        disk: &dyn Disk,
        geometry: &Geometry,
        max_slots: u32,
    ) -> Result<(), StoreError> {
        let wanted = RESERVE_SEGMENTS as usize + usize::from(self.active.is_none());
        while self.free.len() < wanted && self.slots < max_slots {
            let slot = self.next_slot;
            let file = match disk.create(&segment_name(slot), u64::from(geometry.segment_size_bytes)) {
                Ok(file) => file,
                // A node that has data serves it, even if the disk has no room for the whole
                // reserve.
                Err(error)
                    if matches!(meaning(DiskCall::Name, &error), Meaning::NotNow(_))
                        && (self.active.is_some() || !self.free.is_empty()) =>
                {
                    self.disk_full = true;
                    break;
                }
                Err(error) => return Err(StoreError::io("making the first log segments", error)),
            };
            self.free.push_back(FreeSegment { slot, file });
            self.slots += 1;
            self.next_slot += 1;
        }
        Ok(())
    }

    /// Returns the segment and offset at which the log continues. If its end is not sound, it
    /// continues in a new segment.
    pub(super) fn open_last(
        &mut self,
        geometry: &Geometry,
        max_slots: u32,
        index: &mut Index,
    ) -> Result<(Arc<SegmentFile>, u32), StoreError> {
        if let Some(active) = self.active.take() {
            return Ok(active);
        }
        let segment = self.free.pop_front().ok_or(StoreError::NoSpace {
            used_bytes: index.live_bytes(),
            total_bytes: u64::from(max_slots) * u64::from(geometry.segment_size_bytes),
        })?;
        let header = SegmentHeader {
            cluster: geometry.cluster,
            node: geometry.node,
            slot: segment.slot,
            state: SegmentState::Used,
            sequence: self.next_sequence,
            first: self.next,
            previous: self.last,
            durable: self.last,
        };
        // Synced, because from now on this header records where the log before it ends.
        write_synced(&*segment.file, &header.encode(), "beginning a log segment")?;
        let file = Arc::new(SegmentFile {
            slot: segment.slot,
            sequence: self.next_sequence,
            file: segment.file,
        });
        self.next_sequence.0 += 1;
        index.segments.insert(file.sequence, Segment::new(Arc::clone(&file)));
        Ok((file, DATA_START))
    }
}
