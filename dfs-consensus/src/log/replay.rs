//! Recovers the log from the bytes of its segments, in order. Pure.
//!
//! Every record is checked and has the same effect as when it was written. Bad bytes are judged by
//! the rule in [`super::record`]: the torn end of the last batch is dropped (it was never reported
//! durable), anything else is rot.

use std::collections::VecDeque;

use super::record::{
    ALIGNMENT_BYTES, RECORD_MAGIC, ReadResult, RecordKind, SEGMENT_HEADER_BYTES, SegmentHeader, decode_record,
};
use crate::types::LogId;

/// Where an entry is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Location {
    pub(crate) sequence: u64,
    pub(crate) offset: u64,
    pub(crate) record_bytes: usize,
}

/// Where a segment is in the log. Only the last one may end with torn bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SegmentPosition {
    Earlier,
    Last,
}

/// What recovery has found so far.
#[derive(Debug)]
pub(crate) struct Replay {
    /// Entries below this index are purged, so they may be missing.
    purged_next: u64,
    pub(crate) entries: VecDeque<(LogId, Location)>,
    pub(crate) next_index: Option<u64>,
    pub(crate) committed: Option<LogId>,
    previous: Option<(u64, u64)>,
}

/// Bytes that differ from what was written.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Damage {
    pub(crate) offset: u64,
    pub(crate) detail: String,
}

fn damage(offset: usize, detail: impl Into<String>) -> Damage {
    Damage {
        offset: offset as u64,
        detail: detail.into(),
    }
}

impl Replay {
    pub(crate) fn new(purged_next: u64) -> Self {
        Self {
            purged_next,
            entries: VecDeque::new(),
            next_index: None,
            committed: None,
            previous: None,
        }
    }

    /// Processes the next segment. Returns where its records end.
    pub(crate) fn segment(
        &mut self,
        header: &SegmentHeader,
        bytes: &[u8],
        place: SegmentPosition,
    ) -> Result<u64, Damage> {
        self.join(header)?;
        let mut at = SEGMENT_HEADER_BYTES;
        let end = loop {
            match decode_record(bytes.get(at..).unwrap_or(&[])) {
                ReadResult::Record(record, _) if record.synced > at as u64 => {
                    return Err(damage(at, "a record claims to have been on disk before it was written"));
                }
                ReadResult::Record(record, _) => {
                    let location = Location {
                        sequence: header.sequence,
                        offset: at as u64,
                        record_bytes: record.record_bytes(),
                    };
                    self.take(record.kind, record.log_id(), location)
                        .map_err(|detail| damage(at, detail))?;
                    at += record.record_bytes();
                }
                ReadResult::Bad(what) if place == SegmentPosition::Earlier => return Err(damage(at, what)),
                ReadResult::Nothing | ReadResult::Bad(_) => break at,
            }
        };
        if place == SegmentPosition::Last
            && let Some(later) = later_record_that_relies_on(bytes, end)
        {
            return Err(damage(
                end,
                format!("no sound record, but the later one at {later} was written when this was on disk"),
            ));
        }
        self.previous = Some((header.sequence, end as u64));
        Ok(end as u64)
    }

    fn join(&mut self, header: &SegmentHeader) -> Result<(), Damage> {
        if let Some((sequence, end)) = self.previous {
            if header.sequence != sequence + 1 {
                return Err(damage(
                    32,
                    format!("segment {} does not follow {sequence}", header.sequence),
                ));
            }
            if header.previous_end != 0 && header.previous_end != end {
                return Err(damage(
                    48,
                    format!(
                        "the segment before it should end at {}, but ends at {end}",
                        header.previous_end
                    ),
                ));
            }
        }
        if self.next_index == Some(header.next_index) {
            return Ok(());
        }
        // The first segment, or the first one after an installed snapshot. Missing entries must be
        // purged ones.
        if header.next_index > self.purged_next {
            return Err(damage(
                40,
                format!("entries {} up to {} are missing", self.purged_next, header.next_index),
            ));
        }
        self.entries.clear();
        self.next_index = Some(header.next_index);
        Ok(())
    }

