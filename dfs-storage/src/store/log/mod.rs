//! The log: orders all records, writes them to segments, and syncs once for all waiting callers.
//!
//! A record's place (segment, offset, LSN) is reserved under a short lock. The bytes are written
//! outside the lock, for several records at a time. Records are *published* to the index strictly
//! in LSN order, and [`Log::append`] returns only when its own record is published. So everything
//! acknowledged is a prefix of the log without holes, and a crash can only cut off the log's end.
//! Everything synced is a prefix of that.
//!
//! A write or sync that the medium failed poisons the log for good, because the contents of the
//! medium are unknown from then on. If a resource has merely run out, the log waits for it (see
//! `trouble`).

mod eviction;
mod room;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::Origin;
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkVersion, DiskCall, Meaning, SnapshotId};
use dfs_disk::{Disk, meaning};
use parking_lot::{Condvar, Mutex, MutexGuard, RwLock};

use self::eviction::BulkRuns;
use super::changed::ChangedSlots;
use super::entry::Extent;
use super::error::StoreError;
use super::fault::{Fault, Shortage};
use super::format::{
    DATA_START, Kind, Lsn, RECORD_ALIGN_BYTES, RecordHeader, Sequence, is_body_of, is_run, record_length_bytes,
};
use super::index::{Index, IndexChange, Publication, SegmentFile};
use super::quiet::Quiet;
use super::segments::{FreeSegment, Geometry, RESERVE_SEGMENTS};
use super::shard_files::ShardFiles;
use super::start::Start;
use super::types::{StoreFormat, StoreOptions, Urgency};

/// A record to be appended; `blocks`, `first` and `last_length_bytes` as in [`RecordHeader`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Draft {
    pub(super) kind: Kind,
    pub(super) chain: ChainId,
    pub(super) chunk: ChunkId,
    pub(super) version: ChunkVersion,
    pub(super) origin: Origin,
    pub(super) first: BlockIndex,
    pub(super) blocks: u32,
    pub(super) last_length_bytes: u32,
    pub(super) urgency: Urgency,
}

impl Draft {
    /// Whether [`RecordHeader::decode`] accepts the record with this meta and payload.
    fn is_readable(&self, meta: &[u8], payload: &[u8]) -> bool {
        !self.kind.has_blocks()
            || (is_run(self.first, self.blocks, self.last_length_bytes)
                && is_body_of(self.blocks, self.last_length_bytes, (meta.len(), payload.len())))
    }
}

struct Pending {
    done: Option<Publication>,
}

/// A segment with bytes that no sync has covered yet.
struct Dirty {
    file: Arc<SegmentFile>,
    /// Last record in it, once nothing more is appended.
    last: Option<Lsn>,
}

/// Blocks received so far for a chunk's new copy.
#[derive(Debug)]
pub(super) struct StagedCopy {
    pub(super) chain: ChainId,
    /// When the last part arrived.
    pub(super) heard: Instant,
    /// By their pin, if any, and their first block.
    pub(super) extents: BTreeMap<(Option<SnapshotId>, u32), Extent>,
}

pub(super) struct State {
    active: Arc<SegmentFile>,
    offset: u32,
    /// The active segment has been written up to here, with records or with zeros.
    cleared: u32,
    /// LSN of the next record.
    next: Lsn,
    pub(super) published: Lsn,
    pub(super) durable: Lsn,
    pending: VecDeque<Pending>,
    /// Segment of each pending record, oldest first.
    pending_sequences: VecDeque<Sequence>,
    pending_chunks: HashMap<ChunkId, (u32, Option<ChunkVersion>)>,
    /// No other record of this chunk may be reserved, because its whole state is being written.
    frozen: Option<ChunkId>,
    dirty: Vec<Dirty>,
    syncing: bool,
    bulk: BulkRuns,
    pub(super) free: VecDeque<FreeSegment>,
    /// Emptied segments that a reader may still use.
    pub(super) retiring: Vec<Arc<SegmentFile>>,
    /// Segment files that exist.
    pub(super) slots: u32,
    /// Upper bound of `slots`, derived from the capacity.
    pub(super) max_slots: u32,
    pub(super) next_slot: u32,
    pub(super) next_sequence: Sequence,
    pub(super) format: StoreFormat,
    pub(super) fault: Option<Fault>,
    index_fault: Arc<OnceLock<Fault>>,
    /// The disk had no room for the last segment that was to be created.
    pub(super) disk_full: bool,
    /// A record with data has not fitted into the active segment, and there was no other for it.
    pub(super) is_refusing: bool,
    /// Space that holds nothing live, and that neither a write nor compaction can use.
    pub(super) stranded_bytes: u64,
    pub(super) since_checkpoint_bytes: u64,
    /// Last record that the checkpoint on disk is certain to include.
    pub(super) checkpointed: Lsn,
    pub(super) checkpoint_bytes: u64,
    /// No free segment names a later record as durable.
    pub(super) freed_at: Lsn,
    /// Segments whose headers nobody has read since the start.
    pub(super) unchecked: Vec<Sequence>,
    pub(super) since_maintain_bytes: u64,
    /// Bytes appended since the store was opened.
    pub(super) appended_bytes: u64,
    /// Records that have added data.
    pub(super) admitted: u64,
    /// Approximate number of bytes appended since the last sync began: records that were being
    /// written at that moment may be on either side.
    pub(super) unsynced_bytes: u64,
    pub(super) staged: HashMap<ChunkId, StagedCopy>,
}

