//! Upkeep of the log, a bounded step at a time.
//!
//! Compaction copies a segment's live blocks to the end of the log (`Data` records), and then
//! writes one `State` record per chunk, which says where the whole chunk is now. That record
//! replaces every older record of its chunk, so nothing in the emptied segment counts any more, not
//! even when the index is rebuilt without a checkpoint. Only after a sync of all this, and only
//! when no reader uses the segment any more, does its header change to `Free`. So a crash at any
//! point leaves the old blocks or both copies, never none.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_common::wire::storage::BlockRun;
use dfs_common::{ChainId, ChunkId, ChunkVersion, DiskCall, Meaning, Scarce};
use dfs_disk::meaning;

use super::entry::Extent;
use super::error::StoreError;
use super::format::{Kind, SEGMENT_HEADER_BYTES, SegmentHeader, SegmentHeaderRead, Sequence};
use super::index::IndexChange;
use super::log::{Draft, Log, State};
use super::places::Places;
use super::quiet::Slack;
use super::read::read_extent;
use super::scan::list_chunks;
use super::segments::{FreeSegment, RESERVE_SEGMENTS, free_header, segment_name};
use super::types::{MaintainReport, Urgency};
use super::victims::{Space, Victim};

/// The log is quiet if less than the size of a segment divided by this was written since the last
/// step.
const QUIET_FRACTION: u64 = 16;

/// Free segments that a store at rest keeps in addition to the reserve: this many, and one for
/// every `READY_FRACTION` in use.
const READY_SEGMENTS: u32 = 2;
const READY_FRACTION: u32 = 8;

/// Segment files that are removed in one step.
const GIVEN_BACK_AT_ONCE: u32 = 8;

/// Pages of shards that one step reads after a start.
const SETTLED_PAGES: usize = 2_048;

/// How background work yields to everything else; see [`super::ChunkStore::maintain`].
pub(super) type Pace<'a> = &'a dyn Fn(Duration) -> Option<Duration>;

/// How often a pause checks whether it has to end.
const PAUSE_SLICE: Duration = Duration::from_millis(20);

impl State {
    /// Free segments that a store at rest does not need.
    fn surplus(&self) -> u32 {
        let free = self.free.len() as u32;
        let kept = RESERVE_SEGMENTS + READY_SEGMENTS + self.slots.saturating_sub(free) / READY_FRACTION;
        free.saturating_sub(kept)
    }
}

/// An extent, and the place to which its blocks were copied.
struct MovedExtent {
    from: Extent,
    to: Extent,
}

impl MovedExtent {
    /// New place of the old extent, or of a part of it.
    fn redirect(&self, extent: &Extent) -> Option<Extent> {
        let same = extent.offset == self.from.offset
            && extent.version == self.from.version
            && extent.first >= self.from.first
            && extent.end() <= self.from.end();
        same.then(|| self.to.cut(extent.first.0, extent.end())).flatten()
    }
}

