//! A primary, a standby and their repository, and what must hold after each step.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_backup::copy::{Existing, Sample};
use dfs_backup::format::Manifest;
use dfs_backup::{
    Backup, BackupRestore, Base, Cluster, Follower, Patience, Pruning, Repository, SnapshotRestore, Tally, Target,
};
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::snapshots::{NewSnapshots, Promotion, SnapshotChange, Unpaused};
use dfs_common::{InodeId, Snapshot, ValidName, VolumeId};
use futures_util::TryStreamExt as _;
use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use object_store::{ObjectStore, ObjectStoreExt as _};
use tokio::time::{sleep, timeout};

use crate::changes::{Editor, ROOT, name_of};
use crate::servers::{Process, Servers};
use crate::steps::{Change, Pick, Step};
use crate::tree::{self, Tree};

type Outcome<T = ()> = Result<T, String>;

const PATIENCE: Patience = Patience {
    wait: Duration::from_mins(2),
    then: Unpaused::Fail,
    notice: |_| {},
};

/// A cluster, and a mount that changes and reads it.
struct Site {
    servers: Arc<Servers>,
    mount: Process,
}

impl Site {
    async fn new(servers: Arc<Servers>) -> Self {
        let mount = servers.connect().await;
        Self { servers, mount }
    }

    /// Runs a program, and kills it after so many milliseconds. `None`: that was in time.
    async fn run<T>(&self, ms: Option<u64>, program: impl AsyncFnOnce(Arc<Cluster>) -> T) -> Option<T> {
        let process = self.servers.connect().await;
        let time = Duration::from_millis(ms.unwrap_or(600_000));
        let outcome = timeout(time, Box::pin(program(Arc::clone(&process.cluster))))
            .await
            .ok();
        assert!(outcome.is_some() || ms.is_some(), "a program hangs");
        match outcome {
            Some(_) => process.cluster.close().await,
            None => process.kill().await,
        }
        outcome
    }

    /// Makes the directory if it is missing.
    async fn top(&self, path: &[ValidName]) -> InodeId {
        let cluster = &self.mount.cluster;
        let Some(name) = path.first() else { return InodeId::ROOT };
        if let Some(inode) = cluster.resolve(InodeId::ROOT, path).await.unwrap() {
            if cluster.attributes(inode).await.unwrap().kind == dfs_common::wire::namespace::FileKind::Directory {
                return inode;
            }
            cluster.client.unlink(ROOT, InodeId::ROOT, name).await.unwrap();
        }
        let made = cluster.client.mkdir(ROOT, InodeId::ROOT, name, 0o755).await.unwrap();
        cluster.attributes(made.inode).await.unwrap().inode
    }

    /// Makes the data of a file unreadable. Returns whether its chains have more than holes.
    async fn damage(&self, path: &[ValidName], file: Pick) -> bool {
        let editor = Editor::new(&self.servers, &self.mount.cluster, self.top(path).await, 0).await;
        let Ok(file) = editor.file(file) else { return false };
        if file.file.as_ref().is_some_and(|it| it.placement.is_in_metadata()) {
            return false;
        }
        let mut has_data = false;
        let note = |bytes: std::ops::Range<u64>| has_data |= !bytes.is_empty();
        self.mount.cluster.client.find_ranges(file, None, note).await.unwrap();
        let data = file.file.as_ref().map(|it| it.data);
        let bases = file
            .file
            .iter()
            .flat_map(|it| it.layers.bases())
            .filter(|it| it.is_cold());
        self.servers
            .storage
            .lock()
            .damaged
            .extend(bases.map(|it| it.data).chain(data));
        has_data
    }

    async fn move_files(&self, first: Pick, scheme: dfs_common::Scheme) {
        let editor = Editor::new(&self.servers, &self.mount.cluster, InodeId::ROOT, 0).await;
        editor.move_files(first, scheme).await;
    }

    async fn tree(&self, path: &[ValidName]) -> Tree {
        tree::read(&self.mount.cluster, self.top(path).await).await
    }
}

fn without_problems(what: &str, tally: &Tally) -> Outcome {
    let (count, problems) = tally.problems();
    (count == 0)
        .then_some(())
        .ok_or_else(|| format!("{what} has problems: {problems:?}"))
}

fn failed(what: &str) -> impl Fn(dfs_backup::Error) -> String {
    move |error| format!("{what} fails: {error}")
}

pub struct World {
    objects: Arc<dyn ObjectStore>,
    primary: Site,
    standby: Site,
    /// They begin with the others, so that all clocks agree.
    spares: Vec<Arc<Servers>>,
    /// What is backed up, and where it is restored: the root, or one name in it.
    path: Vec<ValidName>,
    removed_backups: BTreeSet<String>,
    /// With the tree of its volume.
    snapshot: Option<(Snapshot, Tree)>,
    writes: u8,
}

