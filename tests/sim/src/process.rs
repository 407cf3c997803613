//! Starts and stops the processes of storage nodes on their disks.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use dfs_common::{ChunkId, StorageId, StoreId};
use dfs_disk::sim::Image;
use dfs_disk::{Disk as _, SimDisk};
use dfs_storage::condemned::chains_that_need;
use dfs_storage::driver::Driver;
use dfs_storage::store::{ChunkStore, StoreError, StoreOptions};

use crate::event::{Event, ProcessEvent, Undo};
use crate::group::CLUSTER;
use crate::node::incarnation_of;
use crate::schedule::Kind;
use crate::world::World;

/// Small, so that logs roll over, checkpoint and compact within seconds.
const SEGMENT_SIZE_BYTES: u32 = 64 << 10;
const CAPACITY_BYTES: u64 = 4 << 20;
const CHECKPOINT_BYTES: u64 = 192 << 10;

/// Pause before a node that ran out of a resource at its start tries again.
const OPEN_AGAIN_MS: u64 = 100;

/// A process that restarts itself is up again after about twice this time.
const STARTS_ANEW_MS: u64 = 50;

/// How often a node with a condemned store asks whether others have its data.
const ASK_MS: u64 = 200;

/// An administrator trusts a condemned store that had to wait this many times.
const TRUSTED_AFTER: u32 = 15;

/// Complete copies that others must have. One is enough, as in the service, because the first
/// condemned store is set aside and not emptied.
const COPIES_TO_SET_ASIDE: usize = 1;

fn open_store(disk: &SimDisk, id: StorageId, incarnation: u64) -> Result<(ChunkStore, BTreeSet<ChunkId>), StoreError> {
    let options = StoreOptions {
        // Unique, because nothing else creates stores in this process.
        new_store: StoreId(u128::from(incarnation).to_le_bytes()),
        segment_size_bytes: SEGMENT_SIZE_BYTES,
        checkpoint_interval_bytes: CHECKPOINT_BYTES,
        // This is real time, not simulated time.
        patience: std::time::Duration::ZERO,
        ..StoreOptions::new(CLUSTER, id, CAPACITY_BYTES)
    };
    let (store, report) = ChunkStore::open(Arc::new(disk.clone()), options)?;
    Ok((store, report.rot.iter().filter_map(|rot| rot.chunk).collect()))
}

impl World {
    /// Starts a process of the node on its disk.
    pub(crate) fn start(&mut self, at: usize) {
        let now = self.now;
        if self.schedule.character.tiering {
            self.lose_spoiled_last_server(at);
        }
        let node = &mut self.nodes[at];
        node.incarnation += 1;
        let (store, rotten) = match open_store(&node.disk, node.id, node.incarnation) {
            Ok(opened) => opened,
            Err(StoreError::NotNow { .. }) => {
                let incarnation = node.incarnation;
                return self.after(OPEN_AGAIN_MS, Event::Restart { node: at, incarnation });
            }
            Err(_) => {
                let Some(opened) = self.open_condemned(at) else {
                    let incarnation = self.nodes[at].incarnation;
                    return self.after(ASK_MS, Event::Restart { node: at, incarnation });
                };
                opened
            }
        };
        let node = &mut self.nodes[at];
        let process = incarnation_of(at, node.incarnation);
        node.driver = Some(Rc::new(Driver::new(node.id, process, store, node.clock_ms(now))));
        node.rotten = rotten;
        node.has_failed = false;
        node.fetching = false;
        node.paused_until_ms = now;
        let incarnation = node.incarnation;
        self.note(at, "start", incarnation, 0);
        self.after_in_process(at, 1, ProcessEvent::Beat);
        if self.schedule.character.tiering {
            self.after_in_process(at, 1, ProcessEvent::KeepShards);
        }
    }

    /// Opens a condemned store. It is emptied if others have its data. Otherwise it waits, and
    /// after a while an administrator trusts it and it is opened as it is.
    fn open_condemned(&mut self, at: usize) -> Option<(ChunkStore, BTreeSet<ChunkId>)> {
        let table = self.group.decided();
        let node = &mut self.nodes[at];
        let may_be_emptied = chains_that_need(&table, node.id, COPIES_TO_SET_ASIDE).is_empty();
        if may_be_emptied {
            node.disk = SimDisk::new();
        } else {
            node.waits += 1;
            let marked = ChunkStore::poisoned(&node.disk).is_ok_and(|reason| reason.is_some());
            if node.waits < TRUSTED_AFTER || !marked {
                return None;
            }
            // Reads must come from the medium, not from the page cache.
            node.disk = node.disk.image(Image::Power);
            let _ = node.disk.remove(ChunkStore::FAULT_MARK);
        }
        (node.waits, node.sync_fails) = (0, false);
        let incarnation = node.incarnation - 1;
        let chains = table.chains.keys();
        node.lossy.extend(chains.map(|&chain| (chain, incarnation)));
        match open_store(&node.disk, node.id, node.incarnation) {
            Ok(opened) => Some(opened),
            Err(error) => {
                self.fail(
                    "start",
                    format!("the store of storage-{} cannot be opened: {error}", at + 1),
                );
                None
            }
        }
    }

    /// The node's driver has noticed its first fault.
    pub(crate) fn failed(&mut self, at: usize, reason: &str) {
        self.nodes[at].has_failed = true;
        self.note(at, "fault", 0, 0);
        if self.trace.in_words() {
            self.trace.say(format!("             storage-{}: {reason}", at + 1));
        }
        let store = self.nodes[at].store();
        let stopped = store.is_some_and(|store| store.fault().is_some() && store.condemned().is_none());
        if stopped {
            // The node ran out of a resource and restarts itself, as in the service.
            let undo = Undo::Replace {
                node: at,
                incarnation: self.nodes[at].incarnation,
                down_ms: STARTS_ANEW_MS,
            };
            return self.after(STARTS_ANEW_MS, Event::Undo(undo));
        }
        let mut others = (0..self.nodes.len()).filter(|&other| other != at);
        if self.nodes[at].sync_fails && others.any(|other| self.is_condemned(other)) {
            self.fired(Kind::CondemnedInARow);
        }
        // This also catches the core's own check that serving members share one history.
        if self.schedule.character.victim != Some(at) && !self.nodes[at].sync_fails {
            self.fail("I5", format!("storage-{} gave up: {reason}", at + 1));
        }
    }

    /// Whether the node's store has failed, in this process or in an earlier one.
    pub(crate) fn is_condemned(&self, at: usize) -> bool {
        let node = &self.nodes[at];
        node.has_failed || node.waits > 0
    }

    /// Ends the node's process, which loses everything in memory.
    pub(crate) fn stop(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        node.driver = None;
        let incarnation = node.incarnation;
        self.tasks.retain(|_, task| task.place != at);
        self.note(at, "stop", incarnation, 0);
    }
}
