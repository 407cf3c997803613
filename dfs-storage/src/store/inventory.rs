//! Finds the segments of a store, and repairs their headers.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::sync::Arc;

use dfs_disk::{Disk, DiskFile};

use super::changed::TrustedSlots;
use super::error::StoreError;
use super::format::{
    DATA_START, Lsn, RECORD_HEADER_BYTES, RecordHeader, SEGMENT_HEADER_BYTES, SegmentHeader, SegmentHeaderRead,
    SegmentState, Sequence,
};
use super::index::SegmentFile;
use super::scan::{Scan, scan};
use super::segments::{FreeSegment, Geometry, free_header, segment_name, segment_slot, write_synced};
use super::shards::SHARD_PREFIX;
use super::types::{RecoveryReport, Rot};

/// How many sequence numbers are tried to restore a damaged header, newest first. They cover weeks
/// of writing.
const MAX_SEQUENCES_TRIED: u64 = 100_000;

/// A segment that contains records according to its header.
pub(super) struct UsedSegment {
    pub(super) header: SegmentHeader,
    pub(super) file: Arc<SegmentFile>,
}

/// The segment files of a store, sorted by the state in their headers.
pub(super) struct Inventory {
    pub(super) used: BTreeMap<Sequence, UsedSegment>,
    pub(super) free: VecDeque<FreeSegment>,
    pub(super) damaged: Vec<(u32, Arc<dyn DiskFile>)>,
    /// Those of `used` whose headers were not read, and have only their sequence.
    pub(super) unchecked: Vec<Sequence>,
    /// Slots with a readable header.
    pub(super) headed: HashSet<u32>,
    pub(super) shard_files: Vec<String>,
    pub(super) slots: u32,
    pub(super) next_slot: u32,
    pub(super) durable: Lsn,
    pub(super) next_sequence: Sequence,
}

pub(super) fn inventory(disk: &dyn Disk, geometry: &Geometry, trusted: &TrustedSlots) -> Result<Inventory, StoreError> {
    let names = disk
        .list()
        .map_err(|error| StoreError::io("listing the store's directory", error))?;
    let mut slots: Vec<u32> = names.iter().filter_map(|name| segment_slot(name)).collect();
    slots.sort_unstable();
    let mut out = Inventory {
        used: BTreeMap::new(),
        free: VecDeque::new(),
        damaged: Vec::new(),
        slots: slots.len() as u32,
        unchecked: Vec::new(),
        headed: HashSet::new(),
        shard_files: names
            .into_iter()
            .filter(|name| name.starts_with(SHARD_PREFIX))
            .collect(),
        // A trusted slot may have been removed. A new file of its name would be trusted too.
        next_slot: slots.iter().chain(trusted.keys()).max().map_or(0, |slot| slot + 1),
        durable: Lsn::default(),
        next_sequence: Sequence(1),
    };
    let mut trusted_free = Vec::new();
    for slot in slots {
        let name = segment_name(slot);
        if let Some(&sequence) = trusted.get(&slot) {
            let file = disk.open_later(&name);
            match sequence {
                None => trusted_free.push(FreeSegment { slot, file }),
                Some(sequence) => out.add_unchecked(geometry, SegmentFile { slot, sequence, file }),
            }
            continue;
        }
        let io = |error| StoreError::io(format!("opening {name}"), error);
        let file = disk.open(&name).map_err(io)?;
        if file.size_bytes().map_err(io)? < u64::from(geometry.segment_size_bytes) {
            // A crash interrupted its creation, so nothing can be in it. It is created again when a
            // segment is needed.
            disk.remove(&name).and_then(|()| disk.sync_directory()).map_err(io)?;
            out.slots -= 1;
            continue;
        }
        let mut bytes = [0; SEGMENT_HEADER_BYTES];
        file.read_at(0, &mut bytes).map_err(io)?;
        match SegmentHeader::decode(&bytes) {
            SegmentHeaderRead::Blank => out.free.push_back(FreeSegment { slot, file }),
            SegmentHeaderRead::Damaged => out.damaged.push((slot, file)),
            SegmentHeaderRead::Header(header) => {
                if header.cluster != geometry.cluster || header.node != geometry.node || header.slot != slot {
                    return Err(StoreError::Incompatible(format!(
                        "{name} belongs to node {} of cluster {} (slot {}): files of another store are in this directory",
                        header.node, header.cluster, header.slot
                    )));
                }
                out.headed.insert(slot);
                out.durable = out.durable.max(header.durable);
                out.next_sequence = out.next_sequence.max(Sequence(header.sequence.0 + 1));
                match header.state {
                    SegmentState::Free => out.free.push_front(FreeSegment { slot, file }),
                    SegmentState::Used => {
                        let sequence = header.sequence;
                        let file = Arc::new(SegmentFile { slot, sequence, file });
                        out.used.insert(sequence, UsedSegment { header, file });
                    }
                }
            }
        }
    }
    out.free.extend(trusted_free);
    Ok(out)
}

