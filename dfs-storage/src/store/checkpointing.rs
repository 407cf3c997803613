//! When and how the log writes its [`checkpoint`].

use std::io;

use dfs_common::{DiskCall, Meaning};
use dfs_disk::meaning;

use super::checkpoint::{self, CHECKPOINT_FILE, Checkpoint, SegmentEntry, framed, plain};
use super::error::StoreError;
use super::format::{Lsn, Sequence};
use super::log::{Log, State};
use super::shards::Manifest;
use super::types::StoreFormat;

/// Between two checkpoints the log grows by at least this many times the size of one. So they add a
/// twelfth to what is written, and a start after a crash reads at most 13 times their size.
const LOG_PER_CHECKPOINT: u64 = 12;

/// The point of the log at which a checkpoint begins.
#[derive(Clone, Copy)]
struct Beginning {
    published: Lsn,
    replay_from: Sequence,
}

impl Log {
    /// Whether a start should be spared the headers of the segments.
    pub(super) const fn is_large(&self, state: &State) -> bool {
        state.slots > self.headers_read_max
    }

    pub(super) fn is_checkpoint_due(&self, state: &State) -> bool {
        let interval = (LOG_PER_CHECKPOINT * state.checkpoint_bytes).max(self.checkpoint_interval_bytes);
        state.since_checkpoint_bytes >= interval || self.changed_slots.lock().count() > self.headers_read_max as usize
    }

    /// From now on the store writes what only this release reads.
    pub(super) fn finalize(&self) -> Result<(), StoreError> {
        let mut state = self.lock();
        state.format = StoreFormat::Current;
        let is_large = self.is_large(&state);
        drop(state);
        if is_large { self.checkpoint() } else { Ok(()) }
    }

