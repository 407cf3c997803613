//! Makes room for the log's next records: creates segments, begins them, and clears them ahead.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::{DiskCall, Meaning, Scarce};
use dfs_disk::meaning;

use super::{Dirty, Log, State};
use crate::store::error::StoreError;
use crate::store::format::{DATA_START, Lsn, SegmentHeader, SegmentState};
use crate::store::index::{Segment, SegmentEnd, SegmentFile};
use crate::store::segments::{FreeSegment, RESERVE_SEGMENTS, segment_name};
use crate::store::types::Urgency;

/// Zeros are written ahead of small records in steps of this size, or of this part of a segment.
const CLEARED_BYTES: u32 = 128 << 10;
const CLEARED_FRACTION: u32 = 4;

const PAGE_BYTES: u32 = 4 << 10;

/// Steps of compaction that a write may wait for when the store is full of dead bytes.
const COMPACT_STEPS_WHEN_FULL: usize = 8;

impl Log {
    /// Runs `append`. If there is no room, compacts some segments and tries again. The caller
    /// must not hold `staging`.
    pub(in crate::store) fn with_room<T>(&self, append: impl Fn() -> Result<T, StoreError>) -> Result<T, StoreError> {
        let (mut steps, mut admitted) = (0, None);
        while steps < COMPACT_STEPS_WHEN_FULL {
            match append() {
                Err(StoreError::NoSpace { .. }) => {}
                done => return done,
            }
            let _making_room = Arc::clone(&self.making_room);
            // If other writers have taken the room that a step has made, the store is not full.
            let now = self.lock().admitted;
            steps = if admitted.replace(now).is_some_and(|before| before < now) {
                1
            } else {
                steps + 1
            };
            let step = self.maintain(&|_| Some(Duration::ZERO))?;
            if !(step.more || step.checkpointed || step.reclaimed_bytes > 0) && self.lock().admitted == now {
                break;
            }
        }
        append()
    }

    /// Writes zeros ahead of small records, so that they land in pages that are in memory and in
    /// blocks that have been written. Otherwise the kernel reads each page of a reused segment
    /// first, and in a new one every sync also has to record an extent. A large record covers its
    /// pages whole, so only its last one is cleared.
    pub(super) fn clear_ahead(&self, state: &mut State, length: u32) -> Result<(), StoreError> {
        static ZEROS: [u8; CLEARED_BYTES as usize] = [0; CLEARED_BYTES as usize];
        let size = self.geometry.segment_size_bytes;
        let step = CLEARED_BYTES.min(size / CLEARED_FRACTION);
        let (written, end) = (state.offset.max(state.cleared), state.offset + length);
        let (from, to) = if length > step / 4 {
            (written.max(end - end % PAGE_BYTES), end.next_multiple_of(PAGE_BYTES))
        } else {
            (written, (written / step + 1) * step)
        };
        if end <= state.cleared || from == to {
            return Ok(());
        }
        state.cleared = to.min(size);
        let zeros = &ZEROS[..(state.cleared - from) as usize];
        match state.active.file.write_at(from.into(), &[zeros]) {
            Err(error) if meaning(DiskCall::Write, &error) == Meaning::Broken => {
                Err(self.refused(state, DiskCall::Write, "writing to the log", error))
            }
            // The record's own write waits for whatever has run out.
            _ => Ok(()),
        }
    }

    pub(super) fn no_space(&self, state: &State) -> StoreError {
        StoreError::NoSpace {
            used_bytes: self.index.read().live_bytes(),
            total_bytes: state.usable_bytes(&self.geometry),
        }
    }

    pub(in crate::store) fn next_segment(&self, state: &mut State, urgency: Urgency) -> Result<(), StoreError> {
        let keep = if urgency == Urgency::Data { RESERVE_SEGMENTS } else { 0 };
        if state.available() <= keep {
            return Err(self.no_space(state));
        }
        // Create a segment if the free ones are all reserved.
        let must_make = state.free.len() as u32 <= keep;
        if must_make {
            let segment = self.make_segment(state)?;
            state.free.push_front(segment);
        }
        let Some(segment) = state.free.pop_front() else {
            return Err(self.no_space(state));
        };
        let previous = Lsn(state.next.0 - 1);
        let header = SegmentHeader {
            cluster: self.geometry.cluster,
            node: self.geometry.node,
            slot: segment.slot,
            state: SegmentState::Used,
            sequence: state.next_sequence,
            first: state.next,
            previous,
            durable: state.durable,
        };
        let doing = "beginning a log segment";
        let next = state.free.iter().take(self.slots_ahead()).map(|it| it.slot);
        let admitted = self.changed_slots.lock().admit(self.disk(), segment.slot, next);
        let opened = admitted.and_then(|()| segment.file.keep_open());
        let opened = opened.and_then(|()| self.geometry.check_size(&*segment.file));
        let opened = opened.map_err(|error| (DiskCall::Name, error));
        let began = opened.and_then(|()| {
            let written = segment.file.write_at(0, &[&header.encode()]);
            written.map_err(|error| (DiskCall::Write, error))
        });
        if let Err((call, error)) = began {
            segment.file.let_close();
            // The segment stays free, whatever part of the header was written.
            state.free.push_front(FreeSegment {
                slot: segment.slot,
                file: segment.file,
            });
            return Err(self.refused(state, call, doing, error));
        }
        let file = Arc::new(SegmentFile {
            slot: segment.slot,
            sequence: state.next_sequence,
            file: segment.file,
        });
        state.next_sequence.0 += 1;
        {
            let mut index = self.index.write();
            if let Some(old) = index.segments.get_mut(&state.active.sequence) {
                old.sealed = Some(SegmentEnd {
                    end: state.offset,
                    last: previous,
                });
            }
            index.segments.insert(file.sequence, Segment::new(Arc::clone(&file)));
        }
        if let Some(dirty) = state.dirty.iter_mut().find(|dirty| dirty.last.is_none()) {
            dirty.last = Some(previous);
        }
        state.dirty.push(Dirty {
            file: Arc::clone(&file),
            last: None,
        });
        state.active.file.let_close();
        state.active = file;
        state.offset = DATA_START;
        state.cleared = DATA_START;
        state.is_refusing = false;
        Ok(())
    }

    /// Creates one more segment file.
    pub(in crate::store) fn make_segment(&self, state: &mut State) -> Result<FreeSegment, StoreError> {
        if state.slots >= state.max_slots {
            return Err(self.no_space(state));
        }
        let slot = state.next_slot;
        match self
            .disk
            .create(&segment_name(slot), u64::from(self.geometry.segment_size_bytes))
        {
            Ok(file) => {
                state.slots += 1;
                state.next_slot += 1;
                state.disk_full = false;
                Ok(FreeSegment { slot, file })
            }
            Err(error) if meaning(DiskCall::Name, &error) == Meaning::NotNow(Scarce::Space) => {
                state.disk_full = true;
                Err(self.no_space(state))
            }
            Err(error) => Err(self.refused(state, DiskCall::Name, "making a log segment", error)),
        }
    }
}
