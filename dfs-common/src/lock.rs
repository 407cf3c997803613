//! File locks: which byte ranges of one file are locked, by whom, and which locks conflict.
//!
//! [`LockTable`] holds the locks of one file. The mount to which a file's locks are delegated keeps
//! one; for a file that several mounts lock, the metadata group keeps it. Both follow the rules of
//! `fcntl(2)` and `flock(2)`: a new lock replaces whatever its owner had in that range, so ranges
//! are split and joined.
//!
//! Invariant: the locks of one owner do not overlap, and no two owners have conflicting locks.

use serde::{Deserialize, Serialize};

use crate::id::SessionId;

/// Most locks that one file can have, over all owners. Acquiring another one fails with `ENOLCK`.
pub const MAX_FILE_LOCKS: usize = 4_096;

/// Most files that one session can have locks on or delegations for. Acquiring a lock on another
/// one fails with `ENOLCK`.
pub const MAX_LOCKED_FILES: u32 = 4_096;

/// What a lock excludes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum LockKind {
    /// Others may hold shared locks in the same range.
    Shared,
    Exclusive,
}

/// Which system call made a lock. Linux keeps locks of `flock` and of `fcntl` apart: they never
/// conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LockFamily {
    /// `fcntl` or `lockf`, for a process or for an open file description.
    Record,
    /// `flock`.
    Flock,
    /// The mount could not determine the family, so the lock conflicts with both.
    Unknown,
}

impl LockFamily {
    const fn meets(self, other: Self) -> bool {
        matches!(
            (self, other),
            (Self::Unknown, _) | (_, Self::Unknown) | (Self::Record, Self::Record) | (Self::Flock, Self::Flock)
        )
    }
}

/// Owner of a lock: a process or an open file description, as numbered by the kernel of one mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LockOwner {
    pub session: SessionId,
    pub family: LockFamily,
    pub number: u64,
}

/// Bytes `first..=last` of a file. `u64::MAX` as the last byte means "to the end, however long the
/// file becomes".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LockRange {
    pub first: u64,
    pub last: u64,
}

impl LockRange {
    pub const WHOLE: Self = Self {
        first: 0,
        last: u64::MAX,
    };

    #[must_use]
    pub const fn overlaps(self, other: Self) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}

/// One lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileLock {
    pub owner: LockOwner,
    pub range: LockRange,
    pub kind: LockKind,
    /// The process that took the lock, reported by `F_GETLK`. It has no other meaning.
    pub process: u32,
}

impl FileLock {
    /// Whether one of two owners has to wait for the other.
    #[must_use]
    pub const fn conflicts(&self, other: &Self) -> bool {
        let same_owner = self.owner.session.0 == other.owner.session.0
            && self.owner.number == other.owner.number
            && self.owner.family as u8 == other.owner.family as u8;
        !same_owner
            && self.owner.family.meets(other.owner.family)
            && self.range.overlaps(other.range)
            && (matches!(self.kind, LockKind::Exclusive) || matches!(other.kind, LockKind::Exclusive))
    }
}

/// Why a lock was not granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockRefusal {
    /// This lock is in the way.
    Conflict(FileLock),
    /// The file has [`MAX_FILE_LOCKS`].
    Full,
}

/// The locks of one file; see the module documentation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LockTable(Vec<FileLock>);

impl LockTable {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &FileLock> {
        self.0.iter()
    }

    /// The locks that conflict with `wanted`.
    pub fn conflicts(&self, wanted: &FileLock) -> impl Iterator<Item = &FileLock> {
        self.0.iter().filter(|held| held.conflicts(wanted))
    }

    #[must_use]
    pub fn conflict(&self, wanted: &FileLock) -> Option<FileLock> {
        self.conflicts(wanted).next().copied()
    }

    /// Grants `wanted`. It replaces whatever its owner had in that range.
    ///
    /// # Errors
    /// [`LockRefusal`]; the table is then unchanged.
    pub fn acquire(&mut self, wanted: FileLock) -> Result<(), LockRefusal> {
        if let Some(held) = self.conflict(&wanted) {
            return Err(LockRefusal::Conflict(held));
        }
        let mut after = self.without(wanted.owner, wanted.range);
        after.push(wanted);
        let after = joined(after);
        if after.len() > MAX_FILE_LOCKS {
            return Err(LockRefusal::Full);
        }
        self.0 = after;
        Ok(())
    }

    /// Removes whatever `owner` has in `range`.
    ///
    /// # Errors
    /// [`LockRefusal::Full`] when a lock would have to be split in two and the table is full.
    pub fn release(&mut self, owner: LockOwner, range: LockRange) -> Result<(), LockRefusal> {
        let after = self.without(owner, range);
        if after.len() > MAX_FILE_LOCKS.max(self.0.len()) {
            return Err(LockRefusal::Full);
        }
        self.0 = after;
        Ok(())
    }

    /// Whether a session may return this table as the locks that it granted to its own processes.
    #[must_use]
    pub fn is_of(&self, session: SessionId) -> bool {
        self.0.len() <= MAX_FILE_LOCKS
            && self
                .iter()
                .all(|lock| lock.owner.session == session && lock.range.first <= lock.range.last)
    }

    /// Keeps only the locks whose owner satisfies `keeps`.
    pub fn retain(&mut self, keeps: impl Fn(&LockOwner) -> bool) {
        self.0.retain(|lock| keeps(&lock.owner));
    }

