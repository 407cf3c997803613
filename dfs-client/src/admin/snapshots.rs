//! Calls about snapshots, and about what the group records of backups.

use std::collections::BTreeSet;
use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead};
use dfs_common::wire::snapshots::{
    NewSnapshots, PAUSE_MAX_MS, Protection, SnapshotAnswer, SnapshotChange, SnapshotQuery, SnapshotSpace, Step,
    Unpaused, WrittenQuery,
};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{
    ChainInfo, DataId, ErrorCode, InodeId, Result, RetryClass, RoutingTable, Snapshot, SnapshotId, StorageId,
};
use tokio::time::{Instant, sleep};

use super::{AdminClient, mismatch};

/// Between two attempts at a chain whose head is changing.
const PAUSE: Duration = Duration::from_millis(200);

impl AdminClient {
    async fn ask_snapshots(&self, query: SnapshotQuery) -> Result<SnapshotAnswer> {
        match self.ask(&MetaRequest::Snapshots(query), "snapshots").await? {
            MetaResponse::Snapshots(answer) => Ok(answer),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// Also of an inode in a snapshot, to which no path leads without a mount.
    pub async fn attributes_of(&self, inode: InodeId) -> Result<Attributes> {
        match self
            .read_all(&[NamespaceRead::GetAttributes { inode }])
            .await?
            .pop()
            .transpose()?
        {
            Some(NamespaceAnswer::Attributes(attributes)) => Ok(attributes),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// Those of all volumes, the oldest first.
    pub async fn snapshots(&self) -> Result<Vec<Snapshot>> {
        let mut all: Vec<Snapshot> = Vec::new();
        loop {
            let after = all.last().map_or(SnapshotId(0), |last| last.id);
            match self.ask_snapshots(SnapshotQuery::List { after }).await? {
                SnapshotAnswer::List(page) if page.is_empty() => return Ok(all),
                SnapshotAnswer::List(page) => all.extend(page),
                _ => return Err(mismatch("metadata server")),
            }
        }
    }

    pub async fn protection(&self) -> Result<Protection> {
        match self.ask_snapshots(SnapshotQuery::Protection).await? {
            SnapshotAnswer::Protection(protection) => Ok(protection),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// # Errors
    /// `Busy` if a mount that writes has not paused. A later attempt may succeed.
    pub async fn create_snapshots(&self, new: NewSnapshots, unpaused: Unpaused) -> Result<Vec<Snapshot>> {
        let (request, what) = (Update::CreateSnapshots(new, unpaused).once(), || {
            "a new snapshot".to_owned()
        });
        let patience = Duration::from_millis(PAUSE_MAX_MS);
        match self
            .leader
            .ask(&request, Instant::now() + self.deadline + patience, patience, &what)
            .await?
        {
            MetaResponse::Snapshots(SnapshotAnswer::List(made)) => Ok(made),
            _ => Err(mismatch("metadata server")),
        }
    }

    pub async fn change_snapshots(&self, change: SnapshotChange) -> Result<()> {
        self.have_done(Update::ChangeSnapshots(change), "a change of snapshots")
            .await
    }

    /// The inodes of a snapshot that may be different in a later one or the present, and the
    /// directories above them, by their original numbers. `None`: any may be.
    pub async fn changed_inodes(&self, from: SnapshotId, to: Option<SnapshotId>) -> Result<Option<BTreeSet<InodeId>>> {
        let (mut all, mut cursor) = (BTreeSet::new(), None);
        loop {
            let SnapshotAnswer::Changes(page) = self.ask_snapshots(SnapshotQuery::Changes { from, to, cursor }).await?
            else {
                return Err(mismatch("metadata server"));
            };
            all.extend(page.inodes);
            cursor = page.next;
            if page.needs_scan || cursor.is_none() {
                return Ok((!page.needs_scan).then_some(all));
            }
        }
    }

    /// The way from its volume's root to an inode in a snapshot, if that is known.
    pub async fn steps_to(&self, inode: InodeId) -> Result<Option<Vec<Step>>> {
        match self.ask_snapshots(SnapshotQuery::Path(inode)).await? {
            SnapshotAnswer::Path(steps) => Ok(steps),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// The other files that can decrypt data of this one: its clones, its sources, and theirs.
    pub async fn clones_of(&self, inode: InodeId) -> Result<Vec<InodeId>> {
        match self.ask_snapshots(SnapshotQuery::Clones(inode)).await? {
            SnapshotAnswer::Clones(clones) => Ok(clones),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// The data that was written between two snapshots of a volume, as the chains know it.
    pub async fn written_data(&self, since: &Snapshot, until: &Snapshot) -> Result<BTreeSet<DataId>> {
        self.written_until(since, until.id).await
    }

    /// The same up to the present.
    ///
    /// # Errors
    /// `StaleInode` or `Unauthorized` from a storage node of protocol 36.
    pub async fn written_since(&self, since: &Snapshot) -> Result<BTreeSet<DataId>> {
        self.written_until(since, WrittenQuery::PRESENT).await
    }

    async fn written_until(&self, since: &Snapshot, until: SnapshotId) -> Result<BTreeSet<DataId>> {
        let (mut table, mut all) = (self.table().await?, BTreeSet::new());
        for chain in table.replicated().map(|chain| chain.id).collect::<Vec<_>>() {
            let mut query = WrittenQuery {
                chain,
                volume: since.volume,
                since: since.id,
                until,
                after: None,
            };
            loop {
                let StorageResponse::Written { data, next } = self.ask_head(&mut table, query).await? else {
                    return Err(mismatch("storage node"));
                };
                all.extend(data);
                query.after = next;
                if next.is_none() {
                    break;
                }
            }
        }
        Ok(all)
    }

    async fn ask_head(&self, table: &mut RoutingTable, query: WrittenQuery) -> Result<StorageResponse> {
        let deadline = Instant::now() + self.deadline;
        loop {
            let answer = match table.chain(query.chain).and_then(ChainInfo::head) {
                Some(head) => self.storage(table, head, &StorageRequest::Written(query)).await,
                None => Err(ErrorCode::TooFewReplicas.into()),
            };
            match answer {
                Err(error) if error.retry_class() != RetryClass::Fatal && Instant::now() < deadline => {
                    sleep(PAUSE).await;
                }
                answer => return answer.map_err(|error| error.context(format_args!("chain {}", query.chain))),
            }
            *table = self.table().await?;
        }
    }

    /// What only snapshots hold, in one replica.
    pub async fn snapshot_space(&self) -> Result<SnapshotSpace> {
        let (table, mut total) = (self.table().await?, SnapshotSpace::default());
        let heads: BTreeSet<StorageId> = table.replicated().filter_map(ChainInfo::head).collect();
        for node in heads {
            let StorageResponse::SnapshotSpace(space) =
                self.storage(&table, node, &StorageRequest::SnapshotSpace).await?
            else {
                return Err(mismatch("storage node"));
            };
            for (id, bytes) in space.exclusive {
                *total.exclusive.entry(id).or_default() += bytes;
            }
            for (volume, bytes) in space.volumes {
                *total.volumes.entry(volume).or_default() += bytes;
            }
        }
        Ok(total)
    }
}
