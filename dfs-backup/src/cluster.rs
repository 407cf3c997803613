//! Reads the inodes of a cluster as the nodes of a tree.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use dfs_client::{AdminClient, Client};
use dfs_common::wire::namespace::{Attributes, FileKind, ListedName, NAMES_MAX, NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, SnapshotId, ValidName, VolumeId, VolumeInfo, VolumeLimits};

use crate::copy::{Content, Run, runs_without_zeros};
use crate::error::{Error, Result};
use crate::format::{Body, Node, PAGE_ENTRIES, PIECE_BYTES, Pieces, VolumeSettings};
use crate::pack;

/// Both kinds of connection to one cluster.
#[derive(Debug)]
pub struct Cluster {
    pub client: Client,
    pub admin: AdminClient,
}

/// The names of a directory, read a part at a time.
#[derive(Debug)]
pub(crate) struct DirectoryReader {
    directory: InodeId,
    /// `None`: all are read.
    cookie: Option<u64>,
    read: VecDeque<ListedName>,
}

/// Another state of a file, from which a copy exists.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Baseline<'a> {
    /// The earlier and the later of the two states.
    pub(crate) snapshot: SnapshotId,
    pub(crate) later: &'a Attributes,
    pub(crate) other_length: u64,
}

fn unexpected() -> Error {
    ErrorCode::BadMessage.into()
}

fn lookup(parent: InodeId, name: &ValidName) -> NamespaceRead {
    let name = name.clone();
    NamespaceRead::Lookup { parent, name }
}

impl DirectoryReader {
    pub(crate) const fn new(directory: InodeId) -> Self {
        Self {
            directory,
            cookie: Some(0),
            read: VecDeque::new(),
        }
    }

    /// Up to a page of the names before this cookie.
    pub(crate) async fn next(&mut self, cluster: &Cluster, end: u64) -> Result<Vec<ListedName>> {
        self.fill(cluster, PAGE_ENTRIES).await?;
        let count = self.read.partition_point(|name| name.cookie < end).min(PAGE_ENTRIES);
        Ok(self.read.drain(..count).collect())
    }

    pub(crate) async fn next_name(&mut self, cluster: &Cluster) -> Result<Option<ValidName>> {
        self.fill(cluster, 1).await?;
        Ok(self.read.pop_front().map(|listed| listed.name))
    }

    async fn fill(&mut self, cluster: &Cluster, count: usize) -> Result<()> {
        while let Some(cookie) = self.cookie.filter(|_| self.read.len() < count) {
            // With the longest names, half of what the group allows fits into an answer.
            let read = NamespaceRead::ReadNames {
                inode: self.directory,
                cookie,
                limit: NAMES_MAX as u32 / 2,
            };
            let NamespaceAnswer::Names { names, end } = cluster.ask(read).await? else {
                return Err(unexpected());
            };
            self.cookie = names.last().filter(|_| !end).map(|last| last.cookie);
            self.read.extend(names);
        }
        Ok(())
    }
}

/// Up to this many volumes are looked up one by one, since a cluster may have very many others.
const FEW_VOLUMES: usize = 100;

/// Those of these volumes that exist, except the default one.
pub(crate) async fn volumes_among(admin: &AdminClient, wanted: BTreeSet<VolumeId>) -> Result<Vec<VolumeInfo>> {
    let mut found = Vec::new();
    if wanted.len() > FEW_VOLUMES {
        found = admin.volumes().await?;
        found.retain(|volume| wanted.contains(&volume.id));
    } else {
        for id in wanted {
            found.extend(admin.volume(id).await?);
        }
    }
    Ok(found)
}

pub(crate) async fn with_settings(
    admin: &AdminClient,
    volumes: Vec<VolumeInfo>,
) -> Result<Vec<(VolumeInfo, VolumeSettings)>> {
    let (mut schedules, mut all) = (admin.protection().await?.schedules, Vec::new());
    for volume in volumes {
        let quotas = admin.quotas(volume.id).await?.into_iter();
        let quotas = quotas.map(|(account, quota)| (account, quota.limits));
        let settings = VolumeSettings {
            limits: volume.limits,
            quotas: quotas.filter(|(_, it)| *it != VolumeLimits::default()).collect(),
            records_opens: volume.records_opens,
            schedule: schedules.remove(&volume.id).map(|schedule| schedule.retention),
        };
        all.push((volume, settings));
    }
    Ok(all)
}

