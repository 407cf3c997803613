//! Finds principals by uid, gid, role and kind, without reading all of them.
//!
//! Invariant: once the cluster has indexes, a principal has one row for each of its [`attributes`].
//! Those of a number lie together, so one scan shows whether anybody has it.

use std::collections::BTreeSet;

use dfs_common::id_map::UNMAPPED;
use dfs_common::principal::{FIRST_GID, FIRST_UID, LARGE_UID};
use dfs_common::wire::listing::{NewId, PAGE_MAX, PrincipalSet};
use dfs_common::{HostMap, InodeId, Principal, PrincipalKind, PrincipalName, Roster, Standing, User, UserId};

use super::people::{find_user, numbered, principal};
use super::rows::PAGE_ROWS;
use crate::name_hash::NameHash;
use crate::release::has_indexes;
use crate::store::{self, Overlay, Rows, StoreError, keys};

/// After this many taken numbers, a search for a free one goes on above all users. After as many
/// again it gives up.
const TRIED_MAX: usize = 10_000;

const SERVICES: [u8; 2] = [b'K', 2];
const HOSTS: [u8; 2] = [b'K', 3];

/// How a principal has a number.
#[derive(Clone, Copy)]
enum Usage {
    /// It may be in the group with that number too.
    Uid,
    Gid,
    /// The principal is removed, but its files may still have that gid.
    FormerGid,
}

fn of_number(number: u32) -> Vec<u8> {
    [&[b'K', 0][..], &number.to_be_bytes()].concat()
}

fn of_usage(number: u32, usage: Usage) -> Vec<u8> {
    [of_number(number), vec![usage as u8]].concat()
}

fn of_role(hasher: &dyn NameHash, role: &PrincipalName) -> Vec<u8> {
    [&[b'K', 1][..], &hasher.hash(InodeId(0), role.as_str().as_bytes())[..8]].concat()
}

/// The prefixes of a principal's rows.
fn attributes(hasher: &dyn NameHash, it: &Principal) -> BTreeSet<Vec<u8>> {
    let (user, is_present) = (&it.user, it.standing != Standing::Removed);
    let usage = if is_present { Usage::Gid } else { Usage::FormerGid };
    let gids = user.groups.iter().chain([&user.gid]).filter(|&&gid| gid != user.uid);
    let mut all: BTreeSet<_> = gids.map(|&gid| of_usage(gid, usage)).collect();
    all.insert(of_usage(user.uid, Usage::Uid));
    all.extend(
        user.roles
            .iter()
            .filter(|_| is_present)
            .map(|role| of_role(hasher, role)),
    );
    match it.kind {
        PrincipalKind::Person => {}
        PrincipalKind::Service => drop(all.insert(SERVICES.to_vec())),
        PrincipalKind::Host(_) => drop(all.insert(HOSTS.to_vec())),
    }
    all
}

/// Follows a change of a principal. `before`: `None` if it is new.
pub(super) fn update<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    hasher: &dyn NameHash,
    before: Option<&Principal>,
    after: &Principal,
) -> Result<(), StoreError> {
    if !has_indexes(rows)? {
        return Ok(());
    }
    let (old, new) = (
        before.map_or_default(|it| attributes(hasher, it)),
        attributes(hasher, after),
    );
    let key = |prefix: &[u8]| [prefix, &after.id.0.to_be_bytes()].concat();
    old.difference(&new).for_each(|prefix| rows.delete(key(prefix)));
    new.difference(&old)
        .for_each(|prefix| rows.put(key(prefix), Vec::new()));
    if (highest_uid(rows)? + 1..LARGE_UID).contains(&after.user.uid) {
        rows.put(keys::HIGHEST_UID, store::encode(&after.user.uid)?);
    }
    Ok(())
}

fn highest_uid<R: Rows + ?Sized>(rows: &R) -> Result<u32, StoreError> {
    Ok(store::get(rows, &keys::HIGHEST_UID)?.unwrap_or(0))
}

