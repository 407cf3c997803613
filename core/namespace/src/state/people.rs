//! Finds principals, and what they may act as.

use std::collections::BTreeSet;

use dfs_common::actor::Actor;
use dfs_common::confined::ConfinedHost;
use dfs_common::{InodeId, Principal, PrincipalKind, PrincipalName, Roster, Standing, User, UserId};
use serde::{Deserialize, Serialize};

use super::refusal::Refusal;
use crate::name_hash::NameHash;
use crate::obstacle::OpResult;
use crate::release::has_protocol_37;
use crate::store::{self, Rows, StoreError, keys};
use crate::volumes;

/// The group of a user whose own group is disabled: `nogroup`.
const NO_GROUP: u32 = 65_534;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ProfileRow {
    pub(super) kind: PrincipalKind,
    /// The user is disabled too.
    pub(super) is_removed: bool,
}

/// The disabled roles and groups. Every request of a user reads them, so they are kept apart from
/// the roster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SuspendedRow {
    pub(super) roles: BTreeSet<PrincipalName>,
    pub(super) gids: BTreeSet<u32>,
}

pub(super) fn profile<R: Rows + ?Sized>(rows: &R, id: UserId) -> Result<ProfileRow, StoreError> {
    Ok(store::get(rows, &keys::profile(id))?.unwrap_or_default())
}

pub(super) fn roster<R: Rows + ?Sized>(rows: &R) -> Result<Roster, StoreError> {
    Ok(store::get(rows, &keys::ROSTER)?.unwrap_or_default())
}

pub(super) fn principal<R: Rows + ?Sized>(rows: &R, id: UserId, user: User) -> Result<Principal, StoreError> {
    let ProfileRow { kind, is_removed } = profile(rows, id)?;
    let standing = match (is_removed, user.disabled) {
        (true, _) => Standing::Removed,
        (false, true) => Standing::Disabled,
        (false, false) => Standing::Enabled,
    };
    Ok(Principal {
        id,
        user,
        kind,
        standing,
    })
}

/// The principal with this number, also a removed one.
pub(super) fn numbered<R: Rows + ?Sized>(rows: &R, id: UserId) -> Result<Option<Principal>, StoreError> {
    let user: Option<User> = store::get(rows, &keys::user(id))?;
    user.map(|user| principal(rows, id, user)).transpose()
}

/// The user without the roles and groups that are disabled.
pub(super) fn in_effect<R: Rows + ?Sized>(rows: &R, mut user: User) -> Result<User, StoreError> {
    if let Some(suspended) = store::get::<SuspendedRow, _>(rows, &keys::SUSPENDED)? {
        user.roles.retain(|role| !suspended.roles.contains(role));
        user.groups.retain(|gid| !suspended.gids.contains(gid));
        if suspended.gids.contains(&user.gid) {
            user.gid = NO_GROUP;
        }
    }
    Ok(user)
}

/// A principal that acts in its own name.
pub(super) fn acting<R: Rows + ?Sized>(rows: &R, id: UserId, user: User) -> Result<Actor, StoreError> {
    let map = match profile(rows, id)?.kind {
        PrincipalKind::Host(map) => Some(map),
        PrincipalKind::Person | PrincipalKind::Service => None,
    };
    Ok(Actor {
        map,
        ..Actor::from(user)
    })
}

/// The user, if requests in its name are allowed.
pub(super) fn enabled<R: Rows + ?Sized>(rows: &R, id: UserId) -> OpResult<User> {
    match user(rows, id)? {
        Some(user) if !user.disabled => Ok(in_effect(rows, user)?),
        Some(user) if profile(rows, id)?.is_removed => Err(Refusal::Removed(&user.name).into()),
        Some(user) => Err(Refusal::Disabled(&user.name).into()),
        None => Err(Refusal::NoNumber(id).into()),
    }
}

/// The number of the user with this name.
pub(super) fn find_user<R: Rows + ?Sized>(
    rows: &R,
    hasher: &dyn NameHash,
    name: &PrincipalName,
) -> Result<Option<UserId>, StoreError> {
    store::get(rows, &name_key(hasher, name))
}

pub(super) fn name_key(hasher: &dyn NameHash, name: &PrincipalName) -> Vec<u8> {
    keys::user_name(&hasher.hash(InodeId(0), name.as_str().as_bytes()))
}

/// A recorded user, or the built-in one.
pub(super) fn user<R: Rows + ?Sized>(rows: &R, id: UserId) -> Result<Option<User>, StoreError> {
    if id == UserId::ANONYMOUS {
        return Ok(Some(User::anonymous()));
    }
    store::get_often(rows, &keys::user(id))
}

/// Like [`find_user`], where the built-in user may be meant too.
pub(super) fn find_caller<R: Rows + ?Sized>(
    rows: &R,
    hasher: &dyn NameHash,
    name: &PrincipalName,
) -> Result<Option<UserId>, StoreError> {
    if *name == User::anonymous().name && crate::release::has_protocol_37(rows)? {
        return Ok(Some(UserId::ANONYMOUS));
    }
    find_user(rows, hasher, name)
}

/// # Errors
/// If its volume is gone.
pub(super) fn confined<R: Rows + ?Sized>(rows: &R, host: ConfinedHost) -> OpResult<Actor> {
    if !has_protocol_37(rows)? {
        return Err(Refusal::NoNumber(host.id()).into());
    }
    let volume = volumes::existing(rows, host.volume())?;
    Ok(host.actor(volume.ok_or(Refusal::VolumeRemoved(host.volume()))?.root))
}