impl Log {
    /// Does one step of maintenance; see [`super::ChunkStore::maintain`].
    pub(super) fn maintain(&self, pace: Pace<'_>) -> Result<MaintainReport, StoreError> {
        let mut quiet = self.maintenance.lock();
        let mut report = MaintainReport::default();
        let (due, appended, slots) = {
            let mut state = self.lock();
            state.check()?;
            self.try_full_disk(&mut state)?;
            (self.is_checkpoint_due(&state), state.appended_bytes, state.slots)
        };
        let bound = u64::from(self.geometry.segment_size_bytes) / QUIET_FRACTION;
        let at_rest = quiet.look(appended, bound) >= self.at_rest_after;
        let slack = if at_rest && *quiet.victims.get_or_insert(slots) > 0 {
            Slack::AtRest
        } else {
            Slack::InUse
        };
        self.drop_abandoned_copies();
        report.reclaimed_bytes += self.retire()?;
        self.seal_if_refusing()?;
        let of_shards = if at_rest { Slack::AtRest } else { Slack::InUse };
        let is_index_busy = self.settle(Places::ALL, SETTLED_PAGES) | self.merge(of_shards)?;
        let of_shards = if is_index_busy { Slack::InUse } else { of_shards };
        let frees_shards = self.shard_files.lock().wants_checkpoint(self.shard_bytes, of_shards);
        if due || frees_shards {
            self.write_checkpoint()?;
            report.checkpointed = true;
        } else if let Some(victim) = self.victim(slack)? {
            let sequence = victim.file.sequence;
            report.moved_bytes = victim.live_bytes;
            quiet.victims = quiet.victims.map(|left| left.saturating_sub(1));
            if self.compact(victim, pace, &mut report.rotten)? {
                report.compacted = Some(sequence.0);
            }
            report.reclaimed_bytes += self.retire()?;
        } else if !at_rest || !self.give_back()? {
            self.prepare_segment()?;
        }
        quiet.appended_bytes += self.lock().appended_bytes - appended;
        self.count_stranded();
        let next = self.victim(slack)?;
        report.more = next.is_some() || is_index_busy;
        report.urgent = next.is_some_and(|victim| victim.space == Space::Short);
        Ok(report)
    }

