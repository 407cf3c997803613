//! I15: each file can be decoded, wherever its moves have left it.
//!
//! - A read returns the last acknowledged write or a later one, and never says that data is lost.
//! - A member that says that it is rebuilt has its shard of every cold file.
//! - After all faults and a scrub, the stores have exactly the shards of the cold files, and any
//!   four of them give the file.

use bytes::Bytes;
use dfs_common::erasure::{DATA_SHARDS, ErasureSet, SHARDS};
use dfs_common::wire::namespace::FileAttributes;
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkIndex, Epoch, Error, ErrorCode, Layout, Result, StorageId};
use dfs_storage::driver::shard_id;

use crate::files::{File, blocks_of, open, sealed};
use crate::messages::at_of;
use crate::schedule::FILES;
use crate::world::World;

/// The shards of a file.
struct Cold {
    set: ErasureSet,
    chunk: ChunkId,
}

impl World {
    pub(crate) fn watch_file_read(&mut self, file: usize, before: File, outcome: Result<u64>) {
        let now = self.files.all[file];
        let (oldest, newest) = (before.acknowledged, now.begun);
        // A read beside a truncation may also find the file empty, and its shards purged.
        let may_be_empty = now.truncations != before.truncations || now.truncations % 2 == 1;
        if may_be_empty && outcome.is_err() {
            return;
        }
        if !outcome.as_ref().is_ok_and(|value| (oldest..=newest).contains(value)) {
            self.fail(
                "I15",
                format!("a read of file {file} gives {outcome:?}, and not {oldest} to {newest}"),
            );
        }
    }

    pub(crate) fn watch_rebuilt(&mut self, chain: ChainId, epoch: Epoch, node: StorageId) {
        // A damaged disk may drop a shard at any time.
        let is_spoiled = self.schedule.character.victim == Some(at_of(node));
        if is_spoiled || self.group.decided().chain(chain).is_none_or(|info| info.epoch != epoch) {
            return;
        }
        for file in 0..FILES {
            if let Some(cold) = self.cold(file).filter(|cold| cold.set.chains().contains(&chain))
                && self.stored(node, shard_id(chain, cold.chunk)).is_none()
                && !self.is_unreadable_for_now(node, shard_id(chain, cold.chunk))
            {
                self.fail(
                    "I15",
                    format!("storage-{node} is to serve chain {chain} without file {file}"),
                );
            }
        }
    }

    fn decided_file(&self, file: usize) -> Option<FileAttributes> {
        self.group.attributes(self.files.all[file].inode?)?.file
    }

    fn first_chain(&self, layout: Layout) -> Option<ChainId> {
        layout.chain_of(self.group.decided().tables.get(&layout.table)?, ChunkIndex(0))
    }

    fn cold(&self, file: usize) -> Option<Cold> {
        let layer = self.decided_file(file)?.layers.0.pop()?;
        let (set, _) = self.first_chain(layer.layout)?.shard()?;
        Some(Cold {
            set,
            chunk: ChunkId::new(layer.base.data, ChunkIndex(0)),
        })
    }

    fn stored(&self, node: StorageId, chunk: ChunkId) -> Option<Bytes> {
        let store = self.nodes[at_of(node)].store()?;
        let read = store.read(chunk, BlockIndex(0), dfs_shard::SHARD_BLOCKS_MAX).ok()?;
        dfs_shard::payload_of(0, &read.runs, read.payload)
    }

    /// The node has the chunk, and is out of memory. An absent chunk needs no read of the disk.
    fn is_unreadable_for_now(&self, node: StorageId, chunk: ChunkId) -> bool {
        let read = self.nodes[at_of(node)]
            .store()
            .map(|store| store.read(chunk, BlockIndex(0), 1));
        read.and_then(Result::err)
            .is_some_and(|error| Error::from(error).code == ErrorCode::Overloaded)
    }

    pub(crate) fn judge_files(&mut self) {
        for file in 0..FILES {
            if let Err(detail) = self.judge_file(file) {
                self.fail("I15", format!("file {file}: {detail}"));
            }
        }
        let needed: Vec<_> = (0..FILES).filter_map(|file| Some(self.cold(file)?.chunk)).collect();
        for info in self.group.decided().shard_chains() {
            let driver = self.nodes[at_of(info.head().unwrap())].driver.clone().unwrap();
            let listed = driver.list_shards(info.id, None).chunks;
            if let Some(stray) = listed.iter().find(|it| !needed.contains(it)) {
                self.fail(
                    "I15",
                    format!("chain {} keeps a shard of {stray}, which no file needs", info.id),
                );
            }
        }
    }

    fn judge_file(&self, file: usize) -> Result<(), String> {
        let (known, table) = (self.files.all[file], self.group.decided());
        let Some(found) = self.decided_file(file) else {
            return if known.is_removed || known.begun == 0 {
                Ok(())
            } else {
                Err("it is gone".into())
            };
        };
        let (chain, blocks) = (self.first_chain(found.layout).unwrap(), blocks_of(file));
        let own = |node| self.stored(node, ChunkId::new(found.data, ChunkIndex(0)));
        let own = table.chain(chain).unwrap().serving().find_map(own);
        // The write of a crashed writer may have stayed.
        let allowed = known.acknowledged..=known.begun;
        if let Some(own) = &own
            && !open(file, 0..blocks, own).is_ok_and(|value| allowed.contains(&value))
        {
            return Err(format!("its replicas do not have write {allowed:?}"));
        }
        let Some(cold) = self.cold(file) else {
            return own.map(drop).ok_or("it has neither replicas nor shards".into());
        };
        let shard = |chain| self.stored(table.chain(chain)?.head()?, shard_id(chain, cold.chunk));
        let shards = cold.set.chains().map(shard);
        if let Some(at) = shards.iter().position(Option::is_none) {
            return Err(format!("shard {at} of {} is missing", cold.chunk));
        }
        let value = u64::from_le_bytes(*shards[0].as_ref().unwrap().first_chunk().unwrap());
        // Below its own blocks, the shards have what it was before its last writes.
        if own.is_none() && !allowed.contains(&value) {
            return Err(format!("its shards have write {value}, and not {allowed:?}"));
        }
        let width = blocks.div_ceil(DATA_SHARDS as u32);
        let data = std::array::from_fn(|at| sealed(file, at as u32 * width..(at as u32 + 1) * width, value));
        for (first, second) in (0..SHARDS).flat_map(|first| (0..first).map(move |second| (first, second))) {
            let mut four = shards.clone();
            (four[first], four[second]) = (None, None);
            if dfs_shard::decode(&four).ok().as_ref() != Some(&data) {
                return Err(format!("without shards {second} and {first}, it is not write {value}"));
            }
        }
        Ok(())
    }
}
