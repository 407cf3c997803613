//! Checks the segment headers that the start did not read; see [`changed`](super::changed).

use std::io;

use dfs_common::{DiskCall, Meaning};
use dfs_disk::meaning;

use super::ChunkStore;
use super::error::StoreError;
use super::format::{SEGMENT_HEADER_BYTES, SegmentHeader, SegmentHeaderRead, SegmentState};
use super::inventory::header_from_record;
use super::segments::segment_name;
use super::types::HeaderCheck;

impl ChunkStore {
    /// Checks one more header. `None`: none is left.
    ///
    /// # Errors
    /// A segment that is not the one that the index expects condemns the store.
    pub fn check_header(&self) -> Result<Option<HeaderCheck>, StoreError> {
        let log = &self.log;
        let _no_segment_is_freed = log.maintenance.lock();
        let Some(sequence) = log.lock().unchecked.pop() else {
            return Ok(None);
        };
        let Some(segment) = log.index.read().segments.get(&sequence).map(|it| it.file.clone()) else {
            return Ok(Some(HeaderCheck::Sound));
        };
        let (file, name, geometry) = (&segment.file, segment_name(segment.slot), &log.geometry);
        let read = |length| {
            let failed = |error| StoreError::io(format!("reading {name}"), error);
            file.read_vec(0, length).map_err(failed)
        };
        let wrong = |error| log.poison(&format!("checking {name}"), error);
        match geometry.check_size(&**file) {
            Err(error) if meaning(DiskCall::Name, &error) == Meaning::Broken => return Err(wrong(error)),
            _ => {}
        }
        if let SegmentHeaderRead::Header(it) = SegmentHeader::decode(&read(SEGMENT_HEADER_BYTES)?) {
            let is_expected = (it.cluster, it.node, it.slot) == (geometry.cluster, geometry.node, segment.slot)
                && (it.state, it.sequence) == (SegmentState::Used, sequence);
            if is_expected {
                return Ok(Some(HeaderCheck::Sound));
            }
            return Err(wrong(io::Error::other(
                "it is not the segment that the checkpoint lists",
            )));
        }
        let bytes = read(geometry.segment_size_bytes as usize)?;
        let Some(header) = header_from_record(&bytes, geometry, segment.slot, &[sequence.0]) else {
            // The index still knows its blocks, and their checksums decide.
            tracing::warn!("the header and the first record of {name} are unreadable");
            log.mark_rotten(sequence);
            return Ok(Some(HeaderCheck::Sound));
        };
        let doing = format!("writing the header of {name}");
        log.persist(&doing, || file.write_at(0, &[&header.encode()]))?;
        file.sync_data().map_err(|error| log.poison(&doing, error))?;
        Ok(Some(HeaderCheck::Rebuilt(format!(
            "the header of {name} was unreadable: restored from its first record"
        ))))
    }
}