/// The first users after `after` who may be in the set, in order. None that is in it is left out.
pub(super) fn candidates<R: Rows + ?Sized>(
    rows: &R,
    hasher: &dyn NameHash,
    set: &PrincipalSet,
    after: Option<UserId>,
    limit: usize,
) -> Result<Vec<(UserId, User)>, StoreError> {
    let position = after.map(|after| after.0.to_be_bytes());
    let under = |prefixes: &[Vec<u8>]| -> Result<BTreeSet<UserId>, StoreError> {
        let ids = store::ids_under(rows, prefixes, position, limit)?.into_iter();
        Ok(ids.map(|id| UserId(u64::from_be_bytes(id))).collect())
    };
    let ids = match set {
        PrincipalSet::Named(name) => Some(find_user(rows, hasher, name)?.into_iter().collect()),
        PrincipalSet::WithNames(names) => {
            let found = names.iter().take(PAGE_MAX).map(|name| find_user(rows, hasher, name));
            Some(found.filter_map(Result::transpose).collect::<Result<_, _>>()?)
        }
        PrincipalSet::Numbered(ids) => Some(ids.iter().take(PAGE_MAX).copied().collect()),
        PrincipalSet::All | PrincipalSet::People => None,
        _ if !has_indexes(rows)? => None,
        PrincipalSet::WithUids(uids) => {
            let uids: BTreeSet<_> = uids.iter().take(PAGE_MAX).collect();
            let prefixes = uids.into_iter().map(|&uid| of_usage(uid, Usage::Uid));
            Some(under(&prefixes.collect::<Vec<_>>())?)
        }
        PrincipalSet::Services => Some(under(&[SERVICES.to_vec()])?),
        PrincipalSet::Hosts => Some(under(&[HOSTS.to_vec()])?),
        PrincipalSet::WithRole(role) => Some(under(&[of_role(hasher, role)])?),
        PrincipalSet::InGroup(gid) => Some(under(&[Usage::Uid, Usage::Gid].map(|it| of_usage(*gid, it)))?),
    };
    let mut found = Vec::new();
    let Some(ids) = ids else {
        for (id, value) in store::with_prefix(rows, b"u", position.as_ref().map(<[u8; 8]>::as_slice), limit)? {
            found.push((
                UserId(u64::from_be_bytes(store::whole_id(&id)?)),
                store::decode(b"u", &value)?,
            ));
        }
        return Ok(found);
    };
    for id in ids.into_iter().filter(|&id| Some(id) > after) {
        if found.len() == limit {
            break;
        }
        found.extend(store::get(rows, &keys::user(id))?.map(|user| (id, user)));
    }
    Ok(found)
}

/// Calls `visit` for the members of a set, in order, until it returns something.
pub(super) fn find_member<T, R: Rows + ?Sized>(
    rows: &R,
    hasher: &dyn NameHash,
    set: &PrincipalSet,
    mut visit: impl FnMut(Principal) -> Option<T>,
) -> Result<Option<T>, StoreError> {
    // The first members usually decide.
    let (mut after, mut limit) = (None, 4);
    loop {
        let found = candidates(rows, hasher, set, after, limit)?;
        let is_last = found.len() < limit;
        for (id, user) in found {
            after = Some(id);
            let it = principal(rows, id, user)?;
            if set.contains(&it)
                && let Some(wanted) = visit(it)
            {
                return Ok(Some(wanted));
            }
        }
        if is_last {
            return Ok(None);
        }
        limit = PAGE_ROWS;
    }
}

/// Whether a user has or had this uid.
pub(super) fn is_uid<R: Rows + ?Sized>(rows: &R, uid: u32) -> Result<bool, StoreError> {
    Ok(!store::with_prefix(rows, &of_usage(uid, Usage::Uid), None, 1)?.is_empty())
}

/// The numbers that no new user or group may get, besides those of users.
#[derive(Debug)]
pub(super) struct ReservedIds {
    /// Also of removed hosts.
    maps: Vec<HostMap>,
    gids: BTreeSet<u32>,
}

impl ReservedIds {
    pub(super) fn read<R: Rows + ?Sized>(rows: &R, roster: &Roster) -> Result<Self, StoreError> {
        let mut maps = Vec::new();
        for id in store::ids_under(rows, &[HOSTS.to_vec()], None, usize::MAX)? {
            let host = numbered(rows, UserId(u64::from_be_bytes(id)))?;
            maps.extend(host.and_then(|host| host.kind.map().cloned()));
        }
        let gids = roster.groups.values().map(|group| group.gid).collect();
        Ok(Self { maps, gids })
    }

    /// A number that is nobody's uid or gid, and for which no host speaks.
    pub(super) fn free_id<R: Rows + ?Sized>(&self, rows: &R, wanted: &NewId) -> Result<Option<u32>, StoreError> {
        // Lower free uids may have belonged to users who own files.
        let above_users = highest_uid(rows)?.saturating_add(1).max(FIRST_UID);
        let (mut id, new) = match wanted {
            NewId::Uid(new) => (above_users, new.as_ref()),
            NewId::Gid => (FIRST_GID, None),
        };
        for tried in 0..2 * TRIED_MAX {
            if tried == TRIED_MAX {
                id = id.max(above_users);
            }
            if id >= UNMAPPED {
                break;
            }
            let mut maps = self.maps.iter().chain(new).flat_map(|map| [&map.uids, &map.gids]);
            id = match maps.find_map(|map| map.after_range_of(id)) {
                Some(next) => next,
                None if self.gids.contains(&id) || !store::with_prefix(rows, &of_number(id), None, 1)?.is_empty() => {
                    id + 1
                }
                None => return Ok(Some(id)),
            };
        }
        Ok(None)
    }
}
