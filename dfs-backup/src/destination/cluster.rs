//! A directory of a cluster, written through the client library.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use async_trait::async_trait;
use dfs_client::{IfExists, OpenMode, SyncScope};
use dfs_common::access::{ACCESS_ATTRIBUTE, Subject};
use dfs_common::wire::namespace::{Attributes, Caller, FileKind, RenameMode, SetAttributes, SetTime, XattrMode};
use dfs_common::{
    ErrorCode, FileHandleId, InodeId, Policy, PolicyChange, PrincipalName, TrashTime, ValidName, VolumeChange,
    VolumeId, VolumeLimits,
};
use parking_lot::Mutex;

use super::present::PresentContent;
use super::volumes::Volumes;
use crate::cluster::{Cluster, DirectoryReader};
use crate::copy::plan::{self, AccessChange};
use crate::copy::{Anchor, Content, Directory, File, FileId, Inode, Kind, Names, Run};
use crate::error::{Error, Result};
use crate::format::Node;

pub(crate) const ROOT: Caller = Caller { uid: 0, gid: 0 };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// Directories of other volumes stay as they are.
    OneVolume,
    /// Volumes are made as the tree has them, with their limits.
    AllVolumes,
    /// The same, but no limit holds meanwhile, nothing goes to a trash, and a volume is removed
    /// with its snapshots: a rename is a copy here.
    Standby,
}

#[derive(Debug)]
struct Destination {
    cluster: Arc<Cluster>,
    top: InodeId,
    reach: Reach,
    volumes: Volumes,
    /// An access list that names another role is refused.
    roles: Option<BTreeSet<PrincipalName>>,
}

#[derive(Debug)]
struct InCluster {
    shared: Arc<Destination>,
    inode: InodeId,
    is_new: bool,
    /// They change when it is prepared.
    state: Mutex<(VolumeId, Policy)>,
    prefetched: Mutex<HashMap<ValidName, (Attributes, Node)>>,
}

pub(crate) async fn cluster_directory(
    cluster: &Arc<Cluster>,
    top: InodeId,
    reach: Reach,
) -> Result<Arc<dyn Directory>> {
    let (admin, attributes) = (&cluster.admin, cluster.attributes(top).await?);
    let roles = match admin.roster().await {
        Ok(roster) => Some(roster.roles.keys().filter(|it| roster.has_role(it)).cloned().collect()),
        // Only administrators may ask.
        Err(_) if reach == Reach::OneVolume => None,
        Err(error) => return Err(error.into()),
    };
    let volumes = match reach {
        Reach::OneVolume => Volumes::default(),
        Reach::AllVolumes | Reach::Standby => Volumes::read(admin, attributes.volume).await?,
    };
    let shared = Arc::new(Destination {
        cluster: Arc::clone(cluster),
        top,
        reach,
        volumes,
        roles,
    });
    Ok(Arc::new(InCluster::new(
        &shared,
        top,
        (attributes.volume, attributes.policy),
    )))
}

impl Destination {
    fn inode_of(&self, node: &Node) -> Inode {
        Inode {
            volume: self.volumes.at(node.inode).map(Box::new),
            ..Inode::of(node)
        }
    }

    async fn set_xattr(&self, inode: InodeId, name: &[u8], value: &[u8]) -> Result<()> {
        let client = &self.cluster.client;
        Ok(client.set_xattr(ROOT, inode, name, value, XattrMode::Either).await?)
    }

    async fn set_access(&self, inode: InodeId, change: Option<&AccessChange>) -> Result<()> {
        let text = match change {
            None => return Ok(()),
            Some(AccessChange::Own(list)) if list.entries.is_empty() => "everyone=none".to_owned(),
            Some(AccessChange::Own(list)) => list.to_string(),
            Some(AccessChange::Inherit(from)) => format!("inherit:{from}"),
        };
        self.set_xattr(inode, ACCESS_ATTRIBUTE.as_bytes(), text.as_bytes())
            .await
    }

    async fn set_policy(&self, inode: InodeId, present: Policy, wanted: Option<Policy>) -> Result<()> {
        if let Some(policy) = wanted.filter(|wanted| *wanted != present) {
            let change = PolicyChange {
                read: Some(policy.read),
                write: Some(policy.write),
                conflict: Some(policy.conflict),
                trash: Some(policy.trash),
            };
            self.cluster.client.set_policy(ROOT, inode, change).await?;
            if policy.class != present.class {
                self.cluster.client.set_class(ROOT, inode, policy.class).await?;
            }
        }
        Ok(())
    }

