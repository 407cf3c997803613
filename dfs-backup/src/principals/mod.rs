//! Restores users, services, hosts, roles and groups, by their names. Their credentials belong to
//! the old cluster, so each needs new ones. Removed ones are added and removed again: otherwise
//! somebody would get their names and numbers, which files and access lists still have.
//!
//! Neither the backup's principals nor the cluster's are in memory whole.

mod batches;
mod clashes;

use std::collections::{BTreeSet, HashMap, VecDeque};

use dfs_client::AdminClient;
use dfs_common::wire::import::{IMPORTED_MAX, ImportedUser};
use dfs_common::{ErrorCode, Principal, PrincipalChange, PrincipalKind, Roster, Standing, User};

use self::batches::{Backup, Batches, with_names};
use self::clashes::ClashSearch;
use crate::error::{Error, Result};
use crate::format::Manifest;
use crate::repository::Repository;
use crate::tally::Tally;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Principalship {
    /// Those that the cluster has already stay as they are.
    AddMissing,
    /// Each becomes as in the backup.
    Mirror,
}

fn of_roster(wanted: &Roster, present: &Roster, how: Principalship) -> [Vec<PrincipalChange>; 2] {
    let (mut first, mut last) = (Vec::new(), Vec::new());
    let differs = |before: Option<Standing>, standing| match before {
        None => standing != Standing::Enabled,
        Some(before) => how == Principalship::Mirror && before != standing && before != Standing::Removed,
    };
    for (name, &standing) in &wanted.roles {
        let before = present.roles.get(name).copied();
        first.extend(before.is_none().then(|| PrincipalChange::AddRole(name.clone())));
        last.extend(differs(before, standing).then(|| PrincipalChange::SetRole(name.clone(), standing)));
    }
    for (name, group) in &wanted.groups {
        let before = present.groups.get(name).map(|group| group.standing);
        first.extend(
            before
                .is_none()
                .then(|| PrincipalChange::AddGroup(name.clone(), group.gid)),
        );
        last.extend(differs(before, group.standing).then(|| PrincipalChange::SetGroup(name.clone(), group.standing)));
    }
    [first, last]
}

/// Adds the people at the front of these changes, many with each command. Those whom the cluster
/// refuses that way stay there. Returns how many it has added.
async fn import_first(admin: &AdminClient, changes: &mut VecDeque<PrincipalChange>) -> Result<usize> {
    let person = |change: &PrincipalChange| match change.clone() {
        PrincipalChange::Add(user, PrincipalKind::Person) => Some(ImportedUser {
            name: user.name,
            roles: Some(user.roles),
            uid: Some(user.uid),
            gid: Some(user.gid),
            groups: Some(user.groups),
            disabled: Some(user.disabled),
        }),
        _ => None,
    };
    let mut added = 0;
    loop {
        let people: Vec<_> = changes.iter().take(IMPORTED_MAX).map_while(person).collect();
        let count = people.len();
        if count < 2 {
            return Ok(added);
        }
        let outcome = match admin.import_users(people).await {
            // Its upgrade to protocol 37 is not finalized.
            Err(error) if error.code == ErrorCode::BadMessage => return Ok(added),
            outcome => outcome?,
        };
        added += outcome.added as usize;
        let sent: Vec<_> = changes.drain(..count).collect();
        for &(place, _) in outcome.refused.iter().rev() {
            sent.get(place as usize)
                .into_iter()
                .for_each(|it| changes.push_front(it.clone()));
        }
        if !outcome.refused.is_empty() {
            return Ok(added);
        }
    }
}

/// How a cluster differs from a backup.
struct Comparison {
    wanted: Roster,
    present: Roster,
    /// For each batch, whether the cluster is known to have all of it as it is.
    is_present: Vec<bool>,
    clash: Option<String>,
}

/// This reads all lists, so a damaged one is noticed before anything is changed.
async fn compare(backup: Backup<'_>, admin: &AdminClient, how: Principalship) -> Result<Comparison> {
    let (wanted, present) = (batches::roster(backup).await?, admin.roster().await?);
    let mut search = ClashSearch::new(backup, [&wanted, &present], how);
    let (mut batches, mut is_present) = (Batches::of(backup), Vec::new());
    while let Some(batch) = batches.next().await? {
        let found = search.add(admin, &batch).await?;
        let by_name: HashMap<_, _> = found.iter().map(|it| (&it.user.name, it)).collect();
        is_present.push(batch.iter().all(|it| {
            by_name.get(&it.user.name).is_some_and(|found| {
                found.standing == Standing::Removed
                    || (&found.user, &found.kind, found.standing) == (&it.user, &it.kind, it.standing)
            })
        }));
    }
    let clash = search.finish(admin).await?;
    Ok(Comparison {
        wanted,
        present,
        is_present,
        clash,
    })
}

