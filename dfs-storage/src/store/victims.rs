//! Chooses the segment to compact, and counts the space that no compaction can win back.
//!
//! Both follow one rule, so a store that refuses data either makes room or reports that it is full.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use dfs_common::units::reserve_bytes;
use dfs_common::{ChainId, ChunkId};

use super::error::StoreError;
use super::format::{DATA_START, RECORD_ALIGN_BYTES, record_length_bytes};
use super::index::{Index, Overhead, Segment, SegmentEnd, SegmentFile};
use super::log::{Log, State};
use super::quiet::Slack;
use super::segments::RESERVE_SEGMENTS;
use super::types::Urgency;

/// A segment is compacted when its copy takes less than this part of a segment.
const COMPACT_BELOW_PERCENT: u64 = 50;

/// While space is short, a segment is also compacted if that frees more than this part of it.
const GAIN_WHEN_SHORT_PERCENT: u64 = 5;

/// Unless space is short, dead bytes are tolerated up to the capacity divided by this: they cost
/// only space.
const DEAD_SLACK_FRACTION: u64 = 50;

/// A store at rest keeps no more dead bytes than live ones, or than this many segments if that is
/// more.
const DEAD_SEGMENTS_AT_REST: u64 = 2;

/// Space is short when no more than this many segments are available in addition to the reserve.
const SHORT_SEGMENTS: u32 = 1;

/// Stranded space is counted once the available segments hold no more than this many of the node's
/// reserves. A node is full at two, so it still has those when it says so.
const COUNTED_BELOW_RESERVES: u64 = 4;

/// The most chunks that are looked up to estimate an [`Overhead`]. Each may cost a read.
const SAMPLE_MAX: usize = 256;

/// What compaction would write for a segment.
fn copy_bytes(index: &Index, segment: &Segment) -> u64 {
    let Overhead { permille, drop_bytes } = segment.overhead;
    let is_oldest = index.segments.keys().next() == Some(&segment.file.sequence);
    segment.live_bytes + segment.live_bytes * permille / 1_000 + if is_oldest { 0 } else { drop_bytes }
}

