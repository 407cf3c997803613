//! The handle of the log: callers read through it, and send to the writer what must change.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant};

use dfs_common::{Cause, ClusterId};
use parking_lot::Mutex;

use super::record::{ReadResult, aad, decode_record};
use super::replay::Location;
use super::table::{Shared, Slot, size_of};
use super::writer::{Done, Op};
use crate::error::LogError;
use crate::state_machine::Seal;
use crate::types::{Entry, LogId, Vote};

/// The log. Clones share it.
#[derive(Clone)]
pub(crate) struct Log {
    pub(super) shared: Arc<Shared>,
    pub(super) ops: SyncSender<Op>,
    pub(super) thread: Arc<Mutex<Option<std::thread::JoinHandle<()>>>>,
    pub(super) vote: Arc<Mutex<Option<Vote>>>,
    pub(super) cluster: ClusterId,
    pub(super) sealer: Arc<dyn Seal>,
}

impl Log {
    /// `(purged, last)`; `last` equals `purged` if the log holds no entries.
    pub(crate) fn state(&self) -> (Option<LogId>, Option<LogId>) {
        let index = self.shared.table.lock();
        (index.purged, index.slots.back().map(|slot| slot.id).or(index.purged))
    }

    /// The last entry on this server's disk; all entries before it are there too.
    pub(crate) fn last_durable(&self) -> Option<LogId> {
        let table = self.shared.table.lock();
        // Records are written in order and few are in flight, so this search is short.
        let durable = table.slots.iter().rev().find(|slot| slot.location.is_some());
        durable.map(|slot| slot.id).or(table.purged)
    }

