//! I4: once everything is repaired, all replicas of a chain are identical: versions, blocks, and
//! what each chunk remembers.
//!
//! One node's disk may have been damaged on purpose. That node may hold blocks that it knows to be
//! damaged: it reports them and never serves them. (A scrub would repair them, but scrubs are not
//! simulated.)

use std::collections::BTreeSet;

use dfs_common::wire::storage::ChunkMemory;
use dfs_storage::store::DigestOf;

use crate::world::World;

impl World {
    pub(crate) fn judge_replicas(&mut self) {
        let table = self.group.decided();
        let mut wrong = Vec::new();
        for chain in table.chains.values() {
            let mut first: Option<(u32, Vec<_>)> = None;
            for member in chain.serving() {
                let at = member.0 as usize - 1;
                let Some(store) = self.nodes[at].store() else { continue };
                let spoiled = self.schedule.character.victim == Some(at);
                let mut all = Vec::new();
                // The tombstone of a removed file means the same as no chunk at all, and members
                // forget tombstones at different times.
                let gone: BTreeSet<_> = store.gone(chain.id, usize::MAX).into_iter().collect();
                let kept = store.list(chain.id, None, usize::MAX).into_iter();
                for (chunk, _) in kept.filter(|entry| !gone.contains(entry)) {
                    match store.summarize(chunk, DigestOf::Data) {
                        Ok(summary) if summary.rotten.is_some() => {
                            if !spoiled {
                                wrong.push(format!("{chunk} is damaged on storage-{member}, whose disk is sound"));
                            }
                            all.push((chunk, None, remembered(store, chunk)));
                        }
                        Ok(summary) => all.push((
                            chunk,
                            Some((summary.version, summary.blocks, summary.digest)),
                            // Members drop the pins of removed snapshots at different times. I14
                            // checks the others.
                            ChunkMemory {
                                pins: Vec::new(),
                                ..store.memory(chunk)
                            },
                        )),
                        Err(_) if spoiled => all.push((chunk, None, ChunkMemory::default())),
                        Err(error) => wrong.push(format!("{chunk} on storage-{member}: {error}")),
                    }
                }
                match &first {
                    None => first = Some((member.0, all)),
                    Some((other, before)) => {
                        let same = before.len() == all.len()
                            && before.iter().zip(&all).all(|(a, b)| {
                                a.0 == b.0 && (a.1.is_none() || b.1.is_none() || (a.1 == b.1 && a.2 == b.2))
                            });
                        if !same {
                            wrong.push(format!(
                                "chain {}: storage-{other} and storage-{member} differ:\n  {before:?}\n  {all:?}",
                                chain.id
                            ));
                        }
                    }
                }
            }
        }
        for detail in wrong {
            self.fail("I4", detail);
        }
    }
}

/// The part of a chunk's memory that all replicas must have. (They forget older requests at
/// different times, because a replica that was copied starts anew.)
fn remembered(store: &dfs_storage::store::ChunkStore, chunk: dfs_common::ChunkId) -> ChunkMemory {
    let mut memory = store.memory(chunk);
    let beyond = memory.requests.len().saturating_sub(crate::client::REMEMBERED as usize);
    memory.requests.drain(..beyond);
    memory
}