/// Returns how many principals it has added.
pub async fn restore_principals(
    backup: (&Repository, &Manifest),
    admin: &AdminClient,
    how: Principalship,
    tally: &Tally,
) -> Result<usize> {
    let compared = match compare(backup, admin, how).await {
        Err(error @ Error::Damaged { .. }) => {
            tally.report("(the users)".to_owned(), error.to_string());
            return Ok(0);
        }
        compared => compared?,
    };
    if let Some(clash) = compared.clash {
        if how == Principalship::AddMissing {
            let advice = "or add --no-users to restore the files with their numbers all the same";
            return Err(Error::Unrestorable(format!("{clash}, {advice}; nothing is restored")));
        }
        tally.report("(the users)".to_owned(), clash);
    }
    let [first, last] = of_roster(&compared.wanted, &compared.present, how);
    let mut restore = Restore {
        admin,
        how,
        tally,
        roster: &compared.wanted,
        added: 0,
        refused: Vec::new(),
    };
    restore.carry_out(first).await?;
    let (mut batches, mut is_present) = (Batches::of(backup), &compared.is_present[..]);
    while is_present.contains(&false)
        && let Some(batch) = batches.next().await?
    {
        if is_present.split_off_first() == Some(&false) {
            restore.bring_in(&batch).await?;
        }
    }
    restore.finish(last).await
}

/// A removed user as it is added, for a moment.
fn stripped(mut user: User) -> User {
    (user.roles, user.groups, user.disabled) = (BTreeSet::new(), Vec::new(), true);
    user
}

struct Restore<'a> {
    admin: &'a AdminClient,
    how: Principalship,
    tally: &'a Tally,
    /// That of the backup.
    roster: &'a Roster,
    added: usize,
    /// These are tried again at the end: the last administrator can lose that role only after
    /// another has got it.
    refused: Vec<PrincipalChange>,
}

impl Restore<'_> {
    async fn bring_in(&mut self, batch: &[Principal]) -> Result<()> {
        let present = with_names(self.admin, batch).await?;
        let by_name: HashMap<_, _> = present.iter().map(|it| (&it.user.name, it)).collect();
        let change = |it: &Principal| self.change_for(it, by_name.get(&it.user.name).copied());
        let changes = batch.iter().filter_map(change).collect();
        self.carry_out(changes).await?;
        let is_passing = |it: &&Principal| it.standing == Standing::Removed && !by_name.contains_key(&it.user.name);
        if batch.iter().any(|it| is_passing(&it)) {
            let mut added = with_names(self.admin, batch.iter().filter(is_passing)).await?;
            added.retain(|it| it.user.disabled);
            self.added = self.added.saturating_sub(added.len());
            let removals = added.into_iter().map(|it| PrincipalChange::Remove(it.id, it.user.name));
            self.carry_out(removals.collect()).await?;
        }
        Ok(())
    }

    /// `found` is the cluster's principal of that name.
    fn change_for(&self, wanted: &Principal, found: Option<&Principal>) -> Option<PrincipalChange> {
        let (mut user, kind) = (wanted.user.clone(), wanted.kind.clone());
        user.roles.retain(|role| self.roster.has_role(role));
        let is_mirrored = self.how == Principalship::Mirror;
        match (found, wanted.standing) {
            (None, Standing::Removed) => Some(PrincipalChange::Add(stripped(user), kind)),
            (Some(found), _) if found.standing == Standing::Removed => None,
            (None, _) => Some(PrincipalChange::Add(user, kind)),
            // An interrupted restore may have added it.
            (Some(found), Standing::Removed) if is_mirrored || found.user == stripped(user.clone()) => {
                Some(PrincipalChange::Remove(found.id, user.name))
            }
            (Some(found), _) if is_mirrored && (&found.user, &found.kind) != (&user, &kind) => {
                Some(PrincipalChange::Set(found.id, user, kind))
            }
            (Some(found), _) if found.user.uid != user.uid => {
                let problem = format!(
                    "it has uid {} here, and its restored files belong to uid {}",
                    found.user.uid, user.uid
                );
                self.tally.report(format!("{} {}", kind.noun(), user.name), problem);
                None
            }
            (Some(_), _) => None,
        }
    }

    async fn carry_out(&mut self, changes: Vec<PrincipalChange>) -> Result<()> {
        let mut changes = VecDeque::from(changes);
        while !changes.is_empty() {
            self.added += import_first(self.admin, &mut changes).await?;
            let Some(change) = changes.pop_front() else { break };
            match self.admin.change_principals(change.clone()).await.map_err(Error::from) {
                Ok(id) => self.added += usize::from(id.is_some()),
                Err(error) if error.is_local() => self.refused.push(change),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Returns how many principals it has added in all.
    async fn finish(mut self, last: Vec<PrincipalChange>) -> Result<usize> {
        for change in self.refused.into_iter().chain(last) {
            match self.admin.change_principals(change).await.map_err(Error::from) {
                Ok(id) => self.added += usize::from(id.is_some()),
                Err(error) if error.is_local() => self.tally.report("users".to_owned(), error.to_string()),
                Err(error) => return Err(error),
            }
        }
        Ok(self.added)
    }
}