impl World {
    pub async fn start(seed: u64, steps: &[Step]) -> Self {
        let (call, spares) = (
            Duration::from_millis(1),
            steps.iter().filter(|it| matches!(it, Step::Rebuild(_) | Step::Promote)),
        );
        let delays = ThrottleConfig {
            wait_put_per_call: call,
            wait_get_per_call: call,
            wait_delete_per_call: call,
            ..ThrottleConfig::default()
        };
        let has_tiers = steps
            .iter()
            .any(|it| matches!(it, Step::Move(..) | Step::MoveStandby(..)));
        let mut spares: Vec<_> = (1..=2 + spares.count() as u8)
            .map(|it| Servers::start(it, if has_tiers { 6 } else { 3 }))
            .collect();
        Self {
            objects: Arc::new(ThrottledStore::new(InMemory::new(), delays)),
            primary: Site::new(spares.remove(0)).await,
            standby: Site::new(spares.remove(0)).await,
            spares,
            path: Vec::from_iter(seed.is_multiple_of(3).then(|| name_of('a'))),
            removed_backups: BTreeSet::new(),
            snapshot: None,
            writes: 0,
        }
    }

    fn repository(&self) -> Arc<Repository> {
        Repository::in_store(Arc::clone(&self.objects), b"key").unwrap()
    }

    async fn remove_objects(&self, folder: &str, pick: Option<Pick>) {
        let all: Vec<_> = self.objects.list(Some(&folder.into())).try_collect().await.unwrap();
        for (at, object) in all.iter().enumerate() {
            if pick.is_none_or(|pick| pick % all.len() == at) {
                self.objects.delete(&object.location).await.unwrap();
            }
        }
    }

    async fn change(&mut self, site: fn(&Self) -> &Site, top: InodeId, change: Change) {
        self.writes += 1;
        let Site { servers, mount } = site(self);
        let _ = Editor::new(servers, &mount.cluster, top, self.writes)
            .await
            .apply(change)
            .await;
        mount.cluster.client.sync_all().await.unwrap();
    }

    async fn back_up(&self, ms: Option<u64>) -> Outcome<Option<Manifest>> {
        self.primary.top(&self.path).await;
        let made = self.primary.run(ms, async |cluster| {
            let backup = Backup {
                repository: self.repository(),
                cluster,
                path: self.path.clone(),
                base: Base::LastBackup,
                patience: PATIENCE,
                tally: Arc::default(),
            };
            backup.run(async || None).await
        });
        let made = made.await.transpose().map_err(failed("a backup"))?;
        // The lock of a killed program expires at once for its own machine.
        self.remove_objects("locks", None).await;
        let ids = self.repository().backup_ids().await.unwrap();
        match ids.iter().find(|id| self.removed_backups.contains(*id)) {
            Some(id) => Err(format!("the removed backup {id} is back")),
            None => Ok(made.map(|made| made.manifest)),
        }
    }

    fn follower(&self, cluster: Arc<Cluster>) -> Follower {
        Follower {
            repository: self.repository(),
            cluster,
            target: (InodeId::ROOT, self.path.clone()),
            of: None,
        }
    }

    /// Returns the tally of the last restore.
    async fn follow(&self, ms: Option<u64>) -> Outcome<Arc<Tally>> {
        let followed = self.standby.run(ms, async |cluster| {
            let (mut follower, mut last, mut tally) = (self.follower(cluster), String::new(), Arc::default());
            follower.begin(600).await?;
            while let Some(standby) = follower.standby().await?
                && let Some(due) = follower.due(&standby, &last).await?
            {
                (last, tally) = (due.manifest.id.clone(), Arc::default());
                follower.restore(standby, due, &tally).await?;
            }
            Ok(tally)
        });
        Ok(followed
            .await
            .transpose()
            .map_err(failed("the follower"))?
            .unwrap_or_default())
    }

    async fn check_standby(&self) -> Outcome<Arc<Tally>> {
        let tally = Arc::default();
        let checked = self.standby.run(None, async |cluster| {
            let follower = self.follower(cluster);
            follower
                .check(follower.standby().await?.unwrap(), |_| Sample::ALL, &tally)
                .await
        });
        let checked = checked.await.unwrap().map_err(failed("the standby's check"))?;
        checked
            .map(|_| tally)
            .ok_or_else(|| "the standby equals no backup".to_owned())
    }

