//! Adds many users with one command. It changes nobody who exists, so it can be repeated.

use std::collections::BTreeSet;

use dfs_common::wire::import::{ImportOutcome, ImportRefusal, ImportedUser};
use dfs_common::wire::listing::NewId;
use dfs_common::{Principal, PrincipalKind, Roster, Standing, User};

use super::applier::{Applier, Ask};
use super::people::{find_caller, numbered, roster};
use super::user_index::{self, ReservedIds};
use super::users;
use crate::command::Outcome;
use crate::store::{Store, StoreError};

/// Whether an existing principal is what an import asks for.
fn compare(found: Option<Principal>, wanted: &ImportedUser) -> Result<(), ImportRefusal> {
    let found = found.filter(|it| it.kind == PrincipalKind::Person && it.standing != Standing::Removed);
    let user = found.ok_or(ImportRefusal::NameTaken)?.user;
    let as_set = |groups: &[u32]| groups.iter().copied().collect::<BTreeSet<_>>();
    let is_same = wanted.roles.as_ref().is_none_or(|roles| *roles == user.roles)
        && wanted.uid.is_none_or(|uid| uid == user.uid)
        && wanted.gid.is_none_or(|gid| gid == user.gid)
        && wanted
            .groups
            .as_deref()
            .is_none_or(|groups| as_set(groups) == as_set(&user.groups))
        && wanted.disabled.is_none_or(|disabled| disabled == user.disabled);
    is_same.then_some(()).ok_or(ImportRefusal::Differs)
}

impl<S: Store> Applier<'_, S> {
    pub(super) fn import_users(
        &mut self,
        all: &[ImportedUser],
        secret: [u8; 32],
        ask: Ask,
    ) -> Result<Outcome, StoreError> {
        let roster = roster(&self.rows)?;
        let (reserved, mut outcome) = (ReservedIds::read(&self.rows, &roster)?, ImportOutcome::default());
        for (place, wanted) in (0..).zip(all) {
            let new = match find_caller(&self.rows, self.hasher, &wanted.name)? {
                Some(id) => compare(numbered(&self.rows, id)?, wanted).map(|()| None),
                None => self.complete(wanted, &roster, &reserved)?.map(Some),
            };
            match new {
                Ok(Some(user)) => {
                    self.add_person(user, ask)?;
                    outcome.added += 1;
                }
                Ok(None) => {}
                Err(refusal) => outcome.refused.push((place, refusal)),
            }
        }
        // A new epoch tells storage nodes the key. It also makes every user ask for capabilities.
        if outcome.added > 0 && users::offer_secret(&mut self.rows, secret, ask.0)? {
            users::raise_epoch(&mut self.counters);
        }
        Ok(Outcome::Imported(outcome))
    }

    /// Checks a new user, and fills in the defaults.
    fn complete(
        &self,
        wanted: &ImportedUser,
        roster: &Roster,
        reserved: &ReservedIds,
    ) -> Result<Result<User, ImportRefusal>, StoreError> {
        let uid = match wanted.uid {
            Some(uid) if user_index::is_uid(&self.rows, uid)? => return Ok(Err(ImportRefusal::UidTaken)),
            Some(uid) => Some(uid),
            None => reserved.free_id(&self.rows, &NewId::Uid(None))?,
        };
        let Some(uid) = uid else {
            return Ok(Err(ImportRefusal::NoFreeUid));
        };
        if wanted.gid.is_none() && roster.foreign_group(&wanted.name, uid).is_some() {
            return Ok(Err(ImportRefusal::UidOfGroup));
        }
        let user = User {
            name: wanted.name.clone(),
            roles: wanted.roles.clone().unwrap_or_default(),
            uid,
            gid: wanted.gid.unwrap_or(uid),
            groups: wanted.groups.clone().unwrap_or_default(),
            disabled: wanted.disabled.unwrap_or(false),
        };
        Ok(match user.check() {
            Err(_) => Err(ImportRefusal::Invalid),
            Ok(()) if !user.roles.iter().all(|role| roster.has_role(role)) => Err(ImportRefusal::NoRole),
            Ok(()) => Ok(user),
        })
    }

    /// A person needs no profile.
    fn add_person(&mut self, user: User, ask: Ask) -> Result<(), StoreError> {
        let id = users::insert(&mut self.rows, &mut self.counters, self.hasher, &user)?;
        self.audit.record_imported(&self.rows, ask, &user)?;
        let added = super::people::principal(&self.rows, id, user)?;
        user_index::update(&mut self.rows, self.hasher, None, &added)
    }
}
