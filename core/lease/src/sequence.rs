//! Orders a mount's answers against everything that can outdate them: recalls, and the mount's own
//! changes.
//!
//! A mount has one [`Sequence`]. A request takes a [`Stamp`] before it is sent, and every event
//! takes the next number. An answer is kept only for the things that had no event since its stamp.
//! The leader orders its reads against changes in the same way.

use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rustc_hash::FxHashMap;

/// An [`EventLog`] remembers at least this many keys, and at most twice as many. That is more than
/// a full queue of changes touches.
const GENERATION: usize = 4_096;

/// A moment in a [`Sequence`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp(u64);

/// Numbers the events of one mount. Clones share the counter.
#[derive(Clone, Debug, Default)]
pub struct Sequence(Arc<AtomicU64>);

impl Sequence {
    #[must_use]
    pub fn now(&self) -> Stamp {
        Stamp(self.0.load(Ordering::SeqCst))
    }

    fn next(&self) -> Stamp {
        Stamp(self.0.fetch_add(1, Ordering::SeqCst) + 1)
    }
}

/// The last event of each key. What it has forgotten counts as an event of every key.
#[derive(Debug)]
pub struct EventLog<K> {
    sequence: Sequence,
    newer: FxHashMap<K, Stamp>,
    older: FxHashMap<K, Stamp>,
    /// No event in `older` is later.
    older_until: Stamp,
    forgotten_until: Stamp,
}

impl<K> Default for EventLog<K> {
    fn default() -> Self {
        Self::new(Sequence::default())
    }
}

impl<K> EventLog<K> {
    #[must_use]
    pub fn new(sequence: Sequence) -> Self {
        Self {
            sequence,
            newer: FxHashMap::default(),
            older: FxHashMap::default(),
            older_until: Stamp::default(),
            forgotten_until: Stamp::default(),
        }
    }

    #[must_use]
    pub fn now(&self) -> Stamp {
        self.sequence.now()
    }

    /// Records an event of every key.
    pub fn record_all(&mut self) {
        self.forgotten_until = self.sequence.next();
    }
}

impl<K: Hash + Eq> EventLog<K> {
    /// Records one event that concerns these keys.
    pub fn record(&mut self, keys: impl IntoIterator<Item = K>) -> Stamp {
        let stamp = self.sequence.next();
        for key in keys {
            if self.newer.len() >= GENERATION {
                std::mem::swap(&mut self.newer, &mut self.older);
                self.newer.clear();
                self.forgotten_until = self.forgotten_until.max(self.older_until);
                self.older_until = stamp;
            }
            self.newer.insert(key, stamp);
        }
        stamp
    }

    /// Whether the key may have had an event after this moment.
    #[must_use]
    pub fn has_since(&self, since: Stamp, key: &K) -> bool {
        let last = || self.newer.get(key).or_else(|| self.older.get(key));
        since < self.forgotten_until || last().is_some_and(|&last| since < last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_event_is_missed_however_many_follow() {
        let mut log = EventLog::default();
        let events: Vec<_> = (0..5 * GENERATION).map(|key| (log.now(), log.record([key]))).collect();
        for (key, &(before, after)) in events.iter().enumerate() {
            assert!(log.has_since(before, &key), "{key}");
            assert!(key < 4 * GENERATION || !log.has_since(after, &key), "{key}");
        }
        let now = log.now();
        assert!(!log.has_since(now, &usize::MAX));
        log.record_all();
        assert!(log.has_since(now, &usize::MAX));
    }

    #[test]
    fn one_stamp_serves_all_logs_of_a_sequence() {
        let sequence = Sequence::default();
        let (mut one, mut other) = (EventLog::new(sequence.clone()), EventLog::new(sequence.clone()));
        one.record(['a']);
        let sent = sequence.now();
        other.record(['a']);
        assert!(!one.has_since(sent, &'a') && other.has_since(sent, &'a'));
    }
}