    async fn restore(&self, site: &Site, manifest: &Manifest, killed_after: Option<u64>) -> Outcome {
        let top = site.top(&self.path).await;
        let mut existing = Existing::Keep;
        for ms in killed_after.map(Some).into_iter().chain([None]) {
            let (repository, tally) = (&self.repository(), &Arc::default());
            let (restore, existing) = (
                BackupRestore {
                    repository,
                    manifest,
                    tally,
                },
                std::mem::replace(&mut existing, Existing::Replace),
            );
            let restored = site.run(ms, async |cluster| {
                restore.run(&Target::Cluster(cluster, top), existing, &[]).await
            });
            if let Some(restored) = restored.await {
                restored.map_err(failed("a restore"))?;
                return without_problems("a restore", tally);
            }
        }
        unreachable!()
    }

    async fn compare(&self, what: &str, wanted: &Tree, site: &Site) -> Outcome {
        let of_root = wanted[""].description.access.as_ref().filter(|_| self.path.is_empty());
        tree::compare(what, (wanted, of_root), &site.tree(&self.path).await)
    }

    async fn back_up_and_compare(&self) -> Outcome<(Manifest, Tree)> {
        let (wanted, manifest) = (self.primary.tree(&self.path).await, self.back_up(None).await?.unwrap());
        let fresh = Site::new(Servers::start(0, 3)).await;
        self.restore(&fresh, &manifest, None).await?;
        self.compare("a restore", &wanted, &fresh).await?;
        fresh.mount.cluster.close().await;
        without_problems("the follower", &*self.follow(None).await?)?;
        self.compare("the standby", &wanted, &self.standby).await?;
        without_problems("the standby's check", &*self.check_standby().await?)?;
        Ok((manifest, wanted))
    }

    async fn back_up_without(&self, file: Pick) -> Outcome {
        self.primary.damage(&self.path, file).await;
        let manifest = self.back_up(None).await?.unwrap();
        self.primary.servers.storage.lock().damaged.clear();
        let tally = self.follow(None).await?;
        let promotion = SnapshotChange::Promote(Promotion::IfRestored);
        let admin = &self.standby.mount.cluster.admin;
        if manifest.skipped > 0 && (tally.problems().0 == 0 || admin.change_snapshots(promotion).await.is_ok()) {
            return Err("an incomplete backup passes for whole".to_owned());
        }
        Ok(())
    }

    async fn tamper(&mut self, change: Change) -> Outcome {
        let (_, wanted) = self.back_up_and_compare().await?;
        self.change(|it| &it.standby, self.standby.top(&self.path).await, change)
            .await;
        let differs = self.compare("it", &wanted, &self.standby).await;
        if let (Err(what), false) = (differs, self.check_standby().await?.has_differences()) {
            return Err(format!("the standby does not notice that {what}"));
        }
        without_problems("the repair", &*self.follow(None).await?)?;
        self.compare("the repaired standby", &wanted, &self.standby).await
    }

    async fn damage_standby(&self, file: Pick) -> Outcome {
        let (_, wanted) = self.back_up_and_compare().await?;
        if !self.standby.damage(&self.path, file).await {
            // A check reads no holes, so it has nothing to notice.
            self.standby.servers.storage.lock().damaged.clear();
        } else if !self.check_standby().await?.has_differences() {
            return Err("the standby does not notice an unreadable file".to_owned());
        }
        without_problems("the repair", &*self.follow(None).await?)?;
        without_problems("the check after a repair", &*self.check_standby().await?)?;
        self.compare("the repaired standby", &wanted, &self.standby).await
    }

    async fn prune(&mut self, pruning: Pruning) {
        // It refuses to work beside a backup that has lost a pack.
        if let Ok(report) = dfs_backup::prune(&self.repository(), &pruning).await {
            self.removed_backups.extend(report.removed);
        }
    }

    async fn tree_of(&self, snapshot: &Snapshot) -> Tree {
        let mut tree = tree::read(&self.primary.mount.cluster, snapshot.root).await;
        tree.retain(|_, entry| entry.volume == snapshot.volume);
        // Snapshots have no limits, and a restore leaves them as they are.
        for entry in tree.values_mut() {
            entry.description.volume = None;
        }
        tree
    }

    async fn take_snapshot(&mut self, directory: Pick) {
        let Site { servers, mount } = &self.primary;
        let directory = Editor::new(servers, &mount.cluster, InodeId::ROOT, 0)
            .await
            .directory(directory);
        self.writes += 1;
        let new = NewSnapshots {
            volumes: vec![mount.cluster.attributes(directory).await.unwrap().volume],
            name: format!("manual-{}", self.writes).parse().unwrap(),
            made_by: MadeBy::Administrator,
            held_until: None,
        };
        let made = dfs_backup::make_snapshots(&mount.cluster.admin, new, PATIENCE).await;
        let snapshot = made.unwrap().remove(0);
        let tree = self.tree_of(&snapshot).await;
        self.snapshot = Some((snapshot, tree));
    }

