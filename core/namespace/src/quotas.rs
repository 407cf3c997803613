//! What a volume, and each user and group in it, has and may have; and the allowances of bytes that
//! sessions have for them. `volumes` has the rules.

use dfs_common::{Account, InodeId, Owner, Quota, SessionId, VolumeId, VolumeLimits, VolumeUsage};
use serde::{Deserialize, Serialize};

use crate::store::{self, Overlay, Rows, StoreError, keys};

/// Whether the volume counts by owner. Those that were made in format 14 do not.
pub(crate) fn counts_owners<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<bool, StoreError> {
    Ok(rows.get(&keys::counts_owners(volume))?.is_some())
}

pub(crate) fn get<R: Rows + ?Sized>(rows: &R, volume: VolumeId, account: Account) -> Result<Quota, StoreError> {
    Ok(store::get(rows, &keys::quota(volume, account))?.unwrap_or_default())
}

/// An account without limits and files has no row.
pub(crate) fn put<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    (volume, account): (VolumeId, Account),
    quota: Quota,
) -> Result<(), StoreError> {
    let key = keys::quota(volume, account);
    if quota == Quota::default() {
        rows.delete(key);
    } else {
        rows.put(key, store::encode(&quota)?);
    }
    Ok(())
}

/// Removes the quotas of a volume that has ended.
pub(crate) fn forget<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, volume: VolumeId) -> Result<(), StoreError> {
    if !counts_owners(rows, volume)? {
        return Ok(());
    }
    rows.delete(keys::counts_owners(volume));
    let (from, to) = keys::quotas(volume);
    for (key, _) in rows.scan(&from, &to, usize::MAX)? {
        rows.delete(key);
    }
    Ok(())
}

/// Whose allowance it is. `None`: any owner's; see [`keys::allowance`].
pub(crate) type Holder = (VolumeId, SessionId, Option<Owner>);

pub(crate) fn allowance<R: Rows + ?Sized>(rows: &R, (volume, session, owner): Holder) -> Result<u64, StoreError> {
    Ok(store::get(rows, &keys::allowance(volume, session, owner))?.unwrap_or(0))
}

pub(crate) fn set_allowance<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    (volume, session, owner): Holder,
    bytes: u64,
) -> Result<(), StoreError> {
    let key = keys::allowance(volume, session, owner);
    if bytes > 0 {
        rows.put(key, store::encode(&bytes)?);
    } else if rows.get(&key)?.is_some() {
        rows.delete(key);
    }
    Ok(())
}

/// All allowances in one volume. Few sessions write to it at a time.
#[derive(Debug, Default)]
pub(crate) struct Allowances(Vec<(SessionId, Option<Owner>, u64)>);

impl Allowances {
    pub(crate) fn read<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, volume: VolumeId) -> Result<Self, StoreError> {
        let (from, to) = keys::allowances(volume);
        let mut all = Vec::new();
        for (key, value) in rows.scan(&from, &to, usize::MAX)? {
            rows.charge(1);
            let session = SessionId(keys::second_id(&key).unwrap_or(0));
            all.push((session, keys::owner_of(&key), store::decode(&key, &value)?));
        }
        Ok(Self(all))
    }

    /// Their sum for one account. `None`: for the whole volume.
    pub(crate) fn bytes(&self, account: Option<Account>) -> u64 {
        let counts = |owner: Option<Owner>| {
            account.is_none_or(|account| owner.is_some_and(|owner| owner.accounts().contains(&account)))
        };
        let counted = self.0.iter().filter(|(_, owner, _)| counts(*owner));
        counted.fold(0, |sum, (.., bytes)| sum.saturating_add(*bytes))
    }

    pub(crate) const fn count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn has_any_of(&self, session: SessionId) -> bool {
        self.0.iter().any(|(of, ..)| *of == session)
    }
}

/// Takes up to `bytes` from the session's allowances. Returns what it has taken, and what all
/// sessions have left.
pub(crate) fn draw<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    (volume, session, owner): Holder,
    bytes: u64,
) -> Result<(Allowances, Allowances), StoreError> {
    let (mut taken, mut missing) = (Vec::new(), bytes);
    let mut take = |rows: &mut Overlay<'_, S>, owner, left: u64| {
        let used = left.min(missing);
        // Format 14 wrote the row in any case, and its commands must cost the same steps now.
        if used > 0 || (left > 0 && Option::is_none(&owner)) {
            set_allowance(rows, (volume, session, owner), left - used)?;
        }
        missing -= used;
        taken.push((session, owner, used));
        Ok::<_, StoreError>(left - used)
    };
    for owner in owner.into_iter().map(Some).chain([None]) {
        let left = allowance(rows, (volume, session, owner))?;
        take(rows, owner, left)?;
    }
    // The file may have got another owner since the session was allowed to write to it.
    let mut all = Allowances::read(rows, volume)?;
    for (_, owner, left) in all
        .0
        .iter_mut()
        .filter(|(of, owner, _)| *of == session && owner.is_some())
    {
        *left = take(rows, *owner, *left)?;
    }
    Ok((Allowances(taken), all))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VolumeRow {
    /// Its directory.
    pub(crate) root: InodeId,
    pub(crate) limits: VolumeLimits,
}

pub(crate) fn volume<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<Option<VolumeRow>, StoreError> {
    store::get(rows, &keys::volume(volume))
}

pub(crate) fn usage<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<VolumeUsage, StoreError> {
    Ok(store::get(rows, &keys::usage(volume))?.unwrap_or_default())
}

/// Limits and usage of an account. `None`: of the whole volume.
pub(crate) fn of<R: Rows + ?Sized>(rows: &R, id: VolumeId, account: Option<Account>) -> Result<Quota, StoreError> {
    match account {
        Some(account) => get(rows, id, account),
        None => Ok(Quota {
            limits: volume(rows, id)?.map_or_default(|row| row.limits),
            usage: usage(rows, id)?,
        }),
    }
}
