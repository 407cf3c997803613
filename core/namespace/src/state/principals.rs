//! What administrators change about principals, roles and groups (docs/internals/access.md).
//!
//! No name is used twice, so nobody inherits the entries that access lists have for a removed one.

use dfs_common::access::{ADMIN, Subject, usual_roles};
use dfs_common::confined::ConfinedHost;
use dfs_common::principal::{Group, ROSTER_MAX};
use dfs_common::wire::listing::PrincipalSet;
use dfs_common::{
    AccessList, MappedHost, Principal, PrincipalChange, PrincipalKind, PrincipalName, Principals, Roster, Standing,
    Timestamp, User, UserId,
};

use super::applier::Applier;
use super::machine::State;
use super::people::{ProfileRow, SuspendedRow, numbered, principal, profile, roster};
use super::{user_index, users};
use crate::command::Outcome;
use crate::name_hash::NameHash;
use crate::obstacle::{OpError, OpResult};
use crate::store::{self, Rows, Store, StoreError, keys};

#[derive(Debug, thiserror::Error)]
enum Refusal<'a> {
    #[error("there is no {0} {1}; see: dfs {0} list, dfs {0} add")]
    Missing(&'static str, &'a PrincipalName),
    #[error("there is no role {0}, so no access list can name it; an administrator can add it: dfs role add {0}")]
    InList(&'a PrincipalName),
    #[error("there is or was a {0} {1}; names are never used again")]
    Exists(&'static str, &'a PrincipalName),
    #[error("gid {0} is or was that of group {1}; choose another")]
    GidTaken(u32, &'a PrincipalName),
    #[error("uid {0} has just been given to somebody else; try again")]
    UidTaken(u32),
    #[error("gid {0} cannot be that of a group")]
    Gid(u32),
    #[error("{0} is the last enabled user with the role admin; give that role to somebody else first")]
    LastAdmin(&'a PrincipalName),
    #[error("every cluster has the role {0}; it cannot be {state}", state = .1.name())]
    Usual(&'a PrincipalName, Standing),
    #[error("{member} still has the {noun} {name}; see all who do: dfs {noun} show {name}")]
    InUse {
        noun: &'static str,
        name: &'a PrincipalName,
        member: &'a PrincipalName,
    },
    #[error("there are {ROSTER_MAX} roles and groups, with the removed ones; that is the limit")]
    TooMany,
}

dfs_common::error_code!(Refusal<'_> {
    Missing => NotFound,
    Exists | UidTaken | GidTaken => Exists,
    LastAdmin | Usual => NotPermitted,
    InList | Gid | InUse | TooMany => InvalidArgument,
});

/// All of them, in order.
pub(super) fn all<R: Rows + ?Sized>(rows: &R, hasher: &dyn NameHash) -> Result<Vec<Principal>, StoreError> {
    let mut all = Vec::new();
    user_index::find_member(rows, hasher, &PrincipalSet::All, |it| {
        all.push(it);
        None::<()>
    })?;
    Ok(all)
}

impl<S: Store> Applier<'_, S> {
    pub(super) fn change_principals(
        &mut self,
        change: &PrincipalChange,
        secret: [u8; 32],
        now: Timestamp,
    ) -> Result<Outcome, StoreError> {
        let before = self.counters;
        let done = match change {
            PrincipalChange::AddIfUidIsFree(user, _) if user_index::is_uid(&self.rows, user.uid)? => {
                Err(Refusal::UidTaken(user.uid).into())
            }
            PrincipalChange::Add(user, kind) | PrincipalChange::AddIfUidIsFree(user, kind) => {
                match self.add_principal((user, secret), kind, now) {
                    Ok(id) => return Ok(Outcome::UserAdded(Ok(id))),
                    Err(refused) => Err(refused),
                }
            }
            PrincipalChange::Set(id, user, kind) => self.set_principal(*id, user, kind),
            PrincipalChange::Remove(id, name) => self.remove_principal(*id, name),
            PrincipalChange::AddRole(name) => self.change_roster(|_, roster| add_role(roster, name)),
            PrincipalChange::SetRole(name, standing) => {
                self.change_roster(|this, roster| this.set_role(roster, name, *standing))
            }
            PrincipalChange::AddGroup(name, gid) => self.change_roster(|_, roster| add_group(roster, name, *gid)),
            PrincipalChange::SetGroup(name, standing) => {
                self.change_roster(|this, roster| this.set_group(roster, name, *standing))
            }
        };
        if done.is_err() {
            self.counters = before;
        }
        self.administered(done)
    }

    fn add_principal(&mut self, new: (&User, [u8; 32]), kind: &PrincipalKind, now: Timestamp) -> OpResult<UserId> {
        self.check_principal(new.0, kind, None)?;
        let id = users::add(&mut self.rows, &mut self.counters, self.hasher, new, now)?;
        let (kind, is_removed) = (kind.clone(), false);
        self.rows
            .put(keys::profile(id), store::encode(&ProfileRow { kind, is_removed })?);
        let added = principal(&self.rows, id, new.0.clone())?;
        user_index::update(&mut self.rows, self.hasher, None, &added)?;
        Ok(id)
    }

    fn set_principal(&mut self, id: UserId, user: &User, kind: &PrincipalKind) -> OpResult<()> {
        let before = self.present(id, &user.name)?;
        if before.kind.noun() != kind.noun() {
            return Err(Refusal::Missing(kind.noun(), &user.name).into());
        }
        self.check_principal(user, kind, Some(&before.user))?;
        let (kind, is_removed) = (kind.clone(), false);
        self.replace(&before, user, &ProfileRow { kind, is_removed })
    }

    fn remove_principal(&mut self, id: UserId, name: &PrincipalName) -> OpResult<()> {
        let before = self.present(id, name)?;
        let user = User {
            disabled: true,
            ..before.user.clone()
        };
        let (kind, is_removed) = (before.kind.clone(), true);
        self.replace(&before, &user, &ProfileRow { kind, is_removed })
    }

    fn present(&self, id: UserId, name: &PrincipalName) -> OpResult<Principal> {
        let found = numbered(&self.rows, id)?;
        let found = found.filter(|found| found.standing != Standing::Removed && found.user.name == *name);
        Ok(found.ok_or(Refusal::Missing("user", name))?)
    }

    /// A role that the user has `before` may be from format 14, which had no roster.
    fn check_principal(&self, user: &User, kind: &PrincipalKind, before: Option<&User>) -> OpResult<()> {
        if let Some(map) = kind.map() {
            map.check((user.uid, user.gid)).map_err(OpError::Answer)?;
        }
        let roster = roster(&self.rows)?;
        let is_known = |role| roster.has_role(role) || before.is_some_and(|before| before.roles.contains(role));
        match user.roles.iter().find(|role| !is_known(role)) {
            Some(role) => Err(Refusal::Missing("role", role).into()),
            None => Ok(()),
        }
    }

    fn replace(&mut self, before: &Principal, user: &User, row: &ProfileRow) -> OpResult<()> {
        let administers = |user: &User| user.is_admin() && !user.disabled;
        if administers(&before.user) && !administers(user) {
            let admins = PrincipalSet::WithRole(ADMIN.parse().map_err(OpError::Answer)?);
            let is_other = |other: Principal| (other.id != before.id && administers(&other.user)).then_some(());
            if user_index::find_member(&self.rows, self.hasher, &admins, is_other)?.is_none() {
                return Err(Refusal::LastAdmin(&user.name).into());
            }
        }
        users::set(&mut self.rows, &mut self.counters, (before.id, user))?;
        self.rows.put(keys::profile(before.id), store::encode(row)?);
        let after = principal(&self.rows, before.id, user.clone())?;
        Ok(user_index::update(&mut self.rows, self.hasher, Some(before), &after)?)
    }

    fn set_role(&self, roster: &mut Roster, name: &PrincipalName, standing: Standing) -> OpResult<()> {
        if !roster.has_role(name) {
            return Err(Refusal::Missing("role", name).into());
        }
        let is_refused = match standing {
            Standing::Enabled => false,
            Standing::Disabled => name.as_str() == ADMIN,
            Standing::Removed => usual_roles().any(|usual| usual == *name),
        };
        if is_refused {
            return Err(Refusal::Usual(name, standing).into());
        }
        self.check_unused(("role", name), standing, &PrincipalSet::WithRole(name.clone()))?;
        roster.roles.insert(name.clone(), standing);
        Ok(())
    }

    fn set_group(&self, roster: &mut Roster, name: &PrincipalName, standing: Standing) -> OpResult<()> {
        let found = roster.present_groups().find(|(other, _)| *other == name);
        let gid = found.ok_or(Refusal::Missing("group", name))?.1.gid;
        self.check_unused(("group", name), standing, &PrincipalSet::InGroup(gid))?;
        roster.groups.insert(name.clone(), Group { gid, standing });
        Ok(())
    }

    /// A role or group can be removed only if nobody has it.
    fn check_unused(
        &self,
        (noun, name): (&'static str, &PrincipalName),
        standing: Standing,
        members: &PrincipalSet,
    ) -> OpResult<()> {
        if standing != Standing::Removed {
            return Ok(());
        }
        match &user_index::find_member(&self.rows, self.hasher, members, |it| Some(it.user.name))? {
            Some(member) => Err(Refusal::InUse { noun, name, member }.into()),
            None => Ok(()),
        }
    }

    fn change_roster(&mut self, change: impl FnOnce(&Self, &mut Roster) -> OpResult<()>) -> OpResult<()> {
        let mut roster = roster(&self.rows)?;
        change(self, &mut roster)?;
        if roster.roles.len() + roster.groups.len() > ROSTER_MAX {
            return Err(Refusal::TooMany.into());
        }
        self.rows.put(keys::ROSTER, store::encode(&roster)?);
        let roles = roster
            .roles
            .into_iter()
            .filter(|(_, standing)| *standing == Standing::Disabled);
        let groups = roster
            .groups
            .into_values()
            .filter(|group| group.standing == Standing::Disabled);
        let suspended = SuspendedRow {
            roles: roles.map(|(name, _)| name).collect(),
            gids: groups.map(|group| group.gid).collect(),
        };
        if store::get::<SuspendedRow, _>(&self.rows, &keys::SUSPENDED)?.unwrap_or_default() != suspended {
            self.rows.put(keys::SUSPENDED, store::encode(&suspended)?);
            self.counters.capabilities_are_stale = true;
            self.counters.access_changes += 1;
        }
        Ok(())
    }
}

fn add_role(roster: &mut Roster, name: &PrincipalName) -> OpResult<()> {
    match roster.roles.insert(name.clone(), Standing::Enabled) {
        Some(_) => Err(Refusal::Exists("role", name).into()),
        None => Ok(()),
    }
}

fn add_group(roster: &mut Roster, name: &PrincipalName, gid: u32) -> OpResult<()> {
    let groups = &mut roster.groups;
    if groups.contains_key(name) {
        return Err(Refusal::Exists("group", name).into());
    }
    if gid == 0 || gid >= dfs_common::id_map::UNMAPPED {
        return Err(Refusal::Gid(gid).into());
    }
    if let Some((other, _)) = groups.iter().find(|(_, group)| group.gid == gid) {
        return Err(Refusal::GidTaken(gid, other).into());
    }
    let standing = Standing::Enabled;
    groups.insert(name.clone(), Group { gid, standing });
    Ok(())
}

impl<S: Store> State<S> {
    /// All of them. [`Self::principal_page`] suits any number.
    pub fn principals(&self) -> Result<Principals, StoreError> {
        let _cache = self.cache.read();
        Ok(Principals {
            all: all(&self.store, self.hasher.as_ref())?,
            roster: roster(&self.store)?,
        })
    }

    pub fn roster(&self) -> Result<Roster, StoreError> {
        let _cache = self.cache.read();
        roster(&self.store)
    }

    /// `None`: the principal is not a mapped host.
    pub fn mapped_host(&self, id: UserId) -> Result<Option<MappedHost>, StoreError> {
        if ConfinedHost::of(id).is_some() {
            return Ok(Some(ConfinedHost::mapped_host()));
        }
        let _cache = self.cache.read();
        let user: Option<User> = store::get(&self.store, &keys::user(id))?;
        Ok(match (user, profile(&self.store, id)?.kind) {
            (Some(User { uid, gid, .. }), PrincipalKind::Host(map)) => Some(MappedHost { uid, gid, map }),
            _ => None,
        })
    }

    /// Finds mistakes in a new access list. An entry for an unknown role is harmless, so `apply`
    /// need not check this again.
    ///
    /// # Errors
    /// `InvalidArgument`: the role that does not exist.
    pub fn check_roles(&self, list: &AccessList) -> dfs_common::Result<()> {
        let _cache = self.cache.read();
        let roster = roster(&self.store)?;
        list.entries.keys().try_for_each(|subject| match subject {
            Subject::Role(role) if !roster.has_role(role) => Err(Refusal::InList(role).into()),
            _ => Ok(()),
        })
    }
}
