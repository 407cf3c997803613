//! The tree of a snapshot, compared with the present of its own cluster. Other volumes are left
//! out.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use dfs_common::wire::namespace::Attributes;
use dfs_common::{InodeId, Snapshot, ValidName};

use crate::changes::Writes;
use crate::cluster::{Baseline, Cluster, DirectoryReader};
use crate::copy::{Content, History, Inode, Listing, Original};
use crate::error::Result;
use crate::format::Node;

#[derive(Debug)]
struct SnapshotSource {
    cluster: Arc<Cluster>,
    snapshot: Snapshot,
    data: FileData,
    /// Asked for when the first file seems unchanged.
    writes: tokio::sync::OnceCell<Writes>,
}

#[derive(Clone, Debug)]
pub(crate) struct InSnapshot {
    shared: Arc<SnapshotSource>,
    attributes: Attributes,
    node: Node,
}

/// How a copy of a snapshot's file gets its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileData {
    Copied,
    /// Large files become clones where the cluster allows that.
    Shared,
}

impl InSnapshot {
    /// `None`: it is the directory of another volume.
    pub(crate) async fn open(
        cluster: &Arc<Cluster>,
        snapshot: &Snapshot,
        inode: InodeId,
        data: FileData,
    ) -> Result<Option<Self>> {
        let shared = Arc::new(SnapshotSource {
            cluster: Arc::clone(cluster),
            snapshot: snapshot.clone(),
            data,
            writes: tokio::sync::OnceCell::new(),
        });
        Ok(Self::of(&shared, cluster.describe_one(inode).await?))
    }

    fn of(shared: &Arc<SnapshotSource>, (attributes, node): (Attributes, Node)) -> Option<Self> {
        (attributes.volume == shared.snapshot.volume).then(|| Self {
            shared: Arc::clone(shared),
            attributes,
            node,
        })
    }

    pub(crate) async fn child(&self, name: &ValidName) -> Result<Option<Self>> {
        let cluster = &self.shared.cluster;
        Ok(
            match cluster.resolve(self.node.inode, std::slice::from_ref(name)).await? {
                Some(inode) => Self::of(&self.shared, cluster.describe_one(inode).await?),
                None => None,
            },
        )
    }

    fn with(&self, indexes: BTreeSet<u64>) -> Box<dyn Content> {
        self.shared.cluster.content(self.attributes.clone(), indexes)
    }
}

#[async_trait]
impl Original for InSnapshot {
    async fn describe(&self) -> Result<Inode> {
        Ok(Inode::of(&self.node))
    }

    async fn history(&self, present: &Inode) -> Result<History> {
        let SnapshotSource {
            cluster,
            snapshot,
            writes,
            ..
        } = &*self.shared;
        if present.id.inode != self.node.inode.original() {
            return Ok(History::Unrelated);
        }
        let Some(file) = &self.attributes.file else {
            return Ok(History::SameContent);
        };
        if present.change == Some(self.node.change) {
            let writes = writes.get_or_try_init(|| Writes::between(cluster, snapshot, None));
            let writes = writes.await?;
            if !writes.may_have(file.data) {
                return Ok(History::SameContent);
            }
            let later = cluster.attributes(present.id.inode).await?;
            if !writes.has(cluster, &later).await? {
                return Ok(History::SameContent);
            }
        }
        Ok(History::Changed)
    }

    async fn content(&self) -> Result<Box<dyn Content>> {
        Ok(self.with(self.shared.cluster.pieces_to_read(&self.attributes, None).await?))
    }

    fn shareable(&self) -> Option<InodeId> {
        (self.shared.data == FileData::Shared).then_some(self.attributes.inode)
    }

    async fn changes(&self) -> Result<Box<dyn Content>> {
        let cluster = &self.shared.cluster;
        let later = cluster.attributes(self.node.inode.original()).await?;
        let since = Baseline {
            snapshot: self.shared.snapshot.id,
            later: &later,
            other_length: later.length_bytes,
        };
        Ok(self.with(cluster.pieces_to_read(&self.attributes, Some(since)).await?))
    }

    async fn list(&self) -> Result<Box<dyn Listing>> {
        Ok(Box::new(Entries {
            shared: Arc::clone(&self.shared),
            directory: self.node.inode,
            reader: Some(DirectoryReader::new(self.node.inode)),
        }))
    }
}

struct Entries {
    shared: Arc<SnapshotSource>,
    directory: InodeId,
    /// `None` after an error.
    reader: Option<DirectoryReader>,
}

#[async_trait]
impl Listing for Entries {
    async fn names(&mut self, each: &mut (dyn for<'a> FnMut(&'a ValidName) + Send)) -> Result<()> {
        let SnapshotSource { cluster, snapshot, .. } = &*self.shared;
        let mut entries = crate::snapshots::Entries::of(Some(self.directory));
        while entries.peek(cluster).await?.is_some() {
            for entry in entries
                .read
                .drain(..)
                .filter(|it| it.attributes.volume == snapshot.volume)
            {
                each(&entry.name);
            }
        }
        Ok(())
    }

    async fn next(&mut self) -> Result<Option<Vec<(ValidName, Arc<dyn Original>)>>> {
        let (Some(mut reader), cluster) = (self.reader.take(), &self.shared.cluster) else {
            return Ok(None);
        };
        let names = reader.next(cluster, u64::MAX).await?;
        if names.is_empty() {
            return Ok(None);
        }
        let inodes: Vec<InodeId> = names.iter().map(|listed| listed.inode).collect();
        let described = names.into_iter().zip(cluster.describe(&inodes).await?);
        let entries = described
            .filter_map(|(listed, found)| Some((listed.name, Arc::new(InSnapshot::of(&self.shared, found)?) as _)));
        self.reader = Some(reader);
        Ok(Some(entries.collect()))
    }
}
