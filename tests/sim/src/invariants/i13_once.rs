//! I13: a request takes effect once, however often it is retried. For chunks: a request that is
//! sent again is answered with its first version (`clients`), and no chunk remembers a request
//! twice. For names: every change is answered as if it ran once (`names`).

use dfs_common::ChunkId;

use crate::world::World;

impl World {
    /// Fails if a chunk remembers the same request under two versions.
    pub(crate) fn judge_once(&mut self) {
        let mut wrong = Vec::new();
        for node in &self.nodes {
            let Some(store) = node.store() else { continue };
            for chunk in 0..crate::schedule::CHUNKS {
                let id: ChunkId = crate::chunks::chunk_id(chunk);
                let all = store.memory(id).requests;
                let names: std::collections::BTreeSet<_> = all.iter().map(|entry| entry.id).collect();
                if names.len() != all.len() {
                    wrong.push(format!(
                        "a request took effect twice in chunk {chunk} on storage-{}: {all:?}",
                        node.id
                    ));
                }
            }
        }
        for detail in wrong {
            self.fail("I13", detail);
        }
    }
}