/// The oldest segment, if `Drop` records take more than `slack_bytes`. They can go only after all
/// older segments, so data that never changes has to move now and then.
fn in_the_way(index: &Index, slack_bytes: u64) -> Option<(&Segment, SegmentEnd)> {
    let drop_bytes: u64 = index.segments.values().map(|it| it.overhead.drop_bytes).sum();
    let oldest = index.segments.values().next()?;
    (drop_bytes > slack_bytes && oldest.staged == 0 && !oldest.rotten).then_some((oldest, oldest.sealed?))
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Space {
    Ample,
    /// Writers may be waiting for compaction.
    Short,
}

pub(super) struct Victim {
    pub(super) file: Arc<SegmentFile>,
    pub(super) sealed: SegmentEnd,
    pub(super) live_bytes: u64,
    pub(super) space: Space,
    /// See [`in_the_way`].
    is_in_the_way: bool,
}

impl State {
    pub(super) fn is_short(&self) -> bool {
        self.available() <= RESERVE_SEGMENTS + SHORT_SEGMENTS
    }
}

impl Log {
    /// Whether to compact a segment whose records end at `end`.
    fn is_worth_compacting(&self, index: &Index, segment: &Segment, end: u32, space: Space) -> bool {
        let (size, copy) = (self.largest_record_bytes() as u64, copy_bytes(index, segment));
        // The gap behind the last record is no gain: the copy would leave one too.
        let gain = u64::from(end - DATA_START).saturating_sub(copy);
        let gains = copy < size * COMPACT_BELOW_PERCENT / 100
            || (space == Space::Short && gain > size * GAIN_WHEN_SHORT_PERCENT / 100);
        gains && segment.staged == 0 && !segment.rotten
    }

    /// The segment with the smallest copy among those that are worth compacting.
    pub(super) fn victim(&self, allowed: Slack) -> Result<Option<Victim>, StoreError> {
        let state = self.lock();
        let (durable, is_short) = (state.durable, state.is_short());
        let space = if is_short { Space::Short } else { Space::Ample };
        let in_use =
            u64::from(state.slots).saturating_sub(state.free.len() as u64) * self.largest_record_bytes() as u64;
        let mut slack = state.total_bytes(&self.geometry) / DEAD_SLACK_FRACTION;
        drop(state);
        let index = self.index.read();
        let live = index.live_bytes();
        if allowed == Slack::AtRest {
            let segments = DEAD_SEGMENTS_AT_REST * u64::from(self.geometry.segment_size_bytes);
            slack = slack.min(live.max(segments));
        }
        if !is_short && in_use.saturating_sub(live) <= slack {
            return Ok(None);
        }
        let sealed = index.segments.values().filter_map(|it| Some((it, it.sealed?)));
        let best = sealed
            .filter(|(segment, sealed)| self.is_worth_compacting(&index, segment, sealed.end, space))
            .min_by_key(|(segment, _)| copy_bytes(&index, segment))
            .or_else(|| in_the_way(&index, slack).filter(|_| !is_short))
            .map(|(segment, sealed)| Victim {
                file: Arc::clone(&segment.file),
                sealed,
                live_bytes: segment.live_bytes,
                space,
                is_in_the_way: !self.is_worth_compacting(&index, segment, sealed.end, space),
            });
        drop(index);
        if let Some(last) = best
            .as_ref()
            .map(|victim| victim.sealed.last)
            .filter(|&it| it > durable)
        {
            // Its last records may still be on their way, and would look like damage.
            self.wait_for(&mut self.lock(), |state| state.published >= last)?;
            self.sync()?;
        }
        Ok(best)
    }

    /// Estimates the overhead of a victim with these chunks. Returns whether it is still worth
    /// compacting.
    pub(super) fn pays_off(&self, victim: &Victim, chunks: &BTreeMap<ChunkId, ChainId>) -> bool {
        if victim.is_in_the_way {
            return true;
        }
        let (sequence, step) = (victim.file.sequence, chunks.len().div_ceil(SAMPLE_MAX).max(1));
        let (mut added, mut drops) = (0, 0);
        for &chunk in chunks.keys().step_by(step) {
            let Some(mut entry) = self.index_for(chunk).get(chunk).map(Cow::into_owned) else {
                drops += record_length_bytes(0, 0);
                continue;
            };
            let here = entry.all_extents().filter(|it| it.sequence == sequence);
            let sizes: Vec<_> = here.map(|it| it.cost_bytes() as usize).collect();
            if entry.base <= sequence || !sizes.is_empty() {
                let counted = if entry.base == sequence { entry.base_bytes } else { 0 };
                added += record_length_bytes(entry.seal_state().len(), 0).saturating_sub(counted as usize);
                added += sizes
                    .iter()
                    .map(|it| it.next_multiple_of(RECORD_ALIGN_BYTES) - it)
                    .sum::<usize>();
            }
        }
        let mut index = self.index.write();
        if let Some(segment) = index.segments.get_mut(&sequence) {
            segment.overhead = Overhead {
                permille: ((added * step) as u64 * 1_000).div_ceil(segment.live_bytes.max(1)),
                drop_bytes: (drops * step) as u64,
            };
        }
        let segment = index.segments.get(&sequence);
        segment.is_some_and(|it| self.is_worth_compacting(&index, it, victim.sealed.end, victim.space))
    }

    /// Whether the active segment takes no more data, and compaction could make room in its place.
    /// Its live blocks may need both segments of the reserve.
    fn wants_sealing(&self, state: &State, index: &Index, active: &Segment) -> bool {
        state.is_refusing
            && state.available() >= RESERVE_SEGMENTS
            && self.is_worth_compacting(index, active, state.offset(), Space::Short)
    }

    /// Seals the active segment if it is worth compacting and no write can do so.
    pub(super) fn seal_if_refusing(&self) -> Result<(), StoreError> {
        let mut state = self.lock();
        let index = self.index.read();
        let active = index.segments.get(&state.active_sequence());
        let is_wanted = state.is_short() && active.is_some_and(|it| self.wants_sealing(&state, &index, it));
        drop(index);
        if !is_wanted {
            return Ok(());
        }
        match self.next_segment(&mut state, Urgency::Essential) {
            Err(StoreError::NoSpace { .. }) => Ok(()),
            done => done,
        }
    }

    /// Updates [`State::stranded_bytes`].
    pub(super) fn count_stranded(&self) {
        let size = self.largest_record_bytes() as u64;
        let state = self.lock();
        let room = u64::from(state.available().saturating_sub(RESERVE_SEGMENTS)) * size;
        let reserve = reserve_bytes(state.total_bytes(&self.geometry));
        let is_counted = state.is_short() || room <= COUNTED_BELOW_RESERVES * reserve;
        let unused = |segment: &Segment| size.saturating_sub(segment.live_bytes);
        let index = self.index.read();
        let active = index.segments.get(&state.active_sequence());
        let mut stranded = active
            .filter(|it| {
                state.is_refusing && state.available() == RESERVE_SEGMENTS && !self.wants_sealing(&state, &index, it)
            })
            .map_or(0, unused);
        // Writers need this lock, and a large disk has many segments.
        drop(state);
        if is_counted {
            let stays = |it: &&Segment| {
                it.sealed
                    .is_some_and(|at| !self.is_worth_compacting(&index, it, at.end, Space::Short))
            };
            stranded += index.segments.values().filter(stays).map(unused).sum::<u64>();
        }
        drop(index);
        self.lock().stranded_bytes = stranded;
    }
}
