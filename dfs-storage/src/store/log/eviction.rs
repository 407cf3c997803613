//! Drops the bulk of large files from the page cache once it is durable.
//!
//! Otherwise one long copy displaces what is read often on all its machines, the state of metadata
//! servers too. Pages that were just dropped are also the cheapest ones to write to next.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Weak};

use super::{Draft, Log, Reservation};
use crate::store::format::Lsn;
use crate::store::index::SegmentFile;

/// Smaller records come from programs that may read them again, such as databases.
const BULK_BYTES: u32 = 256 << 10;

/// The beginning of a file stays cached: 64 MiB with chunks of the default size.
const CACHED_CHUNKS: u32 = 16;

/// Further runs stay cached. Upkeep takes them about twice a second.
const RUNS_MAX: usize = 4_096;

/// Neighbouring records of one segment.
struct Run {
    /// A segment that is emptied meanwhile must not wait for this.
    file: Weak<SegmentFile>,
    bytes: Range<u32>,
    last: Lsn,
}

/// The runs that wait to be dropped, oldest first.
#[derive(Default)]
pub(super) struct BulkRuns(VecDeque<Run>);

impl BulkRuns {
    pub(super) fn note(&mut self, draft: &Draft, place: &Reservation, length: u32) {
        if length < BULK_BYTES || draft.chunk.index.0 < CACHED_CHUNKS {
            return;
        }
        let (file, bytes) = (Arc::downgrade(&place.file), place.offset..place.offset + length);
        let continues = |run: &&mut Run| run.file.ptr_eq(&file) && run.bytes.end == bytes.start;
        if let Some(run) = self.0.back_mut().filter(continues) {
            (run.bytes.end, run.last) = (bytes.end, place.lsn);
        } else if self.0.len() < RUNS_MAX {
            let last = place.lsn;
            self.0.push_back(Run { file, bytes, last });
        }
    }
}

impl Log {
    /// The kernel may wait for all processors here, so no request must wait for this.
    pub(in crate::store) fn evict_bulk(&self) {
        let runs: Vec<Run> = {
            let mut state = self.lock();
            let count = state.bulk.0.partition_point(|run| run.last <= state.durable);
            state.bulk.0.drain(..count).collect()
        };
        for Run { file, bytes, .. } in runs {
            if let Some(segment) = file.upgrade() {
                segment.file.evict(bytes.start.into()..bytes.end.into());
            }
        }
    }
}