    /// Whether the checkpoint on disk is usable. A missing one counts as sound.
    pub(super) fn checkpoint_is_sound(&self) -> Result<bool, StoreError> {
        let _one = self.maintenance.lock();
        match checkpoint::read(self.disk(), &mut |_, _| ()) {
            Ok(found) => Ok(found.is_some()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
            Err(error) => Err(StoreError::io("reading the checkpoint", error)),
        }
    }

    /// Writes a checkpoint now.
    pub(super) fn checkpoint(&self) -> Result<(), StoreError> {
        let _one = self.maintenance.lock();
        self.write_checkpoint().map(drop)
    }

    /// Writes a checkpoint. Returns `false` if the disk has no room for it now. The caller has
    /// locked `maintenance`, so no segment is freed and no shard replaced meanwhile.
    pub(super) fn write_checkpoint(&self) -> Result<bool, StoreError> {
        let (beginning, appended, format) = {
            let state = self.lock();
            state.check()?;
            let beginning = Beginning {
                published: state.published,
                replay_from: state.replay_from(),
            };
            (beginning, state.since_checkpoint_bytes, state.format)
        };
        let written = match format {
            StoreFormat::Previous if self.index.read().chunks.shards.all.is_empty() => self.write_plain(beginning)?,
            StoreFormat::Previous | StoreFormat::Current => self.write_framed(beginning)?,
        };
        let ended = written.and_then(|bytes| self.changed_slots.lock().end_checkpoint(self.disk()).map(|()| bytes));
        match ended {
            Ok(bytes) => {
                let obsolete = std::mem::take(&mut self.shard_files.lock().obsolete);
                // The next start removes any that stays.
                for shard in obsolete {
                    let _ = self.disk().remove(&shard.name());
                }
                let mut state = self.lock();
                state.checkpointed = beginning.published;
                state.checkpoint_bytes = bytes as u64;
                state.since_checkpoint_bytes = state.since_checkpoint_bytes.saturating_sub(appended);
                Ok(true)
            }
            // The checkpoint is only a cache: the log alone is enough.
            Err(error) if meaning(DiskCall::Name, &error) != Meaning::Broken => {
                tracing::warn!(%error, "no checkpoint could be made: the next start reads more of the log");
                self.lock().since_checkpoint_bytes = 0;
                self.shard_files.lock().checkpoints.pause();
                self.changed_slots.lock().begin_checkpoint(std::iter::empty());
                Ok(false)
            }
            Err(error) => Err(self.poison("writing the checkpoint", error)),
        }
    }

    /// The inner result is that of the checkpoint's own file, with its size.
    fn write_plain(&self, beginning: Beginning) -> Result<io::Result<usize>, StoreError> {
        let mut chunks = plain::Chunks::default();
        while chunks.take(&self.index.read()) {}
        let [front, head, body] = plain::encode(&self.describe(beginning)?, chunks);
        let written = self.disk().replace(CHECKPOINT_FILE, &[&front, &head, &body]);
        Ok(written.map(|()| front.len() + head.len() + body.len()))
    }

    fn write_framed(&self, beginning: Beginning) -> Result<io::Result<usize>, StoreError> {
        let (mut encoder, mut bytes, mut failure) = (Some(framed::Encoder::new()), 0, None);
        let pieces = std::iter::from_fn(|| {
            if let Some(frame) = encoder.as_mut()?.chunks(&self.index.read()) {
                return Some(Ok(frame));
            }
            let encoder = encoder.take()?;
            Some(match self.describe(beginning) {
                Ok(checkpoint) => self.list_slots(checkpoint).map(|it| encoder.end(&it)),
                Err(error) => {
                    failure = Some(error);
                    Err(io::ErrorKind::Other.into())
                }
            })
        });
        let mut pieces = pieces.map(|piece| piece.inspect(|it| bytes += it.len()).map(Into::into));
        let written = self.disk().replace_from(CHECKPOINT_FILE, &mut pieces);
        failure.map_or(Ok(written.map(|()| bytes)), Err)
    }

    /// Called after all chunks are copied.
    fn describe(&self, Beginning { published, replay_from }: Beginning) -> Result<Checkpoint, StoreError> {
        // The copied chunks may be newer than `published`, and a checkpoint must not contain
        // anything that is not durable.
        let durable = self.sync()?;
        let header = checkpoint::Header {
            cluster: self.geometry.cluster,
            node: self.geometry.node,
            published,
            durable,
            replay_from,
            next_sequence: self.lock().next_sequence,
        };
        let index = self.index.read();
        let segments = index.segments.range(..replay_from).filter_map(|(&sequence, segment)| {
            let entry = SegmentEntry {
                slot: segment.file.slot,
                sealed: segment.sealed?,
                rotten: segment.rotten,
            };
            Some((sequence, entry))
        });
        let later = index
            .segments
            .range(replay_from..)
            .filter(|(sequence, _)| index.on_disk.bytes.contains_key(sequence));
        Ok(Checkpoint {
            header,
            segments: segments.collect(),
            number: 0,
            manifest: Manifest {
                shards: index.chunks.shards.all.iter().map(|it| it.id).collect(),
                tally: index.on_disk.clone(),
                later_slots: later.map(|(&sequence, it)| (sequence, it.file.slot)).collect(),
            },
            free: None,
        })
    }

    /// Numbers the checkpoint, and lets a start trust it if the store is large.
    fn list_slots(&self, mut checkpoint: Checkpoint) -> io::Result<Checkpoint> {
        let state = self.lock();
        let mut changed = self.changed_slots.lock();
        let is_large = self.is_large(&state);
        // The first ones will be used soon.
        let free = state.free.iter().skip(self.slots_ahead()).map(|it| it.slot);
        checkpoint.free = is_large.then(|| free.collect());
        // A writer that takes one of them from here on waits for `changed`.
        drop(state);
        let used = checkpoint.segments.values().map(|it| it.slot).filter(|_| is_large);
        checkpoint.number = changed.begin_checkpoint(used.chain(checkpoint.free.iter().flatten().copied()));
        if is_large {
            changed.write(self.disk())?;
        }
        Ok(checkpoint)
    }
}