    fn take(&mut self, kind: RecordKind, id: LogId, location: Location) -> Result<(), String> {
        let next = self.next_index.unwrap_or(0);
        match kind {
            RecordKind::Entry => {
                if id.index != next {
                    return Err(format!("entry {} where {next} belongs", id.index));
                }
                // A purged entry may be one that a snapshot has overruled.
                let before = self.entries.back().filter(|(last, _)| last.index >= self.purged_next);
                if let Some((before, _)) = before.filter(|(last, _)| last.leader_id.term > id.leader_id.term) {
                    return Err(format!("entry {id} follows {before}, which has a later term"));
                }
                self.entries.push_back((id, location));
                self.next_index = Some(next + 1);
            }
            RecordKind::Truncate => {
                if id.index > next {
                    return Err(format!("truncation to {} of a log that ends at {next}", id.index));
                }
                while self.entries.back().is_some_and(|(last, _)| last.index >= id.index) {
                    self.entries.pop_back();
                }
                self.next_index = Some(id.index);
            }
            RecordKind::Committed => self.committed = self.committed.max(Some(id)),
        }
        Ok(())
    }

    /// Drops entries that are purged.
    pub(crate) fn finish(&mut self) {
        while self
            .entries
            .front()
            .is_some_and(|(first, _)| first.index < self.purged_next)
        {
            self.entries.pop_front();
        }
    }
}

fn later_record_that_relies_on(bytes: &[u8], end: usize) -> Option<usize> {
    (end..bytes.len())
        .step_by(ALIGNMENT_BYTES)
        // Every start searches the unused rest of a segment, which has millions of places.
        .filter(|&at| bytes[at] == RECORD_MAGIC[0])
        .find(|&at| matches!(decode_record(&bytes[at..]), ReadResult::Record(record, _) if record.synced > end as u64))
}

#[cfg(test)]
mod tests {
    use dfs_common::ClusterId;
    use openraft::CommittedLeaderId;

    use super::*;
    use crate::log::record::{RecordHeader, SEGMENT_VERSION, encode_record, record_bytes};

    const HEADER: SegmentHeader = SegmentHeader {
        version: SEGMENT_VERSION,
        cluster: ClusterId([7; 16]),
        sequence: 1,
        next_index: 0,
        previous_end: 0,
    };

    /// A segment with one entry of each of these terms.
    fn segment(terms: &[u64], synced: u64) -> Vec<u8> {
        let mut bytes = HEADER.encode().to_vec();
        for (index, &term) in (0..).zip(terms) {
            let id = LogId::new(CommittedLeaderId::new(term, 1), index);
            encode_record(RecordHeader::new(RecordKind::Entry, &id, synced), b"body", &mut bytes);
        }
        bytes
    }

    #[test]
    fn impossible_records_are_damage_in_spite_of_their_checksum() {
        let is_sound = |purged_next, bytes: Vec<u8>| {
            Replay::new(purged_next)
                .segment(&HEADER, &bytes, SegmentPosition::Last)
                .is_ok()
        };
        assert!(is_sound(0, segment(&[1, 1, 2], 64)));
        assert!(!is_sound(0, segment(&[1, 1, 2], 72)));
        assert!(!is_sound(0, segment(&[1, 3, 2], 64)));
        assert!(is_sound(2, segment(&[1, 3, 2], 64)));
    }

    #[test]
    fn damaged_segments() {
        let samples = [segment(&[1, 1, 2, 2, 3], 64)];
        // Mends the records that are still in their places; the checksum covers bytes 8 to 52.
        let mend = |bytes: &mut [u8]| {
            let records = bytes.get_mut(SEGMENT_HEADER_BYTES..).unwrap_or_default();
            for record in records.as_chunks_mut::<{ record_bytes(4) }>().0 {
                let sum = crc32c::crc32c(&record[8..52]);
                record[4..8].copy_from_slice(&sum.to_le_bytes());
            }
        };
        dfs_fuzz::decoder(&samples, 4 << 10, mend, |bytes| {
            [SegmentPosition::Earlier, SegmentPosition::Last].map(|place| Replay::new(0).segment(&HEADER, bytes, place))
        });
    }
}
