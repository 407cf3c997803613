//! Lengths of files. Writers report their length and the time of the last write, and each report
//! adds a version. Cuts remove data from a file.
//!
//! Invariant: a file grows only in an even truncation epoch (see [`CutEpoch`]) by data that was
//! written in that epoch, or at the end of a cut, which has removed whatever its chunks had beyond
//! its end.

use dfs_common::clone::{Backing, Holes};
use dfs_common::inline::Placement;
use dfs_common::inode_rules::{drops_privileges, is_stale, length_limit_bytes, without_privileges};
use dfs_common::units::GROWTH_BYTES;
use dfs_common::wire::namespace::{NamespaceChange, WriteCommit};
use dfs_common::{ActorId, CutEpoch, CutKind, ErrorCode, InodeId, LastCuts, Timestamp, VolumeId};

use super::xattr::drop_capability;
use crate::obstacle::{Growing, OpError, OpResult};
use crate::refusal::Refusal;
use crate::rows::{Body, Growth, InodeRow};
use crate::store::{Overlay, Rows, StoreError, keys};
use crate::transaction::{Transaction, is_valid};

pub(crate) fn begin_cut<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    kind: CutKind,
    mtime: Option<Timestamp>,
    only_in: Option<CutEpoch>,
) -> OpResult<NamespaceChange> {
    let mut row = tx.inode(inode)?;
    let (length, cut, cuts) = end_of(inode, &mut row)?;
    let before_bytes = *length;
    let at_most = match kind {
        CutKind::Truncation { length_bytes } => length_bytes,
        CutKind::Garbage | CutKind::Hole { .. } => before_bytes,
    };
    // If the caller believes that the file is longer than it is, its truncation would remove data
    // that others are about to commit.
    let is_later = only_in.is_some_and(|only_in| only_in != *cut);
    if is_later || at_most > before_bytes {
        return Err(stale_cut(inode, before_bytes, *cut));
    }
    *cut = cut.begin();
    // Recorded even if the file does not become shorter: somebody may have written beyond its end
    // and not reported that yet.
    cuts.note(*cut, kind, before_bytes);
    if let Body::Regular { backing, .. } = &mut row.body {
        backing.layers.cut(kind);
        if backing.layers.has_too_many_ranges() {
            return Err(Refusal::Fragmented(inode).into());
        }
    }
    match kind {
        CutKind::Truncation { length_bytes: 0 } => note_holes(&mut row, Holes::None),
        CutKind::Hole { .. } => note_holes(&mut row, Holes::Possible),
        _ => {}
    }
    if at_most < before_bytes {
        write_to(tx, inode, &mut row, mtime, |length| length.min(at_most))?;
    } else {
        row.change += 1;
    }
    if kind != CutKind::Garbage && drops_privileges(tx.caller()) {
        clear_privileges(tx, inode, &mut row)?;
    }
    row.growth = Growth::Reported;
    tx.put_inode(inode, &row)?;
    Ok(NamespaceChange::CutBegun {
        attributes: row.attributes(inode),
        before_bytes,
    })
}

pub(crate) fn set_length<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    length: u64,
    mtime: Option<Timestamp>,
    ends: Option<CutEpoch>,
) -> OpResult<NamespaceChange> {
    let mut row = tx.inode(inode)?;
    let holds = match row.hold {
        Some(hold) => hold.session == tx.session() && is_valid(tx.rows, hold)?,
        None => false,
    };
    let (before, cut, _) = end_of(inode, &mut row)?;
    let in_turn = match ends {
        Some(ends) => ends == *cut && cut.is_cutting(),
        None => (holds || tx.is_late()) && !cut.is_cutting(),
    };
    if !in_turn || length < *before {
        return Err(stale_cut(inode, *before, *cut));
    }
    *cut = cut.end();
    let grows = length > *before;
    write_to(tx, inode, &mut row, mtime, |_| length)?;
    if grows {
        note_holes(&mut row, Holes::Possible);
    }
    // Also at the end of a cut: the owner may have set the bits since its beginning.
    if drops_privileges(tx.caller()) {
        clear_privileges(tx, inode, &mut row)?;
    }
    row.growth = Growth::Reported;
    tx.put_changed(inode, &row)
}

pub(crate) fn commit_write<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    commit: &WriteCommit,
) -> OpResult<NamespaceChange> {
    let mut row = tx.inode(inode)?;
    commit_to(tx, inode, &mut row, commit)?;
    tx.put_changed(inode, &row)
}

