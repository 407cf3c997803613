//! Known damage on this node's disk, and what became of it.
//!
//! A chunk is added when a check of it fails, whatever caused the check, and removed when it is
//! sound again. Until then the mender works on it (see `mender`), and a resync to this node copies
//! the whole chunk. Past damage remains readable for a while.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dfs_common::wire::storage::{Damage, DamageOutcome, FoundBy};
use dfs_common::{Backoff, BlockIndex, ChainId, ChunkId, Timestamp};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Entries that are remembered. Beyond that the oldest one that is not open is forgotten.
const MAX_REMEMBERED: usize = 1_024;

/// Damaged chunks that are being mended. A disk with more of them needs to be replaced. Chunks
/// beyond this limit are found again later.
const MAX_OPEN: usize = 65_536;

/// Pauses between two attempts to mend one chunk.
const RETRIES: Backoff = Backoff::new(Duration::from_millis(500), LAST_RETRY);
const LAST_RETRY: Duration = Duration::from_mins(1);

/// What a check found in a chunk.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Rot {
    #[error("block {first} and {more} more do not match their checksums")]
    Blocks { first: BlockIndex, more: u32 },
    #[error("its data cannot be moved: it does not match its checksum")]
    Unmovable,
}

dfs_common::error_code!(Rot => Corrupt);

#[derive(Clone, Copy, Debug)]
struct Open {
    due: Instant,
    retries: Backoff,
    /// It was reported that no copy is left.
    lost: bool,
}

#[derive(Debug, Default)]
struct Table {
    open: BTreeMap<ChunkId, Open>,
    remembered: VecDeque<Damage>,
    found: u64,
    mended: u64,
}

/// Damage found and mended since the start, and the chunks that are damaged or lost now.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) found: u64,
    pub(crate) mended: u64,
    pub(crate) open: u64,
    pub(crate) lost: u64,
}

#[derive(Debug, Default)]
pub(crate) struct DamageTable {
    table: Mutex<Table>,
    /// Notified when there is something to mend.
    pub(crate) noted: Notify,
}

pub(crate) fn wall_clock() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_nanos(i64::try_from(since.as_nanos()).unwrap_or(i64::MAX))
}

impl Table {
    fn remember(&mut self, damage: Damage) {
        if self.remembered.len() >= MAX_REMEMBERED {
            let ended = self
                .remembered
                .iter()
                .position(|damage| damage.outcome != DamageOutcome::Open)
                .unwrap_or(0);
            self.remembered.remove(ended);
        }
        self.remembered.push_back(damage);
    }

    fn set_outcome(&mut self, chunk: ChunkId, outcome: DamageOutcome) {
        for damage in &mut self.remembered {
            let pending = matches!(damage.outcome, DamageOutcome::Open | DamageOutcome::Lost);
            if damage.chunk == Some(chunk) && pending {
                damage.outcome = outcome;
            }
        }
    }
}

impl DamageTable {
    /// Adds a chunk that could not be read completely. Returns whether it is new.
    pub(crate) fn note(&self, chain: Option<ChainId>, chunk: ChunkId, found_by: FoundBy, what: String) -> bool {
        let mut table = self.table.lock();
        if table.open.contains_key(&chunk) || table.open.len() >= MAX_OPEN {
            return false;
        }
        table.open.insert(
            chunk,
            Open {
                due: Instant::now(),
                retries: RETRIES,
                lost: false,
            },
        );
        table.found += 1;
        table.remember(Damage {
            at: wall_clock(),
            chain,
            chunk: Some(chunk),
            found_by,
            what,
            outcome: DamageOutcome::Open,
        });
        drop(table);
        self.noted.notify_one();
        true
    }

    /// Adds damage to a structure other than a chunk, with its outcome.
    pub(crate) fn note_structure(&self, found_by: FoundBy, what: String, outcome: DamageOutcome) {
        let mut table = self.table.lock();
        table.found += 1;
        table.mended += u64::from(outcome == DamageOutcome::Rebuilt);
        table.remember(Damage {
            at: wall_clock(),
            chain: None,
            chunk: None,
            found_by,
            what,
            outcome,
        });
    }

    pub(crate) fn has_open_structures(&self) -> bool {
        let table = self.table.lock();
        let mut open = table.remembered.iter();
        open.any(|damage| damage.chunk.is_none() && damage.outcome == DamageOutcome::Open)
    }

    /// Marks all open damage to structures as repaired.
    pub(crate) fn structures_rebuilt(&self) {
        let mut table = self.table.lock();
        let mut done = 0;
        for damage in &mut table.remembered {
            if damage.chunk.is_none() && damage.outcome == DamageOutcome::Open {
                damage.outcome = DamageOutcome::Rebuilt;
                done += 1;
            }
        }
        table.mended += done;
    }