/// Some pieces of a file.
struct FileContent {
    cluster: Arc<Cluster>,
    file: Attributes,
    indexes: BTreeSet<u64>,
}

#[async_trait]
impl Content for FileContent {
    fn next(&self, index: u64) -> Option<u64> {
        self.indexes.range(index..).next().copied()
    }

    async fn read(&self, index: u64) -> Result<Vec<Run>> {
        let bytes = self.cluster.client.read_mebibyte(&self.file, index).await?;
        Ok(runs_without_zeros(index * PIECE_BYTES, &bytes.into()))
    }
}

impl Cluster {
    /// Ends the session, which would otherwise hold up snapshots for a minute.
    pub async fn close(&self) {
        let _ = tokio::join!(self.client.close(), self.admin.close());
    }

    pub(crate) async fn ask(&self, read: NamespaceRead) -> Result<NamespaceAnswer> {
        Ok(self
            .client
            .read_uncached(&[read])
            .await?
            .pop()
            .ok_or_else(unexpected)??)
    }

    pub async fn attributes(&self, inode: InodeId) -> Result<Attributes> {
        match self.ask(NamespaceRead::GetAttributes { inode }).await? {
            NamespaceAnswer::Attributes(attributes) => Ok(attributes),
            _ => Err(unexpected()),
        }
    }

    /// `None`: the inode is gone.
    pub(crate) async fn find(&self, inode: InodeId) -> Result<Option<Attributes>> {
        match self.attributes(inode).await {
            Err(Error::Cluster(error)) if matches!(error.code, ErrorCode::NotFound | ErrorCode::StaleInode) => Ok(None),
            found => found.map(Some),
        }
    }

    pub(crate) async fn exists(&self, inode: InodeId) -> Result<bool> {
        Ok(self.find(inode).await?.is_some_and(|found| found.nlink > 0))
    }

    pub(crate) async fn parent(&self, inode: InodeId) -> Result<InodeId> {
        match self.ask(NamespaceRead::Parent { inode }).await? {
            NamespaceAnswer::Parent(parent) => Ok(parent),
            _ => Err(unexpected()),
        }
    }

    /// `None`: nothing has that path.
    pub async fn resolve(&self, mut inode: InodeId, path: &[ValidName]) -> Result<Option<InodeId>> {
        for name in path {
            inode = match self.ask(lookup(inode, name)).await {
                Ok(NamespaceAnswer::Attributes(found)) => found.inode,
                Ok(_) => return Err(unexpected()),
                Err(Error::Cluster(error)) if matches!(error.code, ErrorCode::NotFound | ErrorCode::NotDirectory) => {
                    return Ok(None);
                }
                Err(error) => return Err(error),
            };
        }
        Ok(Some(inode))
    }

    pub(crate) async fn node(&self, inode: InodeId) -> Result<Node> {
        Ok(self.describe_one(inode).await?.1)
    }

    pub(crate) async fn describe_one(&self, inode: InodeId) -> Result<(Attributes, Node)> {
        self.describe(&[inode]).await?.pop().ok_or_else(unexpected)
    }

