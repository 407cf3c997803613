//! Makes a backup: takes snapshots, stores what has changed since the last ones, and then writes
//! the manifest.
//!
//! The snapshots of the last backup stay as the base of the next. A run that was interrupted is
//! finished first.

mod audit;
mod content;
mod journal;
mod principals;
mod scope;
mod volumes;
mod walk;

use std::collections::BTreeSet;
use std::sync::Arc;

use dfs_common::planted::{self, Bug};
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::namespace::FileKind;
use dfs_common::wire::snapshots::{NewSnapshots, SnapshotChange};
use dfs_common::{ErrorCode, InodeId, Snapshot, SnapshotName, ValidName, VolumeId};
use dfs_crypto::key::fresh_secret;

use self::journal::{Inventory, Journal};
use self::walk::Walk;
use crate::check::is_intact;
use crate::cluster::Cluster;
use crate::error::{Error, Result, unless_damaged};
use crate::format::Manifest;
use crate::lock::Lock;
use crate::packer::{Packer, RunTag};
use crate::repository::{PackInfo, Repository};
use crate::snapshots::Patience;
use crate::store::Location;
use crate::tally::Tally;

/// The last backup of a path is searched among this many. A repository may have a great number.
const SEARCHED_MAX: usize = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Base {
    LastBackup,
    /// Everything is read and stored again, so the backup depends on no earlier pack.
    Nothing,
}

#[derive(Debug)]
pub struct Backup {
    pub repository: Arc<Repository>,
    pub cluster: Arc<Cluster>,
    /// From the cluster's root. Each run looks it up again.
    pub path: Vec<ValidName>,
    pub base: Base,
    pub patience: Patience,
    pub tally: Arc<Tally>,
}

#[derive(Debug)]
pub struct BackupOutcome {
    pub manifest: Manifest,
    /// An interrupted backup was finished first.
    pub has_resumed: bool,
}

/// What a run knows of the repository that it has locked.
struct Run<'a> {
    lock: &'a Lock,
    journal: Journal,
    /// In the order of their ids.
    packs: Vec<PackInfo>,
    last: Option<Manifest>,
    /// Nothing of a last backup that has lost packs is used unread.
    is_last_intact: bool,
}

fn tag_of(snapshot: &Snapshot) -> RunTag {
    let mut tag = RunTag::default();
    tag.copy_from_slice(&blake3::hash(snapshot.name.as_str().as_bytes()).as_bytes()[..6]);
    tag
}

impl Backup {
    /// How the names of its snapshots begin.
    pub fn prefix(location: &Location, path: &str) -> String {
        format!(
            "backup-{}",
            hex::encode(&blake3::hash(format!("{location}\0{path}").as_bytes()).as_bytes()[..4])
        )
    }

    /// The path as manifests and health show it.
    pub fn path_text(&self) -> String {
        let names: Vec<&[u8]> = self.path.iter().map(ValidName::as_bytes).collect();
        format!("/{}", String::from_utf8_lossy(&names.join(&b'/')))
    }

    /// `audit_header` gives the head of an exported trail, once the snapshots exist.
    pub async fn run(&self, audit_header: impl AsyncFn() -> Option<String>) -> Result<BackupOutcome> {
        Lock::with(&self.repository, "backup", async |lock| {
            let mut run = self.begin(lock).await?;
            let (unfinished, mut has_resumed) = (self.unfinished(&run).await?, false);
            if !unfinished.is_empty() {
                match self.store(&mut run, unfinished, &audit_header).await {
                    Ok(_) => has_resumed = true,
                    // Somebody has removed one of its snapshots, or replaced the directory.
                    Err(Error::Unrestorable(_)) => {}
                    Err(Error::Cluster(error)) if error.code == ErrorCode::StaleInode => {}
                    Err(error) => return Err(error),
                }
                self.tally.start_again();
            }
            let snapshots = self.take_snapshots().await?;
            let manifest = self.store(&mut run, snapshots, &audit_header).await?;
            for old in self.own_snapshots().await? {
                if !manifest.snapshots.iter().any(|it| it.id == old.id) && !old.is_held(manifest.time) {
                    match self
                        .cluster
                        .admin
                        .change_snapshots(SnapshotChange::Remove(old.id))
                        .await
                    {
                        // It has gone with its volume.
                        Err(error) if error.code == ErrorCode::NotFound => {}
                        removed => removed?,
                    }
                }
            }
            Ok(BackupOutcome { manifest, has_resumed })
        })
        .await
    }

