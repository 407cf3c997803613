//! Replays the records of the log into the index, and decides where the log ends; see `recovery`.

use std::collections::HashSet;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::Origin;
use dfs_common::{ChunkId, CutEpoch};

use super::checkpoint::Header;
use super::entry::{Extent, Health};
use super::format::{DATA_START, Kind, Lsn, Sequence};
use super::index::{Index, IndexChange, Publication};
use super::inventory::UsedSegment;
use super::scan::{Scan, ScannedRecord};
use super::segments::segment_name;
use super::types::{RecoveryReport, Rot};

/// Applies records to the index, in order.
#[derive(Default)]
pub(super) struct Replay {
    pub(super) from: Sequence,
    /// Last record that counts so far.
    pub(super) last: Lsn,
    /// Records up to here are in the index already.
    pub(super) checkpoint: Lsn,
    pub(super) durable: Lsn,
    pub(super) next_sequence: Sequence,
    pub(super) cut: bool,
    pub(super) records: u64,
    /// Length of those records.
    pub(super) bytes: u64,
    /// Chunks whose remaining records start with a removal of data that is no longer in the log.
    pub(super) unanchored: HashSet<ChunkId>,
}

impl Replay {
    /// A replay of what follows a checkpoint.
    pub(super) fn after(header: &Header) -> Self {
        Self {
            from: header.replay_from,
            last: header.published,
            checkpoint: header.published,
            durable: header.durable,
            next_sequence: header.next_sequence,
            ..Self::default()
        }
    }

    /// Replays one segment. Returns where the part that counts ends; `None` if nothing counts.
    pub(super) fn segment(
        &mut self,
        index: &mut Index,
        report: &mut RecoveryReport,
        found: &UsedSegment,
        scanned: &Scan,
        before: Option<Sequence>,
    ) -> Option<u32> {
        let header = &found.header;
        let file = segment_name(found.file.slot);
        let mut end = DATA_START;
        if self.cut {
            report.torn_tail_bytes += u64::from(scanned.end - end);
            return None;
        }
        if !self.passes_gap(report, found, before) {
            self.cut = true;
            report.torn_tail_bytes += u64::from(scanned.end - end);
            return None;
        }
        let mut expected = header.first;
        let mut damage = scanned.damage.iter().peekable();
        for (at, record) in scanned.records.iter().enumerate() {
            let lsn = record.header.lsn;
            while let Some(&&(_, offset, length)) = damage.peek().filter(|hole| hole.0 == at) {
                damage.next();
                if lsn.0 - 1 > self.durable.0 {
                    self.cut_at(report, &file, expected, offset, length, scanned.end);
                    return Some(end);
                }
                if lsn.0 > self.checkpoint.0 + 1 {
                    report.rot.push(Rot {
                        file: file.clone(),
                        offset: u64::from(offset),
                        length_bytes: u64::from(length),
                        chunk: None,
                        detail: format!("records {} to {} are unreadable", expected.0, lsn.0 - 1),
                    });
                }
            }
            if !record.sound && lsn > self.durable && !planted::is(Bug::TornTailAccepted) {
                self.cut = true;
                report.torn_tail_bytes += u64::from(scanned.end - end);
                return Some(end);
            }
            expected = Lsn(lsn.0 + 1);
            end = record.offset + record.header.length_bytes() as u32;
            self.record(index, report, found, record);
        }
        Some(end)
    }

    /// Called after the last segment, whose records end at `end`. The log must reach the durable
    /// mark.
    pub(super) fn finish(&mut self, report: &mut RecoveryReport, found: &UsedSegment, end: u32) {
        if self.cut || self.last >= self.durable {
            return;
        }
        report.rot.push(Rot {
            file: segment_name(found.file.slot),
            offset: u64::from(end),
            length_bytes: 0,
            chunk: None,
            detail: format!("records {} to {} are unreadable", self.last.0 + 1, self.durable.0),
        });
        self.cut = true;
    }

