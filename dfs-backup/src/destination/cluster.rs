//! A directory of a cluster, written through the client library.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use dfs_client::{IfExists, OpenMode};
use dfs_common::access::{ACCESS_ATTRIBUTE, Subject};
use dfs_common::wire::namespace::{
    Attributes, Caller, FileKind, ListedName, NAMES_MAX, RenameMode, SetAttributes, SetTime, XattrMode,
};
use dfs_common::wire::snapshots::SnapshotChange;
use dfs_common::{
    AccessList, ErrorCode, FileHandleId, InodeId, Policy, PolicyChange, PrincipalName, TrashTime, ValidName,
    VolumeChange, VolumeId, VolumeLimits,
};

use super::{Directory, File, Found};
use crate::error::{Error, Result};
use crate::format::{Body, Node, VolumeSettings};
use crate::source::Cluster;

const ROOT: Caller = Caller { uid: 0, gid: 0 };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Directories of other volumes stay as they are.
    OneVolume,
    /// Volumes are made as the tree has them, with their limits.
    AllVolumes,
    /// The same, but no limit holds meanwhile, and nothing goes to a trash: a rename is a copy
    /// here.
    Standby,
}

#[derive(Debug)]
struct Shared {
    cluster: Arc<Cluster>,
    top: InodeId,
    reach: Reach,
    /// An access list that names another role is refused.
    roles: Option<BTreeSet<PrincipalName>>,
}

#[derive(Clone, Debug)]
struct InCluster {
    shared: Arc<Shared>,
    attributes: Attributes,
    /// Its directory, and the guard that the tree has for that.
    parent: Parent,
    /// The guard that the tree has for this directory, once it is prepared.
    guard: Guard,
    found: Found,
}

/// The inode of the tree whose access list a directory of the target has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guard {
    Known(Option<InodeId>),
    /// The directory was there before, and is left as it is.
    Unknown,
}

type Parent = (InodeId, Guard);

struct OpenFile {
    shared: Arc<Shared>,
    attributes: Attributes,
    handle: FileHandleId,
    parent: Parent,
    found: Found,
}

/// `like` is the directory of the tree that the target stands for, if only some entries are
/// restored.
pub async fn cluster_directory(
    cluster: Arc<Cluster>,
    top: InodeId,
    reach: Reach,
    like: Option<&Node>,
) -> Result<Arc<dyn Directory>> {
    let attributes = cluster.client.attributes(top).await?;
    // Only administrators may ask.
    let roster = cluster
        .admin
        .principals()
        .await
        .ok()
        .map(|principals| principals.roster);
    let roles = roster.map(|roster| {
        roster
            .roles
            .keys()
            .filter(|role| roster.has_role(role))
            .cloned()
            .collect()
    });
    let parent = (cluster.client.parent(top).await.unwrap_or(top), Guard::Unknown);
    let guard = like.map_or(Guard::Unknown, |node| Guard::Known(node.guard()));
    let shared = Arc::new(Shared {
        cluster,
        top,
        reach,
        roles,
    });
    Ok(Arc::new(InCluster {
        shared,
        attributes,
        parent,
        guard,
        found: Found::Existing,
    }))
}

impl Shared {
    async fn set_xattr(&self, inode: InodeId, name: &[u8], value: &[u8]) -> Result<()> {
        Ok(self
            .cluster
            .client
            .set_xattr(ROOT, inode, name, value, XattrMode::Either)
            .await?)
    }

    async fn list_of(&self, inode: InodeId) -> Result<Option<Vec<u8>>> {
        match self.cluster.client.get_xattr(inode, ACCESS_ATTRIBUTE.as_bytes()).await {
            Err(error) if error.code == ErrorCode::NoAttribute => Ok(None),
            list => Ok(Some(list?)),
        }
    }

    fn text_of(&self, list: &AccessList) -> String {
        let mut list = list.clone();
        list.entries.retain(
            |subject, _| !matches!((subject, &self.roles), (Subject::Role(role), Some(roles)) if !roles.contains(role)),
        );
        if list.entries.is_empty() {
            "everyone=none".to_owned()
        } else {
            list.to_string()
        }
    }