    /// Those of the names that the directory has.
    pub(crate) async fn describe_names(
        &self,
        parent: InodeId,
        names: &[ValidName],
    ) -> Result<Vec<(ValidName, (Attributes, Node))>> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let reads: Vec<NamespaceRead> = names.iter().map(|name| lookup(parent, name)).collect();
        let (mut found, mut inodes) = (Vec::new(), Vec::new());
        for (name, answer) in names.iter().zip(self.client.read_uncached(&reads).await?) {
            match answer {
                Ok(NamespaceAnswer::Attributes(attributes)) => inodes.push(attributes.inode),
                Ok(_) => return Err(unexpected()),
                Err(error) if error.code == ErrorCode::NotFound => continue,
                Err(error) => return Err(error.into()),
            }
            found.push(name.clone());
        }
        Ok(found.into_iter().zip(self.describe(&inodes).await?).collect())
    }

    pub(crate) fn content(self: &Arc<Self>, file: Attributes, indexes: BTreeSet<u64>) -> Box<dyn Content> {
        let cluster = Arc::clone(self);
        Box::new(FileContent { cluster, file, indexes })
    }

    /// The nodes have neither pieces nor pages.
    pub(crate) async fn describe(&self, inodes: &[InodeId]) -> Result<Vec<(Attributes, Node)>> {
        let both = |&inode| {
            [
                NamespaceRead::GetAttributes { inode },
                NamespaceRead::Access { inode, user: None },
            ]
        };
        let reads: Vec<NamespaceRead> = inodes.iter().flat_map(both).collect();
        let mut answers = self.client.read_uncached(&reads).await?.into_iter();
        let mut all = Vec::with_capacity(inodes.len());
        while let (Some(first), Some(second)) = (answers.next(), answers.next()) {
            let (NamespaceAnswer::Attributes(attributes), NamespaceAnswer::Access(access)) = (first?, second?) else {
                return Err(unexpected());
            };
            let (xattrs, body) = (self.xattrs(&attributes).await?, self.body(&attributes).await?);
            let node = Node {
                inode: attributes.inode,
                change: attributes.change,
                mode: attributes.mode,
                nlink: attributes.nlink,
                uid: attributes.uid,
                gid: attributes.gid,
                atime: attributes.atime,
                mtime: attributes.mtime,
                policy: attributes.policy,
                access: access.list,
                xattrs,
                body,
            };
            all.push((attributes, node));
        }
        Ok(all)
    }

    async fn body(&self, attributes: &Attributes) -> Result<Body> {
        let inode = attributes.inode;
        Ok(match (attributes.kind, &attributes.file) {
            (_, Some(file)) => {
                let mut stamp = [0; 16];
                stamp.copy_from_slice(&blake3::hash(&pack::encode(&(file.data, &file.versions))?).as_bytes()[..16]);
                Body::File {
                    length: attributes.length_bytes,
                    stamp,
                    pieces: Pieces::Inline(Vec::new()),
                }
            }
            (FileKind::Directory, _) => Body::Directory {
                pages: Vec::new(),
                volume: None,
            },
            (FileKind::Symlink, _) => match self.ask(NamespaceRead::ReadLink { inode }).await? {
                NamespaceAnswer::Link(target) => Body::Symlink(target),
                _ => return Err(unexpected()),
            },
            (kind, _) => Body::Special {
                kind,
                rdev: attributes.rdev,
            },
        })
    }

    async fn xattrs(&self, attributes: &Attributes) -> Result<BTreeMap<Vec<u8>, Vec<u8>>> {
        if !attributes.has_xattrs {
            return Ok(BTreeMap::new());
        }
        let inode = attributes.inode;
        let NamespaceAnswer::XattrNames(names) = self.ask(NamespaceRead::ListXattr { inode }).await? else {
            return Err(unexpected());
        };
        let reads: Vec<_> = names
            .iter()
            .map(|name| NamespaceRead::GetXattr {
                inode,
                name: name.clone(),
            })
            .collect();
        let mut values = BTreeMap::new();
        for (name, answer) in names.into_iter().zip(self.client.read_uncached(&reads).await?) {
            match answer {
                Ok(NamespaceAnswer::Xattr(value)) => drop(values.insert(name, value)),
                Ok(_) => return Err(unexpected()),
                // A copy may have removed it meanwhile, through another name of the file.
                Err(error) if error.code == ErrorCode::NoAttribute => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(values)
    }

    /// The pieces of a file that may have data, or that may differ from another state of it.
    pub(crate) async fn pieces_to_read(&self, file: &Attributes, since: Option<Baseline<'_>>) -> Result<BTreeSet<u64>> {
        let (length, mut indexes) = (file.length_bytes, BTreeSet::new());
        let mut add = |bytes: Range<u64>| {
            if bytes.start < bytes.end.min(length) {
                indexes.extend(bytes.start / PIECE_BYTES..bytes.end.min(length).div_ceil(PIECE_BYTES));
            }
        };
        // A file that has only moved to another tier is not sent again, however small it is.
        let may_have_moved = since
            .as_ref()
            .is_some_and(|it| it.later.file.as_ref().is_some_and(|it| it.origin.is_some()));
        if length <= PIECE_BYTES && !may_have_moved {
            add(0..length);
            return Ok(indexes);
        }
        let mut common = 0;
        if let Some(since) = since {
            self.client
                .find_ranges(since.later, Some(since.snapshot), &mut add)
                .await?;
            common = length.min(since.other_length);
            if length != since.other_length {
                add(common.saturating_sub(1)..common);
            }
        }
        // Blocks beyond a file's end may have been written before it grew over them.
        if common < length {
            self.client
                .find_ranges(file, None, |bytes| add(bytes.start.max(common)..bytes.end))
                .await?;
        }
        Ok(indexes)
    }
}
