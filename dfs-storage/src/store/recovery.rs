//! Rebuilds the index from a store's directory: from the checkpoint and the log after it, or from
//! the whole log.
//!
//! Only a prefix of the log counts. The *durable mark* is the highest LSN that any surviving
//! header, record or checkpoint names as synced. Every record up to the mark must be there. A
//! missing one is rot: it is reported, and the replay continues after it.
//!
//! After the mark, the first missing or damaged record ends the log. The records from there on were
//! never acknowledged as durable. If only the process was killed, none of them was acknowledged at
//! all, because acknowledgements follow the order of the log. Each record names the version that it
//! follows, so a chunk that lost a record in the middle is recognised.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use dfs_common::{ChunkId, DiskCall};
use dfs_disk::Disk;

use super::changed::ChangedSlots;
use super::checkpoint::{self, Checkpoint, SegmentTable};
use super::entry::Health;
use super::error::StoreError;
use super::format::{Lsn, Sequence};
use super::index::{Index, Segment, SegmentEnd, SegmentFile};
use super::inventory::{Inventory, heal_headers, inventory, scan_segment};
use super::replay::Replay;
use super::scan::Scan;
use super::segments::{FreeSegment, Geometry, free_header, segment_name, write_synced};
use super::shard_files::{check_rebuildable, condemn, remove_others};
use super::shards::{MarkedChunks, Shards};
use super::start::Start;
use super::types::{RecoveryReport, Rot};

pub(super) struct RecoveredStore {
    pub(super) index: Index,
    pub(super) start: Start,
    pub(super) changed_slots: ChangedSlots,
    pub(super) report: RecoveryReport,
    /// A checkpoint should be written at once, because the log was cut or the old one is of no use.
    pub(super) checkpoint: bool,
}

/// Rebuilds the index. If something was lost that only other nodes can restore, calls `give_up`
/// before it frees or erases any segment.
pub(super) fn recover(
    disk: &dyn Disk,
    geometry: &Geometry,
    give_up: &mut dyn FnMut() -> Result<(), StoreError>,
) -> Result<RecoveredStore, StoreError> {
    let mut report = RecoveryReport::default();
    let mut index = Index::default();
    let loaded = load_checkpoint(disk, geometry, &mut index, &mut report)?;
    let checkpoint = loaded.as_ref().map(|it| &it.checkpoint);
    let (changed_slots, trusted) = ChangedSlots::load(disk, checkpoint)
        .map_err(|error| StoreError::io("reading the list of changed segments", error))?;
    let is_distrusted = trusted.is_empty() && checkpoint.is_some_and(|it| it.free.is_some());
    let mut inventory = inventory(disk, geometry, &trusted)?;
    if loaded.is_none() {
        check_rebuildable(disk, &inventory.shard_files)?;
    }
    let lacks_segment = checkpoint.is_some_and(|it| has_lost_segment(&inventory, it));
    let (mut replay, known, marked, checkpoint_bytes) = loaded.map_or_default(Loaded::into_parts);
    let known_lost = known_losses(&index, &marked);
    inventory.durable = inventory.durable.max(replay.durable);
    inventory.next_sequence = inventory.next_sequence.max(replay.next_sequence);
    heal_headers(&mut inventory, geometry, &mut report)?;
    let scans = find_durable_mark(&mut inventory, geometry, replay.from)?;
    replay.durable = inventory.durable;
    let (tail, dropped) = replay_segments(
        &inventory,
        geometry,
        &known,
        scans,
        &mut replay,
        &mut index,
        &mut report,
    )?;
    let mut lost = index.recount(Arc::clone(&replay.shards), &marked);
    let is_new = |chunk: ChunkId| !known_lost.contains(&chunk);
    // The shards are read only if there is a sign of new damage.
    if lacks_segment || !report.rot.is_empty() || lost.iter().copied().chain(index.incomplete()).any(is_new) {
        lost.extend(index.check_shards());
    }
    report_losses(disk, &mut index, &mut report, lost)?;
    remove_others(disk, std::mem::take(&mut inventory.shard_files), &replay.shards)
        .map_err(|error| StoreError::io("removing unused shards of the index", error))?;
    if has_new_loss(&index, &report, &known_lost) {
        // The lost records may be those before a removal, with the requests that they remembered.
        // The other members have them, so these chunks are copied again.
        for &chunk in &replay.unanchored {
            index.worsen(chunk, Health::Rotten);
        }
        give_up()?;
        free_damaged(&mut inventory, geometry, &replay)?;
    }
    erase(geometry, &replay, tail.as_ref(), &dropped)?;
    for file in dropped {
        inventory.free.push_front(FreeSegment {
            slot: file.slot,
            file: Arc::clone(&file.file),
        });
    }
    let tail = tail.filter(|(file, _)| unseal(&mut index, file.sequence));
    sync_from(&index, replay.from)?;
    report.segments = index.segments.len() as u64;
    report.chunks = index.len();
    report.records = replay.records;
    Ok(RecoveredStore {
        index,
        start: Start {
            active: tail,
            next: Lsn(replay.last.0 + 1),
            last: replay.last,
            checkpointed: replay.checkpoint,
            checkpoint_bytes,
            replayed_bytes: replay.bytes,
            unchecked: inventory.unchecked,
            free: inventory.free,
            slots: inventory.slots,
            next_slot: inventory.next_slot,
            next_sequence: inventory.next_sequence,
            disk_full: false,
        },
        changed_slots,
        checkpoint: replay.cut || !report.from_checkpoint || report.needs_resync() || is_distrusted,
        report,
    })
}

