//! Allowances of inodes. A mount shows a new inode in a held directory before the group counts it,
//! so it first gets a share of what the volume and the owner may still have.
//!
//! Invariant: usage and allowances together are within each limit, unless it was lowered. An
//! allowance ends when the mount releases its epoch of holds, so the leader can recall one that
//! somebody else needs. It outlives an epoch that was taken: a paused mount reports its files late.

use dfs_common::{Account, Hold, HoldEpoch, Owner, Quota, SessionId, VolumeId};
use serde::{Deserialize, Serialize};

use crate::quotas;
use crate::store::{self, Overlay, Rows, StoreError, keys};
use crate::transaction::is_valid;

/// An epoch gets 1/`SHARE` of the inodes that are left.
const SHARE: u64 = 4;

/// With this many allowances in a volume, further mounts send their creations to the group.
const ALLOWANCES_MAX: usize = 1_024;

/// The allowance where no limit applies.
const UNLIMITED: u64 = u64::MAX;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct AllowanceRow {
    epoch: HoldEpoch,
    inodes: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Allowance {
    pub(crate) hold: Hold,
    owner: Owner,
    pub(crate) inodes: u64,
}

impl Allowance {
    /// `None`: the whole volume.
    pub(crate) fn counts_for(&self, account: Option<Account>) -> bool {
        account.is_none_or(|account| self.owner.accounts().contains(&account))
    }
}

/// Whether the session may still report creations under an allowance.
fn is_open<R: Rows + ?Sized>(rows: &R, hold: Hold, inodes: u64) -> Result<bool, StoreError> {
    if is_valid(rows, hold)? {
        return Ok(true);
    }
    // An unlimited one would defeat a limit that is set later.
    if inodes == UNLIMITED || rows.get(&keys::hold(hold.session))?.is_none() {
        return Ok(false);
    }
    let released: Option<HoldEpoch> = store::get(rows, &keys::released(hold.session))?;
    Ok(released < Some(hold.epoch))
}

/// Ends the session's allowances up to this epoch.
pub(crate) fn end<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, hold: Hold) -> Result<(), StoreError> {
    let key = keys::released(hold.session);
    if store::get::<HoldEpoch, _>(rows, &key)? < Some(hold.epoch) {
        rows.put(key, store::encode(&hold.epoch)?);
    }
    Ok(())
}

/// Also those that have ended.
fn recorded<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<Vec<Allowance>, StoreError> {
    let (from, to) = keys::inode_allowances(volume);
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| {
        let AllowanceRow { epoch, inodes } = store::decode(&key, &value)?;
        let of = keys::second_id(&key).map(SessionId).zip(keys::owner_of(&key));
        let (session, owner) = of.ok_or_else(|| StoreError::Broken("an allowance's key is short".into()))?;
        let hold = Hold { session, epoch };
        Ok(Allowance { hold, owner, inodes })
    };
    rows.scan(&from, &to, ALLOWANCES_MAX)?.into_iter().map(decode).collect()
}

pub(crate) fn all<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<Vec<Allowance>, StoreError> {
    let mut valid = Vec::new();
    for allowance in recorded(rows, volume)? {
        if is_open(rows, allowance.hold, allowance.inodes)? {
            valid.push(allowance);
        }
    }
    Ok(valid)
}

/// Returns the allowance. A late copy of the request never lowers it.
pub(crate) fn allow<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    (volume, owner): (VolumeId, Owner),
    hold: Hold,
) -> Result<u64, StoreError> {
    let (mut others, mut own) = (Vec::new(), 0);
    for allowance in recorded(rows, volume)? {
        if !is_open(rows, allowance.hold, allowance.inodes)? {
            rows.delete(keys::inode_allowance(volume, allowance.hold.session, allowance.owner));
        } else if (allowance.hold, allowance.owner) == (hold, owner) {
            own = allowance.inodes;
        } else {
            others.push(allowance);
        }
    }
    let mut inodes = if others.len() < ALLOWANCES_MAX { UNLIMITED } else { 0 };
    for account in owner.accounts().map(Some).into_iter().chain([None]) {
        let Quota { limits, usage } = quotas::of(rows, volume, account)?;
        let Some(limit) = limits.inodes else { continue };
        let promised = others.iter().filter(|it| it.counts_for(account));
        let taken = promised.fold(usage.inodes, |sum, it| sum.saturating_add(it.inodes));
        inodes = inodes.min(limit.saturating_sub(taken) / SHARE);
    }
    let row = AllowanceRow {
        epoch: hold.epoch,
        inodes: inodes.max(own),
    };
    if row.inodes > 0 {
        rows.put(keys::inode_allowance(volume, hold.session, owner), store::encode(&row)?);
    }
    Ok(row.inodes)
}

/// Takes one inode from the session's allowance. `false`: it has none.
pub(crate) fn draw<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    (volume, owner): (VolumeId, Owner),
    session: SessionId,
) -> Result<bool, StoreError> {
    let key = keys::inode_allowance(volume, session, owner);
    let Some(AllowanceRow { epoch, inodes }) = store::get(rows, &key)? else {
        return Ok(false);
    };
    if !is_open(rows, Hold { session, epoch }, inodes)? {
        return Ok(false);
    }
    match inodes {
        UNLIMITED => {}
        0 | 1 => rows.delete(key),
        _ => rows.put(
            key,
            store::encode(&AllowanceRow {
                epoch,
                inodes: inodes - 1,
            })?,
        ),
    }
    Ok(true)
}

/// Removes the allowances in a volume that has ended.
pub(crate) fn forget<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, volume: VolumeId) -> Result<(), StoreError> {
    for allowance in recorded(rows, volume)? {
        rows.delete(keys::inode_allowance(volume, allowance.hold.session, allowance.owner));
    }
    Ok(())
}