    fn journal_name(&self) -> String {
        Journal::name(self.cluster.client.cluster(), &self.path_text())
    }

    async fn begin<'a>(&self, lock: &'a Lock) -> Result<Run<'a>> {
        let repository = &self.repository;
        repository.forget_blobs();
        let mut run = Run {
            lock,
            journal: Journal::read(repository, &self.journal_name()).await?,
            packs: repository.packs().await?,
            last: self.last().await?,
            is_last_intact: true,
        };
        if let Some(last) = run
            .last
            .as_ref()
            .filter(|it| !run.journal.vouches_for(&it.id, &run.packs))
        {
            run.is_last_intact = is_intact(repository, last, &run.packs).await?;
        }
        Ok(run)
    }

    async fn last(&self) -> Result<Option<Manifest>> {
        if self.base == Base::Nothing {
            return Ok(None);
        }
        let own = (self.cluster.client.cluster(), self.path_text());
        for id in self.repository.backup_ids().await?.iter().rev().take(SEARCHED_MAX) {
            let found = unless_damaged(self.repository.manifest(id).await)?;
            if let Some(found) = found.filter(|it| (it.cluster, &it.path) == (own.0, &own.1)) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    async fn unfinished(&self, run: &Run<'_>) -> Result<Vec<Snapshot>> {
        let mut own = self.own_snapshots().await?;
        let mut tag = run.journal.unfinished.filter(|_| self.base == Base::LastBackup);
        if planted::is(Bug::FinishedRunResumed) {
            tag = own.last().map(tag_of);
        }
        let done = run.last.iter().flat_map(|last| &last.snapshots).map(|it| it.id).max();
        own.retain(|it| Some(tag_of(it)) == tag && Some(it.id) > done);
        Ok(own)
    }

    async fn own_snapshots(&self) -> Result<Vec<Snapshot>> {
        let prefix = Self::prefix(self.repository.location(), &self.path_text());
        let mut all = self.cluster.admin.snapshots().await?;
        all.retain(|it| it.made_by == MadeBy::Backup && it.name.as_str().starts_with(&prefix));
        Ok(all)
    }

    fn no_directory(&self) -> Error {
        Error::Unrestorable(format!("the cluster has no directory {}", self.path_text()))
    }

    /// The directory that has the path now.
    pub async fn top(&self) -> Result<InodeId> {
        let found = self.cluster.resolve(InodeId::ROOT, &self.path).await?;
        found.ok_or_else(|| self.no_directory())
    }

    /// The directory that has the path in these snapshots, and its volume.
    async fn top_in(&self, snapshots: &[Snapshot]) -> Result<(VolumeId, InodeId)> {
        let (cluster, mut present) = (&self.cluster, Some(InodeId::ROOT));
        for depth in 0..=self.path.len() {
            let (Some(inode), below) = (present, &self.path[depth..]) else {
                break;
            };
            if let Some(snapshot) = snapshots.iter().find(|it| it.root == inode)
                && let Some(top) = cluster.resolve(snapshot.inode(inode), below).await?
                && let found = cluster.attributes(top).await?
                && (found.kind, found.volume) == (FileKind::Directory, snapshot.volume)
            {
                return Ok((snapshot.volume, top.original()));
            }
            present = cluster.resolve(inode, &below[..below.len().min(1)]).await?;
        }
        Err(self.no_directory())
    }

    /// Of the directory's volume, and of all volumes below it.
    async fn take_snapshots(&self) -> Result<Vec<Snapshot>> {
        let top = self.cluster.attributes(self.top().await?).await?;
        if top.kind != FileKind::Directory {
            return Err(self.no_directory());
        }
        let prefix = Self::prefix(self.repository.location(), &self.path_text());
        let new = NewSnapshots {
            volumes: vec![top.volume],
            name: format!("{prefix}-{}", hex::encode(&fresh_secret()?[..4])).try_into()?,
            made_by: MadeBy::Backup,
            held_until: None,
        };
        volumes::take_snapshots(&self.cluster, (top.inode, new), self.patience).await
    }

    async fn store(
        &self,
        run: &mut Run<'_>,
        snapshots: Vec<Snapshot>,
        audit_header: &impl AsyncFn() -> Option<String>,
    ) -> Result<Manifest> {
        let first = snapshots.first().ok_or(ErrorCode::BadMessage)?;
        let (time, tag, top) = (first.created_at, tag_of(first), self.top_in(&snapshots).await?);
        run.journal.unfinished = Some(tag);
        self.repository.put_sealed(&self.journal_name(), &run.journal).await?;
        let trusted = run.last.as_ref().filter(|_| run.is_last_intact);
        let scopes = scope::find(&self.cluster, &snapshots, trusted, &run.journal).await?;
        let packer = Packer::new(Arc::clone(&self.repository), tag);
        let uploaded = packer.uploaded(&run.packs).await?;
        let walk = Walk::new(self, (packer, uploaded), scopes);
        let old = run.last.as_ref().map(|last| &last.root);
        let (root, audit_header) = tokio::join!(walk.top(top, old), audit_header());
        let root = root?;
        let (principals, earlier_principals) = principals::store(&self.cluster.admin, &walk.packer).await?;
        let audit = audit::store(&self.cluster, &walk.packer, trusted.map_or(&[], |last| &last.audit)).await?;
        let added = walk.packer.finish().await?;
        let manifest = Manifest {
            id: format!(
                "{}-{:03}{}",
                &SnapshotName::dated("", time)?.as_str()[1..],
                time.to_parts().1 / 1_000_000,
                hex::encode(&tag[..2])
            ),
            time,
            cluster: self.cluster.client.cluster(),
            path: self.path_text(),
            snapshots,
            root,
            principals,
            earlier_principals,
            audit_header,
            audit,
            skipped: self.tally.problems().0,
            added_bytes: added.iter().map(|(_, size)| size).sum(),
        };
        self.publish(run, &manifest, &added, walk.volumes_with_strays()).await?;
        (run.last, run.is_last_intact) = (Some(manifest.clone()), true);
        Ok(manifest)
    }

    /// A request can take longer than the lock lasts, and a prune may have run meanwhile. So the
    /// backup counts only if the lock and all packs are still there after its manifest has arrived.
    async fn publish(
        &self,
        run: &mut Run<'_>,
        manifest: &Manifest,
        added: &[(crate::format::PackId, u64)],
        with_strays: BTreeSet<VolumeId>,
    ) -> Result<()> {
        let (repository, name) = (&self.repository, format!("backups/{}", manifest.id));
        run.lock.check()?;
        run.journal.unfinished = None;
        repository.put_sealed(&self.journal_name(), &run.journal).await?;
        repository.put_manifest(&name, manifest).await?;
        let confirmed = async {
            run.lock.confirm(repository).await?;
            let packs = repository.packs().await?;
            let mut needed = run.packs.iter().map(|it| (it.id, it.size)).chain(added.iter().copied());
            match needed.find(|&(id, size)| PackInfo::find(&packs, id).is_none_or(|it| it.size != size)) {
                Some((pack, _)) => Err(Error::Vanished(pack.to_string())),
                None => Ok(packs),
            }
        };
        match confirmed.await {
            Ok(packs) => run.packs = packs,
            Err(error @ (Error::LockLost | Error::Vanished(_))) => {
                return repository.store.remove(&name).await.and(Err(error));
            }
            Err(error) => return Err(error),
        }
        run.journal.with_strays = with_strays;
        run.journal.whole = Some((manifest.id.clone(), Inventory::of(&run.packs)));
        repository.put_sealed(&self.journal_name(), &run.journal).await
    }
}
