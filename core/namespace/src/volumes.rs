//! Volumes: what they contain, and that they do not exceed their limits.
//!
//! What a command changes is added up from the rows of inodes before and after it, so no operation
//! can forget to. Inodes count as long as their rows exist: a removed file until its last close,
//! and one in the trash until it is removed for good.
//!
//! Mounts accept writes before the group knows of them. So a session first gets an *allowance*, by
//! which files may grow. Lengths that it reports use it up. Invariant: usage and allowances
//! together are within the limit, unless the limit was lowered.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::{ErrorCode, InodeId, KekVersion, Reason, SessionId, VolumeId, VolumeLimits, VolumeUsage};
use serde::{Deserialize, Serialize};

use crate::obstacle::OpResult;
use crate::rows::{Body, Counters, InodeRow};
use crate::store::{self, Overlay, Rows, StoreError, keys};
use crate::transaction::need_directory;

/// Beyond what it needs now, a session may get 1/`SHARE` of the remaining free space in advance.
const SHARE: u64 = 4;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(
        "volume {0} may have {1} bytes, and has no room for more; remove something, or raise the limit: dfs volume set"
    )]
    TooManyBytes(VolumeId, u64),
    #[error(
        "volume {0} may have {1} inodes, and has no room for more; remove something, or raise the limit: dfs volume set"
    )]
    TooManyInodes(VolumeId, u64),
    #[error("directory {directory} is in volume {volume}, and volumes are not nested")]
    Nested { directory: InodeId, volume: VolumeId },
    #[error("directory {0} is not empty; make a new one, and move what belongs there")]
    NotEmpty(InodeId),
    #[error("nothing can move between volumes {0} and {1}: copy it instead")]
    Between(VolumeId, VolumeId),
}

impl Reason for Refusal {
    fn code(&self) -> ErrorCode {
        match self {
            Self::TooManyBytes(..) | Self::TooManyInodes(..) => ErrorCode::QuotaExceeded,
            Self::Nested { .. } => ErrorCode::InvalidArgument,
            Self::NotEmpty(_) => ErrorCode::NotEmpty,
            Self::Between(..) => ErrorCode::OtherVolume,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VolumeRow {
    /// Its directory.
    pub(crate) root: InodeId,
    pub(crate) limits: VolumeLimits,
}

/// Who makes a change, and whether the data that it records exists already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// A report of what was written. It cannot be refused any more.
    Report(SessionId),
    Change(SessionId),
    /// The group's own work.
    System,
}

impl Cause {
    /// For a host's session. A user's machine is not trusted to report what was written, so each of
    /// its changes is a [`Cause::Change`].
    pub(crate) const fn of_host(session: SessionId, op: &NamespaceOp) -> Self {
        match op {
            NamespaceOp::CommitWrite { .. } | NamespaceOp::SetAttributes { .. } => Self::Report(session),
            _ => Self::Change(session),
        }
    }
}

/// What a command adds to a volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Change {
    bytes: i128,
    inodes: i64,
}

/// Takes what the present command has changed into account.
///
/// # Errors
/// `QuotaExceeded` if a volume would exceed its limits.
pub(crate) fn account<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, counters: &Counters, cause: Cause) -> OpResult<()> {
    if counters.next_volume == VolumeId::FIRST {
        return Ok(());
    }
    let mut changes: BTreeMap<VolumeId, Change> = BTreeMap::new();
    for (key, before, after) in rows.changed(b'i')? {
        for (value, sign) in [(before, -1), (after, 1)] {
            let Some(value) = value else { continue };
            let row: InodeRow = store::decode(&key, &value)?;
            if row.volume != VolumeId::DEFAULT {
                let change = changes.entry(row.volume).or_default();
                change.inodes += sign;
                change.bytes += i128::from(sign) * i128::from(length_of(&row));
            }
        }
    }
    for (volume, change) in changes {
        if change != Change::default() {
            add(rows, volume, change, cause)?;
        }
    }
    Ok(())
}

/// The lowest version of the volume's KEK that may wrap the key of another file.
pub(crate) fn kek_floor<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<KekVersion, StoreError> {
    Ok(store::get(rows, &keys::kek_floor(volume))?.unwrap_or(KekVersion(0)))
}

const fn length_of(row: &InodeRow) -> u64 {
    match row.body {
        Body::Regular { length_bytes, .. } => length_bytes,
        _ => 0,
    }
}

fn add<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, volume: VolumeId, change: Change, cause: Cause) -> OpResult<()> {
    let Some(row) = get(rows, volume)? else { return Ok(()) };
    if rows.get(&keys::inode(row.root))?.is_none() {
        rows.delete(keys::volume(volume));
        rows.delete(keys::usage(volume));
        return Ok(());
    }
    let mut usage = usage(rows, volume)?;
    usage.bytes = u64::try_from(i128::from(usage.bytes) + change.bytes).unwrap_or(0);
    usage.inodes = usage.inodes.saturating_add_signed(change.inodes);
    rows.put(keys::usage(volume), store::encode(&usage)?);
    if let (Cause::Change(session) | Cause::Report(session), Ok(grown)) = (cause, u64::try_from(change.bytes)) {
        let key = keys::allowance(volume, session);
        let left = store::get::<u64, _>(rows, &key)?.unwrap_or(0);
        let uncovered = grown.saturating_sub(left);
        set_allowance(rows, (volume, session), left.saturating_sub(grown))?;
        let reserved = usage.bytes.saturating_add(allowances(rows, volume)?);
        let is_full = row.limits.bytes.is_some_and(|limit| reserved > limit);
        if uncovered > 0 && is_full && matches!(cause, Cause::Change(_)) {
            return Err(Refusal::TooManyBytes(volume, row.limits.bytes.unwrap_or(0)).into());
        }
    }
    let has_too_many = row.limits.inodes.is_some_and(|limit| usage.inodes > limit);
    if change.inodes > 0 && has_too_many && matches!(cause, Cause::Change(_)) {
        return Err(Refusal::TooManyInodes(volume, row.limits.inodes.unwrap_or(0)).into());
    }
    Ok(())
}