impl Inventory {
    fn add_unchecked(&mut self, geometry: &Geometry, file: SegmentFile) {
        let header = SegmentHeader {
            state: SegmentState::Used,
            ..free_header(geometry, file.slot, file.sequence, Lsn::default())
        };
        self.unchecked.push(file.sequence);
        let file = Arc::new(file);
        self.used.insert(file.sequence, UsedSegment { header, file });
    }
}

pub(super) fn scan_segment(found: &UsedSegment, geometry: &Geometry) -> Result<Scan, StoreError> {
    let mut bytes = vec![0; geometry.segment_size_bytes as usize];
    found
        .file
        .file
        .read_at(0, &mut bytes)
        .map_err(|error| StoreError::io(format!("reading {}", segment_name(found.file.slot)), error))?;
    Ok(scan(&bytes, found.header.sequence, found.header.first))
}

/// Restores the unreadable header of a segment from its first record. The checksum of that record
/// matches only the segment's own sequence, so the sequence is found by trying the `unused` ones.
pub(super) fn header_from_record(
    bytes: &[u8],
    geometry: &Geometry,
    slot: u32,
    unused: &[u64],
) -> Option<SegmentHeader> {
    let start = DATA_START;
    unused.iter().rev().find_map(|&sequence| {
        let sequence = Sequence(sequence);
        let (record, _) = RecordHeader::decode(&bytes[start as usize..], sequence, start)?;
        Some(SegmentHeader {
            cluster: geometry.cluster,
            node: geometry.node,
            slot,
            state: SegmentState::Used,
            sequence,
            first: record.lsn,
            previous: Lsn(record.lsn.0.checked_sub(1)?),
            durable: record.durable,
        })
    })
}

/// Rewrites damaged segment headers from the contents of the segments. Those that cannot be
/// restored remain in `damaged` and are reported.
pub(super) fn heal_headers(
    inventory: &mut Inventory,
    geometry: &Geometry,
    report: &mut RecoveryReport,
) -> Result<(), StoreError> {
    let mut left = Vec::new();
    for (slot, file) in std::mem::take(&mut inventory.damaged) {
        let name = segment_name(slot);
        let mut bytes = vec![0; geometry.segment_size_bytes as usize];
        file.read_at(0, &mut bytes)
            .map_err(|error| StoreError::io(format!("reading {name}"), error))?;
        let first = &bytes[DATA_START as usize..][..RECORD_HEADER_BYTES];
        if first.iter().all(|&byte| byte == 0) {
            // Nothing was ever written here, because a used segment starts with a record.
            write_synced(
                &*file,
                &[0; SEGMENT_HEADER_BYTES],
                &format!("writing the header of {name}"),
            )?;
            report
                .rebuilt
                .push(format!("the header of {name}, which is empty, was damaged: cleared"));
            inventory.free.push_back(FreeSegment { slot, file });
            continue;
        }
        let newest = inventory.next_sequence.0.saturating_add(1);
        let oldest = newest.saturating_sub(MAX_SEQUENCES_TRIED);
        let unused: Vec<u64> = (oldest..=newest)
            .filter(|&sequence| !inventory.used.contains_key(&Sequence(sequence)))
            .collect();
        let Some(header) = header_from_record(&bytes, geometry, slot, &unused) else {
            left.push((slot, file));
            continue;
        };
        write_synced(&*file, &header.encode(), &format!("writing the header of {name}"))?;
        report.rebuilt.push(format!(
            "the header of {name} was unreadable: restored from its first record"
        ));
        inventory.durable = inventory.durable.max(header.durable);
        inventory.next_sequence = inventory.next_sequence.max(Sequence(header.sequence.0 + 1));
        let sequence = header.sequence;
        let file = Arc::new(SegmentFile { slot, sequence, file });
        inventory.used.insert(sequence, UsedSegment { header, file });
    }
    for &(slot, _) in &left {
        report.rot.push(Rot {
            file: segment_name(slot),
            offset: 0,
            length_bytes: SEGMENT_HEADER_BYTES as u64,
            chunk: None,
            detail: "the segment's header is unreadable".into(),
        });
    }
    inventory.damaged = left;
    Ok(())
}
