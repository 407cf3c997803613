//! Finds a number that a backup and a cluster give to different names, who would get each other's
//! files. All clusters number their users alike, so that is common.

use std::collections::{BTreeSet, HashMap, HashSet};

use dfs_client::AdminClient;
use dfs_common::{Principal, PrincipalKind, PrincipalName, Principals, Roster, Standing};

use super::Principalship;
use super::batches::{BATCH_PRINCIPALS, Backup, select, with_uids};
use crate::error::Result;

/// With so many suspects, the backup is read again to decide about them.
const SUSPECTS_MAX: usize = 100_000;

/// Keeps only those principals whose uid has another name in the cluster.
pub(super) struct ClashSearch<'a> {
    backup: Backup<'a>,
    how: Principalship,
    wanted: Principals,
    present: Principals,
    /// Uids that very many share. Each batch would fetch them all, so they are left to the end.
    crowded: BTreeSet<u32>,
    found: Option<String>,
}

impl<'a> ClashSearch<'a> {
    /// The rosters are those of the backup and of the cluster.
    pub(super) fn new(backup: Backup<'a>, rosters: [&Roster; 2], how: Principalship) -> Self {
        let [wanted, present] = rosters.map(|roster| Principals {
            all: Vec::new(),
            roster: roster.clone(),
        });
        Self {
            backup,
            how,
            wanted,
            present,
            crowded: BTreeSet::new(),
            found: None,
        }
    }

    /// Takes a batch of the backup. Returns some or all of the cluster's principals with its uids.
    pub(super) async fn add(&mut self, admin: &AdminClient, batch: &[Principal]) -> Result<Vec<Principal>> {
        let uids = batch.iter().map(|it| it.user.uid);
        let present = with_uids(admin, &uids.filter(|uid| !self.crowded.contains(uid)).collect()).await?;
        let own: HashSet<_> = batch.iter().map(|it| (&it.user.name, it.user.uid)).collect();
        let mut others: HashMap<u32, usize> = HashMap::new();
        for it in present.iter().filter(|it| !own.contains(&(&it.user.name, it.user.uid))) {
            *others.entry(it.user.uid).or_default() += 1;
        }
        let crowded = others.extract_if(|_, count| *count > BATCH_PRINCIPALS);
        self.crowded.extend(crowded.map(|(uid, _)| uid));
        let is_suspect = |it: &&Principal| self.found.is_none() && others.contains_key(&it.user.uid);
        self.wanted.all.extend(batch.iter().filter(is_suspect).cloned());
        self.present.all.extend(present.iter().filter(is_suspect).cloned());
        if self.present.all.len() >= SUSPECTS_MAX {
            self.decide().await?;
        }
        Ok(present)
    }

    pub(super) async fn finish(mut self, admin: &AdminClient) -> Result<Option<String>> {
        if self.found.is_none() {
            if !self.crowded.is_empty() {
                self.present.all.extend(with_uids(admin, &self.crowded).await?);
            }
            self.decide().await?;
        }
        Ok(self.found)
    }

    async fn decide(&mut self) -> Result<()> {
        if !self.present.all.is_empty() {
            let names: HashSet<_> = self.present.all.iter().map(|it| &it.user.name).collect();
            let matters = |it: &Principal| names.contains(&it.user.name) || self.crowded.contains(&it.user.uid);
            self.wanted.all.extend(select(self.backup, matters).await?);
        }
        self.found = find_clash(&self.wanted, &self.present, self.how);
        self.wanted.all.clear();
        self.present.all.clear();
        Ok(())
    }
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