    pub(crate) fn is_damaged(&self, chunk: ChunkId) -> bool {
        self.table.lock().open.contains_key(&chunk)
    }

    /// Removes a chunk that is sound again. Returns whether it was listed.
    pub(crate) fn ended(&self, chunk: ChunkId, outcome: DamageOutcome) -> bool {
        let mut table = self.table.lock();
        let known = table.open.remove(&chunk).is_some();
        if known {
            table.mended += 1;
            table.set_outcome(chunk, outcome);
        }
        known
    }

    /// Marks a chunk as lost: no member has a sound copy. Returns whether that is new. The mender
    /// still retries, but rarely.
    pub(crate) fn lost(&self, chunk: ChunkId) -> bool {
        let mut table = self.table.lock();
        let Some(open) = table.open.get_mut(&chunk) else {
            return false;
        };
        let news = !open.lost;
        open.lost = true;
        open.retries = Backoff::new(LAST_RETRY, LAST_RETRY);
        open.due = Instant::now() + LAST_RETRY;
        table.set_outcome(chunk, DamageOutcome::Lost);
        news
    }

    /// Schedules the next attempt at a chunk that could not be mended now.
    pub(crate) fn postpone(&self, chunk: ChunkId) {
        if let Some(open) = self.table.lock().open.get_mut(&chunk) {
            open.due = Instant::now() + open.retries.next_pause();
        }
    }

    /// Makes every open chunk due now, because an administrator asks for the state. Lost chunks
    /// too: they may have been rewritten or removed since.
    pub(crate) fn hurry(&self) {
        for open in self.table.lock().open.values_mut() {
            open.due = Instant::now();
            open.lost = false;
        }
        self.noted.notify_one();
    }

    pub(crate) fn first_open(&self, limit: usize) -> Vec<ChunkId> {
        self.table.lock().open.keys().take(limit).copied().collect()
    }

    /// Chunks that are due for an attempt.
    pub(crate) fn due(&self) -> Vec<ChunkId> {
        let now = Instant::now();
        let table = self.table.lock();
        let due = table.open.iter().filter(|(_, open)| open.due <= now);
        due.map(|(&chunk, _)| chunk).collect()
    }

    pub(crate) fn counts(&self) -> Counts {
        let table = self.table.lock();
        Counts {
            found: table.found,
            mended: table.mended,
            open: table.open.len() as u64,
            lost: table.open.values().filter(|open| open.lost).count() as u64,
        }
    }

    pub(crate) fn remembered(&self) -> Vec<Damage> {
        self.table.lock().remembered.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{ChunkIndex, DataId, StorageId};

    use super::*;

    fn chunk(index: u32) -> ChunkId {
        ChunkId::new(DataId::numbered(1), ChunkIndex(index))
    }

    #[tokio::test]
    async fn a_chunk_is_noted_once_and_its_end_is_remembered() {
        let table = DamageTable::default();
        assert!(table.note(None, chunk(1), FoundBy::Read, "block 3".into()));
        assert!(!table.note(None, chunk(1), FoundBy::Scrub, "block 3".into()));
        assert_eq!(table.due(), [chunk(1)]);
        table.postpone(chunk(1));
        assert_eq!(table.due(), []);
        assert!(table.lost(chunk(1)) && !table.lost(chunk(1)));
        assert_eq!(table.remembered()[0].outcome, DamageOutcome::Lost);
        assert_eq!((table.counts().open, table.counts().lost), (1, 1));
        assert_eq!(table.due(), []);
        table.hurry();
        assert_eq!(table.due(), [chunk(1)]);
        assert_eq!((table.counts().open, table.counts().lost), (1, 0));
        let mended = DamageOutcome::Mended { from: StorageId(2) };
        assert!(table.ended(chunk(1), mended) && !table.ended(chunk(1), mended));
        assert_eq!(table.remembered()[0].outcome, mended);
        assert_eq!(
            (table.counts().found, table.counts().mended, table.counts().open),
            (1, 1, 0)
        );
    }

    #[tokio::test]
    async fn memory_is_bounded_and_what_is_open_is_kept() {
        let table = DamageTable::default();
        table.note(None, chunk(0), FoundBy::Read, String::new());
        for index in 1..=MAX_REMEMBERED as u32 {
            table.note(None, chunk(index), FoundBy::Read, String::new());
            table.ended(chunk(index), DamageOutcome::Replaced);
        }
        let remembered = table.remembered();
        assert_eq!(remembered.len(), MAX_REMEMBERED);
        assert_eq!(remembered[0].chunk, Some(chunk(0)));
    }
}