fn set_allowance<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    (volume, session): (VolumeId, SessionId),
    bytes: u64,
) -> Result<(), StoreError> {
    let key = keys::allowance(volume, session);
    if bytes > 0 {
        rows.put(key, store::encode(&bytes)?);
    } else if rows.get(&key)?.is_some() {
        rows.delete(key);
    }
    Ok(())
}

/// The sum over all sessions. Few write to one volume at a time.
fn allowances<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, volume: VolumeId) -> Result<u64, StoreError> {
    let (from, to) = keys::allowances(volume);
    let mut sum = 0_u64;
    for (key, value) in rows.scan(&from, &to, usize::MAX)? {
        rows.charge(1);
        sum = sum.saturating_add(store::decode::<u64>(&key, &value)?);
    }
    Ok(sum)
}

/// Sets a session's allowance to `wanted` bytes, or to less if there is not enough room, but not to
/// less than `needed`. Without a file that grows in the volume, it can only become smaller. Returns
/// the new allowance.
///
/// # Errors
/// `QuotaExceeded`: the allowance stays as it is.
pub(crate) fn allow<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    (volume, session): (VolumeId, SessionId),
    file: Option<InodeId>,
    (needed, wanted): (u64, u64),
) -> OpResult<u64> {
    let own: u64 = store::get(rows, &keys::allowance(volume, session))?.unwrap_or(0);
    let row: Option<InodeRow> = match file {
        Some(file) => InodeRow::get(rows, file)?,
        None => None,
    };
    let grows = row.is_some_and(|row| row.volume == volume);
    if !grows {
        let left = wanted.max(needed).min(own);
        set_allowance(rows, (volume, session), left)?;
        return Ok(left);
    }
    let limits = get(rows, volume)?.map(|row| row.limits).unwrap_or_default();
    let limit = limits.bytes.unwrap_or(u64::MAX);
    let others = allowances(rows, volume)? - own;
    let free = limit.saturating_sub(usage(rows, volume)?.bytes.saturating_add(others));
    if needed > free && needed > own {
        return Err(Refusal::TooManyBytes(volume, limit).into());
    }
    let extra = wanted.saturating_sub(needed).min(free.saturating_sub(needed) / SHARE);
    set_allowance(rows, (volume, session), needed + extra)?;
    Ok(needed + extra)
}

/// Removes the allowances of sessions that have ended, with one scan for all of them.
pub(crate) fn forget_sessions<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    sessions: &BTreeSet<SessionId>,
) -> Result<(), StoreError> {
    if sessions.is_empty() {
        return Ok(());
    }
    let (from, to) = (keys::allowances(VolumeId(0)).0, keys::allowances(VolumeId(u32::MAX)).1);
    // There are only as many rows as sessions that write now.
    for (key, _) in rows.scan(&from, &to, usize::MAX)? {
        if keys::second_id(&key).is_some_and(|id| sessions.contains(&SessionId(id))) {
            rows.delete(key);
        }
    }
    Ok(())
}

/// Makes an empty directory a volume, or changes the limits of one.
pub(crate) fn set<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    (directory, limits): (InodeId, VolumeLimits),
) -> OpResult<VolumeId> {
    let mut row = need_directory(rows, SessionId::SYSTEM, directory)?;
    if row.volume != VolumeId::DEFAULT {
        let known = get(rows, row.volume)?.filter(|known| known.root == directory);
        known.ok_or(Refusal::Nested {
            directory,
            volume: row.volume,
        })?;
        let root = directory;
        rows.put(keys::volume(row.volume), store::encode(&VolumeRow { root, limits })?);
        return Ok(row.volume);
    }
    if !matches!(row.body, Body::Directory { entries: 0, .. }) || directory == InodeId::ROOT {
        return Err(Refusal::NotEmpty(directory).into());
    }
    let volume = counters.next_volume;
    counters.next_volume = VolumeId(volume.0 + 1);
    (row.volume, row.hold) = (volume, None);
    row.change += 1;
    rows.put(keys::inode(directory), row.encode()?);
    let root = directory;
    rows.put(keys::volume(volume), store::encode(&VolumeRow { root, limits })?);
    Ok(volume)
}

/// Nothing is renamed or linked from one volume to another. Programs like mv(1) copy instead.
pub(crate) fn same(from: &InodeRow, to: &InodeRow) -> OpResult<()> {
    if from.volume == to.volume {
        return Ok(());
    }
    Err(Refusal::Between(from.volume, to.volume).into())
}

pub(crate) fn get<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<Option<VolumeRow>, StoreError> {
    store::get(rows, &keys::volume(volume))
}

pub(crate) fn usage<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<VolumeUsage, StoreError> {
    Ok(store::get(rows, &keys::usage(volume))?.unwrap_or_default())
}
