//! The superblock and its copy: they say which node a store belongs to.

use std::io;

use dfs_disk::Disk;

use super::error::StoreError;
use super::format::{DATA_START, FILE_VERSION, Superblock, SuperblockFault};
use super::segments::segment_slot;
use super::types::StoreOptions;

pub(super) const SUPERBLOCK_FILE: &str = "superblock";

/// Copy of the superblock: without it a single flipped bit could cost the whole store.
pub(super) const SUPERBLOCK_COPY_FILE: &str = "superblock.copy";

/// Smallest segment size outside tests: the largest message fits into it.
const MIN_SEGMENT_SIZE_BYTES: u64 = 8 << 20;

/// A capacity is divided into at least this many segments, so that compaction has room to work.
const MIN_SEGMENTS: u64 = 16;

/// Restores a missing or damaged superblock from the copy, or the copy from the superblock. Returns
/// what was damaged.
pub(super) fn heal_superblock(disk: &dyn Disk) -> Result<Vec<String>, StoreError> {
    let read = |name: &str| match disk.read_file(name) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StoreError::io("reading the store's superblock", error)),
    };
    let files = [SUPERBLOCK_FILE, SUPERBLOCK_COPY_FILE];
    let found = [read(files[0])?, read(files[1])?];
    let is_sound = |bytes: &&Vec<u8>| Superblock::decode(bytes).is_ok();
    // The first file wins if it is sound: a start that was writing both may have been interrupted.
    let Some(sound) = found.iter().flatten().find(is_sound) else {
        return Ok(Vec::new());
    };
    let mut healed = Vec::new();
    for (name, bytes) in files.iter().zip(&found) {
        if bytes.as_ref() == Some(sound) {
            continue;
        }
        disk.replace(name, &[sound])
            .map_err(|error| StoreError::io("writing the store's superblock", error))?;
        if bytes.is_some() {
            healed.push(format!("{name} was damaged: restored from its copy"));
        }
    }
    Ok(healed)
}

/// Reads the superblock, or creates one in an empty directory.
pub(super) fn superblock(disk: &dyn Disk, options: &StoreOptions) -> Result<Superblock, StoreError> {
    let reading = |error| StoreError::io("reading the store's superblock", error);
    let bytes = match disk.read_file(SUPERBLOCK_FILE) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let names = disk.list().map_err(reading)?;
            if names.iter().any(|name| segment_slot(name).is_some()) {
                return Err(StoreError::Incompatible(
                    "the store has segments but no superblock: restore it, or empty the directory to rebuild from the peers"
                        .into(),
                ));
            }
            let size = (options.capacity_bytes / MIN_SEGMENTS)
                .max(MIN_SEGMENT_SIZE_BYTES)
                .min(u64::from(options.segment_size_bytes));
            let made = Superblock {
                cluster: options.cluster,
                node: options.node,
                segment_size_bytes: (size as u32).next_multiple_of(DATA_START),
                store: options.new_store,
            };
            disk.replace(SUPERBLOCK_FILE, &[&made.encode()])
                .map_err(|error| StoreError::io("writing the store's superblock", error))?;
            return Ok(made);
        }
        Err(error) => return Err(reading(error)),
    };
    let found = Superblock::decode(&bytes).map_err(|fault| {
        StoreError::Incompatible(match fault {
            SuperblockFault::NotOurs => {
                "the directory's superblock does not belong to a dfs store: choose another directory".into()
            }
            SuperblockFault::Version(version) => {
                let remedy = if version > FILE_VERSION {
                    "use the newer program"
                } else {
                    "empty the directory to rebuild from the peers, one node at a time"
                };
                format!("the store has format {version}, this program knows {FILE_VERSION}: {remedy}")
            }
            SuperblockFault::Checksum => {
                "the store's superblock is damaged: empty the directory to rebuild from the peers".into()
            }
        })
    })?;
    if found.cluster != options.cluster || found.node != options.node {
        return Err(StoreError::Incompatible(format!(
            "the store belongs to node {} of cluster {}, not to node {} of cluster {}: choose the right directory",
            found.node, found.cluster, options.node, options.cluster
        )));
    }
    Ok(found)
}