/// Losses that an earlier start has reported already.
fn known_losses(index: &Index, marked: &MarkedChunks) -> HashSet<ChunkId> {
    let on_disk = marked
        .iter()
        .filter(|it| it.1.is_incomplete && index.chunks.shows_shard(it.0));
    index.incomplete().chain(on_disk.map(|it| it.0.1)).collect()
}

/// Lets the log continue in a segment, unless that is damaged.
fn unseal(index: &mut Index, sequence: Sequence) -> bool {
    let sound = index.segments.get_mut(&sequence).filter(|segment| !segment.rotten);
    sound.map(|segment| segment.sealed = None).is_some()
}

/// Raises the durable mark to the highest one in any record: scans from the newest segment back
/// until older ones cannot raise it. Returns the scans.
fn find_durable_mark(
    inventory: &mut Inventory,
    geometry: &Geometry,
    from: Sequence,
) -> Result<BTreeMap<Sequence, Scan>, StoreError> {
    let mut scans = BTreeMap::new();
    for (&sequence, found) in inventory.used.range(from..).rev() {
        let scanned = scan_segment(found, geometry)?;
        inventory.durable = inventory.durable.max(scanned.durable());
        scans.insert(sequence, scanned);
        if found.header.first <= inventory.durable {
            break;
        }
    }
    Ok(scans)
}

/// The last segment that counts, and where its records end.
type Tail = Option<(Arc<SegmentFile>, u32)>;

/// Replays all segments in order. Returns the end of the log, and the segments without any record
/// that counts, whatever their headers say.
fn replay_segments(
    inventory: &Inventory,
    geometry: &Geometry,
    known: &SegmentTable,
    mut scans: BTreeMap<Sequence, Scan>,
    replay: &mut Replay,
    index: &mut Index,
    report: &mut RecoveryReport,
) -> Result<(Tail, Vec<Arc<SegmentFile>>), StoreError> {
    let mut tail = None;
    let mut dropped = Vec::new();
    let mut before = None;
    let last = inventory.used.last_key_value().map(|(&sequence, _)| sequence);
    for (&sequence, found) in &inventory.used {
        let previous = before.replace(sequence);
        let mut segment = Segment::new(Arc::clone(&found.file));
        if sequence < replay.from {
            // Either the checkpoint lists the segment, or the segment was emptied and a crash came
            // before its header was updated.
            if let Some(entry) = known.get(&sequence) {
                segment.sealed = Some(entry.sealed);
                segment.rotten = entry.rotten;
                index.segments.insert(sequence, segment);
            } else {
                dropped.push(Arc::clone(&found.file));
            }
            continue;
        }
        let scanned = match scans.remove(&sequence) {
            Some(scanned) => scanned,
            None => scan_segment(found, geometry)?,
        };
        let Some(end) = replay.segment(index, report, found, &scanned, previous) else {
            dropped.push(Arc::clone(&found.file));
            continue;
        };
        if last == Some(sequence) {
            replay.finish(report, found, end);
        }
        segment.sealed = Some(SegmentEnd { end, last: replay.last });
        segment.rotten = report.rot.iter().any(|rot| rot.file == segment_name(found.file.slot));
        index.segments.insert(sequence, segment);
        tail = Some((Arc::clone(&found.file), end));
    }
    replay.flush(index);
    Ok((tail, dropped))
}

/// Whether a segment of the checkpoint is gone, although no header says that it was freed.
fn has_lost_segment(inventory: &Inventory, checkpoint: &Checkpoint) -> bool {
    let listed = checkpoint.segments.iter().map(|(&sequence, it)| (sequence, it.slot));
    let mut all = listed.chain(checkpoint.manifest.later_slots.iter().copied());
    all.any(|(sequence, slot)| !inventory.used.contains_key(&sequence) && !inventory.headed.contains(&slot))
}

/// Whether this start found damage that may have destroyed a mutation. A rotten block is known
/// exactly; any other damage may have.
fn has_new_loss(index: &Index, report: &RecoveryReport, known_lost: &HashSet<ChunkId>) -> bool {
    report.rot.iter().any(|rot| match rot.chunk {
        None => true,
        Some(chunk) => {
            let head = index.head(chunk);
            head.is_some_and(|head| head.health == Health::Incomplete) && !known_lost.contains(&chunk)
        }
    })
}