    /// For how long the disk has written nothing while entries were waiting.
    pub(crate) fn stalled_for(&self) -> Duration {
        let unsynced_since = self.shared.table.lock().unsynced_since;
        unsynced_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// How long it would take to save a vote, which is synced twice. One slow write says nothing.
    pub(crate) fn time_to_vote(&self) -> Duration {
        let (earlier, last) = self.shared.table.lock().last_writes;
        earlier.min(last) * 2
    }

    /// Waits until `id` and all entries before it are on this server's disk.
    ///
    /// # Errors
    /// The disk failed, or a newer leader had the entry removed.
    pub(crate) async fn durable(&self, id: LogId) -> Result<(), LogError> {
        let mut synced = self.shared.synced.subscribe();
        loop {
            {
                let table = self.shared.table.lock();
                if let Some(reason) = &table.poisoned {
                    return Err(LogError::Poisoned(reason.clone()));
                }
                match table.slot(id.index) {
                    Some(slot) if slot.id == id && slot.location.is_none() => {}
                    Some(slot) if slot.id == id => return Ok(()),
                    None if table.purged >= Some(id) => return Ok(()),
                    _ => {
                        return Err(LogError::NotHere {
                            index: id.index,
                            first: table.first_index(),
                            next: table.next_index,
                        });
                    }
                }
                // Must happen under the lock on the table, so that a sync after this check wakes
                // the caller.
                synced.mark_unchanged();
            }
            if synced.changed().await.is_err() {
                return Err(LogError::Poisoned("the log is closed".into()));
            }
        }
    }

    pub(crate) fn log_id(&self, index: u64) -> Option<LogId> {
        self.shared.table.lock().slot(index).map(|slot| slot.id)
    }

    pub(crate) fn vote(&self) -> Option<Vote> {
        *self.vote.lock()
    }

    pub(crate) fn committed(&self) -> Option<LogId> {
        let index = self.shared.table.lock();
        // The hint may name an entry that was lost with a torn tail.
        index
            .committed
            .min(index.slots.back().map(|slot| slot.id).or(index.purged))
    }

    /// Remembers the hint. It is written with the next batch, or when the log is idle.
    pub(crate) fn set_committed(&self, committed: Option<LogId>) {
        let mut index = self.shared.table.lock();
        index.committed = index.committed.max(committed);
    }

    /// Appends entries. They are readable at once; `done` is called when they are durable.
    pub(crate) fn append(&self, entries: Vec<Entry>, done: Done) -> Result<(), LogError> {
        {
            let mut index = self.shared.table.lock();
            if let Some(reason) = &index.poisoned {
                return Err(LogError::Poisoned(reason.clone()));
            }
            for entry in &entries {
                if entry.log_id.index != index.next_index {
                    return Err(LogError::NotHere {
                        index: entry.log_id.index,
                        first: index.first_index(),
                        next: index.next_index,
                    });
                }
                // Not an assertion, because a follower gets its entries from the network.
                let (term, before) = (
                    entry.log_id.leader_id.term,
                    index.slots.back().map_or(0, |slot| slot.id.leader_id.term),
                );
                if term < before {
                    let index = entry.log_id.index;
                    return Err(LogError::TermFalls { index, term, before });
                }
                index.next_index += 1;
                index.slots.push_back(Slot {
                    id: entry.log_id,
                    location: None,
                    cached: Some(entry.clone()),
                    size_bytes: size_of(entry),
                });
            }
            index.unsynced_since.get_or_insert_with(Instant::now);
        }
        self.send(Op::Append { entries, done })
    }

    /// Removes the entries from `since` on. Returns when that is durable.
    pub(crate) fn truncate(&self, since: LogId) -> Result<(), LogError> {
        {
            let mut index = self.shared.table.lock();
            while let Some(slot) = index.slots.pop_back_if(|slot| slot.id.index >= since.index) {
                index.forget(&slot);
            }
            index.next_index = index.next_index.min(since.index);
            index.cached_from = index.cached_from.min(index.next_index);
            index.note_progress();
        }
        self.wait(|done| Op::Truncate { since, done })
    }

    /// Removes the entries up to `upto`, which a verified snapshot holds. Returns when that is
    /// durable.
    pub(crate) fn purge(&self, upto: LogId) -> Result<(), LogError> {
        self.wait(|done| Op::Purge { upto, done })
    }

    pub(crate) fn save_vote(&self, vote: Vote) -> Result<(), LogError> {
        // A server that went back to an earlier term could vote twice in it.
        let before = self.vote().map_or(0, |before| before.leader_id.term);
        assert!(vote.leader_id.term >= before, "{vote} follows a vote in term {before}");
        self.wait(|done| Op::Vote { vote, done })?;
        *self.vote.lock() = Some(vote);
        Ok(())
    }

    fn send(&self, op: Op) -> Result<(), LogError> {
        self.ops
            .send(op)
            .map_err(|_| LogError::Poisoned("the log is closed".into()))
    }

    pub(super) fn wait(&self, op: impl FnOnce(Done) -> Op) -> Result<(), LogError> {
        let (sender, receiver) = sync_channel(1);
        self.send(op(Box::new(move |result| {
            let _ = sender.send(result);
        })))?;
        receiver
            .recv()
            .unwrap_or_else(|_| Err(LogError::Poisoned("the log is closed".into())))
    }

    /// The entries `[from, to)`, if all of them are in memory.
    pub(crate) fn read_cached(&self, from: u64, to: u64) -> Option<Vec<Entry>> {
        let index = self.shared.table.lock();
        (from..to).map(|at| index.slot(at)?.cached.clone()).collect()
    }

    /// Those of the entries `[from, to)` that the log holds. Blocks on the disk.
    pub(crate) fn read(&self, from: u64, to: u64) -> Result<Vec<Entry>, LogError> {
        let from = from.max(self.shared.table.lock().first_index());
        let mut out = Vec::new();
        for at in from..to {
            let (id, place) = {
                let index = self.shared.table.lock();
                let Some(slot) = index.slot(at) else { break };
                if let Some(entry) = &slot.cached {
                    out.push(entry.clone());
                    continue;
                }
                let Some((location, segment)) = slot
                    .location
                    .and_then(|location| Some((location, index.segments.get(&location.sequence)?)))
                else {
                    break;
                };
                (slot.id, (location, segment.file.clone(), segment.path.clone()))
            };
            let (location, file, path) = place;
            out.push(self.read_record(id, location, &file, &path)?);
        }
        Ok(out)
    }

    fn read_record(&self, id: LogId, location: Location, file: &File, path: &Path) -> Result<Entry, LogError> {
        let rot = |detail: Cause| LogError::rot(path, location.offset, detail);
        let mut bytes = vec![0; location.record_bytes];
        file.read_exact_at(&mut bytes, location.offset)
            .map_err(LogError::io("reading", path))?;
        let (header, body) = match decode_record(&bytes) {
            ReadResult::Record(header, body) => (header, body),
            ReadResult::Nothing => return Err(rot("zeros instead of a record".into())),
            ReadResult::Bad(what) => return Err(rot(what.into())),
        };
        if header.log_id() != id {
            return Err(rot(format!("entry {} instead of {id}", header.log_id()).into()));
        }
        let plain = self
            .sealer
            .open(&aad(self.cluster, &id), body)
            .map_err(|source| LogError::seal(path, location.offset, source))?;
        let payload = dfs_common::codec::decode(&plain).map_err(|error| rot(error.into()))?;
        Ok(Entry { log_id: id, payload })
    }

    /// How many of the entries `[from, to)` fit into one message of `max_bytes`; at least one.
    pub(crate) fn count_within(&self, from: u64, to: u64, max_bytes: usize) -> u64 {
        let index = self.shared.table.lock();
        let mut total = 0;
        let mut count = 0;
        for at in from..to {
            total += index.slot(at).map_or(0, |slot| slot.size_bytes);
            if total > max_bytes && count > 0 {
                break;
            }
            count += 1;
        }
        count
    }

    /// Where `max_bytes` of the entries from index `from` on end, if that is before `upto` and the
    /// log has `upto`. Those entries are then in every log that has `upto`.
    pub(crate) fn cut_short(&self, from: u64, upto: LogId, max_bytes: usize) -> Option<LogId> {
        let table = self.shared.table.lock();
        table.slot(upto.index).filter(|slot| slot.id == upto)?;
        let mut total = 0;
        let mut slots = (from.max(table.first_index())..upto.index).filter_map(|at| table.slot(at));
        let full = slots.find(|slot| {
            total += slot.size_bytes;
            total >= max_bytes
        });
        full.map(|slot| slot.id)
    }

    /// Approximate size of the entries from index `from` on.
    pub(crate) fn bytes_since(&self, from: u64) -> u64 {
        let index = self.shared.table.lock();
        let since = index.slots.iter().filter(|slot| slot.id.index >= from);
        since.map(|slot| slot.size_bytes as u64).sum()
    }

    /// Writes what is waiting and ends the writer.
    pub(crate) fn close(&self) {
        let _ = self.ops.send(Op::Stop);
        if let Some(thread) = self.thread.lock().take() {
            let _ = thread.join();
        }
    }
}
