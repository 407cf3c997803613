//! Changes a tree as users and administrators do. Many changes are refused, which does not matter.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use dfs_backup::Cluster;
use dfs_client::fs::FileSystem;
use dfs_client::tiering::{MoveOutcome, Mover};
use dfs_client::{IfExists, OpenMode, SyncScope};
use dfs_common::erasure::CODED_MIN_BYTES;
use dfs_common::wire::namespace::{Attributes, Caller, FileKind, RenameMode, SetAttributes, XattrMode};
use dfs_common::wire::snapshots::SnapshotChange;
use dfs_common::{
    Account, ErrorCode, FileHandleId, InodeId, Result, Scheme, Tier, ValidName, VolumeChange, VolumeId, VolumeLimits,
};

use crate::servers::Servers;
use crate::steps::{Change, Pick};
use crate::tree;

pub const ROOT: Caller = Caller { uid: 0, gid: 0 };

/// The files that have moved between tiers, in all histories.
pub static MOVED: AtomicU64 = AtomicU64::new(0);

type Listed = (String, InodeId, ValidName, Attributes);

pub fn name_of(name: char) -> ValidName {
    ValidName::new(name.to_string()).unwrap()
}

pub struct Editor<'a> {
    servers: &'a Arc<Servers>,
    cluster: &'a Cluster,
    top: InodeId,
    all: Vec<Listed>,
    /// Each write has other bytes.
    value: u8,
}

impl<'a> Editor<'a> {
    pub async fn new(servers: &'a Arc<Servers>, cluster: &'a Cluster, top: InodeId, value: u8) -> Self {
        let all = tree::list(cluster, top).await;
        Self {
            servers,
            cluster,
            top,
            all,
            value,
        }
    }

    fn pick(&self, pick: Pick, fits: impl Fn(&Attributes) -> bool) -> Result<&Listed> {
        let fitting = self.all.iter().filter(|it| fits(&it.3));
        Ok(fitting.cycle().nth(pick).ok_or(ErrorCode::NotFound)?)
    }

    pub fn file(&self, pick: Pick) -> Result<&Attributes> {
        Ok(&self.pick(pick, |it| it.kind == FileKind::Regular)?.3)
    }

    fn subdirectory(&self, pick: Pick) -> Result<&Listed> {
        self.pick(pick, |it| it.kind == FileKind::Directory)
    }

    pub fn directory(&self, pick: Pick) -> InodeId {
        let below = self.subdirectory(pick / 4).ok().filter(|_| !pick.is_multiple_of(4));
        below.map_or(self.top, |it| it.3.inode)
    }

    /// Directories are likelier.
    fn any(&self, pick: Pick) -> InodeId {
        let any = self.pick(pick / 2, |_| true).ok().filter(|_| pick.is_multiple_of(2));
        any.map_or(self.directory(pick / 2), |it| it.3.inode)
    }

    async fn volume(&self, pick: Pick) -> Result<(InodeId, VolumeId)> {
        let all = self.cluster.admin.volumes().await?;
        Ok(all
            .iter()
            .map(|it| (it.root, it.id))
            .cycle()
            .nth(pick)
            .ok_or(ErrorCode::NotFound)?)
    }

    async fn open(&self, cluster: &Cluster, pick: Pick) -> Result<FileHandleId> {
        let mode = OpenMode {
            read: true,
            write: true,
            ..OpenMode::default()
        };
        Ok(cluster.client.open(self.file(pick)?.inode, mode).await?.1)
    }

    async fn create(&self, directory: Pick, name: char) -> Result<FileHandleId> {
        let (client, parent) = (&self.cluster.client, self.directory(directory));
        Ok(client
            .create(ROOT, parent, &name_of(name), 0o644, IfExists::Fail)
            .await?
            .1)
    }

    async fn put(&self, directory: Pick, name: char) -> Result<()> {
        let dfs = FileSystem::from(self.cluster.client.clone());
        let mut transaction = dfs.begin_at(self.directory(directory), "put");
        // All have one length, so that only the content tells them apart.
        let committed = Box::pin(async move {
            transaction.write(name.to_string(), vec![self.value; 700]).await?;
            transaction.commit().await
        });
        committed.await.map_err(|_| ErrorCode::InvalidArgument.into())
    }

    async fn close<T>(&self, handle: FileHandleId, outcome: Result<T>) -> Result<()> {
        let flushed = self.cluster.client.flush(handle).await;
        self.cluster.client.release(handle).and(flushed).and(outcome.map(drop))
    }

