//! Keeps a condemned store aside, and deletes it only when it cannot be needed any more.
//!
//! It may turn out to be the last copy: the others' copies are known to be complete, but not to be
//! readable, and the condemnation itself may have been wrong (a hiccup of a SAN condemns every
//! store behind it). So the store's directory is renamed with everything in it, and an empty store
//! takes its place.
//!
//! The old store is deleted when this node has everything again and each chain has two other
//! members in sync, according to a routing table from a leader that has just renewed this node's
//! lease. At most one store is kept: while there is one, the next condemned store is emptied in
//! place, and only when there are two other complete copies.

use std::io;
use std::path::{Path, PathBuf};

use dfs_common::wire::storage::{Damage, DamageOutcome, FoundBy};
use dfs_common::{Result, StoreId, Timestamp};
use dfs_disk::usable_bytes;
use parking_lot::Mutex;

use super::damage::wall_clock;
use super::directory_error::Step;
use crate::store::ChunkStore;

const PREFIX: &str = "aside-";

/// Prefix of a store that is being deleted, so that what is left of it is never taken for a whole
/// one.
const REMOVED_PREFIX: &str = "removed-";

/// A store that was set aside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Aside {
    pub(crate) path: PathBuf,
    pub(crate) size_bytes: u64,
    found: Timestamp,
}

/// The store that a node has set aside, if any.
#[derive(Debug, Default)]
pub(crate) struct AsideSlot(Mutex<Option<Aside>>);

impl AsideSlot {
    pub(crate) fn new(aside: Option<Aside>) -> Self {
        Self(Mutex::new(aside))
    }

    pub(super) fn get(&self) -> Option<Aside> {
        self.0.lock().clone()
    }

    pub(super) fn clear(&self) {
        *self.0.lock() = None;
    }

    /// Number of stores set aside; `dfs health` counts it as open damage.
    pub(crate) fn count(&self) -> u64 {
        u64::from(self.0.lock().is_some())
    }

    /// Description for administrators.
    pub(crate) fn describe(&self) -> Option<Damage> {
        let aside = self.get()?;
        let data = aside.path.parent().unwrap_or(&aside.path);
        let left = usable_bytes(data).map_or_else(|_| "unknown".to_owned(), |bytes| format!("{} MiB", bytes >> 20));
        Some(Damage {
            at: aside.found,
            chain: None,
            chunk: None,
            found_by: FoundBy::Start,
            what: format!(
                "the condemned store is kept in {} ({} MiB, with {left} left beside it) until this node serves all its chains again and each has \
                 two other members in sync; then it is deleted. If it leaves no room for the new copy and the others are well, delete it by hand",
                aside.path.display(),
                aside.size_bytes >> 20
            ),
            outcome: DamageOutcome::Open,
        })
    }
}

fn with_prefix(data: &Path, prefix: &str) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(data)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(prefix) {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

pub(super) fn size_bytes(directory: &Path) -> u64 {
    // To ask for the size of every segment would take a full hard disk minutes. They are equal.
    let (mut segments, mut segment_bytes, mut others) = (0, 0, 0);
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let size = || entry.metadata().map_or(0, |metadata| metadata.len());
        if !entry.file_name().to_str().is_some_and(ChunkStore::is_segment) {
            others += size();
            continue;
        }
        segments += 1;
        // A crash may have left the last one short.
        if segments <= 2 {
            segment_bytes = size().max(segment_bytes);
        }
    }
    segments * segment_bytes + others
}

/// Size of everything in `data` that is set aside.
pub(super) fn bytes_set_aside(data: &Path) -> u64 {
    let set_aside = with_prefix(data, PREFIX).unwrap_or_default();
    set_aside.iter().map(|path| size_bytes(path)).sum()
}

/// Finishes the deletions that an earlier process began.
pub(super) fn sweep(data: &Path) -> io::Result<()> {
    with_prefix(data, REMOVED_PREFIX)?
        .iter()
        .try_for_each(std::fs::remove_dir_all)
}

/// Finds the store that is set aside in a data directory.
pub(super) fn find(data: &Path) -> Result<Option<Aside>> {
    let set_aside = with_prefix(data, PREFIX).map_err(Step::Read.failed(data))?;
    let first = set_aside.into_iter().next();
    Ok(first.map(|path| Aside {
        size_bytes: size_bytes(&path),
        path,
        found: wall_clock(),
    }))
}

/// Renames the store, so that the next opening creates a new one. The caller has checked that no
/// store is set aside yet.
pub(super) fn set_aside(data: &Path, chunks: &Path, store: StoreId) -> Result<()> {
    let to = data.join(format!("{PREFIX}{store}"));
    std::fs::rename(chunks, &to)
        .and_then(|()| std::fs::File::open(data)?.sync_all())
        .map_err(Step::SetAside.failed(chunks))?;
    tracing::warn!(aside = %to.display(), "the store is set aside, not deleted");
    Ok(())
}

pub(super) fn delete(aside: &Aside) -> io::Result<()> {
    let (Some(data), Some(name)) = (aside.path.parent(), aside.path.file_name()) else {
        return Ok(());
    };
    let name = name.to_string_lossy();
    let removed = data.join(name.replacen(PREFIX, REMOVED_PREFIX, 1));
    match std::fs::rename(&aside.path, &removed) {
        // An earlier attempt has got this far.
        Err(error) if error.kind() == io::ErrorKind::NotFound && removed.exists() => {}
        // Somebody has deleted it by hand.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        renamed => renamed?,
    }
    std::fs::File::open(data)?.sync_all()?;
    std::fs::remove_dir_all(&removed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_is_renamed_whole_and_what_is_half_deleted_is_none() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path();
        let chunks = data.join("chunks");
        std::fs::create_dir(&chunks).unwrap();
        std::fs::write(chunks.join("superblock"), "abc").unwrap();
        std::fs::write(chunks.join("poisoned"), "EIO").unwrap();
        assert_eq!(find(data).unwrap(), None);
        set_aside(data, &chunks, StoreId([7; 16])).unwrap();
        let aside = find(data).unwrap().unwrap();
        assert_eq!(aside.path, data.join(format!("aside-{}", StoreId([7; 16]))));
        assert_eq!(aside.size_bytes, 6);
        assert!(aside.path.join("poisoned").exists() && !chunks.exists());
        assert_eq!(bytes_set_aside(data) + size_bytes(&chunks), 6);
        // A deletion that was interrupted.
        let half = data.join(format!("removed-{}", StoreId([7; 16])));
        std::fs::rename(&aside.path, &half).unwrap();
        assert_eq!(find(data).unwrap(), None);
        sweep(data).unwrap();
        assert!(!half.exists());
        std::fs::create_dir(&aside.path).unwrap();
        delete(&aside).unwrap();
        // As if that had failed in the middle.
        std::fs::create_dir(&half).unwrap();
        delete(&aside).unwrap();
        delete(&aside).unwrap();
        assert_eq!(std::fs::read_dir(data).unwrap().count(), 0);
    }
}
