//! What the state answers about its audit trail.

use dfs_audit::{Checkpoint, Continuity, Extent, Head, Record, Segment};
use dfs_common::Timestamp;
use dfs_common::wire::audit::{AUDIT_DAYS, AuditSettings};

use super::applier::Applier;
use super::machine::State;
use super::rows::AuditRow;
use crate::command::Outcome;
use crate::store::{self, Rows, Store, StoreError, keys};

/// Segments in one answer. With the longest records, they fit into a message.
const SEGMENTS_TOGETHER: usize = 64;

impl<S: Store> Applier<'_, S> {
    pub(super) fn set_audit(&mut self, settings: AuditSettings) -> Result<Outcome, StoreError> {
        if !self.audit.records_hosts() {
            self.restart_events()?;
        }
        self.audit.set(&mut self.rows, settings)?;
        Ok(Outcome::Administered(Ok(())))
    }

    pub(super) fn set_audit_days(&mut self, days: u32) -> Result<Outcome, StoreError> {
        self.rows.put(keys::AUDIT_DAYS, store::encode(&days)?);
        Ok(Outcome::Administered(Ok(())))
    }
}

impl<S: Store> State<S> {
    /// How many days the trail should reach back.
    pub fn audit_days(&self) -> Result<u32, StoreError> {
        let _cache = self.cache.read();
        Ok(store::get(&self.store, &keys::AUDIT_DAYS)?.unwrap_or(AUDIT_DAYS))
    }

    /// The time of the oldest record, if earlier ones have been removed.
    pub fn audit_cut_at(&self) -> Result<Option<Timestamp>, StoreError> {
        let (number, oldest) = self.audit_segments_at(0, 1)?;
        let Some(oldest) = oldest.first().filter(|_| number > 0) else {
            return Ok(None);
        };
        let first = Segment::read(oldest)?.records().next();
        Ok(first.map(Record::parse).transpose()?.map(|record| record.time))
    }

    /// Segments of the audit trail from this number on, as many as fit into an answer, and the
    /// number of the first one. They begin with a later one if that is the oldest. `None`: only the
    /// open one.
    pub fn audit_segments(&self, from: Option<u64>) -> Result<(u64, Vec<Vec<u8>>), StoreError> {
        let open = self.cache.read().counters.audit_segment;
        self.audit_segments_at(from.unwrap_or(open), SEGMENTS_TOGETHER)
    }

    pub(super) fn audit_segments_at(&self, from: u64, limit: usize) -> Result<(u64, Vec<Vec<u8>>), StoreError> {
        let _cache = self.cache.read();
        let (from, end) = (keys::audit_segment(from), keys::audit_segment(u64::MAX));
        let rows = self.store.scan(&from, &end, limit)?;
        let first = rows
            .first()
            .and_then(|(key, _)| keys::first_id(key))
            .unwrap_or(u64::MAX);
        Ok((first, rows.into_iter().map(|(_, segment)| segment).collect()))
    }

    pub fn audit_settings(&self) -> Result<AuditSettings, StoreError> {
        let _cache = self.cache.read();
        let row: Option<AuditRow> = store::get(&self.store, &keys::AUDIT)?;
        Ok(row.unwrap_or_default().settings)
    }

    /// The last checkpoint. `None`: there was none yet.
    pub fn audit_checkpoint(&self) -> Result<Option<Checkpoint>, StoreError> {
        let _cache = self.cache.read();
        Ok(store::get::<AuditRow, _>(&self.store, &keys::AUDIT)?.and_then(|row| row.checkpoint))
    }

    /// Whether there are records after the last checkpoint.
    pub fn audit_has_grown(&self) -> Result<bool, StoreError> {
        let (_, open) = self.audit_segments(None)?;
        let open = open
            .first()
            .ok_or_else(|| StoreError::Broken("the audit trail has no open segment".into()))?;
        let open = Segment::read(open)?;
        let records = open.start.records() + open.records().count() as u64;
        Ok(self.audit_checkpoint()?.map_or(0, |last| last.records) < records)
    }

    /// Checks the stored records between two checkpoints. A server that has signed the first one
    /// may sign the second one only if this returns `true`. If records in between have been
    /// removed, the rest is checked.
    pub fn audit_continues(&self, signed: Option<&Checkpoint>, next: &Checkpoint) -> Result<bool, StoreError> {
        let signed = signed.filter(|signed| signed.records <= next.records);
        let mut number = self.audit_segment_of(signed.map_or(0, |signed| signed.records))?;
        let Ok(mut continuity) = Continuity::new(signed, next) else {
            return Ok(false);
        };
        let receipts = self.applying.lock().0.receipts().clone();
        loop {
            let (first, segments) = self.audit_segments(Some(number))?;
            if first != number {
                // What was to come next may be removed by now.
                if segments.is_empty() || self.audit_segments_at(0, 1)?.0 != first {
                    return Ok(false);
                }
                continuity.skip();
            }
            number = first + segments.len() as u64;
            for (at, bytes) in segments.iter().enumerate() {
                let following = segments.get(at + 1).and_then(|next| Head::split_from(next).ok());
                let segment = Segment::read(bytes)?;
                let read = match following {
                    Some((end, _)) if receipts.confirm(first + at as u64, bytes, &end) => {
                        continuity.read_known(&segment, end)
                    }
                    _ => continuity.read(&segment),
                };
                match read {
                    Ok(Extent::Segment) => {}
                    Ok(Extent::Checkpoint) => return Ok(true),
                    Err(_) => return Ok(false),
                }
            }
        }
    }

    /// The last segment that begins at or before this record, or the oldest one.
    pub(super) fn audit_segment_of(&self, record: u64) -> Result<u64, StoreError> {
        let (mut low, _) = self.audit_segments_at(0, 1)?;
        let mut high = self.cache.read().counters.audit_segment;
        // Feeds read near the end, so the search begins there.
        let mut back = 0_u64;
        while low < high {
            let middle = high - back.min((high - low) / 2);
            back = back.saturating_mul(4).max(1);
            let (_, segments) = self.audit_segments_at(middle, 1)?;
            let start = segments
                .first()
                .and_then(|bytes| Some(Segment::read(bytes).ok()?.start.records()));
            if start.is_some_and(|start| start > record) {
                high = middle - 1;
            } else {
                low = middle;
            }
        }
        Ok(low)
    }
}
