//! Conflicts between versions of a file. Each is recorded once, resolved once, and removed with the
//! file.
//!
//! See [`dfs_common::conflict`]. A storage node asks before it discards anything. The same question
//! always gets the same answer, so the node may ask again after any interruption.

use dfs_common::conflict::{Conflict, ConflictId, ConflictState, Divergence, MAX_RESOLVED, Resolution, Verdict};
use dfs_common::policy::ConflictPolicy;
use dfs_common::{ActorId, ChunkId, InodeId, SessionId, StorageId, Timestamp, VolumeId};

use super::rows::{Body, Counters, InodeRow, OrphanRow};
use super::transaction::get_listed;
use crate::data_ids;
use crate::obstacle::OpResult;
use crate::rows::Growth;
use crate::store::{self, Overlay, Rows, StoreError, keys};

/// Recorded as the decider if the policy resolves a conflict.
const BY_POLICY: &str = "policy lww";

/// A storage node may ask about the same conflict again during a resync, so it is remembered for at
/// least an hour. That is longer than a resync takes, with all its retries.
const ASKED_AGAIN_NS: u64 = 3_600_000_000_000;

/// Conflicts of one file that a round of the purge removes. A file may have any number.
const FORGET_MAX: usize = 2_048;

/// How many conflicts of a file were removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Forgotten {
    All,
    /// More may be left.
    Part,
}

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("there is no conflict {0}; see: dfs conflicts list")]
    Unknown(ConflictId),
    #[error("the other version of conflict {0} is still being brought in")]
    StillCopied(ConflictId),
    #[error("conflict {id} is resolved already: {how}, by {by}")]
    Resolved {
        id: ConflictId,
        how: Resolution,
        by: String,
    },
}

dfs_common::error_code!(Refusal {
    Unknown => NotFound,
    StillCopied => Overloaded,
    Resolved => Exists,
});

/// A storage node counts as the writer of the data that it brings in. The highest bit keeps its
/// number apart from those of sessions.
fn actor(node: StorageId) -> ActorId {
    ActorId((1 << 63) | u64::from(node.0))
}

/// Decides what happens to the data that a member of a chain brought back.
pub(crate) fn diverged<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    divergence: &Divergence,
    now: Timestamp,
) -> Result<Verdict, StoreError> {
    let Some(inode) = data_ids::owner(rows, divergence.chunk.data)? else {
        return Ok(Verdict::Gone);
    };
    let Some(row) = InodeRow::get(rows, inode)? else {
        return Ok(Verdict::Gone);
    };
    let same = |known: &Divergence| {
        (known.chunk, known.node, known.theirs.last()) == (divergence.chunk, divergence.node, divergence.theirs.last())
    };
    let all = of_inode(rows, inode, usize::MAX)?;
    let known = all.into_iter().find(|known| same(&known.divergence));
    // Whoever unlinked the file wants neither version, unless it may come back from the trash.
    let is_unlinked = rows.get(&keys::orphan(inode))?.is_some();
    if known.is_none() && (divergence.blocks.is_empty() || is_unlinked) {
        return Ok(Verdict::Adopt);
    }
    let mut conflict = known.unwrap_or_else(|| begin(counters, inode, row.policy.conflict, divergence, now));
    let verdict = if conflict.state.is_resolved() {
        Verdict::Adopt
    } else {
        Verdict::Keep(conflict.id)
    };
    if conflict.state == ConflictState::Found {
        // This conflict is not new, and the chain may have written more of the same blocks since.
        conflict.divergence = divergence.clone();
    }
    put(rows, &conflict)?;
    prune(rows, inode, now)?;
    Ok(verdict)
}

/// Creates a conflict that was not known yet.
fn begin(
    counters: &mut Counters,
    inode: InodeId,
    policy: ConflictPolicy,
    divergence: &Divergence,
    now: Timestamp,
) -> Conflict {
    let id = counters.next_inode;
    counters.next_inode = id.next();
    let state = match policy {
        // An epoch begins only when the lease of the previous epoch's head is over, so the chain
        // has the later write.
        ConflictPolicy::LastWriteWins => ConflictState::Resolved {
            at: now,
            how: Resolution::Current,
            by: BY_POLICY.into(),
        },
        ConflictPolicy::KeepBoth | ConflictPolicy::Application => ConflictState::Found,
    };
    Conflict {
        id: ConflictId(id.0),
        inode,
        found_at: now,
        policy,
        divergence: divergence.clone(),
        state,
    }
}

