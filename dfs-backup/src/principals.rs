//! Restores users, services, hosts, roles and groups, by their names. Their credentials belong to
//! the old cluster, so each needs new ones. Removed ones are added and removed again: otherwise
//! somebody would get their names and numbers, which files and access lists still have.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};

use dfs_client::AdminClient;
use dfs_common::wire::import::{IMPORTED_MAX, ImportedUser};
use dfs_common::{ErrorCode, Principal, PrincipalChange, PrincipalKind, PrincipalName, Principals, Standing, User};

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

fn of_roster(wanted: &Principals, present: &Principals, how: Principalship) -> [Vec<PrincipalChange>; 2] {
    let (mut first, mut last) = (Vec::new(), Vec::new());
    let differs = |before: Option<Standing>, standing| match before {
        None => standing != Standing::Enabled,
        Some(before) => how == Principalship::Mirror && before != standing && before != Standing::Removed,
    };
    for (name, &standing) in &wanted.roster.roles {
        let before = present.roster.roles.get(name).copied();
        first.extend(before.is_none().then(|| PrincipalChange::AddRole(name.clone())));
        last.extend(differs(before, standing).then(|| PrincipalChange::SetRole(name.clone(), standing)));
    }
    for (name, group) in &wanted.roster.groups {
        let before = present.roster.groups.get(name).map(|group| group.standing);
        first.extend(
            before
                .is_none()
                .then(|| PrincipalChange::AddGroup(name.clone(), group.gid)),
        );
        last.extend(differs(before, group.standing).then(|| PrincipalChange::SetGroup(name.clone(), group.standing)));
    }
    [first, last]
}

/// A uid or gid, and who has it.
struct Holder<'a> {
    sort: &'static str,
    number: u32,
    name: &'a PrincipalName,
    standing: Standing,
}

impl<'a> Holder<'a> {
    const fn key(&self) -> (&'static str, &'a PrincipalName, u32) {
        (self.sort, self.name, self.number)
    }
}

fn holders(principals: &Principals) -> Vec<Holder<'_>> {
    let holder = |sort, number, name, standing| Holder {
        sort,
        number,
        name,
        standing,
    };
    let users = principals
        .all
        .iter()
        .filter(|it| !matches!(it.kind, PrincipalKind::Host(_)));
    let users = users.map(|it| holder("uid", it.user.uid, &it.user.name, it.standing));
    let groups = principals.roster.groups.iter();
    users
        .chain(groups.map(|(name, it)| holder("gid", it.gid, name, it.standing)))
        .collect()
}

