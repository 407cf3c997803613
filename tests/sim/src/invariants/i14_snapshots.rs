//! I14: on every replica, a snapshot shows a chunk as it was before the first mutation that its
//! head accepted after that snapshot. Nothing of it is dropped while the snapshot exists.

use dfs_common::{BlockIndex, ChunkId, ChunkVersion, Generation};
use dfs_storage::store::Selection;

use crate::chunks::{chain_of, chunk_id, values};
use crate::schedule::{BLOCKS, CHUNKS, DOOMED};
use crate::world::World;

impl World {
    pub(crate) fn watch_generation(
        &mut self,
        chunk: ChunkId,
        (before, version): (ChunkVersion, ChunkVersion),
        generation: Generation,
    ) {
        let earlier = if before.is_none() {
            Some((Vec::new(), vec![0; BLOCKS as usize]))
        } else {
            let frozen = self.snapshots.frozen.get(&(chunk, before)).cloned();
            frozen.zip(self.watch.contents.get(&(chunk, before)).cloned())
        };
        if let Some((mut frozen, content)) = earlier {
            if generation.after > frozen.last().map(|(after, _)| *after).unwrap_or_default() {
                frozen.push((generation.after, content));
            }
            self.snapshots.frozen.entry((chunk, version)).or_insert(frozen);
        }
    }

    pub(crate) fn watch_forgetting(&mut self, tombstone: (ChunkId, ChunkVersion)) {
        let has_data = |id| {
            self.snapshots
                .shown(tombstone, id)
                .is_some_and(|values| values.iter().any(|&value| value != 0))
        };
        if let Some(id) = self.snapshots.present.iter().copied().find(|&id| has_data(id)) {
            self.fail("I14", format!("{} is forgotten, and snapshot {id} has it", tombstone.0));
        }
    }

    pub(crate) fn judge_snapshots(&mut self) {
        let (table, mut wrong) = (self.group.decided(), Vec::new());
        for number in 0..CHUNKS + DOOMED {
            let chunk = chunk_id(number);
            let members = table
                .chain(chain_of(number))
                .into_iter()
                .flat_map(|chain| chain.serving());
            for (member, &id) in members.flat_map(|member| self.snapshots.present.iter().map(move |id| (member, id))) {
                let at = member.0 as usize - 1;
                let Some(store) = self.nodes[at].store() else { continue };
                let version = (chunk, store.version(chunk));
                let present = self
                    .watch
                    .contents
                    .get(&version)
                    .filter(|_| self.snapshots.frozen.contains_key(&version));
                let Some(wanted) = self.snapshots.shown(version, id).or(present) else {
                    continue;
                };
                let found = match store.read_selected(chunk, Selection::AsOf(id), BlockIndex(0), BLOCKS) {
                    Err(_) if self.schedule.character.victim == Some(at) => continue,
                    read => read
                        .map_err(|error| error.to_string())
                        .and_then(|read| values(number, &read)),
                };
                let found = found.map(|blocks| blocks.into_iter().map(|(value, _)| value).collect::<Vec<_>>());
                if found.as_ref() != Ok(wanted) {
                    wrong.push(format!(
                        "snapshot {id} has {found:x?} in {chunk} on storage-{member}, not {wanted:x?}"
                    ));
                }
            }
        }
        for detail in wrong {
            self.fail("I14", detail);
        }
    }
}