    /// Gives an inode the access list and the policy of its node.
    async fn set_rules(&self, attributes: &Attributes, node: &Node, (parent, found): (Parent, Found)) -> Result<()> {
        let inode = attributes.inode;
        let inherits = parent.1 == Guard::Known(node.guard());
        let access = match &node.access {
            _ if inherits && found == Found::New => None,
            Some((guard, list)) if !inherits => {
                let text = self.text_of(list);
                // A directory of the target may hand down that very list.
                let is_inherited = *guard != node.inode.original()
                    && self.list_of(parent.0).await?.as_deref() == Some(text.as_bytes());
                Some(if is_inherited {
                    format!("inherit:{}", parent.0)
                } else {
                    text
                })
            }
            // A list above the target must go on protecting what is restored there.
            None if self.list_of(inode).await?.is_none() || parent.0 == inode => None,
            None if !inherits && inode != self.top && attributes.kind != FileKind::Symlink => {
                Some(format!("inherit:{}", self.top))
            }
            _ => Some(format!("inherit:{}", parent.0)),
        };
        if let Some(text) = access {
            self.set_xattr(inode, ACCESS_ATTRIBUTE.as_bytes(), text.as_bytes())
                .await?;
        }
        if attributes.policy != node.policy && matches!(attributes.kind, FileKind::Regular | FileKind::Directory) {
            let policy = node.policy;
            let change = PolicyChange {
                read: Some(policy.read),
                write: Some(policy.write),
                conflict: Some(policy.conflict),
                trash: Some(policy.trash),
            };
            self.cluster.client.set_policy(ROOT, inode, change).await?;
        }
        Ok(())
    }

    /// Only on a standby, and for a directory that has a trash.
    async fn set_trash(&self, directory: InodeId, policy: Policy, trash: TrashTime) -> Result<()> {
        if self.reach == Reach::Standby && !policy.trash.is_off() {
            let change = PolicyChange {
                trash: Some(trash),
                ..PolicyChange::default()
            };
            self.cluster.client.set_policy(ROOT, directory, change).await?;
        }
        Ok(())
    }

    /// A change of the owner clears setuid bits and capabilities, so it comes first.
    async fn set_attributes(&self, attributes: &Attributes, node: &Node, handle: Option<FileHandleId>) -> Result<()> {
        let (client, inode) = (&self.cluster.client, attributes.inode);
        if (attributes.uid, attributes.gid) != (node.uid, node.gid) {
            let owner = SetAttributes {
                uid: Some(node.uid),
                gid: Some(node.gid),
                ..SetAttributes::default()
            };
            client.set_attributes(ROOT, inode, owner, None, handle).await?;
        }
        if attributes.has_xattrs {
            for name in client
                .list_xattr(inode)
                .await?
                .iter()
                .filter(|name| !node.xattrs.contains_key(*name))
            {
                client.remove_xattr(ROOT, inode, name).await?;
            }
        }
        for (name, value) in &node.xattrs {
            self.set_xattr(inode, name, value).await?;
        }
        let mode = (attributes.kind != FileKind::Symlink).then_some(node.mode);
        let set = SetAttributes {
            mode,
            atime: Some(SetTime::To(node.atime)),
            mtime: Some(SetTime::To(node.mtime)),
            ..SetAttributes::default()
        };
        client.set_attributes(ROOT, inode, set, None, handle).await?;
        Ok(())
    }

    async fn listed(&self, directory: InodeId) -> Result<Vec<ListedName>> {
        let mut all: Vec<ListedName> = Vec::new();
        loop {
            let cookie = all.last().map_or(0, |last| last.cookie);
            let (names, is_last) = self
                .cluster
                .client
                .read_names(directory, cookie, NAMES_MAX as u32 / 2)
                .await?;
            all.extend(names);
            if is_last {
                return Ok(all);
            }
        }
    }

    /// The directory of the cluster's volume gets these limits, and no others.
    async fn set_limits(&self, directory: &Attributes, settings: &VolumeSettings) -> Result<()> {
        let admin = &self.cluster.admin;
        let known = admin
            .quotas(directory.volume)
            .await?
            .into_iter()
            .filter(|(_, quota)| quota.limits != VolumeLimits::default());
        let lifted = known
            .filter(|(account, _)| !settings.quotas.contains_key(account))
            .map(|(account, _)| (account, VolumeLimits::default()));
        let quotas = lifted
            .chain(settings.quotas.clone())
            .map(|(account, limits)| VolumeChange::Quota(account, limits));
        for change in quotas
            .chain([
                VolumeChange::Limits(settings.limits),
                VolumeChange::RecordOpens(settings.records_opens),
            ])
            .collect::<Vec<_>>()
        {
            admin.set_volume(directory.inode, change).await?;
        }
        if settings.schedule.is_some() {
            admin
                .change_snapshots(SnapshotChange::Schedule(directory.volume, settings.schedule.clone()))
                .await?;
        }
        Ok(())
    }
}

impl InCluster {
    const fn as_parent(&self) -> Parent {
        (self.attributes.inode, self.guard)
    }