/// Frees the segments whose headers could not be restored. Their contents cannot be identified any
/// more; the other members have them.
fn free_damaged(inventory: &mut Inventory, geometry: &Geometry, replay: &Replay) -> Result<(), StoreError> {
    for (slot, file) in std::mem::take(&mut inventory.damaged) {
        let header = free_header(geometry, slot, inventory.next_sequence, replay.last.min(replay.durable));
        inventory.next_sequence.0 += 1;
        let doing = format!("writing the header of {}", segment_name(slot));
        write_synced(&*file, &header.encode(), &doing)?;
        inventory.free.push_back(FreeSegment { slot, file });
    }
    Ok(())
}

/// Syncs the segments that were replayed: what was read back may come from the page cache and be
/// missing on the medium.
fn sync_from(index: &Index, from: Sequence) -> Result<(), StoreError> {
    let doing = "syncing the recovered log";
    for segment in index.segments.range(from..).map(|(_, segment)| segment) {
        let file = &segment.file.file;
        // The file is opened before the sync, because any error of a sync condemns the store, while
        // a missing descriptor says nothing about the medium.
        let opened = file.keep_open();
        opened.map_err(StoreError::unwritten(doing, DiskCall::Name))?;
        file.sync_data().map_err(StoreError::unwritten(doing, DiskCall::Sync))?;
        file.let_close();
    }
    Ok(())
}

struct Loaded {
    checkpoint: Checkpoint,
    bytes: u64,
    shards: Shards,
    marked: MarkedChunks,
}

impl Loaded {
    fn into_parts(self) -> (Replay, SegmentTable, MarkedChunks, u64) {
        let replay = Replay::after(&self.checkpoint.header, self.shards);
        (replay, self.checkpoint.segments, self.marked, self.bytes)
    }
}

fn load_checkpoint(
    disk: &dyn Disk,
    geometry: &Geometry,
    index: &mut Index,
    report: &mut RecoveryReport,
) -> Result<Option<Loaded>, StoreError> {
    let read = match checkpoint::read(disk, &mut |place, row| index.restore(place, row)) {
        Ok(found) => found.filter(|(it, _)| (it.header.cluster, it.header.node) == (geometry.cluster, geometry.node)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StoreError::io("reading the checkpoint", error)),
    };
    let mut found = None;
    if let Some((mut checkpoint, bytes)) = read {
        index.on_disk = std::mem::take(&mut checkpoint.manifest.tally);
        let opened = Shards::open(disk, &checkpoint.manifest.shards);
        let opened = opened.map_err(|error| StoreError::io("opening the shards of the index", error))?;
        found = opened.map(|(shards, marked)| Loaded {
            checkpoint,
            bytes,
            shards,
            marked,
        });
    }
    report.from_checkpoint = found.is_some();
    if found.is_none() {
        *index = Index::default();
        tracing::warn!("the checkpoint is unreadable: the index is rebuilt from the whole log");
        report
            .rebuilt
            .push("the checkpoint was unreadable: the index is rebuilt from the whole log".into());
    }
    Ok(found)
}

/// Erases what was cut off the log, so that no later recovery takes it for part of the log again.
///
/// After a crash in the middle, the hole at which the log was cut is still there, so the next
/// recovery cuts the log at the same place.
fn erase(
    geometry: &Geometry,
    replay: &Replay,
    tail: Option<&(Arc<SegmentFile>, u32)>,
    dropped: &[Arc<SegmentFile>],
) -> Result<(), StoreError> {
    let doing = "cutting off the log's torn end";
    for file in dropped.iter().rev() {
        let header = free_header(geometry, file.slot, file.sequence, replay.last.min(replay.durable));
        write_synced(&*file.file, &header.encode(), doing)?;
    }
    if let Some((file, end)) = tail.filter(|_| replay.cut) {
        let zeros = vec![0; 1 << 20];
        let mut at = *end as usize;
        let size = geometry.segment_size_bytes as usize;
        while at < size {
            let length = (size - at).min(zeros.len());
            let piece = file.file.write_at(at as u64, &[&zeros[..length]]);
            piece.map_err(StoreError::unwritten(doing, DiskCall::Write))?;
            at += length;
        }
        let synced = file.file.sync_data();
        synced.map_err(StoreError::unwritten(doing, DiskCall::Sync))?;
    }
    Ok(())
}

/// Reports the chunks that lost records, either in the middle or with a whole segment.
fn report_losses(
    disk: &dyn Disk,
    index: &mut Index,
    report: &mut RecoveryReport,
    mut lost: Vec<ChunkId>,
) -> Result<(), StoreError> {
    lost.extend(index.incomplete());
    lost.sort_unstable();
    lost.dedup();
    let reported: HashSet<ChunkId> = report.rot.iter().filter_map(|rot| rot.chunk).collect();
    for chunk in &lost {
        index.worsen(*chunk, Health::Incomplete);
    }
    match index.chunks.shards.fault.get() {
        Some(fault) if fault.condemned => return Err(condemn(disk, fault.reason.clone())),
        Some(fault) => return Err(fault.error()),
        None => {}
    }
    for chunk in lost.into_iter().filter(|chunk| !reported.contains(chunk)) {
        report.rot.push(Rot {
            file: String::new(),
            offset: 0,
            length_bytes: 0,
            chunk: Some(chunk),
            detail: "a record of this chunk is lost".into(),
        });
    }
    Ok(())
}
