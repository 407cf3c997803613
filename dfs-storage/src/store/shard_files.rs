//! Numbers the files of shards, and removes those that no checkpoint names.

use std::io;
use std::time::Instant;

use dfs_common::Cause;
use dfs_disk::Disk;

use super::checkpoint::CHECKPOINT_FILE;
use super::error::StoreError;
use super::fault::mark;
use super::shards::{SHARD_PREFIX, ShardId, Shards};

/// An index is rebuilt from the log in memory, where it takes up to three times its size.
const REBUILT_MAX_BYTES: u64 = 2 << 30;

#[derive(Debug)]
pub(super) struct ShardFiles {
    last_number: u64,
    /// Replaced by merges since the last checkpoint.
    pub(super) obsolete: Vec<ShardId>,
    /// When the next merge may be tried, after one has found no room.
    pub(super) not_before: Option<Instant>,
}

impl ShardFiles {
    pub(super) fn after(shards: &Shards) -> Self {
        Self {
            last_number: shards.all.iter().map(|it| it.id.number).max().unwrap_or(0),
            obsolete: Vec::new(),
            not_before: None,
        }
    }

    pub(super) const fn take_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(super) fn obsolete_bytes(&self) -> u64 {
        self.obsolete.iter().map(ShardId::size_bytes).sum()
    }
}

/// Removes those of these files that are not among `shards`, which the checkpoint names.
pub(super) fn remove_others(disk: &dyn Disk, mut names: Vec<String>, shards: &Shards) -> io::Result<()> {
    let used: Vec<_> = shards.all.iter().map(|it| it.id.name()).collect();
    names.retain(|name| !used.contains(name));
    if !names.is_empty() {
        // A killed process may have renamed the checkpoint without a sync.
        disk.sync_directory()?;
    }
    names.iter().try_for_each(|name| disk.remove(name))
}

/// Removes the index of a condemned store. If an administrator trusts the store, it is rebuilt.
pub(super) fn discard_index(disk: &dyn Disk) {
    let names = disk.list().unwrap_or_default().into_iter();
    for name in names.filter(|name| name == CHECKPOINT_FILE || name.starts_with(SHARD_PREFIX)) {
        let _ = disk.remove(&name);
    }
}

/// Condemns a store without a usable checkpoint, if these shards show that its index is too large
/// to be rebuilt. The peers restore the node's data about as fast as it could read its own log.
pub(super) fn check_rebuildable(disk: &dyn Disk, names: &[String]) -> Result<(), StoreError> {
    let size = |name: &String| disk.open(name)?.size_bytes();
    let bytes: u64 = names.iter().filter_map(|name| size(name).ok()).sum();
    if bytes <= REBUILT_MAX_BYTES {
        return Ok(());
    }
    let needed = format!("rebuilding it would need up to {} GiB of memory", (3 * bytes) >> 30);
    Err(condemn(
        disk,
        Cause::context("the index is damaged", io::Error::other(needed)),
    ))
}

pub(super) fn condemn(disk: &dyn Disk, reason: Cause) -> StoreError {
    mark(disk, &reason);
    discard_index(disk);
    StoreError::Poisoned { reason }
}