    fn is_foreign(&self, entry: &Attributes) -> bool {
        self.shared.reach == Reach::OneVolume && entry.volume != self.attributes.volume
    }

    fn volume_of<'a>(&self, node: &'a Node) -> Option<&'a VolumeSettings> {
        match &node.body {
            Body::Directory { volume, .. } if self.shared.reach != Reach::OneVolume => volume.as_deref(),
            _ => None,
        }
    }

    fn opened(&self, attributes: Attributes, handle: FileHandleId, found: Found) -> Box<dyn File> {
        Box::new(OpenFile {
            shared: Arc::clone(&self.shared),
            attributes,
            handle,
            parent: self.as_parent(),
            found,
        })
    }
}

fn other_volume() -> Error {
    Error::Unrestorable("another volume is there, which stays as it is".to_owned())
}

#[async_trait]
impl Directory for InCluster {
    async fn names(&self) -> Result<Vec<ValidName>> {
        let mut names = Vec::new();
        for entry in self.shared.listed(self.attributes.inode).await? {
            if entry.kind != FileKind::Directory
                || !self.is_foreign(&self.shared.cluster.client.attributes(entry.inode).await?)
            {
                names.push(entry.name);
            }
        }
        Ok(names)
    }

    async fn enter(&self, name: &ValidName) -> Result<(Arc<dyn Directory>, Found)> {
        let (client, parent) = (&self.shared.cluster.client, self.attributes.inode);
        let (attributes, found) = match client.mkdir(ROOT, parent, name, 0o700).await {
            Err(error) if error.code == ErrorCode::Exists => match client.lookup(parent, name).await? {
                found if found.kind != FileKind::Directory => return Err(error.into()),
                found if self.is_foreign(&found) => return Err(other_volume()),
                found => (found, Found::Existing),
            },
            made => (made?, Found::New),
        };
        let entered = Self {
            shared: Arc::clone(&self.shared),
            attributes,
            parent: self.as_parent(),
            guard: Guard::Unknown,
            found,
        };
        Ok((Arc::new(entered), found))
    }

    async fn prepare(&self, node: &Node) -> Result<Arc<dyn Directory>> {
        let (cluster, mut attributes) = (&self.shared.cluster, self.attributes.clone());
        // Limits come last: the tree may exceed one that was lowered.
        if self.volume_of(node).is_some()
            && attributes.volume == VolumeId::DEFAULT
            && attributes.inode != InodeId::ROOT
            && attributes.length_bytes == 0
        {
            cluster
                .client
                .fsync_directory(&cluster.client.open_directory(self.parent.0))
                .await?;
            cluster
                .admin
                .set_volume(attributes.inode, VolumeChange::Limits(VolumeLimits::default()))
                .await?;
            attributes = cluster.client.attributes(attributes.inode).await?;
        }
        self.shared
            .set_rules(&attributes, node, (self.parent, self.found))
            .await?;
        self.shared
            .set_trash(attributes.inode, node.policy, TrashTime::default())
            .await?;
        if self.shared.reach == Reach::Standby
            && self.found == Found::Existing
            && self.volume_of(node).is_some()
            && attributes.volume != VolumeId::DEFAULT
        {
            self.shared.set_limits(&attributes, &VolumeSettings::default()).await?;
        }
        Ok(Arc::new(Self {
            attributes,
            guard: Guard::Known(node.guard()),
            ..self.clone()
        }))
    }

    async fn finish(&self, node: &Node) -> Result<()> {
        self.shared
            .set_trash(self.attributes.inode, node.policy, node.policy.trash)
            .await?;
        self.shared.set_attributes(&self.attributes, node, None).await?;
        let Some(settings) = self.volume_of(node) else {
            return Ok(());
        };
        let cluster = &self.shared.cluster;
        if cluster.client.attributes(self.parent.0).await?.volume == self.attributes.volume {
            let why =
                "its files are restored, but it is no volume: volumes are not nested, and begin as empty directories";
            return if self.attributes.inode == self.shared.top {
                Ok(())
            } else {
                Err(Error::Unrestorable(why.to_owned()))
            };
        }
        cluster.client.sync_all().await?;
        self.shared.set_limits(&self.attributes, settings).await
    }