    async fn write(&self, handle: FileHandleId, at: u64) -> Result<()> {
        let bytes = vec![self.value; 60 * usize::from(self.value)].into();
        self.close(handle, self.cluster.client.write(handle, at, bytes).await)
            .await
    }

    async fn fill(&self, file: Pick) -> Result<()> {
        let handle = self.open(self.cluster, file).await?;
        let bytes: Vec<_> = (0..70_000_u32).map(|at| (at % 251) as u8 ^ self.value).collect();
        self.close(handle, self.cluster.client.write(handle, 0, bytes.into()).await)
            .await
    }

    /// Files that are too small to be coded go to the other class.
    pub async fn move_files(&self, first: Pick, scheme: Scheme) {
        let tier = |it: &Attributes| match scheme {
            Scheme::Coded if it.length_bytes >= CODED_MIN_BYTES => Tier { class: None, scheme },
            _ => Tier::replicas(["hdd", "ssd"][first / 2 % 2].parse().ok()),
        };
        let files = self
            .all
            .iter()
            .map(|it| &it.3)
            .filter(|it| it.kind == FileKind::Regular);
        let moves: BTreeMap<_, _> = files
            .skip(first % 2)
            .step_by(2)
            .map(|it| (it.inode, tier(it)))
            .collect();
        let mover = self.servers.connect().await;
        let outcomes = Mover::new(mover.cluster.client.clone())
            .move_files(&Vec::from_iter(moves))
            .await;
        mover.cluster.close().await;
        for outcome in outcomes {
            assert!(!matches!(outcome, MoveOutcome::Failed(_)), "{outcome:?}");
            MOVED.fetch_add(u64::from(outcome == MoveOutcome::Moved), Ordering::Relaxed);
        }
    }

    async fn write_and_die(&self, file: Pick) -> Result<()> {
        let (length, mount) = (self.file(file)?.length_bytes, self.servers.connect().await);
        let written = async {
            let handle = self.open(&mount.cluster, file).await?;
            let bytes = vec![self.value; length.min(9) as usize].into();
            mount.cluster.client.write(handle, 0, bytes).await?;
            mount.cluster.client.fsync(handle, SyncScope::Data).await
        };
        let written = written.await;
        mount.kill().await;
        written
    }

    async fn remove(&self, (path, ..): &Listed) -> Result<()> {
        let Cluster { client, admin } = self.cluster;
        let is_doomed = |it: &&Listed| it.0 == *path || it.0.starts_with(&format!("{path}/"));
        for (_, parent, name, it) in self.all.iter().rev().filter(is_doomed) {
            if it.kind != FileKind::Directory {
                client.unlink(ROOT, *parent, name).await?;
                continue;
            }
            for snapshot in admin
                .snapshots()
                .await?
                .iter()
                .filter(|snapshot| snapshot.root == it.inode)
            {
                admin.change_snapshots(SnapshotChange::Remove(snapshot.id)).await?;
            }
            client.rmdir(ROOT, *parent, name).await?;
        }
        Ok(())
    }

    async fn rename(&self, (_, parent, name, _): &Listed, to: InodeId, new_name: char) -> Result<()> {
        let (client, new_name) = (&self.cluster.client, name_of(new_name));
        client
            .rename(ROOT, *parent, name, to, &new_name, RenameMode::Replace)
            .await
    }

    async fn set(&self, inode: InodeId, name: &str, value: &[u8]) -> Result<()> {
        let client = &self.cluster.client;
        client
            .set_xattr(ROOT, inode, name.as_bytes(), value, XattrMode::Either)
            .await
    }

    async fn own(&self, entry: Pick, id: u32) -> Result<()> {
        let (client, mut set) = (&self.cluster.client, [(); 2].map(|()| SetAttributes::default()));
        (set[0].uid, set[0].gid, set[1].mode) = (Some(id), Some(id), Some(0o2750 + id));
        let [owner, mode] = set;
        client.set_attributes(ROOT, self.any(entry), owner, None, None).await?;
        let file = self.file(entry)?.inode;
        client.set_attributes(ROOT, file, mode, None, None).await.map(drop)
    }

