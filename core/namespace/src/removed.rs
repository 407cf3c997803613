//! Removed directories above files that may still be open. A user reaches a file only through the
//! directories above it, so their permissions are kept until the file is purged.
//!
//! Invariant: a directory counts at most the unnamed files and kept directories that were in it.
//! It counts fewer if some lost their names before protocol 37 or before the first user. It then
//! goes early, and only their owners reach the rest.

use dfs_common::InodeId;
use dfs_common::access::FIRST_USER;
use serde::{Deserialize, Serialize};

use crate::access::depth::DEPTH_MAX;
use crate::release::has_protocol_37;
use crate::rows::{Counters, InodeRow, XattrRow};
use crate::store::{self, Overlay, Rows, StoreError, keys};

/// What decides whom a directory lets through.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Passage {
    pub(crate) row: InodeRow,
    pub(crate) posix_list: Option<XattrRow>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct NeededRow {
    dependants: u64,
    /// Levels of kept directories below it. One purge may release them all.
    height: u64,
    /// `None`: the directory still has its name.
    removed: Option<Passage>,
}

fn depend<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, directory: InodeId, height: u64) -> Result<(), StoreError> {
    let key = keys::needed_directory(directory);
    let mut needed: NeededRow = store::get(rows, &key)?.unwrap_or_default();
    needed.dependants += 1;
    needed.height = needed.height.max(height);
    rows.put(key, store::encode(&needed)?);
    Ok(())
}

/// The file has no name. [`release`] must follow when it gets one, or is purged.
pub(crate) fn note_orphan<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &Counters,
    file: &InodeRow,
) -> Result<(), StoreError> {
    match file.home.directories().next() {
        Some(directory) if counters.next_user.0 != FIRST_USER && has_protocol_37(rows)? => depend(rows, directory, 0),
        _ => Ok(()),
    }
}

/// Keeps a removed directory, if anything depends on it. For one in the trash this is repeated when
/// it loses its own row, which counts until then.
pub(crate) fn keep<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    directory: InodeId,
    passage: Passage,
) -> Result<(), StoreError> {
    let key = keys::needed_directory(directory);
    let needed = store::get::<NeededRow, _>(rows, &key)?.filter(|it| it.height < DEPTH_MAX as u64);
    if let Some((mut needed, above)) = needed.zip(passage.row.above()) {
        if needed.removed.replace(passage).is_none() {
            depend(rows, above, needed.height + 1)?;
        }
        rows.put(key, store::encode(&needed)?);
    }
    Ok(())
}

pub(crate) fn release<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, file: &InodeRow) -> Result<(), StoreError> {
    let mut at = file.home.directories().next();
    while let Some(key) = at.take().map(keys::needed_directory)
        && let Some(mut needed) = store::get::<NeededRow, _>(rows, &key)?
    {
        if needed.dependants > 1 {
            needed.dependants -= 1;
            rows.put(key, store::encode(&needed)?);
        } else {
            rows.delete(key);
            at = needed.removed.and_then(|passage| passage.row.above());
        }
    }
    Ok(())
}

pub(crate) fn get<R: Rows + ?Sized>(rows: &R, directory: InodeId) -> Result<Option<Passage>, StoreError> {
    let needed: Option<NeededRow> = store::get(rows, &keys::needed_directory(directory))?;
    Ok(needed.and_then(|needed| needed.removed))
}