/// A number that the backup and the cluster give to different names, who would get each other's
/// files. All clusters number their users alike, so that is common.
fn find_clash(wanted: &Principals, present: &Principals, how: Principalship) -> Option<String> {
    let (wanted, present) = (holders(wanted), holders(present));
    let is_live = |it: &&Holder<'_>| it.standing != Standing::Removed;
    let names: HashSet<_> = wanted.iter().map(|it| (it.sort, it.name)).collect();
    let [of_backup, of_cluster] = [&wanted, &present].map(|all| all.iter().map(Holder::key).collect::<HashSet<_>>());
    let mut by_number: HashMap<_, Vec<&Holder<'_>>> = HashMap::new();
    for it in &wanted {
        by_number.entry((it.sort, it.number)).or_default().push(it);
    }
    present.iter().filter(is_live).find_map(|here| {
        let is_mirrored = how == Principalship::Mirror && names.contains(&(here.sort, here.name));
        if is_mirrored || of_backup.contains(&here.key()) {
            return None;
        }
        // If a cluster that is no standby has both names, its administrator has chosen so.
        let is_chosen = |it: &Holder<'_>| how == Principalship::AddMissing && of_cluster.contains(&it.key());
        let there = by_number
            .get(&(here.sort, here.number))?
            .iter()
            .find(|it| !is_chosen(it))?;
        let own_group = if here.sort == "uid" { " and an equal gid" } else { "" };
        Some(format!(
            "{0} {1} belongs to {2} in the backup, but to {3} in this cluster; change the {0} of {3}{own_group}",
            here.sort, here.number, there.name, here.name
        ))
    })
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

/// Returns how many principals it has added.
pub async fn restore_principals(
    (repository, manifest): (&Repository, &Manifest),
    admin: &AdminClient,
    how: Principalship,
    tally: &Tally,
) -> Result<usize> {
    let wanted = &match repository.principals(manifest).await {
        Err(error @ Error::Damaged { .. }) => {
            tally.report("(the users)".to_owned(), error.to_string());
            return Ok(0);
        }
        wanted => wanted?,
    };
    let present = admin.principals().await?;
    if let Some(clash) = find_clash(wanted, &present, how) {
        if how == Principalship::AddMissing {
            let advice = "or add --no-users to restore the files with their numbers all the same";
            return Err(Error::Unrestorable(format!("{clash}, {advice}; nothing is restored")));
        }
        tally.report("(the users)".to_owned(), clash);
    }
    let [mut changes, last] = of_roster(wanted, &present, how);
    let by_name: HashMap<_, _> = present.all.iter().map(|it| (&it.user.name, it)).collect();
    let mut removed = HashSet::new();
    for Principal {
        user, kind, standing, ..
    } in &wanted.all
    {
        let mut user = user.clone();
        user.roles.retain(|role| wanted.roster.has_role(role));
        match (by_name.get(&user.name), *standing) {
            (None, Standing::Removed) => {
                removed.insert(user.name.clone());
                changes.push(PrincipalChange::Add(stripped(user), kind.clone()));
            }
            (Some(found), _) if found.standing == Standing::Removed => {}
            (None, _) => changes.push(PrincipalChange::Add(user, kind.clone())),
            // An interrupted restore may have added it.
            (Some(found), Standing::Removed)
                if how == Principalship::Mirror || found.user == stripped(user.clone()) =>
            {
                changes.push(PrincipalChange::Remove(found.id, user.name));
            }
            (Some(found), _) if how == Principalship::Mirror && (&found.user, &found.kind) != (&user, kind) => {
                changes.push(PrincipalChange::Set(found.id, user, kind.clone()));
            }
            (Some(found), _) if found.user.uid != user.uid => {
                let problem = format!(
                    "it has uid {} here, and its restored files belong to uid {}",
                    found.user.uid, user.uid
                );
                tally.report(format!("{} {}", kind.noun(), user.name), problem);
            }
            (Some(_), _) => {}
        }
    }
    carry_out(admin, (changes, &removed, last), tally).await
}

/// A removed user as it is added, for a moment.
fn stripped(mut user: User) -> User {
    (user.roles, user.groups, user.disabled) = (BTreeSet::new(), Vec::new(), true);
    user
}

/// `removed` are among those that `changes` adds. Returns how many others it has added.
async fn carry_out(
    admin: &AdminClient,
    (changes, removed, last): (Vec<PrincipalChange>, &HashSet<PrincipalName>, Vec<PrincipalChange>),
    tally: &Tally,
) -> Result<usize> {
    // The last administrator can lose that role only after another has got it.
    let (mut added, mut refused, mut changes) = (0, Vec::new(), VecDeque::from(changes));
    while !changes.is_empty() {
        added += import_first(admin, &mut changes).await?;
        let Some(change) = changes.pop_front() else { break };
        match admin.change_principals(change.clone()).await.map_err(Error::from) {
            Ok(id) => added += usize::from(id.is_some()),
            Err(error) if error.is_local() => refused.push(change),
            Err(error) => return Err(error),
        }
    }
    if !removed.is_empty() {
        let all = admin.principals().await?.all.into_iter();
        for it in all.filter(|it| removed.contains(&it.user.name) && it.user.disabled) {
            refused.push(PrincipalChange::Remove(it.id, it.user.name));
            added = added.saturating_sub(1);
        }
    }
    for change in refused.into_iter().chain(last) {
        match admin.change_principals(change).await.map_err(Error::from) {
            Ok(id) => added += usize::from(id.is_some()),
            Err(error) if error.is_local() => tally.report("users".to_owned(), error.to_string()),
            Err(error) => return Err(error),
        }
    }
    Ok(added)
}