    /// All locks except what `owner` has in `range`.
    fn without(&self, owner: LockOwner, range: LockRange) -> Vec<FileLock> {
        let mut left = Vec::with_capacity(self.0.len() + 2);
        for &lock in &self.0 {
            if lock.owner != owner || !lock.range.overlaps(range) {
                left.push(lock);
                continue;
            }
            if lock.range.first < range.first {
                let range = LockRange {
                    first: lock.range.first,
                    last: range.first - 1,
                };
                left.push(FileLock { range, ..lock });
            }
            if lock.range.last > range.last {
                let range = LockRange {
                    first: range.last + 1,
                    last: lock.range.last,
                };
                left.push(FileLock { range, ..lock });
            }
        }
        left
    }
}

/// Sorts the locks, and merges adjacent ranges of one owner and kind.
fn joined(mut locks: Vec<FileLock>) -> Vec<FileLock> {
    locks.sort_by_key(|lock| (lock.owner, lock.range));
    locks.dedup_by(|next, lock| {
        let touch = lock.range.last == u64::MAX || next.range.first <= lock.range.last + 1;
        let same = lock.owner == next.owner && lock.kind == next.kind && touch;
        if same {
            lock.range.last = lock.range.last.max(next.range.last);
        }
        same
    });
    locks
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn owner(number: u64) -> LockOwner {
        LockOwner {
            session: SessionId(1),
            family: LockFamily::Record,
            number,
        }
    }

    fn lock(number: u64, (first, last): (u64, u64), kind: LockKind) -> FileLock {
        FileLock {
            owner: owner(number),
            range: LockRange { first, last },
            kind,
            process: 7,
        }
    }

    #[test]
    fn flock_and_fcntl_do_not_meet() {
        let record = lock(1, (0, u64::MAX), LockKind::Exclusive);
        let with = |family| FileLock {
            owner: LockOwner { family, ..owner(2) },
            ..record
        };
        let mut table = LockTable::default();
        table.acquire(record).unwrap();
        assert_eq!(table.conflict(&with(LockFamily::Flock)), None);
        assert_eq!(table.conflict(&with(LockFamily::Record)), Some(record));
        assert_eq!(table.conflict(&with(LockFamily::Unknown)), Some(record));
    }

    #[test]
    fn the_same_number_in_two_sessions_is_two_owners() {
        let mine = lock(1, (5, 9), LockKind::Exclusive);
        let theirs = FileLock {
            owner: LockOwner {
                session: SessionId(2),
                ..mine.owner
            },
            ..mine
        };
        let mut table = LockTable::default();
        table.acquire(mine).unwrap();
        assert_eq!(table.acquire(theirs), Err(LockRefusal::Conflict(mine)));
        table.retain(|owner| owner.session != SessionId(1));
        assert_eq!(table.acquire(theirs), Ok(()));
    }

    #[test]
    fn a_full_table_refuses_and_stays_as_it_was() {
        let mut table = LockTable::default();
        for at in 0..MAX_FILE_LOCKS as u64 {
            table.acquire(lock(1, (4 * at, 4 * at + 2), LockKind::Shared)).unwrap();
        }
        let before = table.clone();
        let beyond = lock(1, (1 << 40, 1 << 41), LockKind::Shared);
        assert_eq!(table.acquire(beyond), Err(LockRefusal::Full));
        let middle = LockRange { first: 1, last: 1 };
        assert_eq!(table.release(owner(1), middle), Err(LockRefusal::Full));
        assert_eq!(table, before);
        // Merging the ranges into one lock makes room.
        assert_eq!(table.acquire(lock(1, (0, 1 << 20), LockKind::Shared)), Ok(()));
        assert_eq!(table.iter().count(), 1);
    }

    /// Bytes in the naive model. The last one stands for everything after it.
    const BYTES: u64 = 12;

    proptest! {
        /// Compares the table with a naive model that keeps the locks of each byte separately.
        #[test]
        fn as_if_each_byte_had_its_own_locks(
            steps in proptest::collection::vec((0_u64..3, 0..BYTES, 0..BYTES, 0_u8..3), 1..60)
        ) {
            let mut table = LockTable::default();
            let mut bytes: BTreeMap<(u64, u64), LockKind> = BTreeMap::new();
            for (number, one, other, what) in steps {
                let (first, end) = (one.min(other), one.max(other));
                let last = if end == BYTES - 1 { u64::MAX } else { end };
                let kind = match what {
                    0 => None,
                    1 => Some(LockKind::Shared),
                    _ => Some(LockKind::Exclusive),
                };
                let Some(kind) = kind else {
                    table.release(owner(number), LockRange { first, last }).unwrap();
                    (first..=end).for_each(|byte| { bytes.remove(&(byte, number)); });
                    continue;
                };
                let free = (first..=end).all(|byte| {
                    (0..3).filter(|&who| who != number).all(|who| match bytes.get(&(byte, who)) {
                        None => true,
                        Some(held) => *held == LockKind::Shared && kind == LockKind::Shared,
                    })
                });
                let granted = table.acquire(lock(number, (first, last), kind));
                prop_assert_eq!(granted.is_ok(), free);
                if free {
                    (first..=end).for_each(|byte| { bytes.insert((byte, number), kind); });
                }
                let mut shown = BTreeMap::new();
                for held in table.iter() {
                    for byte in held.range.first..=held.range.last.min(BYTES - 1) {
                        prop_assert_eq!(shown.insert((byte, held.owner.number), held.kind), None);
                    }
                }
                prop_assert_eq!(&shown, &bytes);
            }
        }
    }
}
