//! Chooses the segment to compact, and counts the space that no compaction can win back.
//!
//! Both follow one rule, so a store that refuses data either makes room or reports that it is full.

use std::sync::Arc;

use dfs_common::units::reserve_bytes;

use super::error::StoreError;
use super::format::DATA_START;
use super::index::{Segment, SegmentEnd, SegmentFile};
use super::log::{Log, State};
use super::quiet::Slack;
use super::segments::RESERVE_SEGMENTS;
use super::types::Urgency;

/// A segment is compacted when less than this part of it is live.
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

pub(super) struct Victim {
    pub(super) file: Arc<SegmentFile>,
    pub(super) sealed: SegmentEnd,
    pub(super) live_bytes: u64,
    /// Space is short: writers may wait for this.
    pub(super) urgent: bool,
}

impl State {
    pub(super) fn is_short(&self) -> bool {
        self.available() <= RESERVE_SEGMENTS + SHORT_SEGMENTS
    }
}

impl Log {
    /// Whether to compact a segment whose records end at `end`.
    fn is_worth_compacting(&self, segment: &Segment, end: u32, is_short: bool) -> bool {
        let size = self.largest_record_bytes() as u64;
        // The gap behind the last record is no gain: the copies would leave one too.
        let dead = u64::from(end - DATA_START).saturating_sub(segment.live_bytes + segment.state_bytes);
        let gains = segment.live_bytes < size * COMPACT_BELOW_PERCENT / 100
            || (is_short && dead > size * GAIN_WHEN_SHORT_PERCENT / 100);
        gains && segment.staged == 0 && !segment.rotten
    }

    /// The segment with the fewest live bytes among those that are worth compacting.
    pub(super) fn victim(&self, allowed: Slack) -> Result<Option<Victim>, StoreError> {
        let state = self.lock();
        let (durable, is_short) = (state.durable, state.is_short());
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
            .filter(|(segment, sealed)| self.is_worth_compacting(segment, sealed.end, is_short))
            .min_by_key(|(segment, _)| segment.live_bytes)
            .map(|(segment, sealed)| Victim {
                file: Arc::clone(&segment.file),
                sealed,
                live_bytes: segment.live_bytes,
                urgent: is_short,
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

    /// Whether the active segment takes no more data, and compaction could make room in its place.
    /// Its live blocks may need both segments of the reserve.
    fn wants_sealing(&self, state: &State, active: &Segment) -> bool {
        state.is_refusing
            && state.available() >= RESERVE_SEGMENTS
            && self.is_worth_compacting(active, state.offset(), true)
    }

    /// Seals the active segment if it is worth compacting and no write can do so.
    pub(super) fn seal_if_refusing(&self) -> Result<(), StoreError> {
        let mut state = self.lock();
        let index = self.index.read();
        let active = index.segments.get(&state.active_sequence());
        let is_wanted = state.is_short() && active.is_some_and(|it| self.wants_sealing(&state, it));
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
                state.is_in_reserve() || (state.is_short() && state.is_refusing && !self.wants_sealing(&state, it))
            })
            .map_or(0, unused);
        // Writers need this lock, and a large disk has many segments.
        drop(state);
        if is_counted {
            let stays = |it: &&Segment| it.sealed.is_some_and(|at| !self.is_worth_compacting(it, at.end, true));
            stranded += index.segments.values().filter(stays).map(unused).sum::<u64>();
        }
        drop(index);
        self.lock().stranded_bytes = stranded;
    }
}