pub(super) struct Log {
    disk: Arc<dyn Disk>,
    pub(super) geometry: Geometry,
    state: Mutex<State>,
    pub(super) changed: Condvar,
    pub(super) shortage: Mutex<Shortage>,
    /// How long a write waits for a resource that has run out.
    pub(super) patience: Duration,
    pub(super) index: RwLock<Index>,
    /// Locked for reading from the append of a staged block until the block is counted, and for
    /// writing while a segment is given up. So no segment is given up while it has blocks that are
    /// not counted yet.
    pub(super) staging: RwLock<()>,
    /// Locked during a step of maintenance, so that only one runs at a time.
    pub(super) maintenance: Mutex<Quiet>,
    /// Each write that has found no room has a clone.
    pub(super) making_room: Arc<()>,
    pub(super) at_rest_after: Duration,
    pub(super) copy_kept_for: Duration,
    pub(super) checkpoint_interval_bytes: u64,
    pub(super) headers_read_max: u32,
    pub(super) index_memory_bytes: u64,
    pub(super) shard_bytes: u64,
    pub(super) shard_files: Mutex<ShardFiles>,
    /// See [`super::shards`].
    pub(super) index_fault: Arc<OnceLock<Fault>>,
    /// Locked after `state`, if both are.
    pub(super) changed_slots: Mutex<ChangedSlots>,
}

struct Reservation {
    file: Arc<SegmentFile>,
    offset: u32,
    lsn: Lsn,
    durable: Lsn,
    before: Option<ChunkVersion>,
}