    pub async fn apply(&self, change: Change) -> Result<()> {
        let Cluster { client, .. } = self.cluster;
        match change {
            Change::Mkdir(at, name) => client
                .mkdir(ROOT, self.directory(at), &name_of(name), 0o755)
                .await
                .map(drop),
            Change::Create(at, name, offset) => self.write(self.create(at, name).await?, offset).await,
            Change::Put(at, name) => self.put(at, name).await,
            Change::Symlink(at, name) => client
                .symlink(ROOT, self.directory(at), &name_of(name), &[self.value])
                .await
                .map(drop),
            Change::Fifo(at, name) => client
                .mknod(ROOT, self.directory(at), &name_of(name), FileKind::Fifo, 0o640, 0)
                .await
                .map(drop),
            Change::Clone(file, at, name) => {
                let length = self.file(file)?.length_bytes;
                let (to, from) = (self.create(at, name).await?, self.open(self.cluster, file).await?);
                let shared = client
                    .share(ROOT, (from, to), 0..length, dfs_client::Sharing::Always)
                    .await;
                self.close(from, self.close(to, shared).await).await
            }
            Change::Write(file, at) => self.write(self.open(self.cluster, file).await?, at).await,
            Change::Fill(file) => self.fill(file).await,
            Change::WriteAndDie(file) => self.write_and_die(file).await,
            Change::Truncate(file, length) => {
                let (inode, nothing) = (self.file(file)?.inode, SetAttributes::default());
                client
                    .set_attributes(ROOT, inode, nothing, Some(length), None)
                    .await
                    .map(drop)
            }
            Change::Punch(file, at) => {
                let handle = self.open(self.cluster, file).await?;
                self.close(handle, client.punch(ROOT, handle, (at, 9_000)).await).await
            }
            Change::Link(file, at, name) => {
                let inode = self.pick(file, |it| it.kind != FileKind::Directory)?.3.inode;
                client
                    .link(ROOT, inode, self.directory(at), &name_of(name))
                    .await
                    .map(drop)
            }
            Change::Rename(from, to, name) => self.rename(self.pick(from, |_| true)?, self.directory(to), name).await,
            Change::RenameDirectory(from, to, name) => {
                self.rename(self.subdirectory(from)?, self.directory(to), name).await
            }
            Change::Remove(entry) => self.remove(self.pick(entry, |_| true)?).await,
            Change::Replace(directory, aside) => {
                let old = self.subdirectory(directory)?;
                match aside {
                    Some(name) => self.rename(old, old.1, name).await?,
                    None => self.remove(old).await?,
                }
                client.mkdir(ROOT, old.1, &old.2, 0o755).await.map(drop)
            }
            Change::Own(entry, id) => self.own(entry, id).await,
            Change::Attribute(entry, Some(value)) => self.set(self.any(entry), "user.a", &[value]).await,
            Change::Attribute(entry, None) => client.remove_xattr(ROOT, self.any(entry), b"user.a").await,
            Change::Access(entry, list) => {
                let list = list.map_or_else(|| format!("inherit:{}", self.top), str::to_owned);
                self.set(self.any(entry), "user.dfs.access", list.as_bytes()).await
            }
            Change::Policy(entry, name, value) => {
                self.set(self.any(entry), &format!("user.dfs.{name}"), value.as_bytes())
                    .await
            }
            Change::Volume(..) | Change::Limits(..) | Change::Quota(..) | Change::Schedule(..) => {
                self.administer(change).await
            }
        }
    }

    async fn administer(&self, change: Change) -> Result<()> {
        let Cluster { client, admin } = self.cluster;
        let limits = |number: Option<u64>| VolumeLimits {
            bytes: number.map(|it| it * it * it * 400_000),
            inodes: None,
        };
        match change {
            Change::Volume(at, name) => {
                let _ = client.mkdir(ROOT, self.directory(at), &name_of(name), 0o755).await;
                let directory = self.cluster.resolve(self.directory(at), &[name_of(name)]).await;
                let directory = directory.unwrap().ok_or(ErrorCode::NotFound)?;
                admin.set_volume(directory, VolumeChange::Limits(limits(None))).await
            }
            Change::Limits(at, number) => {
                admin
                    .set_volume(self.volume(at).await?.0, VolumeChange::Limits(limits(number)))
                    .await
            }
            Change::Quota(at, number) => {
                let quota = VolumeChange::Quota(Account::User(1), limits(number));
                admin.set_volume(self.volume(at).await?.0, quota).await
            }
            Change::Schedule(at, count) => {
                let retention = count.map(|count| format!("daily={count}").parse().unwrap());
                admin
                    .change_snapshots(SnapshotChange::Schedule(self.volume(at).await?.1, retention))
                    .await
            }
            _ => unreachable!(),
        }
    }
}