/// Records that a verdict was carried out. The content of the file has changed, so clients must
/// drop what they have cached of it. The file is at least as long as the data in the chunk, since
/// its writer may have gone without reporting a length.
pub(crate) fn reconciled<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    (chunk, end_bytes): (ChunkId, u32),
    conflict: Option<ConflictId>,
    node: StorageId,
    now: Timestamp,
) -> OpResult<()> {
    let Some(inode) = data_ids::owner(rows, chunk.data)? else {
        return Ok(());
    };
    // If the file was left growing, its length need not be found for this: other chains may be
    // unavailable now.
    let Some((mut row, _)) = get_listed(rows, SessionId::SYSTEM, inode)? else {
        return Ok(());
    };
    if let Some(id) = conflict
        && let Some(mut conflict) = store::get::<Conflict, _>(rows, &keys::conflict(inode, id))?
        && conflict.state == ConflictState::Found
    {
        conflict.state = ConflictState::Open;
        put(rows, &conflict)?;
    }
    if let Body::Regular {
        versions,
        length_bytes,
        layout,
        ..
    } = &mut row.body
    {
        versions.bump(actor(node));
        if end_bytes > 0 {
            let end = layout.chunk_start(chunk.index) + u64::from(end_bytes.min(layout.chunk_size_bytes));
            *length_bytes = end.max(*length_bytes);
        }
        row.touch_mtime(now);
        rows.put(keys::inode(inode), row.encode()?);
    }
    Ok(())
}

/// Records how a conflict was resolved. The blocks of the other version are then removed like those
/// of an unlinked file.
pub(crate) fn resolve<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    (inode, id): (InodeId, ConflictId),
    how: Resolution,
    by: &str,
    now: Timestamp,
) -> OpResult<()> {
    let key = keys::conflict(inode, id);
    let Some(mut conflict) = store::get::<Conflict, _>(rows, &key)? else {
        return Err(Refusal::Unknown(id).into());
    };
    match &conflict.state {
        ConflictState::Open => {}
        // The node that brings in the other version may never come back, so the current one can be
        // kept.
        ConflictState::Found if how == Resolution::Current => {}
        ConflictState::Found => {
            return Err(Refusal::StillCopied(id).into());
        }
        ConflictState::Resolved { how, by, .. } => {
            return Err(Refusal::Resolved {
                id,
                how: *how,
                by: by.clone(),
            }
            .into());
        }
    }
    conflict.state = ConflictState::Resolved {
        at: now,
        how,
        by: by.to_owned(),
    };
    put(rows, &conflict)?;
    let row = InodeRow::get(rows, inode)?;
    if let Some(row) = row {
        orphan_keeper(rows, counters, &row, id, now)?;
    }
    prune(rows, inode, now)?;
    Ok(())
}

/// Removes the conflicts of a file that is being removed.
pub(crate) fn forget<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    inode: InodeId,
    now: Timestamp,
) -> Result<Forgotten, StoreError> {
    let conflicts = of_inode(rows, inode, FORGET_MAX)?;
    if conflicts.is_empty() {
        return Ok(Forgotten::All);
    }
    let row = InodeRow::get(rows, inode)?;
    for conflict in &conflicts {
        rows.delete(keys::conflict(inode, conflict.id));
        if let Some(row) = row.as_ref().filter(|_| !conflict.state.is_resolved()) {
            orphan_keeper(rows, counters, row, conflict.id, now)?;
        }
    }
    Ok(if conflicts.len() < FORGET_MAX {
        Forgotten::All
    } else {
        Forgotten::Part
    })
}

/// The blocks of the other version have a data id of their own. An unlinked file with the
/// conflict's number points to it, so that they are purged.
fn orphan_keeper<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    file: &InodeRow,
    id: ConflictId,
    now: Timestamp,
) -> Result<(), StoreError> {
    let mut keeper = InodeRow {
        nlink: 0,
        xattr_bytes: 0,
        hold: None,
        growth: Growth::Reported,
        // Only the file itself counts towards its volume.
        volume: VolumeId::DEFAULT,
        ..file.clone()
    };
    if let Body::Regular { data, .. } = &mut keeper.body {
        *data = id.keeper();
    }
    let inode = InodeId(id.0);
    rows.put(keys::inode(inode), keeper.encode()?);
    crate::removed::note_orphan(rows, counters, &keeper)?;
    let orphan = OrphanRow {
        unlinked_at: now,
        linkable: false,
    };
    rows.put(keys::orphan(inode), store::encode(&orphan)?);
    counters.orphans += 1;
    Ok(())
}

fn of_inode<S: Rows + ?Sized>(
    rows: &Overlay<'_, S>,
    inode: InodeId,
    limit: usize,
) -> Result<Vec<Conflict>, StoreError> {
    let (from, to) = keys::conflicts(inode);
    let found = rows.scan(&from, &to, limit)?;
    found.iter().map(|(key, value)| store::decode(key, value)).collect()
}

fn put<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, conflict: &Conflict) -> Result<(), StoreError> {
    let key = keys::conflict(conflict.inode, conflict.id);
    rows.put(key, store::encode(conflict)?);
    Ok(())
}

/// Removes the oldest resolved conflicts, except those that a storage node may still ask about. A
/// time far in the future comes from a wrong clock, and counts as old.
fn prune<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, inode: InodeId, now: Timestamp) -> Result<(), StoreError> {
    let resolved: Vec<ConflictId> = of_inode(rows, inode, usize::MAX)?
        .iter()
        .filter(|conflict| conflict.state.is_resolved())
        .filter(|conflict| now.nanos.abs_diff(conflict.found_at.nanos) > ASKED_AGAIN_NS)
        .map(|conflict| conflict.id)
        .collect();
    for &id in resolved.iter().take(resolved.len().saturating_sub(MAX_RESOLVED)) {
        rows.delete(keys::conflict(inode, id));
    }
    Ok(())
}