impl Log {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        geometry: Geometry,
        max_slots: u32,
        mut index: Index,
        (mut start, mut changed_slots): (Start, ChangedSlots),
        options: &StoreOptions,
    ) -> Result<Self, StoreError> {
        start.make_reserve(&*disk, &geometry, max_slots)?;
        if let (None, Some(next)) = (&start.active, start.free.front()) {
            let admitted = changed_slots.admit(&*disk, next.slot, std::iter::empty());
            let checked = admitted.and_then(|()| geometry.check_size(&*next.file));
            checked.map_err(StoreError::unwritten("beginning a log segment", DiskCall::Name))?;
        }
        let (active, offset) = start.open_last(&geometry, max_slots, &mut index)?;
        active
            .file
            .keep_open()
            .map_err(|error| StoreError::io("opening the log's last segment", error))?;
        let index_fault = Arc::clone(&index.chunks.shards.fault);
        let state = State::new(
            start,
            (active, offset),
            max_slots,
            options.format,
            Arc::clone(&index_fault),
        );
        Ok(Self {
            disk,
            geometry,
            state: Mutex::new(state),
            index_memory_bytes: options.index_memory_bytes,
            shard_bytes: options.shard_bytes,
            shard_files: Mutex::new(ShardFiles::after(&index.chunks.shards)),
            index_fault,
            changed: Condvar::new(),
            shortage: Mutex::default(),
            patience: options.patience,
            index: RwLock::new(index),
            staging: RwLock::new(()),
            maintenance: Mutex::default(),
            making_room: Arc::default(),
            at_rest_after: options.at_rest_after,
            copy_kept_for: options.copy_kept_for,
            checkpoint_interval_bytes: options.checkpoint_interval_bytes,
            headers_read_max: options.headers_read_max,
            changed_slots: Mutex::new(changed_slots),
        })
    }

    /// Free segments that can be begun without a write to the list of changed ones.
    pub(super) const fn slots_ahead(&self) -> usize {
        self.headers_read_max as usize / 16
    }

    pub(super) fn disk(&self) -> &dyn Disk {
        &*self.disk
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn largest_record_bytes(&self) -> usize {
        (self.geometry.segment_size_bytes - DATA_START) as usize
    }

    /// Appends one record whose effect depends only on its place.
    pub(super) fn append(
        &self,
        draft: &Draft,
        meta: &[u8],
        payload: &[u8],
        effect: impl FnOnce(&Arc<SegmentFile>, u32) -> IndexChange,
    ) -> Result<(), StoreError> {
        // Before the record has a place: all later records would wait for one that never comes.
        assert!(draft.is_readable(meta, payload), "a start would refuse {draft:?}");
        let mut state = self.lock();
        self.wait_for(&mut state, |state| state.frozen != Some(draft.chunk))?;
        let length = record_length_bytes(meta.len(), payload.len());
        let place = self.reserve(&mut state, draft, length)?;
        drop(state);
        let effect = effect(&place.file, place.offset);
        self.write(draft, &place, meta, payload, effect)
    }

    /// Appends a record that depends on the chunk's state at that point of the log. `build` runs
    /// while no record of the chunk is pending, and returns the record's meta and effect, or `None`
    /// to append nothing. Returns whether a record was appended.
    pub(super) fn append_state(
        &self,
        mut draft: Draft,
        build: impl FnOnce(&mut Draft, &mut State, &Index) -> Option<(Vec<u8>, IndexChange)>,
    ) -> Result<bool, StoreError> {
        let chunk = draft.chunk;
        drop(self.index_for(chunk));
        let mut state = self.lock();
        self.wait_for(&mut state, |state| state.frozen.is_none())?;
        state.frozen = Some(chunk);
        let ready = self.wait_for(&mut state, |state| !state.pending_chunks.contains_key(&chunk));
        let place = ready.and_then(|()| {
            let built = build(&mut draft, &mut state, &self.index.read());
            built
                .map(|(meta, effect)| {
                    let place = self.reserve(&mut state, &draft, record_length_bytes(meta.len(), 0))?;
                    Ok((place, meta, effect))
                })
                .transpose()
        });
        state.frozen = None;
        self.changed.notify_all();
        drop(state);
        match place? {
            None => Ok(false),
            Some((place, meta, effect)) => self.write(&draft, &place, &meta, &[], effect).map(|()| true),
        }
    }

    pub(super) fn wait_for(
        &self,
        state: &mut MutexGuard<'_, State>,
        ready: impl Fn(&State) -> bool,
    ) -> Result<(), StoreError> {
        loop {
            state.check()?;
            if ready(state) {
                return Ok(());
            }
            self.changed.wait(state);
        }
    }

    fn reserve(&self, state: &mut State, draft: &Draft, length: usize) -> Result<Reservation, StoreError> {
        state.check()?;
        if length > self.largest_record_bytes() {
            return Err(StoreError::Invalid {
                chunk: draft.chunk,
                reason: format!("a record of {length} bytes does not fit a log segment"),
            });
        }
        if draft.urgency == Urgency::Data && state.is_in_reserve() {
            return Err(self.no_space(state));
        }
        if state.offset as usize + length > self.geometry.segment_size_bytes as usize {
            let begun = self.next_segment(state, draft.urgency);
            state.is_refusing |= matches!(begun, Err(StoreError::NoSpace { .. }));
            begun?;
        }
        self.clear_ahead(state, length as u32)?;
        let lsn = state.next;
        assert!(state.durable < lsn, "a record is durable before it is written");
        let before = state.pending_chunks.get(&draft.chunk).map_or_else(
            || self.index.read().head(draft.chunk).map(|head| head.version),
            |&(_, version)| version,
        );
        // The lookup may have failed.
        state.check()?;
        let after = match draft.kind {
            // Data records do not change the chunk's version.
            Kind::Data => before,
            Kind::Drop => None,
            Kind::Write | Kind::Punch | Kind::Remove | Kind::State => Some(draft.version),
        };
        let entry = state.pending_chunks.entry(draft.chunk).or_default();
        *entry = (entry.0 + 1, after);
        state.pending.push_back(Pending { done: None });
        let place = Reservation {
            file: Arc::clone(&state.active),
            offset: state.offset,
            lsn,
            durable: state.durable,
            before,
        };
        state.bulk.note(draft, &place, length as u32);
        state.pending_sequences.push_back(state.active.sequence);
        state.next.0 += 1;
        state.offset += length as u32;
        state.since_checkpoint_bytes += length as u64;
        state.since_maintain_bytes += length as u64;
        state.appended_bytes += length as u64;
        state.admitted += u64::from(draft.urgency == Urgency::Data);
        state.unsynced_bytes += length as u64;
        Ok(place)
    }

    /// Handles the failure of a call on which no acknowledgement depends yet: the log is poisoned
    /// only if the medium is broken.
    fn refused(&self, state: &mut State, call: DiskCall, doing: &str, error: io::Error) -> StoreError {
        match meaning(call, &error) {
            Meaning::NotNow(scarce) => {
                self.note_shortage(scarce, doing, &error);
                StoreError::NotNow {
                    doing: doing.to_owned(),
                    scarce,
                    source: error,
                }
            }
            Meaning::Broken => {
                let fault = self.poison_locked(state, doing, error);
                self.mark_poisoned(&fault);
                fault.error()
            }
        }
    }

    fn write(
        &self,
        draft: &Draft,
        place: &Reservation,
        meta: &[u8],
        payload: &[u8],
        effect: IndexChange,
    ) -> Result<(), StoreError> {
        let header = RecordHeader {
            kind: draft.kind,
            chain: draft.chain,
            chunk: draft.chunk,
            lsn: place.lsn,
            durable: place.durable,
            version: draft.version,
            before: place.before,
            id: draft.origin.id,
            level: draft.origin.level,
            cut: draft.origin.cut,
            stamp: draft.origin.stamp,
            first: draft.first,
            blocks: draft.blocks,
            last_length_bytes: draft.last_length_bytes,
            meta_length_bytes: meta.len() as u32,
            payload_length_bytes: payload.len() as u32,
            generation: draft.origin.generation,
        };
        let head = header.encode(place.file.sequence, place.offset, meta);
        let padding = [0; RECORD_ALIGN_BYTES];
        let used = head.len() + meta.len() + payload.len();
        let parts = [&head[..], meta, payload, &padding[..header.length_bytes() - used]];
        // This write has to succeed: its place is taken, and later records are published only after
        // it.
        self.persist("writing to the log", || {
            place.file.file.write_at(u64::from(place.offset), &parts)
        })?;
        let publication = Publication {
            chain: draft.chain,
            chunk: draft.chunk,
            lsn: place.lsn,
            sequence: place.file.sequence,
            version: draft.version,
            origin: draft.origin,
            effect,
        };
        self.complete(place.lsn, publication)
    }

    /// Publishes the completed records at the front of the queue, and waits until `lsn` is
    /// published.
    fn complete(&self, lsn: Lsn, publication: Publication) -> Result<(), StoreError> {
        let mut state = self.lock();
        let at = (lsn.0 + state.pending.len() as u64 - state.next.0) as usize;
        if let Some(pending) = state.pending.get_mut(at) {
            pending.done = Some(publication);
        }
        if at == 0 {
            let mut index = self.index.write();
            while let Some(publication) = state.pending.front_mut().and_then(|pending| pending.done.take()) {
                state.pending.pop_front();
                state.pending_sequences.pop_front();
                state.published = publication.lsn;
                if let Some(count) = state.pending_chunks.get_mut(&publication.chunk) {
                    count.0 -= 1;
                    if count.0 == 0 {
                        state.pending_chunks.remove(&publication.chunk);
                    }
                }
                index.publish(publication);
            }
            drop(index);
            self.changed.notify_all();
        }
        while state.published < lsn {
            state.check()?;
            self.changed.wait(&mut state);
        }
        Ok(())
    }

    /// Makes everything published durable. One sync runs at a time; callers that arrive during it
    /// share the next one.
    pub(super) fn sync(&self) -> Result<Lsn, StoreError> {
        let mut state = self.lock();
        let target = state.published;
        loop {
            state.check()?;
            if state.durable >= target {
                return Ok(state.durable);
            }
            if !state.syncing {
                break;
            }
            self.changed.wait(&mut state);
        }
        state.syncing = true;
        let upto = state.published;
        state.unsynced_bytes = 0;
        let files: Vec<_> = state.dirty.iter().map(|dirty| Arc::clone(&dirty.file)).collect();
        drop(state);
        // Oldest first, so that a crash in between leaves a prefix of the log, as far as the disk
        // allows.
        let result = files.iter().try_for_each(|file| {
            if planted::is(Bug::SkipFsync) {
                return Ok(());
            }
            match file.file.sync_data() {
                Err(error) if !planted::is(Bug::FsyncRetried) => Err(self.poison("syncing the log", error)),
                _ => Ok(()),
            }
        });
        let mut state = self.lock();
        state.syncing = false;
        match result {
            Ok(()) => {
                state.durable = upto;
                state.dirty.retain(|dirty| dirty.last.is_none_or(|last| last > upto));
                self.changed.notify_all();
                Ok(upto)
            }
            Err(error) => {
                self.changed.notify_all();
                Err(error)
            }
        }
    }
}

