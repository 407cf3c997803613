//! The files of the log's segments: their names, sizes and headers.

use std::io;
use std::sync::Arc;

use dfs_common::{ClusterId, DiskCall, StorageId, StoreId};
use dfs_disk::DiskFile;

use super::error::StoreError;
use super::format::{Lsn, SegmentHeader, SegmentState, Sequence};

/// Segments that are reserved for removals, truncations and compaction, so that a full store can
/// always be emptied.
pub(super) const RESERVE_SEGMENTS: u32 = 2;

#[derive(Clone, Copy, Debug)]
pub(super) struct Geometry {
    pub(super) cluster: ClusterId,
    pub(super) node: StorageId,
    pub(super) store: StoreId,
    pub(super) segment_size_bytes: u32,
}

impl Geometry {
    /// A start does not ask for the size of a segment that it trusts.
    pub(super) fn check_size(&self, file: &dyn DiskFile) -> io::Result<()> {
        if file.size_bytes()? < u64::from(self.segment_size_bytes) {
            return Err(io::Error::other("its file has been shortened"));
        }
        Ok(())
    }
}

/// A segment that is ready for use.
pub(super) struct FreeSegment {
    pub(super) slot: u32,
    pub(super) file: Arc<dyn DiskFile>,
}

pub(super) fn segment_name(slot: u32) -> String {
    format!("segment-{slot:08}")
}

pub(super) fn segment_slot(name: &str) -> Option<u32> {
    let digits = name.strip_prefix("segment-")?;
    (digits.len() == 8).then(|| digits.parse().ok()).flatten()
}

/// Writes durably to the start of a file while the store is being opened.
pub(super) fn write_synced(file: &dyn DiskFile, bytes: &[u8], doing: &str) -> Result<(), StoreError> {
    file.write_at(0, &[bytes])
        .map_err(StoreError::unwritten(doing, DiskCall::Write))?;
    file.sync_data().map_err(StoreError::unwritten(doing, DiskCall::Sync))
}

/// Header of a segment without any record that counts.
pub(super) fn free_header(geometry: &Geometry, slot: u32, sequence: Sequence, durable: Lsn) -> SegmentHeader {
    SegmentHeader {
        cluster: geometry.cluster,
        node: geometry.node,
        slot,
        state: SegmentState::Free,
        sequence,
        first: Lsn::default(),
        previous: Lsn::default(),
        durable,
    }
}
