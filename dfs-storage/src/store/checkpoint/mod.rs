//! Checkpoint: the rows of the index and the names of its shards in one file, so that a start
//! replays only the end of the log.
//!
//! A checkpoint is fuzzy: chunks are copied while the log continues, each with the LSN of its last
//! record, and a replay skips the records that a chunk already includes. It replaces the previous
//! one by a rename, only after a sync of everything that it may contain, and is verified by a
//! blake3 hash. It is a cache: if it is missing or rotten, the index is rebuilt from the whole log.
//!
//! [`framed`] is the present encoding. [`plain`] is that of format 6, which is written until the
//! cluster's upgrade is finalized.

mod contents;
pub(super) mod framed;
pub(super) mod plain;

use std::io;

use dfs_disk::Disk;

use self::contents::ChunkSink;
pub(super) use self::contents::{Checkpoint, Header, SegmentEntry, SegmentTable};

pub(super) const CHECKPOINT_FILE: &str = "checkpoint";

/// Reads the checkpoint, and returns it with its size in bytes. `None`: it is damaged.
pub(super) fn read(disk: &dyn Disk, sink: ChunkSink<'_>) -> io::Result<Option<(Checkpoint, u64)>> {
    let file = disk.open(CHECKPOINT_FILE)?;
    let size = file.size_bytes()?;
    let found = if file.read_vec(0, framed::START.len().min(size as usize))? == framed::START {
        framed::read(&*file, size, sink)?
    } else {
        plain::decode(&disk.read_file(CHECKPOINT_FILE)?, sink)
    };
    Ok(found.map(|found| (found, size)))
}
