//! Compares a syncing successor's chunks with this member's, one page in each step.
//!
//! A step keeps the node's heartbeats waiting. If its time grew with the chain, a node with
//! millions of chunks would lose its lease in every resync, and the next epoch would begin another.

use std::collections::BTreeMap;
use std::ops::Bound;

use dfs_common::planted::{self, Bug};
use dfs_common::{ChunkId, ChunkVersion};

/// Maximum number of chunks in one inventory message, and of this member's in one step.
pub(super) const INVENTORY_CHUNKS: usize = 4_096;

type ChunkVersions = Vec<(ChunkId, ChunkVersion)>;

#[derive(Clone, Debug, Default)]
pub(super) struct Inventory {
    /// The successor's chunks that are not compared yet.
    theirs: BTreeMap<ChunkId, ChunkVersion>,
    last: Option<ChunkId>,
    is_complete: bool,
    compared: Option<ChunkId>,
}

impl Inventory {
    /// The last chunk that the successor has listed.
    pub(super) const fn last(&self) -> Option<ChunkId> {
        self.last
    }

    /// Up to this id, each chunk is in sync or waits for its copy.
    pub(super) const fn compared(&self) -> Option<ChunkId> {
        self.compared
    }

    /// Takes a page, and whether the successor has no further chunks.
    pub(super) fn add(&mut self, (mut chunks, end): (ChunkVersions, bool)) {
        chunks.retain(|&(chunk, _)| Some(chunk) > self.last);
        // A page that makes no progress ends the listing, even if it claims that there is more.
        // Otherwise this could loop forever.
        self.is_complete = end || chunks.is_empty();
        self.theirs.extend(chunks);
        self.last = self.last.max(self.theirs.keys().next_back().copied());
    }

    /// Compares as far as both lists reach. `ours` is the page after [`Self::compared`], and
    /// `pending` has the chunks with mutations in progress. Returns the chunks to copy or drop, and
    /// whether that was all.
    pub(super) fn compare<P>(
        &mut self,
        mut ours: ChunkVersions,
        pending: &BTreeMap<ChunkId, P>,
    ) -> (Vec<ChunkId>, bool) {
        let ends = [
            ours.get(INVENTORY_CHUNKS - 1).map(|&(chunk, _)| chunk),
            self.theirs.keys().nth(INVENTORY_CHUNKS).copied(),
            self.last.filter(|_| !self.is_complete),
        ];
        let end = ends.into_iter().flatten().min();
        let is_within = |chunk: &ChunkId| end.is_none_or(|end| *chunk <= end);
        ours.retain(|(chunk, _)| is_within(chunk));
        let mut theirs = BTreeMap::new();
        while let Some(first) = self.theirs.first_entry().filter(|first| is_within(first.key())) {
            theirs.extend([first.remove_entry()]);
        }
        let is_ours = |chunk: &ChunkId| ours.binary_search_by_key(chunk, |&(chunk, _)| chunk).is_ok();
        let differing = ours.iter().filter(|(chunk, version)| {
            let is_skipped = planted::is(Bug::ResyncSkipsChunk) && chunk.data.number % 3 == 0;
            !is_skipped && (theirs.get(chunk) != Some(version) || pending.contains_key(chunk))
        });
        let only_theirs = theirs.keys().filter(|chunk| !is_ours(chunk));
        // These are staged here, but not in the store yet.
        let later = pending.range((
            self.compared.map_or(Bound::Unbounded, Bound::Excluded),
            Bound::Unbounded,
        ));
        let staged = later.map(|(chunk, _)| chunk).take_while(|chunk| is_within(chunk));
        let staged = staged.filter(|chunk| !is_ours(chunk) && !theirs.contains_key(chunk));
        let all = differing.map(|(chunk, _)| chunk).chain(only_theirs).chain(staged);
        let all = all.copied().collect();
        self.compared = end.or(self.compared);
        (all, end.is_none())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use dfs_common::{ChunkIndex, DataId, Epoch};

    use super::*;

    fn store(has: impl Fn(u64) -> Option<u64>) -> BTreeMap<ChunkId, ChunkVersion> {
        let chunk = |number| ChunkId::new(DataId::numbered(number), ChunkIndex(0));
        let version = |epoch| ChunkVersion {
            epoch: Epoch(epoch),
            ..ChunkVersion::NONE
        };
        (1..30_000)
            .filter_map(|it| Some((chunk(it), version(has(it)?))))
            .collect()
    }

    fn page(store: &BTreeMap<ChunkId, ChunkVersion>, after: Option<ChunkId>) -> ChunkVersions {
        let later = store.iter().filter(|(chunk, _)| Some(**chunk) > after);
        later
            .take(INVENTORY_CHUNKS)
            .map(|(&chunk, &version)| (chunk, version))
            .collect()
    }

    #[test]
    fn large_chains_are_compared_in_bounded_steps_and_nothing_is_missed() {
        let stores = [
            store(|_| None),
            store(|_| Some(1)),
            store(|it| (it % 3 == 0).then_some(1 + it % 2)),
            store(|it| (it <= INVENTORY_CHUNKS as u64 || it > 25_000).then_some(1)),
        ];
        let pending = store(|it| (it % 1_024 == 0).then_some(0));
        for (ours, theirs) in stores
            .iter()
            .flat_map(|ours| stores.iter().map(move |theirs| (ours, theirs)))
        {
            let (mut inventory, mut found, mut is_done) = (Inventory::default(), Vec::new(), false);
            while !is_done {
                let listed = page(theirs, inventory.last());
                let end = listed.len() < INVENTORY_CHUNKS;
                inventory.add((listed, end));
                let differing;
                (differing, is_done) = inventory.compare(page(ours, inventory.compared()), &pending);
                assert!(differing.len() <= 2 * INVENTORY_CHUNKS + 1 + pending.len());
                found.extend(differing);
            }
            let differing = ours
                .keys()
                .chain(theirs.keys())
                .filter(|it| ours.get(it) != theirs.get(it));
            let expected: BTreeSet<_> = differing.chain(pending.keys()).copied().collect();
            found.sort();
            assert!(found.iter().eq(&expected));
        }
    }
}
