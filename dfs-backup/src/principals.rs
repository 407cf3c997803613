//! Restores users, services, hosts, roles and groups, by their names. Their credentials belong to
//! the old cluster, so each needs new ones.

use dfs_client::AdminClient;
use dfs_common::{Principal, PrincipalChange, Principals, Standing};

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
        None => standing == Standing::Disabled,
        Some(before) => how == Principalship::Mirror && before != standing && before != Standing::Removed,
    };
    for (name, &standing) in &wanted.roster.roles {
        let before = present.roster.roles.get(name).copied();
        first.extend(
            (before.is_none() && standing != Standing::Removed).then(|| PrincipalChange::AddRole(name.clone())),
        );
        last.extend(differs(before, standing).then(|| PrincipalChange::SetRole(name.clone(), standing)));
    }
    for (name, group) in &wanted.roster.groups {
        let before = present.roster.groups.get(name).map(|group| group.standing);
        first.extend(
            (before.is_none() && group.standing != Standing::Removed)
                .then(|| PrincipalChange::AddGroup(name.clone(), group.gid)),
        );
        last.extend(differs(before, group.standing).then(|| PrincipalChange::SetGroup(name.clone(), group.standing)));
    }
    [first, last]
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
    let [mut changes, last] = of_roster(wanted, &present, how);
    for Principal {
        user, kind, standing, ..
    } in &wanted.all
    {
        let mut user = user.clone();
        user.roles.retain(|role| wanted.roster.has_role(role));
        match (present.all.iter().find(|it| it.user.name == user.name), *standing) {
            (None, Standing::Removed)
            | (
                Some(Principal {
                    standing: Standing::Removed,
                    ..
                }),
                _,
            ) => {}
            (None, _) => changes.push(PrincipalChange::Add(user, kind.clone())),
            (Some(found), Standing::Removed) if how == Principalship::Mirror => {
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
    // The last administrator can lose that role only after another has got it.
    let (mut added, mut refused) = (0, Vec::new());
    for change in changes {
        match admin.change_principals(change.clone()).await.map_err(Error::from) {
            Ok(id) => added += usize::from(id.is_some()),
            Err(error) if error.is_local() => refused.push(change),
            Err(error) => return Err(error),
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