    /// The policy of a directory while its entries are changed.
    fn while_copying(&self, mut policy: Policy) -> Policy {
        if self.reach == Reach::Standby {
            policy.trash = TrashTime::default();
        }
        policy
    }

    /// A change of the owner clears setuid bits and capabilities, so it comes first.
    async fn set_attributes(&self, inode: InodeId, wanted: &Inode) -> Result<()> {
        let client = &self.cluster.client;
        let present = client.attributes(inode).await?;
        self.set_policy(inode, present.policy, wanted.policy).await?;
        if let Some(owner) = wanted.owner.filter(|it| (it.uid, it.gid) != (present.uid, present.gid)) {
            let owner = SetAttributes {
                uid: Some(owner.uid),
                gid: Some(owner.gid),
                ..SetAttributes::default()
            };
            client.set_attributes(ROOT, inode, owner, None, None).await?;
        }
        if present.has_xattrs {
            for name in client.list_xattr(inode).await? {
                if !wanted.xattrs.contains_key(&name) {
                    client.remove_xattr(ROOT, inode, &name).await?;
                }
            }
        }
        for (name, value) in &wanted.xattrs {
            self.set_xattr(inode, name, value).await?;
        }
        let set = SetAttributes {
            mode: (!wanted.is_symlink()).then_some(wanted.mode),
            atime: Some(SetTime::To(wanted.atime)),
            mtime: Some(SetTime::To(wanted.mtime)),
            ..SetAttributes::default()
        };
        client.set_attributes(ROOT, inode, set, None, None).await?;
        Ok(())
    }

    /// Limits come last: the tree may exceed one that was lowered.
    async fn make_volume(&self, directory: InodeId) -> Result<VolumeId> {
        let Cluster { client, admin } = &*self.cluster;
        // The group must know the directory.
        self.cluster.attributes(directory).await?;
        let unlimited = VolumeChange::Limits(VolumeLimits::default());
        admin.set_volume(directory, unlimited).await?;
        let volume = client.attributes(directory).await?.volume;
        self.volumes.add(directory, volume);
        Ok(volume)
    }
}

impl InCluster {
    fn new(shared: &Arc<Destination>, inode: InodeId, state: (VolumeId, Policy)) -> Self {
        Self {
            shared: Arc::clone(shared),
            inode,
            is_new: false,
            state: Mutex::new(state),
            prefetched: Mutex::default(),
        }
    }

    fn is_foreign(&self, entry: &Attributes) -> bool {
        self.shared.reach == Reach::OneVolume && entry.volume != self.state.lock().0
    }

    fn opened(&self, inode: InodeId, handle: FileHandleId) -> Box<dyn File> {
        let cluster = Arc::clone(&self.shared.cluster);
        Box::new(OpenFile { cluster, inode, handle })
    }

    async fn find(&self, name: &ValidName) -> Result<Option<(Attributes, Node)>> {
        if let Some(found) = self.prefetched.lock().remove(name) {
            return Ok(Some(found));
        }
        let cluster = &self.shared.cluster;
        let found = cluster.describe_names(self.inode, std::slice::from_ref(name)).await?;
        Ok(found.into_iter().next().map(|(_, found)| found))
    }
}

#[async_trait]
impl Directory for InCluster {
    fn adapt(&self, wanted: &mut Inode) {
        if let (Some((_, list)), Some(roles)) = (&mut wanted.access, &self.shared.roles) {
            let entries = &mut list.entries;
            entries.retain(|subject, _| !matches!(subject, Subject::Role(role) if !roles.contains(role)));
            if entries.is_empty()
                && let Ok(closed) = "everyone=none".parse()
            {
                *list = closed;
            }
        }
    }

    async fn describe(&self, _: &Inode) -> Result<Inode> {
        Ok(self.shared.inode_of(&self.shared.cluster.node(self.inode).await?))
    }

    async fn names(&self) -> Result<Box<dyn Names>> {
        let cluster = Arc::clone(&self.shared.cluster);
        Ok(Box::new((cluster, DirectoryReader::new(self.inode))))
    }

    async fn prefetch(&self, names: &[ValidName]) -> Result<()> {
        let found = self.shared.cluster.describe_names(self.inode, names).await?;
        self.prefetched.lock().extend(found);
        Ok(())
    }

