//! What syncs in the background have yet to make durable, and what they have.

use std::collections::BTreeMap;

use dfs_common::{ChainId, Error, Level};

use super::unsynced::{Durable, Unsynced, UnsyncedWrites};

/// The unsynced writes of all files of a mount, by level, and what is durable.
#[derive(Debug, Default)]
pub struct Background {
    unsynced: BTreeMap<Level, Unsynced>,
    since_ms: BTreeMap<(Level, ChainId), u64>,
    pub durable: BTreeMap<(Level, ChainId), Durable>,
    /// A loss in files that were closed, until a sync of the mount reports it.
    pub lost: Option<Error>,
    pub busy: bool,
}

impl Background {
    pub fn touch(&mut self, level: Level, chain: ChainId, now_ms: u64) -> &mut Unsynced {
        self.since_ms.entry((level, chain)).or_insert(now_ms);
        self.unsynced.entry(level).or_default()
    }

    /// Everything that has been unsynced for at least `age_ms`.
    pub fn due(&self, now_ms: u64, age_ms: u64) -> Vec<(Level, ChainId, UnsyncedWrites)> {
        let all = self.unsynced.iter().flat_map(|(&level, unsynced)| {
            unsynced
                .all()
                .into_iter()
                .map(move |(chain, writes)| (level, chain, writes))
        });
        all.filter(|(level, chain, _)| {
            let since = self.since_ms.get(&(*level, *chain)).copied().unwrap_or(0);
            now_ms.saturating_sub(since) >= age_ms
        })
        .collect()
    }

    pub fn durable(&self, level: Level, chain: ChainId) -> Durable {
        self.durable.get(&(level, chain)).cloned().unwrap_or_default()
    }

    pub fn synced(&mut self, level: Level, chain: ChainId, writes: &UnsyncedWrites, now_ms: u64) {
        let Some(unsynced) = self.unsynced.get_mut(&level) else {
            return;
        };
        unsynced.synced(chain, writes);
        if unsynced.contains(chain) {
            self.since_ms.insert((level, chain), now_ms);
        } else {
            self.since_ms.remove(&(level, chain));
        }
    }
}
