//! The work of a node's store: how long it takes, and the checks of what it did.

use dfs_common::{ChainId, ChunkId};
use dfs_replica::{Input, StoreWork, Ticket};
use dfs_storage::driver::QueueFull;

use crate::event::ProcessEvent;
use crate::schedule::Kind;
use crate::world::World;

/// Of a hundred syncs, the number that find the queue of the sync thread full.
const QUEUE_FULL_PERCENT: u64 = 2;

impl World {
    /// Work that takes no time is done at once, as it usually is in a real node. Otherwise the
    /// thread that does it is slow, and other events overtake it.
    pub(crate) fn start_store_work(
        &mut self,
        at: usize,
        chain: ChainId,
        work: StoreWork,
        after_ms: u64,
    ) -> Option<Input> {
        let takes_ms = match work {
            StoreWork::Apply { .. } if !self.calm => self.random.below(self.schedule.character.apply_ms + 1),
            _ => 0,
        };
        match after_ms + takes_ms + self.disk_delay_ms(at) {
            0 => self.execute(at, chain, work),
            delay => {
                let work = Box::new(work);
                self.after_in_process(at, delay, ProcessEvent::Execute { chain, work });
                None
            }
        }
    }

    pub(crate) fn start_sync(&mut self, at: usize, chain: ChainId, ticket: Ticket) -> Result<(), QueueFull> {
        if self.random.chance(QUEUE_FULL_PERCENT) {
            return Err(QueueFull);
        }
        let delay = 1 + self.random.below(5) + self.disk_delay_ms(at);
        let work = Box::new(StoreWork::Sync { ticket });
        self.after_in_process(at, delay, ProcessEvent::Execute { chain, work });
        Ok(())
    }

    fn disk_delay_ms(&mut self, at: usize) -> u64 {
        let (slow_ms, until_ms) = self.nodes[at].slow;
        self.random.below(2) + if until_ms > self.now { slow_ms } else { 0 }
    }

    /// Has the driver carry out work of the store, and checks the result.
    pub(crate) fn execute(&mut self, at: usize, chain: ChainId, work: StoreWork) -> Option<Input> {
        let store = self.nodes[at].store()?.clone();
        let execute = |world: &mut Self, work| world.in_driver(at, |driver, seams| driver.execute(seams, chain, work));
        let input = match work {
            StoreWork::Apply {
                chunk,
                version,
                origin,
                ref mutation,
                ref payload,
                ..
            } => {
                self.watch_apply(at, chunk, version, origin.id, mutation, payload);
                let before = store.version(chunk);
                let (mutation, payload) = (mutation.clone(), payload.clone());
                let input = execute(self, work)?;
                if matches!(input, Input::Applied { result: Ok(()), .. }) {
                    let value = payload.get(..8).and_then(|bytes| bytes.try_into().ok());
                    let value = value.map_or(0, u64::from_le_bytes);
                    let content = self.watch.content_after(chunk, before, &mutation, value);
                    if let Some(Err(detail)) = content.map(|content| self.watch.content_is(chunk, version, content)) {
                        self.fail("I5", format!("storage-{}: {detail}", at + 1));
                    }
                    self.watch_cut(at, chunk, (before, version), origin);
                    self.watch_generation(chunk, (before, version), origin.generation);
                }
                self.note(at, "apply", chunk.data.number, version.epoch.0 << 32 | version.counter);
                input
            }
            StoreWork::Sync { .. } => {
                let input = execute(self, work)?;
                let synced = matches!(input, Input::Synced { result: Ok(()), .. });
                self.note(at, "sync", u64::from(synced), 0);
                input
            }
            StoreWork::Install { chunk, version, .. } => {
                self.note(at, "install", chunk.data.number, version.counter);
                execute(self, work)?
            }
            StoreWork::Drop { ref chunks, .. } => {
                self.note(at, "drop", chunks.len() as u64, 0);
                execute(self, work)?
            }
            StoreWork::Forget { ref chunks, .. } => {
                self.note(at, "forget", chunks.len() as u64, 0);
                if !chunks.is_empty() {
                    self.fired(Kind::Forgotten);
                    chunks.iter().for_each(|&tombstone| self.watch_forgetting(tombstone));
                    // A survey beside a purge may store a shard again. A later one drops it.
                    chunks
                        .iter()
                        .filter(|_| chain.is_shard())
                        .for_each(|it| self.watch.forget(it.0));
                    self.forgotten.extend(chunks.iter().map(|&(chunk, _)| chunk));
                }
                execute(self, work)?
            }
        };
        Some(input)
    }

    /// The chunk's highest version counter on any node.
    pub(crate) fn newest(&self, chunk: ChunkId) -> u64 {
        self.nodes
            .iter()
            .filter_map(|node| node.store())
            .map(|store| store.version(chunk).counter)
            .max()
            .unwrap_or(0)
    }
}