/// Records written data in the row. Works on an orphan too, since it is still open somewhere.
pub(crate) fn commit_to<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    row: &mut InodeRow,
    commit: &WriteCommit,
) -> OpResult<()> {
    if commit.is_announcement() {
        return Ok(());
    }
    let grows_to = commit.extend_to_bytes.unwrap_or(0);
    if let Body::Regular { length_bytes, cut, .. } = &row.body
        && is_stale(commit, *cut)
    {
        return Err(stale_cut(inode, *length_bytes, *cut));
    }
    if !commit.is_bare() {
        write_to(tx, inode, row, commit.mtime, |length| length.max(grows_to))?;
    }
    if commit.clear_suid {
        clear_privileges(tx, inode, row)?;
    }
    if commit.sparse && !commit.is_bare() {
        note_holes(row, Holes::Possible);
    }
    // Only a valid hold tells other sessions that the length is uncertain, so the file is marked
    // only with one. This commit stands for the later writes, in permissions and in quotas.
    let grows = match row.hold {
        Some(hold) if commit.growing && row.data().is_some() && !row.placement().is_in_metadata() => {
            hold.session == tx.session() && is_valid(tx.rows, hold)?
        }
        _ => false,
    };
    row.growth = match (grows, row.volume) {
        (false, _) => Growth::Reported,
        (true, VolumeId::DEFAULT) => Growth::Unbounded,
        (true, _) => Growth::Bounded,
    };
    Ok(())
}

/// Clears setuid, setgid and the capability. A mount may not know yet that the file has them.
pub(super) fn clear_privileges<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    row: &mut InodeRow,
) -> OpResult<()> {
    row.mode = without_privileges(row.mode);
    drop_capability(tx, inode, row)
}

/// Sets the length of a file that was left growing to what its chunks show, unless another request
/// has already done so.
pub(crate) fn found_length<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    found: &Growing,
    now: Timestamp,
) -> Result<(), StoreError> {
    let Some(mut row) = InodeRow::get(rows, found.inode)? else {
        return Ok(());
    };
    if !row.is_growing() || row.hold != Some(found.hold) || is_valid(rows, found.hold)? {
        return Ok(());
    }
    let most_bytes = match std::mem::replace(&mut row.growth, Growth::Reported) {
        Growth::Bounded => GROWTH_BYTES,
        Growth::Reported | Growth::Unbounded => u64::MAX,
    };
    if let Body::Regular {
        length_bytes,
        layout,
        versions,
        backing,
        ..
    } = &mut row.body
    {
        let length = found
            .length_bytes
            .min(length_limit_bytes(layout))
            .min(length_bytes.saturating_add(most_bytes));
        if length > *length_bytes {
            *length_bytes = length;
            // Nobody knows any more whether the writer left holes.
            backing.holes = Holes::Possible;
            versions.bump(ActorId(found.hold.session.0));
            // The mtime stays: it is at most a second older than the last write, since writers
            // report it that often.
            row.touch_ctime(now);
        }
    }
    rows.put(keys::inode(found.inode), row.encode()?);
    Ok(())
}

pub(super) const fn note_holes(row: &mut InodeRow, holes: Holes) {
    if let Body::Regular { backing, .. } = &mut row.body {
        backing.holes = holes;
    }
}

/// A mount does this before it writes, but a user's is not trusted to.
const fn note_write(backing: &mut Backing) {
    if matches!(backing.placement, Placement::Leaving | Placement::Cold) {
        backing.placement = Placement::Chains;
    }
}

fn end_of(inode: InodeId, row: &mut InodeRow) -> OpResult<(&mut u64, &mut CutEpoch, &mut LastCuts)> {
    match &mut row.body {
        Body::Regular { backing, .. } if backing.placement.is_in_metadata() => Err(Refusal::Inline(inode).into()),
        Body::Regular {
            length_bytes,
            cut,
            cuts,
            backing,
            ..
        } => {
            note_write(backing);
            Ok((length_bytes, cut, cuts))
        }
        Body::Directory { .. } => Err(ErrorCode::IsDirectory.into()),
        _ => Err(Refusal::NotRegular(inode).into()),
    }
}

pub(super) fn stale_cut(inode: InodeId, length: u64, cut: CutEpoch) -> OpError {
    Refusal::StaleCut { inode, length, cut }.into()
}

pub(super) fn write_to<S: Rows + ?Sized>(
    tx: &Transaction<'_, '_, S>,
    inode: InodeId,
    row: &mut InodeRow,
    mtime: Option<Timestamp>,
    length: impl FnOnce(u64) -> u64,
) -> OpResult<()> {
    match &mut row.body {
        Body::Regular { backing, .. } if backing.placement.is_in_metadata() => {
            return Err(Refusal::Inline(inode).into());
        }
        Body::Regular {
            length_bytes,
            layout,
            versions,
            backing,
            ..
        } => {
            note_write(backing);
            let length = length(*length_bytes);
            let limit = length_limit_bytes(layout);
            if length > limit {
                return Err(Refusal::TooLong { inode, length, limit }.into());
            }
            *length_bytes = length;
            versions.bump(ActorId(tx.session().0));
        }
        Body::Directory { .. } => return Err(ErrorCode::IsDirectory.into()),
        _ => return Err(ErrorCode::InvalidArgument.into()),
    }
    let now = tx.now();
    row.touch_ctime(Timestamp::ctime_of_write(row.ctime, mtime, now));
    row.mtime = mtime.unwrap_or(now);
    Ok(())
}