    async fn look(&self, name: &ValidName, _: &Inode) -> Result<Option<Inode>> {
        match self.find(name).await? {
            Some((attributes, _)) if self.is_foreign(&attributes) => Err(Error::OtherVolume),
            found => Ok(found.map(|(_, node)| self.shared.inode_of(&node))),
        }
    }

    async fn content(&self, name: &ValidName) -> Result<Box<dyn Content>> {
        let cluster = &self.shared.cluster;
        let file = cluster.client.lookup(self.inode, name).await?;
        Ok(Box::new(PresentContent::open(cluster, file).await?))
    }

    async fn enter(&self, _: &ValidName, present: &Inode) -> Result<Arc<dyn Directory>> {
        let (inode, above) = (present.id.inode, self.state.lock().0);
        let volume = self.shared.volumes.id_at(inode).unwrap_or(above);
        let state = (volume, present.policy.unwrap_or_default());
        Ok(Arc::new(Self::new(&self.shared, inode, state)))
    }

    async fn make_directory(&self, name: &ValidName, _: &Inode) -> Result<(Arc<dyn Directory>, FileId)> {
        let made = self.shared.cluster.client.mkdir(ROOT, self.inode, name, 0o700).await?;
        let mut directory = Self::new(&self.shared, made.inode, (made.volume, made.policy));
        directory.is_new = true;
        Ok((Arc::new(directory), FileId::in_cluster(made.inode)))
    }

    async fn prepare(&self, wanted: &Inode, access: Option<&AccessChange>) -> Result<()> {
        let (shared, (mut volume, present)) = (&self.shared, *self.state.lock());
        if wanted.volume.is_some()
            && volume == VolumeId::DEFAULT
            && self.inode != InodeId::ROOT
            && shared.cluster.attributes(self.inode).await?.length_bytes == 0
        {
            volume = shared.make_volume(self.inode).await?;
        }
        shared.set_access(self.inode, access).await?;
        let policy = shared.while_copying(wanted.policy.unwrap_or(present));
        shared.set_policy(self.inode, present, Some(policy)).await?;
        *self.state.lock() = (volume, policy);
        if shared.reach == Reach::Standby && wanted.volume.is_some() {
            shared.volumes.lift_limits(&shared.cluster.admin, self.inode).await?;
        }
        Ok(())
    }

    async fn finish(&self, wanted: &Inode) -> Result<()> {
        let shared = &self.shared;
        if self.is_new || plan::attributes(wanted, &self.describe(wanted).await?).is_some() {
            shared.set_attributes(self.inode, wanted).await?;
        }
        // Whoever restores into a volume wants only the files of another.
        let may_be_plain =
            self.inode == shared.top || (shared.reach == Reach::AllVolumes && self.state.lock().0 != VolumeId::DEFAULT);
        match (&wanted.volume, shared.volumes.id_at(self.inode)) {
            (Some(settings), Some(_)) => {
                shared.cluster.client.sync_all().await?;
                shared.volumes.set(&shared.cluster.admin, self.inode, settings).await
            }
            (Some(_), None) if !may_be_plain => Err(Error::Unrestorable(
                "its files are restored, but it is no volume: volumes are not nested, and begin as empty directories"
                    .to_owned(),
            )),
            _ => Ok(()),
        }
    }

    async fn remove(&self, name: &ValidName) -> Result<()> {
        let (shared, cluster) = (&self.shared, &self.shared.cluster);
        // The directories that are being emptied, each with its parent and its name.
        let mut above: Vec<(InodeId, ValidName, InodeId, DirectoryReader)> = Vec::new();
        let mut next = Some((self.inode, name.clone()));
        loop {
            if let Some((parent, name)) = next.take() {
                match cluster.client.lookup(parent, &name).await {
                    Err(error) if error.code == ErrorCode::NotFound => {}
                    Err(error) => return Err(error.into()),
                    Ok(found) if self.is_foreign(&found) && above.is_empty() => return Err(Error::OtherVolume),
                    Ok(found) if self.is_foreign(&found) => {
                        return Err(Error::Unrestorable("it has another volume, and so stays".to_owned()));
                    }
                    Ok(found) if found.kind != FileKind::Directory => {
                        cluster.client.unlink(ROOT, parent, &name).await?;
                    }
                    Ok(Attributes { inode, policy, .. }) => {
                        shared
                            .set_policy(inode, policy, Some(shared.while_copying(policy)))
                            .await?;
                        if shared.reach == Reach::Standby {
                            shared.volumes.release(&cluster.admin, inode).await?;
                        }
                        above.push((parent, name, inode, DirectoryReader::new(inode)));
                    }
                }
            }
            let Some((parent, name, inode, reader)) = above.last_mut() else {
                return Ok(());
            };
            next = reader.next_name(cluster).await?.map(|name| (*inode, name));
            if next.is_none() {
                cluster.client.rmdir(ROOT, *parent, name).await?;
                above.pop();
            }
        }
    }