impl State {
    fn new(
        start: Start,
        (active, offset): (Arc<SegmentFile>, u32),
        max_slots: u32,
        format: StoreFormat,
        index_fault: Arc<OnceLock<Fault>>,
    ) -> Self {
        Self {
            dirty: vec![Dirty {
                file: Arc::clone(&active),
                last: None,
            }],
            active,
            offset,
            cleared: offset,
            next: start.next,
            published: start.last,
            durable: start.last,
            pending: VecDeque::new(),
            pending_sequences: VecDeque::new(),
            pending_chunks: HashMap::new(),
            frozen: None,
            syncing: false,
            bulk: BulkRuns::default(),
            free: start.free,
            retiring: Vec::new(),
            slots: start.slots,
            max_slots,
            next_slot: start.next_slot,
            next_sequence: start.next_sequence,
            fault: None,
            index_fault,
            disk_full: start.disk_full,
            is_refusing: false,
            stranded_bytes: 0,
            format,
            since_checkpoint_bytes: start.replayed_bytes,
            checkpoint_bytes: start.checkpoint_bytes,
            freed_at: start.last,
            unchecked: start.unchecked,
            checkpointed: start.checkpointed,
            since_maintain_bytes: 0,
            appended_bytes: 0,
            admitted: 0,
            unsynced_bytes: 0,
            staged: HashMap::new(),
        }
    }

