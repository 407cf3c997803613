//! Routing tables travel as differences. Pure.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::chain::RoutingTable;
use crate::id::{ChainId, ChainTableId, NodeName, RoutingVersion, StorageId};

/// Changed entries that a history remembers. A receiver that is further behind gets the whole
/// table.
const HISTORY_MAX: usize = 1 << 16;

/// Brings any table from version `since` on to a newer version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutingUpdate {
    /// 0: `changed` is the whole table.
    since: RoutingVersion,
    /// Its nodes and locations replace all others.
    has_all_servers: bool,
    /// The new table, without the chains, tables, nodes and locations that are as they were.
    changed: Arc<RoutingTable>,
}

impl From<Arc<RoutingTable>> for RoutingUpdate {
    fn from(table: Arc<RoutingTable>) -> Self {
        Self {
            since: RoutingVersion(0),
            has_all_servers: true,
            changed: table,
        }
    }
}

impl From<RoutingTable> for RoutingUpdate {
    fn from(table: RoutingTable) -> Self {
        Arc::new(table).into()
    }
}

impl RoutingUpdate {
    /// The part of the new table that travels. Its version and its metadata servers are complete.
    #[must_use]
    pub fn changed(&self) -> &RoutingTable {
        &self.changed
    }

    /// The new table. `None` if `known` is as new, or older than the one that was asked about.
    #[must_use]
    pub fn applied_to(&self, known: &RoutingTable) -> Option<Arc<RoutingTable>> {
        fn fill<K: Ord + Clone, V: Clone>(changed: &mut BTreeMap<K, V>, known: &BTreeMap<K, V>) {
            let mut all = known.clone();
            all.extend(std::mem::take(changed));
            *changed = all;
        }
        if !(self.since..self.changed.version).contains(&known.version) {
            return None;
        }
        if self.since == RoutingVersion(0) {
            return Some(Arc::clone(&self.changed));
        }
        let mut table = self.changed.as_ref().clone();
        fill(&mut table.chains, &known.chains);
        fill(&mut table.tables, &known.tables);
        if !self.has_all_servers {
            fill(&mut table.nodes, &known.nodes);
            fill(&mut table.locations, &known.locations);
        }
        Some(Arc::new(table))
    }
}

/// The entries that differ between two tables. Chains and tables are never removed.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    pub chains: BTreeSet<ChainId>,
    pub tables: BTreeSet<ChainTableId>,
    pub nodes: BTreeSet<StorageId>,
    pub locations: BTreeSet<NodeName>,
    pub classes: bool,
}

impl Changes {
    #[must_use]
    pub fn between(old: &RoutingTable, new: &RoutingTable) -> Self {
        fn differing<K: Ord + Copy, V: PartialEq>(old: &BTreeMap<K, V>, new: &BTreeMap<K, V>) -> BTreeSet<K> {
            let (mut old, mut found) = (old.iter().peekable(), BTreeSet::new());
            for (key, value) in new {
                while let Some((&gone, _)) = old.next_if(|(before, _)| *before < key) {
                    found.insert(gone);
                }
                if old
                    .next_if(|(before, _)| *before == key)
                    .is_none_or(|(_, before)| before != value)
                {
                    found.insert(*key);
                }
            }
            found.extend(old.map(|(&gone, _)| gone));
            found
        }
        Self {
            chains: differing(&old.chains, &new.chains),
            tables: differing(&old.tables, &new.tables),
            nodes: differing(&old.nodes, &new.nodes),
            locations: differing(&old.locations, &new.locations),
            classes: old.classes != new.classes,
        }
    }

    fn count(&self) -> usize {
        1 + self.chains.len() + self.nodes.len() + self.locations.len()
    }
}

/// The newest table of a metadata server, and what has changed on the way to it.
#[derive(Debug, Default)]
pub struct RoutingHistory {
    table: Arc<RoutingTable>,
    /// The version before each step, oldest first.
    steps: VecDeque<(RoutingVersion, Changes)>,
    count: usize,
}

impl RoutingHistory {
    #[must_use]
    pub const fn table(&self) -> &Arc<RoutingTable> {
        &self.table
    }

    pub fn advance(&mut self, table: Arc<RoutingTable>) {
        if table.version > self.table.version {
            let changes = Changes::between(&self.table, &table);
            self.count += changes.count();
            self.steps.push_back((self.table.version, changes));
        } else {
            (self.steps, self.count) = (VecDeque::new(), 0);
        }
        while self.count > HISTORY_MAX
            && let Some((_, oldest)) = self.steps.pop_front()
        {
            self.count -= oldest.count();
        }
        self.table = table;
    }

    /// What a receiver with this version lacks. `None`: nothing.
    #[must_use]
    pub fn since(&self, known: RoutingVersion) -> Option<RoutingUpdate> {
        fn pick<K: Ord + Copy, V: Clone>(all: &BTreeMap<K, V>, keys: &BTreeSet<K>) -> BTreeMap<K, V> {
            let entries = keys.iter().filter_map(|key| Some((*key, all.get(key)?.clone())));
            entries.collect()
        }
        let table = &self.table;
        if known >= table.version {
            return None;
        }
        let first = self
            .steps
            .partition_point(|&(before, _)| before <= known)
            .checked_sub(1);
        let Some(first) = first.filter(|_| known > RoutingVersion(0)) else {
            return Some(Arc::clone(table).into());
        };
        let mut all = Changes::default();
        // A step can span several versions, of which another leader may have shown this receiver
        // one. A node may have changed there and back, while a chain never returns to a state.
        let mut has_all_servers = self.steps[first].0 != known;
        for (_, step) in self.steps.range(first..) {
            all.chains.extend(&step.chains);
            all.tables.extend(&step.tables);
            all.nodes.extend(&step.nodes);
            all.locations.extend(&step.locations);
        }
        let (mut nodes, mut locations) = (pick(&table.nodes, &all.nodes), pick(&table.locations, &all.locations));
        has_all_servers |= nodes.len() < all.nodes.len() || locations.len() < all.locations.len();
        if has_all_servers {
            (nodes, locations) = (table.nodes.clone(), table.locations.clone());
        }
        let changed = RoutingTable {
            version: table.version,
            nodes,
            chains: pick(&table.chains, &all.chains),
            tables: pick(&table.tables, &all.tables),
            default_table: table.default_table,
            meta: table.meta.clone(),
            moved: table.moved.clone(),
            resyncs_paused: table.resyncs_paused,
            write_floor: table.write_floor,
            locations,
            timing: table.timing,
            classes: table.classes.clone(),
        };
        Some(RoutingUpdate {
            since: known,
            has_all_servers,
            changed: Arc::new(changed),
        })
    }
}