    /// Finds out whether other programs have freed space on a full disk. While space is short, only
    /// a new segment proves it: compaction and the reported capacity depend on the answer.
    fn try_full_disk(&self, state: &mut State) -> Result<(), StoreError> {
        state.disk_full &= state.is_short() && state.slots < state.max_slots;
        if state.disk_full {
            match self.make_segment(state) {
                Ok(segment) => state.free.push_front(segment),
                Err(StoreError::NoSpace { .. } | StoreError::NotNow { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Creates one segment ahead of need, so that fewer writers have to wait for one.
    fn prepare_segment(&self) -> Result<(), StoreError> {
        let mut state = self.lock();
        let written = std::mem::take(&mut state.since_maintain_bytes);
        let wanted = state.free.len() as u32 <= RESERVE_SEGMENTS && state.slots < state.max_slots;
        if written == 0 || !wanted {
            return Ok(());
        }
        let slot = state.next_slot;
        state.next_slot += 1;
        state.slots += 1;
        drop(state);
        let size = u64::from(self.geometry.segment_size_bytes);
        match self.disk().create(&segment_name(slot), size) {
            Ok(file) => {
                self.lock().free.push_front(FreeSegment { slot, file });
                Ok(())
            }
            Err(error) => match meaning(DiskCall::Name, &error) {
                Meaning::NotNow(scarce) => {
                    if scarce != Scarce::Space {
                        self.note_shortage(scarce, "making a log segment", &error);
                    }
                    let mut state = self.lock();
                    state.slots -= 1;
                    state.disk_full |= scarce == Scarce::Space;
                    Ok(())
                }
                Meaning::Broken => Err(self.poison("making a log segment", error)),
            },
        }
    }

    /// Removes segment files that a store at rest does not need, to return their space to the disk.
    /// Returns `false` if there was nothing to remove, or no room for the checkpoint.
    ///
    /// The headers of these files also record how far the log was synced, so a checkpoint has to
    /// record that first. If a crash brings a removed file back, it is a free segment as before.
    fn give_back(&self) -> Result<bool, StoreError> {
        let (surplus, is_covered) = {
            let state = self.lock();
            (state.surplus(), state.checkpointed >= state.freed_at)
        };
        if surplus == 0 || !(is_covered || self.write_checkpoint()?) {
            return Ok(false);
        }
        for _ in 0..surplus.min(GIVEN_BACK_AT_ONCE) {
            let segment = {
                let mut state = self.lock();
                // Writers may have used some meanwhile.
                if state.surplus() == 0 {
                    break;
                }
                state.free.pop_back()
            };
            let Some(segment) = segment else { break };
            let doing = "removing a log segment";
            match self.disk().remove(&segment_name(segment.slot)) {
                Ok(()) => self.lock().slots -= 1,
                Err(error) => {
                    let Meaning::NotNow(scarce) = meaning(DiskCall::Name, &error) else {
                        return Err(self.poison(doing, error));
                    };
                    self.note_shortage(scarce, doing, &error);
                    self.lock().free.push_back(segment);
                    break;
                }
            }
        }
        Ok(true)
    }

    /// Pauses as long as `pace` says after a part of the work that took `took`, unless space
    /// becomes short. Returns whether the step may continue.
    fn pause(&self, took: Duration, pace: Pace<'_>) -> bool {
        let mut left = Duration::ZERO;
        if !self.is_short() {
            match pace(took) {
                Some(pause) => left = pause,
                None => return false,
            }
        }
        while !left.is_zero() && !self.is_short() {
            let slice = left.min(PAUSE_SLICE);
            std::thread::sleep(slice);
            left -= slice;
        }
        true
    }

    fn is_short(&self) -> bool {
        self.lock().is_short()
    }

    pub(super) fn mark_rotten(&self, sequence: Sequence) {
        if let Some(segment) = self.index.write().segments.get_mut(&sequence) {
            segment.rotten = true;
        }
    }

    /// Chunks that have records in a segment; `None` if it is damaged.
    fn chunks_in(victim: &Victim) -> Result<Option<BTreeMap<ChunkId, ChainId>>, StoreError> {
        let file = &victim.file;
        let read = |offset, into: &mut [u8]| {
            let failed = |error| StoreError::io(format!("reading {}", segment_name(file.slot)), error);
            file.file.read_at(offset, into).map_err(failed)
        };
        let mut bytes = [0; SEGMENT_HEADER_BYTES];
        read(0, &mut bytes)?;
        let SegmentHeaderRead::Header(header) = SegmentHeader::decode(&bytes) else {
            return Ok(None);
        };
        list_chunks((file.sequence, header.first), victim.sealed.end, read)
    }

    /// Empties a segment. Returns whether nothing in it counts any more.
    fn compact(&self, victim: Victim, pace: Pace<'_>, rotten: &mut Option<ChunkId>) -> Result<bool, StoreError> {
        let sequence = victim.file.sequence;
        let Some(chunks) = Self::chunks_in(&victim)? else {
            tracing::warn!(
                segment = victim.file.slot,
                "damage found while compacting: the segment is left as it is"
            );
            self.mark_rotten(sequence);
            return Ok(false);
        };
        if !self.pays_off(&victim, &chunks) {
            return Ok(false);
        }
        for (chunk, chain) in chunks {
            let start = Instant::now();
            match self.move_chunk(&victim, chain, chunk) {
                Ok(()) => {}
                Err(StoreError::Corrupt { chunk, block }) => {
                    tracing::warn!(%chunk, %block, segment = victim.file.slot, "rot found while compacting");
                    self.mark_rotten(sequence);
                    *rotten = Some(chunk);
                    return Ok(false);
                }
                Err(error) => return Err(error),
            }
            if !self.pause(start.elapsed(), pace) {
                return Ok(false);
            }
        }
        drop(victim);
        self.sync()?;
        let _staging = self.staging.write();
        let mut state = self.lock();
        let mut index = self.index.write();
        let empty = index
            .segments
            .get(&sequence)
            .is_some_and(|segment| segment.live_bytes == 0 && segment.staged == 0);
        if let Some(segment) = empty.then(|| index.segments.remove(&sequence)).flatten() {
            state.retiring.push(segment.file);
        }
        Ok(empty)
    }

    /// Moves a chunk out of a segment: afterwards nothing in the segment counts for the chunk.
    fn move_chunk(&self, victim: &Victim, chain: ChainId, chunk: ChunkId) -> Result<(), StoreError> {
        let file = &victim.file;
        let sequence = file.sequence;
        self.settle(Places::only((chain, chunk)), 1);
        let here: Vec<Extent> = self.index_for(chunk).get(chunk).map_or_else(Vec::new, |entry| {
            let of_segment = |extent: &&Extent| extent.sequence == sequence;
            entry.all_extents().filter(of_segment).copied().collect()
        });
        let mut moved = Vec::with_capacity(here.len());
        for from in here {
            let run = BlockRun {
                first: from.first,
                blocks: u32::from(from.blocks),
                last_length_bytes: u32::from(from.last_length_bytes),
                version: from.version,
            };
            let mut payload = vec![0; run.payload_size_bytes()];
            read_extent(chunk, &from, file, &mut payload)?;
            let to = self.append_data(chain, chunk, &run, &payload, Urgency::Essential)?;
            moved.push(MovedExtent { from, to });
        }
        let mut lost = None;
        self.append_state(Draft::state(chain, chunk, ChunkVersion::NONE), |draft, state, index| {
            let Some(entry) = index.get(chunk) else {
                // The chunk was forgotten. While older records or the checkpoint may still mention
                // it, a `Drop` record must remain, or a recovery would bring the chunk back.
                let older =
                    index.segments.range(..sequence).next().is_some() || state.checkpointed < victim.sealed.last;
                draft.kind = Kind::Drop;
                return older.then(|| (Vec::new(), IndexChange::Drop));
            };
            if entry.base > sequence && entry.all_extents().all(|extent| extent.sequence != sequence) {
                return None;
            }
            draft.version = entry.version;
            draft.chain = index.chain_of(chunk).unwrap_or(chain);
            let mut entry = entry.into_owned();
            for extent in entry
                .layers_mut()
                .flatten()
                .filter(|extent| extent.sequence == sequence)
            {
                match moved.iter().find_map(|moved| moved.redirect(extent)) {
                    Some(to) => *extent = to,
                    None => lost = Some(extent.first),
                }
            }
            if lost.is_some() {
                return None;
            }
            Some((entry.seal_state(), IndexChange::State(entry)))
        })?;
        match lost {
            None => Ok(()),
            Some(block) => Err(StoreError::Corrupt { chunk, block }),
        }
    }

    /// Frees emptied segments that no reader uses any more. Returns their size in bytes.
    fn retire(&self) -> Result<u64, StoreError> {
        let (ready, durable) = {
            let mut state = self.lock();
            let (ready, held): (Vec<_>, Vec<_>) = std::mem::take(&mut state.retiring)
                .into_iter()
                .partition(|file| Arc::strong_count(file) == 1);
            state.retiring = held;
            (ready, state.durable)
        };
        let mut given_back = 0;
        for file in ready {
            let header = free_header(&self.geometry, file.slot, file.sequence, durable).encode();
            let doing = "giving back a log segment";
            let admitted = self
                .changed_slots
                .lock()
                .admit(self.disk(), file.slot, std::iter::empty());
            let opened = admitted.and_then(|()| file.file.keep_open());
            let opened = opened.map_err(|error| (DiskCall::Name, error));
            let written = opened.and_then(|()| {
                let written = file.file.write_at(0, &[&header]);
                written.map_err(|error| (DiskCall::Write, error))
            });
            file.file.let_close();
            if let Err((call, error)) = written {
                let Meaning::NotNow(scarce) = meaning(call, &error) else {
                    return Err(self.poison(doing, error));
                };
                self.note_shortage(scarce, doing, &error);
                self.lock().retiring.push(file);
                continue;
            }
            // The file is still open, because it has an unsynced write.
            file.file.sync_data().map_err(|error| self.poison(doing, error))?;
            let segment = FreeSegment {
                slot: file.slot,
                file: Arc::clone(&file.file),
            };
            let mut state = self.lock();
            state.free.push_front(segment);
            state.freed_at = durable;
            given_back += u64::from(self.geometry.segment_size_bytes);
        }
        Ok(given_back)
    }
}