    pub(super) fn check(&self) -> Result<(), StoreError> {
        match self.fault.as_ref().or(self.index_fault.get()) {
            None => Ok(()),
            Some(_) if planted::is(Bug::PoisonIgnored) => Ok(()),
            Some(fault) => Err(fault.error()),
        }
    }

    /// Segments that can still be put to use.
    pub(super) fn available(&self) -> u32 {
        let unmade = if self.disk_full {
            0
        } else {
            self.max_slots.saturating_sub(self.slots)
        };
        self.free.len() as u32 + unmade
    }

    /// Whether the active segment is one of the reserve. Data must stay out of it: otherwise two
    /// removals could let data take the whole reserve, and nothing could be compacted again.
    pub(super) fn is_in_reserve(&self) -> bool {
        self.available() + (self.retiring.len() as u32) < RESERVE_SEGMENTS
    }

    pub(super) fn total_bytes(&self, geometry: &Geometry) -> u64 {
        let slots = if self.disk_full { self.slots } else { self.max_slots };
        u64::from(slots.saturating_sub(RESERVE_SEGMENTS)) * u64::from(geometry.segment_size_bytes - DATA_START)
    }

    pub(super) fn usable_bytes(&self, geometry: &Geometry) -> u64 {
        self.total_bytes(geometry).saturating_sub(self.stranded_bytes)
    }

    /// End of the records in the active segment.
    pub(super) const fn offset(&self) -> u32 {
        self.offset
    }

    /// Segment at which a replay must start to meet every record that is not published yet.
    pub(super) fn replay_from(&self) -> Sequence {
        self.pending_sequences.front().copied().unwrap_or(self.active.sequence)
    }

    pub(super) fn active_sequence(&self) -> Sequence {
        self.active.sequence
    }
}
