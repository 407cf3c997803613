//! Replays the records of the log into the index, and decides where the log ends; see `recovery`.

use std::collections::HashSet;
use std::sync::Arc;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::Origin;
use dfs_common::{ChainId, ChunkId, CutEpoch};

use super::change::{BlockChange, LoggedMutation};
use super::checkpoint::Header;
use super::entry::{Entry, Extent, Health};
use super::format::{DATA_START, Kind, Lsn, RecordHeader, Sequence};
use super::index::{Index, IndexChange, Publication};
use super::inventory::UsedSegment;
use super::patch::Patch;
use super::rows::Row;
use super::scan::{Scan, ScannedRecord};
use super::segments::segment_name;
use super::shards::Shards;
use super::types::{RecoveryReport, Rot};

/// Records wait until they take this much memory, and are then applied chunk by chunk. So a large
/// entry is decoded once for many of them.
const QUEUED_MAX_BYTES: usize = 160 << 20;

/// A record that counts.
struct Queued {
    header: RecordHeader,
    sequence: Sequence,
    offset: u32,
    state: Option<Box<Entry>>,
    is_rotten: bool,
}

impl Queued {
    fn origin(&self) -> Origin {
        let header = &self.header;
        Origin {
            id: header.id,
            level: header.level,
            cut: if planted::is(Bug::RecoveryForgetsCut) {
                CutEpoch::NONE
            } else {
                header.cut
            },
            stamp: header.stamp,
            generation: header.generation,
        }
    }

    fn mutation(&self) -> Option<LoggedMutation> {
        let header = &self.header;
        let blocks = match header.kind {
            Kind::Write => BlockChange::Write(Extent {
                sequence: self.sequence,
                version: header.version,
                offset: self.offset,
                first: header.first,
                record_blocks: header.blocks as u16,
                skip: 0,
                blocks: header.blocks as u16,
                last_length_bytes: header.last_length_bytes as u16,
            }),
            Kind::Punch => BlockChange::Punch(header.punched()),
            Kind::Remove => BlockChange::Remove,
            Kind::Data | Kind::State | Kind::Drop => return None,
        };
        Some(LoggedMutation {
            lsn: header.lsn,
            version: header.version,
            origin: self.origin(),
            blocks,
        })
    }
}

/// Applies records to the index. [`Self::flush`] has to follow the last segment.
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
    /// Those of the checkpoint. The index does not have them yet, and only their filters are used.
    pub(super) shards: Arc<Shards>,
    queued: Vec<Queued>,
    queued_bytes: usize,
}