    async fn remove(&self, name: &ValidName) -> Result<()> {
        let client = &self.shared.cluster.client;
        // Each directory comes twice: to be emptied, and to be removed.
        let mut left = vec![(self.attributes.inode, name.clone(), false)];
        while let Some((parent, name, is_emptied)) = left.pop() {
            let found = match client.lookup(parent, &name).await {
                Err(error) if error.code == ErrorCode::NotFound => continue,
                found => found?,
            };
            if self.is_foreign(&found) {
                return Err(other_volume());
            } else if found.kind != FileKind::Directory {
                client.unlink(ROOT, parent, &name).await?;
            } else if is_emptied {
                client.rmdir(ROOT, parent, &name).await?;
            } else {
                self.shared
                    .set_trash(found.inode, found.policy, TrashTime::default())
                    .await?;
                left.push((parent, name, true));
                left.extend(
                    self.shared
                        .listed(found.inode)
                        .await?
                        .into_iter()
                        .map(|entry| (found.inode, entry.name, false)),
                );
            }
        }
        Ok(())
    }

    async fn rename(&self, from: &ValidName, to: &ValidName) -> Result<()> {
        let (client, parent) = (&self.shared.cluster.client, self.attributes.inode);
        match client.rename(ROOT, parent, from, parent, to, RenameMode::Replace).await {
            Err(error) if error.code == ErrorCode::IsDirectory => Err(ErrorCode::Exists.into()),
            renamed => Ok(renamed?),
        }
    }

    async fn make(&self, name: &ValidName, node: &Node) -> Result<()> {
        let (client, parent) = (&self.shared.cluster.client, self.attributes.inode);
        let made = match &node.body {
            Body::Symlink(target) => client.symlink(ROOT, parent, name, target).await?,
            Body::Special { kind, rdev } => client.mknod(ROOT, parent, name, *kind, 0, *rdev).await?,
            Body::File { .. } | Body::Directory { .. } => return Err(ErrorCode::InvalidArgument.into()),
        };
        self.shared
            .set_rules(&made, node, (self.as_parent(), Found::New))
            .await?;
        self.shared.set_attributes(&made, node, None).await
    }

    async fn link(&self, name: &ValidName, path: &[ValidName]) -> Result<()> {
        let (client, mut inode) = (&self.shared.cluster.client, self.shared.top);
        for name in path {
            inode = client.lookup(inode, name).await?.inode;
        }
        client.link(ROOT, inode, self.attributes.inode, name).await?;
        Ok(())
    }

    async fn create(&self, name: &ValidName) -> Result<Box<dyn File>> {
        let (attributes, handle) = self
            .shared
            .cluster
            .client
            .create(ROOT, self.attributes.inode, name, 0o600, IfExists::Fail)
            .await?;
        Ok(self.opened(attributes, handle, Found::New))
    }

    async fn open(&self, name: &ValidName) -> Result<Option<Box<dyn File>>> {
        let client = &self.shared.cluster.client;
        let found = match client.lookup(self.attributes.inode, name).await.map_err(Error::from) {
            Ok(found) if found.kind == FileKind::Regular => found,
            Err(error) if !error.is_absent() => return Err(error),
            _ => return Ok(None),
        };
        let (attributes, handle, _) = client
            .open(
                found.inode,
                OpenMode {
                    write: true,
                    ..OpenMode::default()
                },
            )
            .await?;
        Ok(Some(self.opened(attributes, handle, Found::Existing)))
    }

    async fn sync(&self) -> Result<()> {
        Ok(self.shared.cluster.client.sync_all().await?)
    }
}

#[async_trait]
impl File for OpenFile {
    async fn write(&self, offset: u64, bytes: Bytes) -> Result<()> {
        self.shared.cluster.client.write(self.handle, offset, bytes).await?;
        Ok(())
    }

    async fn empty(&self) -> Result<()> {
        let (client, inode) = (&self.shared.cluster.client, self.attributes.inode);
        client
            .set_attributes(ROOT, inode, SetAttributes::default(), Some(0), Some(self.handle))
            .await?;
        Ok(())
    }

    async fn punch(&self, offset: u64, length: u64) -> Result<()> {
        Ok(self
            .shared
            .cluster
            .client
            .punch(ROOT, self.handle, (offset, length))
            .await?)
    }

    async fn finish(&self, node: &Node) -> Result<()> {
        let (client, inode) = (&self.shared.cluster.client, self.attributes.inode);
        client.flush(self.handle).await?;
        if client.attributes(inode).await?.length_bytes != node.length() {
            client
                .set_attributes(
                    ROOT,
                    inode,
                    SetAttributes::default(),
                    Some(node.length()),
                    Some(self.handle),
                )
                .await?;
        }
        self.shared
            .set_rules(&self.attributes, node, (self.parent, self.found))
            .await?;
        self.shared
            .set_attributes(&self.attributes, node, Some(self.handle))
            .await?;
        Ok(client.flush(self.handle).await?)
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        let _ = self.shared.cluster.client.release(self.handle);
    }
}
