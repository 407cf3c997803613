//! Lets a start trust the checkpoint's list of segments. To read the header of each would take a
//! full hard disk most of an hour.
//!
//! Invariant: before the header of a slot that the checkpoint lists is written, the file `changed`
//! names that slot, or is removed. So a start reads only the headers of the slots that the file
//! names or that the checkpoint does not list. Without the file it reads them all.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::io;

use dfs_common::{DiskCall, Meaning};
use dfs_disk::{Disk, meaning};

use super::checkpoint::Checkpoint;
use super::format::{Reader, Sequence, Writer};

pub(super) const CHANGED_FILE: &str = "changed";

/// The magic, and version 7.
const START: [u8; 12] = *b"DFSSLOTS\x07\0\0\0";

/// Slots whose headers a start need not read, each with its sequence if it is in use.
pub(super) type TrustedSlots = HashMap<u32, Option<Sequence>>;

#[derive(Debug)]
pub(super) struct ChangedSlots {
    /// The number of the newest checkpoint that was begun.
    newest: u64,
    /// The file is complete for checkpoints with this number or a higher one.
    since: u64,
    /// Slots that a checkpoint lists, and that must be added to the file before they change.
    listed: HashSet<u32>,
    /// The file's slots that were added before the newest checkpoint was begun, and afterwards.
    before: BTreeSet<u32>,
    after: BTreeSet<u32>,
}

fn decode(bytes: &[u8]) -> Option<(u64, Vec<u32>)> {
    let (body, sum) = bytes.split_last_chunk()?;
    let mut reader = Reader(body);
    let is_whole = crc32c::crc32c(body) == u32::from_le_bytes(*sum) && reader.array()? == START;
    is_whole.then(|| Some((reader.u64()?, reader.slots()?)))?
}

impl ChangedSlots {
    pub(super) fn load(disk: &dyn Disk, checkpoint: Option<&Checkpoint>) -> io::Result<(Self, TrustedSlots)> {
        let newest = checkpoint.map_or(0, |it| it.number);
        let mut this = Self {
            newest,
            since: newest + 1,
            listed: HashSet::new(),
            before: BTreeSet::new(),
            after: BTreeSet::new(),
        };
        let mut trusted = TrustedSlots::new();
        let Some((checkpoint, free)) = checkpoint.and_then(|it| Some((it, it.free.as_ref()?))) else {
            return Ok((this, trusted));
        };
        // A killed process may have renamed either file without a sync.
        disk.sync_directory()?;
        let found = match disk.read_file(CHANGED_FILE) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            read => decode(&read?).filter(|&(since, _)| since <= newest),
        };
        let Some((since, changed)) = found else {
            tracing::warn!("the list of changed segments is unusable: the header of every segment is read");
            return Ok((this, trusted));
        };
        (this.since, this.after) = (since, changed.into_iter().collect());
        trusted.extend(free.iter().map(|&slot| (slot, None)));
        trusted.extend(
            checkpoint
                .segments
                .iter()
                .map(|(&sequence, it)| (it.slot, Some(sequence))),
        );
        trusted.retain(|slot, _| !this.after.contains(slot));
        this.listed = trusted.keys().copied().collect();
        Ok((this, trusted))
    }

    /// Slots that have changed since the newest checkpoint was begun.
    pub(super) fn count(&self) -> usize {
        self.after.len()
    }

    /// Must succeed before the header of `slot` is written. If the file is written for it, those
    /// that will be needed `next` are added too.
    pub(super) fn admit(&mut self, disk: &dyn Disk, slot: u32, next: impl Iterator<Item = u32>) -> io::Result<()> {
        if !self.listed.contains(&slot) {
            return Ok(());
        }
        self.after.insert(slot);
        self.after.extend(next.filter(|slot| self.listed.contains(slot)));
        self.write(disk)?;
        for slot in &self.after {
            self.listed.remove(slot);
        }
        Ok(())
    }

    /// Begins a checkpoint that lists these slots, none of which may be changing. Returns its
    /// number. If it lists any, [`Self::write`] must succeed before it replaces the old one.
    pub(super) fn begin_checkpoint(&mut self, slots: impl Iterator<Item = u32>) -> u64 {
        self.listed.extend(slots);
        self.before.append(&mut self.after);
        self.newest += 1;
        self.newest
    }

    /// The checkpoint is durable, so the file need not be complete for the old one.
    pub(super) fn end_checkpoint(&mut self, disk: &dyn Disk) -> io::Result<()> {
        self.since = self.since.max(self.newest);
        if std::mem::take(&mut self.before).is_empty() {
            return Ok(());
        }
        self.write(disk)
    }

    pub(super) fn write(&mut self, disk: &dyn Disk) -> io::Result<()> {
        let mut out = Writer(START.into());
        out.u64(self.since);
        out.slots(self.before.union(&self.after).copied());
        out.u32(crc32c::crc32c(&out.0));
        match disk.replace(CHANGED_FILE, &[&out.0]) {
            // A store on a full disk must still be able to free segments.
            Err(error) if meaning(DiskCall::Name, &error) != Meaning::Broken => {
                tracing::warn!(%error, "until the next checkpoint, a start reads the header of every segment");
                self.remove(disk)
            }
            written => written,
        }
    }

    fn remove(&mut self, disk: &dyn Disk) -> io::Result<()> {
        match disk.remove(CHANGED_FILE) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => disk.sync_directory()?,
        }
        self.since = self.newest + 1;
        self.listed.clear();
        Ok(())
    }
}