impl Replay {
    /// A replay of what follows a checkpoint.
    pub(super) fn after(header: &Header, shards: Shards) -> Self {
        Self {
            shards: Arc::new(shards),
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
        let is_rotten = !record.sound && !planted::is(Bug::TornTailAccepted);
        if is_rotten || self.queued_bytes > QUEUED_MAX_BYTES {
            self.flush(index);
        }
        self.queued_bytes += size_of::<Queued>() + record.state.as_ref().map_or(0, |_| header.length_bytes());
        self.queued.push(Queued {
            header: *header,
            sequence: found.header.sequence,
            offset: record.offset,
            state: record.state.clone().map(Box::new),
            is_rotten,
        });
        if is_rotten && self.flush(index) > 0 {
            report.rot.push(Rot {
                file: segment_name(found.file.slot),
                offset: u64::from(record.offset),
                length_bytes: header.length_bytes() as u64,
                chunk: Some(header.chunk),
                detail: format!("data of version {} does not match its checksum", header.version),
            });
        }
    }

    /// Applies the queued records, and returns how many of them were new to the index.
    pub(super) fn flush(&mut self, index: &mut Index) -> usize {
        let (mut queued, mut new) = (std::mem::take(&mut self.queued), 0);
        queued.sort_unstable_by_key(|it| (it.header.chunk, it.header.lsn));
        for records in queued.chunk_by_mut(|one, other| one.header.chunk == other.header.chunk) {
            let chunk = records[0].header.chunk;
            let chain = index.chunks.table.find(chunk).map(|(chain, _)| chain);
            let mut patch = chain.and_then(|chain| Some((chain, index.chunks.patch((chain, chunk))?)));
            if let Some((chain, _)) = patch {
                index.chunks.table.set((chain, chunk), None);
            }
            for record in records {
                new += usize::from(
                    self.patch(index, &mut patch, record)
                        .unwrap_or_else(|| self.apply(index, record)),
                );
            }
            if let Some((chain, patch)) = patch {
                index.restore((chain, chunk), Row::Patch(patch.pack()));
            }
        }
        self.queued_bytes = 0;
        new
    }

    /// Handles a record that builds on an entry in a shard, and returns whether it is new. `None`:
    /// it does not build on one.
    fn patch(&self, index: &Index, patch: &mut Option<(ChainId, Patch)>, record: &Queued) -> Option<bool> {
        let (header, table) = (&record.header, &index.chunks.table);
        let next = header.before.zip(record.mutation());
        if patch.is_none() {
            let place = (header.chain, header.chunk);
            let is_on_disk = self.shards.may_have(place) && table.get(place).is_none() && table.find(place.1).is_none();
            *patch = next
                .as_ref()
                .filter(|_| is_on_disk)
                .map(|it| (header.chain, Patch::after(it.0)));
        }
        let (_, own) = patch.as_mut()?;
        if own.mutations.last().is_some_and(|last| last.lsn >= header.lsn) {
            return Some(false);
        }
        if let Some((before, mutation)) = next {
            if own.version() != before {
                own.health = Health::Incomplete;
            }
            own.mutations.push(mutation);
        } else if header.kind != Kind::Data {
            *patch = None;
            return None;
        }
        if record.is_rotten {
            own.health = own.health.max(Health::Rotten);
        }
        Some(true)
    }

    /// Handles any other record, and returns whether it is new.
    fn apply(&mut self, index: &mut Index, record: &mut Queued) -> bool {
        let header = record.header;
        let is_new = index.head(header.chunk).is_none_or(|head| head.lsn < header.lsn);
        if is_new {
            self.publish(index, record);
        }
        let place = (header.chain, header.chunk);
        if header.kind == Kind::Drop && self.shards.may_have(place) && index.chunks.table.get(place).is_none() {
            index.restore(place, Row::Dropped);
        }
        is_new
    }

    fn publish(&mut self, index: &mut Index, record: &mut Queued) {
        let (header, mutation) = (record.header, record.mutation());
        let follows = mutation.is_some();
        if follows && header.before.is_none() {
            index.forget(header.chunk);
        }
        let head = index.head(header.chunk);
        let version = head.map(|head| head.version);
        let lacks = head.is_some_and(|head| head.health == Health::Incomplete);
        let effect = match (mutation, header.kind) {
            (Some(mutation), _) => IndexChange::Mutate(mutation.blocks),
            (None, Kind::State) => IndexChange::State(*record.state.take().unwrap_or_default()),
            (None, Kind::Drop) => IndexChange::Drop,
            (None, _) => IndexChange::Data,
        };
        index.publish(Publication {
            chain: header.chain,
            chunk: header.chunk,
            lsn: header.lsn,
            sequence: record.sequence,
            version: header.version,
            origin: record.origin(),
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
            worsen(index, header.chunk, Health::Incomplete);
        }
        if record.is_rotten {
            worsen(index, header.chunk, Health::Rotten);
        }
    }
}

/// [`Index::worsen`] for an entry in memory, which stays decoded for its next records.
fn worsen(index: &mut Index, chunk: ChunkId, health: Health) {
    if let Some(chain) = index.chain_of(chunk) {
        index
            .chunks
            .table
            .edit((chain, chunk), |entry| entry.health = entry.health.max(health));
    }
}