    async fn roll_back(&mut self, ms: u64) -> Outcome {
        let cluster = &self.primary.mount.cluster;
        let existing = cluster.admin.snapshots().await.unwrap();
        // Afterwards `diff` would list the files that the restore has written.
        let Some((snapshot, before)) = &self.snapshot.take().filter(|it| existing.contains(&it.0)) else {
            return Ok(());
        };
        let tops = [snapshot.inode(snapshot.root), snapshot.root].map(Some);
        let listed = dfs_backup::diff(cluster, (snapshot, None), tops)
            .await
            .map_err(failed("diff"))?;
        crate::differences::check(before, &self.tree_of(snapshot).await, &listed)?;
        let mut tally = Arc::default();
        for ms in [Some(ms), None] {
            tally = Arc::default();
            let restored = self.primary.run(ms, async |cluster| {
                let (cluster, anchor, tally) = (&cluster, snapshot.root, &tally);
                SnapshotRestore {
                    cluster,
                    snapshot,
                    anchor,
                    path: &[],
                    tally,
                }
                .in_place()
                .await
            });
            restored.await.transpose().map_err(failed("a snapshot's restore"))?;
        }
        let volumes = cluster.admin.volumes().await.unwrap();
        // Another volume may be in the way, or the volume's limit.
        let is_hindered = volumes
            .iter()
            .any(|it| snapshot.volume == VolumeId::DEFAULT || it.id == snapshot.volume);
        match without_problems("a snapshot's restore", &tally) {
            Err(problems) if is_hindered && problems.contains("volume") => Ok(()),
            Err(problems) => Err(problems),
            Ok(()) => {
                let above = cluster.client.parent(snapshot.root).await.unwrap();
                let outside = cluster.client.get_xattr(above, b"user.dfs.access").await.ok();
                let outside = outside.map(|list| String::from_utf8(list).unwrap());
                let wanted = tree::with_present_outer_lists(cluster, snapshot, before).await;
                tree::compare(
                    "the restored snapshot",
                    (&wanted, outside.as_ref()),
                    &self.tree_of(snapshot).await,
                )
            }
        }
    }

    pub async fn take(&mut self, step: Step) -> Outcome {
        sleep(Duration::from_millis(1)).await;
        match step {
            Step::Change(change) => self.change(|it| &it.primary, InodeId::ROOT, change).await,
            Step::Backup => drop(self.back_up_and_compare().await?),
            Step::KilledBackup(ms) => drop(self.back_up(Some(ms)).await?),
            Step::KilledFollower(ms) => {
                self.back_up(None).await?;
                self.follow(Some(ms)).await?;
            }
            Step::IncompleteBackup(file) => self.back_up_without(file).await?,
            Step::RemoveSnapshots => {
                let admin = &self.primary.mount.cluster.admin;
                for snapshot in admin.snapshots().await.unwrap() {
                    let _ = admin.change_snapshots(SnapshotChange::Remove(snapshot.id)).await;
                }
            }
            Step::RemoveBackup(pick) => {
                let ids = self.repository().backup_ids().await.unwrap();
                let remove = ids.into_iter().rev().cycle().nth(pick).into_iter().collect();
                self.prune(Pruning {
                    remove,
                    ..Pruning::default()
                })
                .await;
            }
            Step::Prune => {
                self.prune(Pruning {
                    keep: "last=1".parse().ok(),
                    ..Pruning::default()
                })
                .await;
            }
            Step::LosePack(pick) => self.remove_objects("packs", Some(pick)).await,
            Step::Rebuild(ms) => {
                let (manifest, wanted) = self.back_up_and_compare().await?;
                (self.primary, self.snapshot) = (Site::new(self.spares.remove(0)).await, None);
                self.restore(&self.primary, &manifest, Some(ms)).await?;
                self.compare("the rebuilt primary", &wanted, &self.primary).await?;
            }
            Step::Promote => {
                self.back_up_and_compare().await?;
                let next = Site::new(self.spares.remove(0)).await;
                (self.primary, self.snapshot) = (std::mem::replace(&mut self.standby, next), None);
                let promotion = SnapshotChange::Promote(Promotion::IfRestored);
                self.primary
                    .mount
                    .cluster
                    .admin
                    .change_snapshots(promotion)
                    .await
                    .map_err(|it| it.to_string())?;
            }
            Step::Tamper(change) => self.tamper(change).await?,
            Step::Damage(file) => self.damage_standby(file).await?,
            Step::Snapshot(directory) => self.take_snapshot(directory).await,
            Step::Move(first, scheme) => self.primary.move_files(first, scheme).await,
            Step::MoveStandby(first, scheme) => self.standby.move_files(first, scheme).await,
            Step::RollBack(ms) => self.roll_back(ms).await?,
        }
        Ok(())
    }
}
