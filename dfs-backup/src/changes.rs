//! Finds what has changed in a volume since a snapshot, without a walk.
//!
//! The metadata group knows which inodes have changed, but not the last writes of a mount that has
//! died. Only the chains know those, so unchanged attributes alone never prove an unchanged file.

use std::collections::BTreeSet;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::namespace::Attributes;
use dfs_common::{DataId, ErrorCode, InodeId, Snapshot, SnapshotId};

use crate::cluster::Cluster;
use crate::error::Result;

/// With more written files that metadata does not know of, a scan costs less than their paths.
const TRACED_MAX: usize = 10_000;

/// The data that was written after a snapshot.
#[derive(Debug)]
pub(crate) struct Writes {
    since: SnapshotId,
    /// `None`: storage nodes of protocol 36 cannot list it up to the present.
    data: Option<BTreeSet<DataId>>,
}

impl Writes {
    /// `later` is `None` for the present.
    pub(crate) async fn between(cluster: &Cluster, base: &Snapshot, later: Option<&Snapshot>) -> Result<Self> {
        let listed = match later {
            _ if planted::is(Bug::AttributesTrusted) => Ok(BTreeSet::new()),
            Some(later) => cluster.admin.written_data(base, later).await,
            None => cluster.admin.written_since(base).await,
        };
        let data = match listed {
            Err(error) if matches!(error.code, ErrorCode::StaleInode | ErrorCode::Unauthorized) => None,
            listed => Some(listed?),
        };
        Ok(Self { since: base.id, data })
    }

    pub(crate) fn may_have(&self, data: DataId) -> bool {
        self.data.as_ref().is_none_or(|all| all.contains(&data))
    }

    /// Whether a file that the snapshot has too was written, up to its state `later`.
    pub(crate) async fn has(&self, cluster: &Cluster, later: &Attributes) -> Result<bool> {
        let mut is_written = false;
        if later.file.as_ref().is_some_and(|file| self.may_have(file.data)) {
            let note = |bytes: std::ops::Range<u64>| is_written |= !bytes.is_empty();
            cluster.client.find_ranges(later, Some(self.since), note).await?;
        }
        Ok(is_written)
    }
}

#[derive(Debug)]
pub(crate) struct Changes {
    pub(crate) base: Snapshot,
    pub(crate) writes: Writes,
    /// With the directories above them. `None`: any inode may have changed.
    inodes: Option<BTreeSet<InodeId>>,
}

impl Changes {
    /// `later` is `None` for the present.
    pub(crate) async fn between(cluster: &Cluster, base: &Snapshot, later: Option<&Snapshot>) -> Result<Self> {
        let mut changes = Self {
            base: base.clone(),
            writes: Writes::between(cluster, base, later).await?,
            inodes: cluster.admin.changed_inodes(base.id, later.map(|it| it.id)).await?,
        };
        let Some((written, changed)) = changes.writes.data.as_ref().zip(changes.inodes.as_ref()) else {
            changes.include_all();
            return Ok(changes);
        };
        let (numbered, mut others): (Vec<DataId>, Vec<DataId>) =
            written.iter().partition(|data| **data == DataId::numbered(data.number));
        // A file that has moved to another tier has the number of its copy.
        others.extend(numbered.iter().filter(|data| InodeId(data.number) < base.next_inode));
        let owners = cluster.admin.data_owners(&others).await?.into_values();
        let owners = numbered.iter().map(|data| InodeId(data.number)).chain(owners);
        let unreported: Vec<InodeId> = owners
            .filter(|inode| *inode < base.next_inode && !changed.contains(inode))
            .collect();
        if unreported.len() > TRACED_MAX {
            changes.include_all();
        }
        for inode in unreported {
            changes.include(cluster, base.inode(inode)).await?;
        }
        Ok(changes)
    }

    pub(crate) fn may_have_changed(&self, inode: InodeId) -> bool {
        self.inodes.as_ref().is_none_or(|all| all.contains(&inode.original()))
    }

    pub(crate) fn include_all(&mut self) {
        self.inodes = None;
    }

    /// Makes a walk reach an inode of a snapshot.
    pub(crate) async fn include(&mut self, cluster: &Cluster, inode: InodeId) -> Result<()> {
        let Some(changed) = &mut self.inodes else {
            return Ok(());
        };
        if let Some(steps) = cluster.admin.steps_to(inode).await? {
            changed.extend(steps.iter().map(|step| step.directory).chain([inode.original()]));
            return Ok(());
        }
        // A file with several names may be anywhere, and a removed one is nowhere.
        if cluster.exists(inode).await? {
            self.include_all();
        }
        Ok(())
    }
}