    async fn rename(&self, from: &ValidName, to: &ValidName, mode: RenameMode) -> Result<()> {
        let (client, parent) = (&self.shared.cluster.client, self.inode);
        Ok(client.rename(ROOT, parent, from, parent, to, mode).await?)
    }

    async fn link(&self, name: &ValidName, anchor: &Anchor) -> Result<()> {
        let client = &self.shared.cluster.client;
        client.link(ROOT, anchor.id.inode, self.inode, name).await?;
        Ok(())
    }

    async fn make(&self, name: &ValidName, wanted: &Inode) -> Result<FileId> {
        let (client, parent) = (&self.shared.cluster.client, self.inode);
        let made = match &wanted.kind {
            Kind::Symlink(target) => client.symlink(ROOT, parent, name, target).await?,
            Kind::Special { kind, rdev } => client.mknod(ROOT, parent, name, *kind, 0, *rdev).await?,
            Kind::File { .. } | Kind::Directory => return Err(ErrorCode::InvalidArgument.into()),
        };
        Ok(FileId::in_cluster(made.inode))
    }

    async fn create(&self, name: &ValidName) -> Result<(Box<dyn File>, FileId)> {
        let client = &self.shared.cluster.client;
        let (made, handle) = client.create(ROOT, self.inode, name, 0o600, IfExists::Fail).await?;
        Ok((self.opened(made.inode, handle), FileId::in_cluster(made.inode)))
    }

    async fn open(&self, _: &ValidName, id: FileId) -> Result<Box<dyn File>> {
        let mode = OpenMode {
            write: true,
            ..OpenMode::default()
        };
        let (_, handle, _) = self.shared.cluster.client.open(id.inode, mode).await?;
        Ok(self.opened(id.inode, handle))
    }

    async fn adjust(&self, (_, id): (&ValidName, FileId), wanted: &Inode, access: Option<&AccessChange>) -> Result<()> {
        self.shared.set_access(id.inode, access).await?;
        self.shared.set_attributes(id.inode, wanted).await
    }

    async fn sync(&self) -> Result<()> {
        Ok(self.shared.cluster.client.sync_all().await?)
    }
}

#[async_trait]
impl Names for (Arc<Cluster>, DirectoryReader) {
    async fn next(&mut self) -> Result<Vec<ValidName>> {
        let page = self.1.next(&self.0, u64::MAX).await?;
        Ok(page.into_iter().map(|listed| listed.name).collect())
    }
}

struct OpenFile {
    cluster: Arc<Cluster>,
    inode: InodeId,
    handle: FileHandleId,
}

#[async_trait]
impl File for OpenFile {
    async fn write(&self, run: Run) -> Result<()> {
        self.cluster.client.write(self.handle, run.offset, run.bytes).await?;
        Ok(())
    }

    async fn share(&self, source: InodeId, length: u64) -> bool {
        let client = &self.cluster.client;
        let mode = OpenMode {
            read: true,
            ..OpenMode::default()
        };
        let Ok((_, source, _)) = client.open(source, mode).await else {
            return false;
        };
        let shared = client
            .share_across_volumes(ROOT, (source, self.handle), 0..length)
            .await;
        let _ = client.release(source);
        // A copy is the way on after an error, and meets it again if it matters.
        shared.is_ok_and(|bytes| bytes == Some(length))
    }

    async fn punch(&self, offset: u64, length: u64) -> Result<()> {
        Ok(self.cluster.client.punch(ROOT, self.handle, (offset, length)).await?)
    }

    async fn set_length(&self, length: u64) -> Result<()> {
        let (client, handle) = (&self.cluster.client, self.handle);
        let flushed = client.flush(handle).await;
        if client.attributes(self.inode).await?.length_bytes != length {
            let nothing = SetAttributes::default();
            client
                .set_attributes(ROOT, self.inode, nothing, Some(length), Some(handle))
                .await?;
        }
        Ok(flushed?)
    }

    async fn sync(&self) -> Result<()> {
        Ok(self.cluster.client.fsync(self.handle, SyncScope::All).await?)
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        let _ = self.cluster.client.release(self.handle);
    }
}
