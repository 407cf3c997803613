//! Numbers the files of shards, and removes those that no checkpoint names.

use std::io;
use std::time::{Duration, Instant};

use dfs_common::Cause;
use dfs_disk::Disk;

use super::error::StoreError;
use super::fault::mark;
use super::quiet::Slack;
use super::shards::{SHARD_PREFIX, ShardId, Shards};

/// An index is rebuilt from the log in memory, where it takes up to three times its size.
const REBUILT_MAX_BYTES: u64 = 2 << 30;

/// Pause after a file could not be written.
const RETRY_AFTER: Duration = Duration::from_mins(1);

/// A checkpoint is due when the shards that wait for it to be removed take this many times the
/// usual size of one. That fits into what a node leaves free on its disk.
const OBSOLETE_SHARDS_MAX: u64 = 48;

/// Keeps work that has found no room from being repeated all the time.
#[derive(Debug, Default)]
pub(super) struct Retry(Option<Instant>);

impl Retry {
    pub(super) fn pause(&mut self) {
        self.0 = Some(Instant::now());
    }

    pub(super) fn is_pausing(&self) -> bool {
        self.0.is_some_and(|since| since.elapsed() < RETRY_AFTER)
    }
}

#[derive(Debug)]
pub(super) struct ShardFiles {
    last_number: u64,
    /// Replaced by merges since the last checkpoint.
    pub(super) obsolete: Vec<ShardId>,
    pub(super) merges: Retry,
    pub(super) checkpoints: Retry,
}

impl ShardFiles {
    pub(super) fn after(shards: &Shards) -> Self {
        Self {
            last_number: shards.all.iter().map(|it| it.id.number).max().unwrap_or(0),
            obsolete: Vec::new(),
            merges: Retry::default(),
            checkpoints: Retry::default(),
        }
    }

    pub(super) const fn take_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Whether a checkpoint should be written to remove the obsolete shards. A merge that has found
    /// no room may get it that way.
    pub(super) fn wants_checkpoint(&self, shard_bytes: u64, slack: Slack) -> bool {
        let is_worth_it = slack == Slack::AtRest
            || self.merges.is_pausing()
            || self.obsolete_bytes() > OBSOLETE_SHARDS_MAX * shard_bytes;
        is_worth_it && !self.obsolete.is_empty() && !self.checkpoints.is_pausing()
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

/// Condemns a store without a usable checkpoint, if these shards show that its index is too large
/// to be rebuilt. The peers restore the node's data about as fast as it could read its own log.
pub(super) fn check_rebuildable(disk: &dyn Disk, names: &[String]) -> Result<(), StoreError> {
    let size = |name: &String| disk.open(name)?.size_bytes();
    let bytes: u64 = names.iter().filter_map(|name| size(name).ok()).sum();
    if bytes <= REBUILT_MAX_BYTES {
        return Ok(());
    }
    let gib = (3 * bytes) >> 30;
    let advice =
        format!("to rebuild it in up to {gib} GiB of memory, remove chunks/{SHARD_PREFIX}* and trust the store");
    Err(condemn(
        disk,
        Cause::context("the index is damaged", io::Error::other(advice)),
    ))
}

pub(super) fn condemn(disk: &dyn Disk, reason: Cause) -> StoreError {
    mark(disk, &reason);
    StoreError::Poisoned { reason }
}