    /// Whether the log continues with this segment, although records before it may be missing.
    fn passes_gap(&mut self, report: &mut RecoveryReport, found: &UsedSegment, before: Option<Sequence>) -> bool {
        let header = &found.header;
        if header.previous <= self.last {
            return true;
        }
        let adjacent = before.is_some_and(|before| before.0 + 1 == header.sequence.0);
        let emptied = !adjacent && self.last < self.durable;
        if !emptied && header.previous > self.durable {
            return false;
        }
        if adjacent {
            report.rot.push(Rot {
                file: segment_name(found.file.slot),
                offset: 0,
                length_bytes: 0,
                chunk: None,
                detail: format!(
                    "records {} to {} before this segment are gone",
                    self.last.0 + 1,
                    header.previous.0
                ),
            });
        }
        self.last = header.previous;
        true
    }

    /// Ends the log before a hole. The part of the hole that had been durable is rot.
    fn cut_at(&mut self, report: &mut RecoveryReport, file: &str, expected: Lsn, offset: u32, length: u32, end: u32) {
        if expected <= self.durable {
            report.rot.push(Rot {
                file: file.to_owned(),
                offset: u64::from(offset),
                length_bytes: u64::from(length),
                chunk: None,
                detail: format!("records {} to {} are unreadable", expected.0, self.durable.0),
            });
        }
        self.cut = true;
        report.torn_tail_bytes += u64::from(end - offset);
    }

    fn record(&mut self, index: &mut Index, report: &mut RecoveryReport, found: &UsedSegment, record: &ScannedRecord) {
        let header = &record.header;
        self.last = self.last.max(header.lsn);
        if header.lsn <= self.checkpoint {
            return;
        }
        self.records += 1;
        self.bytes += header.length_bytes() as u64;
        let follows = matches!(header.kind, Kind::Write | Kind::Punch | Kind::Remove);
        if index.head(header.chunk).is_some_and(|head| head.lsn >= header.lsn) {
            return;
        }
        if follows && header.before.is_none() {
            index.forget(header.chunk);
        }
        let head = index.head(header.chunk);
        let version = head.map(|head| head.version);
        let lacks = head.is_some_and(|head| head.health == Health::Incomplete);
        let effect = match header.kind {
            Kind::Write => IndexChange::Write(Extent {
                sequence: found.header.sequence,
                version: header.version,
                offset: record.offset,
                first: header.first,
                record_blocks: header.blocks as u16,
                skip: 0,
                blocks: header.blocks as u16,
                last_length_bytes: header.last_length_bytes as u16,
            }),
            Kind::Punch => IndexChange::Punch(header.punched()),
            Kind::Remove => IndexChange::Remove,
            Kind::Data => IndexChange::Data,
            Kind::State => IndexChange::State(record.state.clone().unwrap_or_default()),
            Kind::Drop => IndexChange::Drop,
        };
        index.publish(Publication {
            chain: header.chain,
            chunk: header.chunk,
            lsn: header.lsn,
            sequence: found.header.sequence,
            version: header.version,
            origin: Origin {
                id: header.id,
                level: header.level,
                cut: if planted::is(Bug::RecoveryForgetsCut) {
                    CutEpoch::NONE
                } else {
                    header.cut
                },
                stamp: header.stamp,
                generation: header.generation,
            },
            effect,
        });
        // The records before a removal no longer matter, except for the requests that they
        // remembered, and compaction may have dropped them.
        let unanchored = header.kind == Kind::Remove && version.is_none() && header.before.is_some();
        if unanchored {
            self.unanchored.insert(header.chunk);
        } else if matches!(header.kind, Kind::State | Kind::Drop) || (follows && header.before.is_none()) {
            self.unanchored.remove(&header.chunk);
        }
        let gap = version != header.before && !unanchored;
        if follows && (gap || lacks) {
            set_health(index, header.chunk, Health::Incomplete);
        }
        if !record.sound && !planted::is(Bug::TornTailAccepted) {
            set_health(index, header.chunk, Health::Rotten);
            report.rot.push(Rot {
                file: segment_name(found.file.slot),
                offset: u64::from(record.offset),
                length_bytes: header.length_bytes() as u64,
                chunk: Some(header.chunk),
                detail: format!("data of version {} does not match its checksum", header.version),
            });
        }
    }
}

pub(super) fn set_health(index: &mut Index, chunk: ChunkId, to: Health) {
    index.edit_health(chunk, |health| {
        if *health != Health::Incomplete {
            *health = to;
        }
    });
}
