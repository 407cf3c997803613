//! The replicated state: its store, its locks, and copies of some rows.

use std::fmt;
use std::sync::Arc;

use dfs_audit::Head;
use dfs_common::access::FIRST_USER;
use dfs_common::wire::routing::Changes;
use dfs_common::{AccessEpoch, ClusterId, InodeId, RoutingTable, SessionId, Timestamp, UserId, VolumeId};
use parking_lot::{Mutex, RwLock};

use super::readable::Readable;
use super::routing_rows;
use super::rows::{FORMAT_VERSION, FormatRow};
use super::shadow::Shadow;
use super::snapshots::catalog::Catalog;
use super::trail::Audit;
use crate::home::Home;
use crate::name_hash::NameHash;
use crate::rows::{Body, Counters, Growth, InodeRow};
use crate::store::{self, Batch, Parents, Rows, Store, StoreError, keys};

/// Totals of the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Counts {
    /// Inodes with a name.
    pub inodes: u64,
    /// Unlinked files whose chunks are not removed yet.
    pub orphans: u64,
    pub sessions: u64,
}

/// Copies of rows that every batch and many reads need, as of the last committed batch.
#[derive(Debug)]
pub(super) struct Cache {
    pub(super) routing: Arc<RoutingTable>,
    pub(super) snapshots: Arc<Catalog>,
    pub(super) counters: Counters,
    /// The number of records that the audit trail has ever had.
    pub(super) records: u64,
    /// Old values of rows that a running export still needs.
    pub(super) shadow: Option<Shadow>,
}

/// The replicated state; see the module documentation.
pub struct State<S: Store> {
    pub(super) store: Readable<S>,
    pub(super) hasher: Box<dyn NameHash>,
    pub(super) cluster: ClusterId,
    /// One applier (or import) at a time. It adds to the audit trail.
    pub(super) applying: Mutex<(Audit, Parents)>,
    /// One export at a time.
    pub(super) exporting: Mutex<()>,
    /// Readers share the lock while they read rows. The applier locks it exclusively while it
    /// commits.
    pub(super) cache: RwLock<Cache>,
}

impl<S: Store> fmt::Debug for State<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("State")
            .field("cluster", &self.cluster)
            .finish_non_exhaustive()
    }
}

impl<S: Store> State<S> {
    /// Opens the state in `store`. If the store is empty, writes the first rows: an empty root
    /// directory.
    ///
    /// # Errors
    /// If the store belongs to another cluster, has another format, is half filled, or is damaged.
    /// The caller then deletes and rebuilds it.
    pub fn open(store: S, hasher: impl NameHash, cluster: ClusterId) -> Result<Self, StoreError> {
        if store.scan(&[], &keys::END, 1)?.is_empty() {
            store.commit(first_rows(cluster)?)?;
        }
        let cache = load(&store, cluster)?;
        let audit = Audit::load(&store, &cache.counters)?;
        Ok(Self {
            store: Readable::new(store),
            hasher: Box::new(hasher),
            cluster,
            applying: Mutex::new((audit, Parents::default())),
            exporting: Mutex::new(()),
            cache: RwLock::new(cache),
        })
    }

    /// The position that the consensus engine passed with the last batch; `None` before the first.
    pub fn position(&self) -> Result<Option<Vec<u8>>, StoreError> {
        let _cache = self.cache.read();
        self.store.get(&keys::POSITION)
    }

    pub fn routing(&self) -> Arc<RoutingTable> {
        Arc::clone(&self.cache.read().routing)
    }

    pub fn counts(&self) -> Counts {
        let counters = self.cache.read().counters;
        Counts {
            inodes: counters.inodes,
            orphans: counters.orphans,
            sessions: counters.sessions,
        }
    }

    /// The store, for tools and tests.
    pub fn store(&self) -> &S {
        &self.store.inner
    }
}

/// The rows of an empty namespace: a root directory that only root can write to at first. Its times
/// are fixed, since every server creates it by itself and all must create the same rows.
fn first_rows(cluster: ClusterId) -> Result<Batch, StoreError> {
    let epoch = Timestamp::default();
    let root = InodeRow {
        mode: 0o755,
        nlink: 2,
        uid: 0,
        gid: 0,
        atime: epoch,
        mtime: epoch,
        ctime: epoch,
        crtime: epoch,
        change: 1,
        policy: dfs_common::Policy::default(),
        xattr_bytes: 0,
        hold: None,
        growth: Growth::Reported,
        guard: None,
        home: Home::Unknown,
        volume: VolumeId::DEFAULT,
        body: Body::Directory {
            parent: InodeId::ROOT,
            place: 0,
            entries: 0,
        },
    };
    let counters = Counters {
        next_user: UserId(FIRST_USER),
        access_epoch: AccessEpoch(0),
        capabilities_are_stale: false,
        access_changes: 0,
        next_volume: VolumeId::FIRST,
        tokens: 0,
        next_inode: InodeId::ROOT.next(),
        next_session: SessionId::SYSTEM.next(),
        inodes: 1,
        orphans: 0,
        sessions: 0,
        audit_segment: 0,
    };
    let format = FormatRow {
        version: FORMAT_VERSION,
        cluster,
    };
    let mut batch = Batch::default();
    batch.put(keys::inode(InodeId::ROOT), root.encode()?);
    batch.put(keys::COUNTERS, store::encode(&counters)?);
    routing_rows::write(&mut batch, &Changes::default(), &RoutingTable::default())?;
    batch.put(keys::audit_segment(0), Head::default().to_bytes());
    batch.put(keys::FORMAT, store::encode(&format)?);
    Ok(batch)
}

/// Checks that these rows are complete and of this cluster, and reads the cached ones.
pub(super) fn load<S: Store>(rows: &S, cluster: ClusterId) -> Result<Cache, StoreError> {
    let missing = |what: &str| StoreError::Broken(format!("it has no {what}, so it was filled only in part"));
    let format: FormatRow = store::get(rows, &keys::FORMAT)?.ok_or_else(|| missing("format row"))?;
    if format.version != FORMAT_VERSION {
        return Err(StoreError::OtherFormat {
            found: format.version,
            wanted: FORMAT_VERSION,
        });
    }
    if format.cluster != cluster {
        return Err(StoreError::OtherCluster {
            found: format.cluster,
            wanted: cluster,
        });
    }
    let counters = store::get(rows, &keys::COUNTERS)?.ok_or_else(|| missing("counters"))?;
    Ok(Cache {
        routing: Arc::new(routing_rows::read(rows)?.ok_or_else(|| missing("routing table"))?),
        records: Audit::load(rows, &counters)?.records(),
        counters,
        snapshots: Arc::new(Catalog::load(rows)?),
        shadow: None,
    })
}
