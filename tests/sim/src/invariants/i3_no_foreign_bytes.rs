//! I3: a read returns what a client wrote to that block, or an error. It never returns invented,
//! foreign or torn bytes.
//!
//! Every block names its chunk, its index and its write, in its seal and in its data, and
//! `chunks::values` compares them. A version of a chunk also has the same content wherever it is
//! read: the previous version's content, changed by its mutation (`Watch::content`).

use dfs_common::{ChunkId, Level};

use crate::watch::{Seen, Watch};
use crate::world::World;

impl Watch {
    pub(crate) fn read(
        &mut self,
        who: u64,
        (chunk, block, value): (u64, u32, u64),
        level: Level,
        (called, returned): (u64, u64),
    ) -> Result<(), String> {
        if value != 0 && !self.written.contains(&(chunk, block, value)) {
            return Err(format!(
                "block {block} of chunk {chunk} was read as {value:#x}, which nobody wrote"
            ));
        }
        self.reads.push(Seen {
            who,
            chunk,
            block,
            value,
            level,
            called,
            returned,
        });
        Ok(())
    }

    /// Whether a file may end after this many blocks, because a client wrote the last of them.
    pub(crate) fn wrote_last_block(&self, chunk: u64, blocks: u32) -> bool {
        self.puts
            .iter()
            .any(|put| put.chunk == chunk && put.block + 1 == blocks && put.value != 0)
    }
}

impl World {
    /// Checks that no node has data again in a chunk whose tombstone was forgotten.
    pub(crate) fn judge_forgotten(&mut self) {
        let back = self.nodes.iter().enumerate().find_map(|(at, node)| {
            let store = node.store()?;
            let is_back = |chunk: &&ChunkId| !store.version(**chunk).is_none() && !store.is_removed(**chunk);
            Some((at, *self.forgotten.iter().find(is_back)?))
        });
        if let Some((at, chunk)) = back {
            self.fail(
                "I3",
                format!("storage-{} has chunk {chunk} of a removed file again", at + 1),
            );
        }
    }
}
