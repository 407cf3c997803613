//! What must hold for honest servers and their callers, whatever the faulty server does.

use std::collections::{BTreeMap, BTreeSet};

use dfs_bft::{Block, Hash, Message, Phase, Statement};
use dfs_common::{MetaId, RoutingTable, StorageId};

#[derive(Default)]
pub(crate) struct Judge {
    pub(crate) violation: Option<String>,
    pub(crate) decided: BTreeMap<u64, Hash>,
    said: BTreeMap<(MetaId, u64, u32, Phase), Statement>,
    /// The honest servers that have endorsed each command since it was last decided.
    endorsed: BTreeMap<Hash, BTreeSet<MetaId>>,
    /// How many directories mounts have asked for, and how many they know to exist.
    pub(crate) asked: u32,
    pub(crate) known: u32,
    pub(crate) reads: u64,
    /// When the lease of each storage node ends.
    pub(crate) leases: BTreeMap<StorageId, u64>,
    alive: BTreeMap<StorageId, bool>,
    pub(crate) removals: u64,
    pub(crate) has_convicted: bool,
    /// Only safety could be checked.
    pub(crate) had_two_faults: bool,
}

impl Judge {
    #[expect(clippy::fn_params_excessive_bools, reason = "a condition, as in `assert!`")]
    pub(crate) fn check(&mut self, holds: bool, violation: impl FnOnce() -> String) {
        if !holds {
            self.violation.get_or_insert_with(violation);
        }
    }

    pub(crate) fn heights(&self) -> usize {
        self.decided.len()
    }

    pub(crate) fn endorsed(&mut self, by: MetaId, command: &[u8]) {
        self.endorsed.entry(Hash::of(command)).or_default().insert(by);
    }

    pub(crate) fn sent(&mut self, by: MetaId, message: &Message) {
        let signed = match message {
            Message::State(signed) => signed,
            Message::Propose(proposal) => &proposal.statement,
            _ => return,
        };
        let it = signed.what;
        // The first blocks of a group are empty, and a lost disk may forget votes for them.
        if signed.by == by && self.decided.len() >= 2 {
            let first = *self.said.entry((by, it.height, it.round, it.phase)).or_insert(it);
            self.check(first == it, || format!("meta-{by} has signed {first:?} and {it:?}"));
        }
    }

    /// Returns whether no honest server has decided this height before.
    pub(crate) fn decided(&mut self, block: &Block, now_ms: u64) -> bool {
        let (height, hash) = (block.height, block.hash());
        if let Some(first) = self.decided.insert(height, hash) {
            self.check(first == hash, || format!("two blocks at height {height}"));
            return false;
        }
        let ahead_ms = block.time.nanos / 1_000_000 - now_ms.cast_signed();
        self.check(ahead_ms < 5_000, || format!("a block is dated {ahead_ms} ms ahead"));
        for entry in &block.entries {
            let honest = self
                .endorsed
                .remove(&Hash::of(&entry.command))
                .map_or(0, |all| all.len());
            self.check(honest >= 2, || {
                format!("height {height} has a command that {honest} honest servers endorse")
            });
        }
        true
    }

    /// The newest routing table. A node that it lacks must not serve.
    pub(crate) fn routed(&mut self, table: &RoutingTable, now_ms: u64) {
        for (&node, info) in &table.nodes {
            self.removals += u64::from(self.alive.insert(node, info.alive) == Some(true) && !info.alive);
            self.leased(node, 0, now_ms);
        }
    }

    pub(crate) fn leased(&mut self, node: StorageId, until_ms: u64, now_ms: u64) {
        let until_ms = *self
            .leases
            .entry(node)
            .and_modify(|ms| *ms = until_ms.max(*ms))
            .or_insert(until_ms);
        let is_alive = self.alive.get(&node) == Some(&true);
        self.check(is_alive || until_ms < now_ms.max(1), || {
            format!("storage-{node} is removed at {now_ms} ms, and has a lease until {until_ms}")
        });
    }

    /// A mount has counted the directories, of which `before` were known when it began.
    pub(crate) fn read(&mut self, count: u32, before: u32) {
        (self.known, self.reads) = (self.known.max(count), self.reads + 1);
        self.check((before..=self.asked).contains(&count), || {
            format!("{count} directories are read after {before}")
        });
    }
}
