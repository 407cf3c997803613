//! Reads the principals of a backup, and their counterparts in a cluster, a few at a time.

use std::collections::BTreeSet;

use dfs_client::AdminClient;
use dfs_common::wire::listing::PrincipalSet;
use dfs_common::{Principal, Principals, Roster};

use crate::error::Result;
use crate::format::Manifest;
use crate::repository::Repository;

/// So many fit into one import, and a server finds them in one step.
pub(super) const BATCH_PRINCIPALS: usize = 250;

pub(super) type Backup<'a> = (&'a Repository, &'a Manifest);

pub(super) async fn roster((repository, manifest): Backup<'_>) -> Result<Roster> {
    Ok(repository.value::<Principals>(manifest.principals).await?.roster)
}

/// The same backup always has the same batches.
pub(super) struct Batches<'a> {
    backup: Backup<'a>,
    next_list: usize,
    left: std::vec::IntoIter<Principal>,
}

impl<'a> Batches<'a> {
    pub(super) fn of(backup: Backup<'a>) -> Self {
        Self {
            backup,
            next_list: 0,
            left: Vec::new().into_iter(),
        }
    }

    pub(super) async fn next(&mut self) -> Result<Option<Vec<Principal>>> {
        let (repository, manifest) = self.backup;
        while self.left.as_slice().is_empty() {
            let list = match manifest.earlier_principals.get(self.next_list) {
                Some(&blob) => repository.value(blob).await?,
                None if self.next_list > manifest.earlier_principals.len() => return Ok(None),
                None => repository.value::<Principals>(manifest.principals).await?.all,
            };
            self.next_list += 1;
            self.left = Vec::into_iter(list);
        }
        Ok(Some(self.left.by_ref().take(BATCH_PRINCIPALS).collect()))
    }
}

/// The cluster's principals with these uids.
pub(super) async fn with_uids(admin: &AdminClient, uids: &BTreeSet<u32>) -> Result<Vec<Principal>> {
    let set = PrincipalSet::WithUids(uids.iter().copied().collect());
    Ok(admin.principals_in(set).await?.all)
}

/// The cluster's principals with the names of these.
pub(super) async fn with_names<'a>(
    admin: &AdminClient,
    batch: impl IntoIterator<Item = &'a Principal>,
) -> Result<Vec<Principal>> {
    let names = batch.into_iter().map(|it| it.user.name.clone()).collect();
    Ok(admin.principals_in(PrincipalSet::WithNames(names)).await?.all)
}

/// Reads all of the backup's principals, and keeps those that fit.
pub(super) async fn select(backup: Backup<'_>, fits: impl Fn(&Principal) -> bool) -> Result<Vec<Principal>> {
    let (mut batches, mut found) = (Batches::of(backup), Vec::new());
    while let Some(batch) = batches.next().await? {
        found.extend(batch.into_iter().filter(&fits));
    }
    Ok(found)
}
