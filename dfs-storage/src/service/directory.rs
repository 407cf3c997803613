//! The data directory of a storage node: its format, what is where in it, and its capacity.

use std::path::{Path, PathBuf};

use dfs_common::format::Format;
use dfs_common::{ClusterId, Error, NodeName, Result, StoreId};
use dfs_disk::directory::{LockedDirectory, Unusable};
use dfs_disk::usable_bytes;

use super::aside::{self, Aside};
use super::directory_error::{DirectoryError, Step};
use crate::store::{ChunkStore, StoreFormat};

/// The directory and its store have one version, so one upgrade covers both.
const CURRENT: Format<'_> = Format {
    oldest: 5,
    // 6 only adds what snapshots need, which an older program must not meet.
    // 7 adds a checkpoint that is compact, and that a start trusts.
    upgrades: &[&[], &[]],
};

/// The format of the release before.
const UNFINALIZED: Format<'_> = CURRENT.before_finalizing(1);

const _: () = assert!(
    CURRENT.version() == ChunkStore::FORMAT_VERSION,
    "a new format needs an upgrade; see docs/internals/compatibility.md"
);

/// A data directory that this process has locked. Dropping it releases the lock.
#[derive(Debug)]
pub(crate) struct DataDirectory(LockedDirectory);

impl DataDirectory {
    /// Locks the directory for this node of this cluster; creates it if it is missing, and upgrades
    /// it if it has an earlier format.
    pub(crate) fn open(path: &Path, cluster: ClusterId, name: NodeName) -> Result<Self> {
        let opened = LockedDirectory::open_unfinalized((UNFINALIZED, CURRENT), path, cluster, name);
        opened.map(Self).map_err(|why| refusal(why, path, cluster, name))
    }

    /// The format that it had when it was opened.
    pub(super) fn format(&self) -> StoreFormat {
        if self.0.format() == CURRENT.version() {
            StoreFormat::Current
        } else {
            StoreFormat::Previous
        }
    }

    /// From now on, the release before refuses the directory.
    pub(super) fn finalize(&self) -> Result<()> {
        self.0.finalize(CURRENT).map_err(Step::Write.failed(self.path()))
    }

    /// Directory of the store.
    pub(crate) fn chunks(&self) -> PathBuf {
        self.path().join("chunks")
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    /// The condemned store that is set aside here, if any.
    pub(super) fn aside(&self) -> Result<Option<Aside>> {
        aside::find(self.path())
    }

    pub(super) fn set_aside(&self, store: StoreId) -> Result<()> {
        aside::set_aside(self.path(), &self.chunks(), store)
    }

    /// Bytes that the store may use: what its file system can spare, and what the store has
    /// already. A store that was set aside counts as free, because it is deleted before long.
    pub(crate) fn capacity_bytes(&self) -> Result<u64> {
        capacity_bytes(self.path(), aside::size_bytes(&self.chunks()))
    }
}

/// Bytes that a store in this data directory may use if it uses `store_bytes` already.
pub(super) fn capacity_bytes(data: &Path, store_bytes: u64) -> Result<u64> {
    let usable = usable_bytes(data).map_err(Step::Measure.failed(data))?;
    Ok(usable
        .saturating_add(store_bytes)
        .saturating_add(aside::bytes_set_aside(data)))
}

fn refusal(why: Unusable, path: &Path, cluster: ClusterId, name: NodeName) -> Error {
    let at = path.to_path_buf();
    match why {
        Unusable::Create(source) => Step::Make.failed(path)(source),
        Unusable::Lock(source) => Step::Lock.failed(path)(source),
        Unusable::InUse { pid } => DirectoryError::InUse { at, pid }.into(),
        Unusable::ReadNodeFile(source) => Step::Read.failed(path)(source),
        Unusable::WriteNodeFile(source) => Step::Write.failed(path)(source),
        Unusable::DamagedNodeFile(source) => DirectoryError::Unreadable { at, source }.into(),
        Unusable::Foreign { cluster: found, .. } if found != cluster.to_string() => {
            DirectoryError::OtherCluster { at, found, cluster }.into()
        }
        Unusable::Foreign { node: found, .. } => DirectoryError::OtherNode { at, found, name }.into(),
        Unusable::Format(source) => DirectoryError::Format { at, source }.into(),
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{ErrorCode, Role};

    use super::*;

    #[test]
    fn a_directory_has_one_owner_and_one_user() {
        let directory = tempfile::tempdir().unwrap();
        let name = NodeName::new(Role::Storage, 1);
        let held = DataDirectory::open(directory.path(), ClusterId([1; 16]), name).unwrap();
        let error = DataDirectory::open(directory.path(), ClusterId([1; 16]), name).unwrap_err();
        assert_eq!(error.code, ErrorCode::Busy);
        assert!(error.detail.contains(&std::process::id().to_string()), "{error}");
        assert!(held.capacity_bytes().unwrap() > 0);
        drop(held);
        for (cluster, name) in [([2; 16], name), ([1; 16], NodeName::new(Role::Storage, 2))] {
            let error = DataDirectory::open(directory.path(), ClusterId(cluster), name).unwrap_err();
            assert_eq!(error.code, ErrorCode::Incompatible);
        }
        let newer = format!(
            r#"{{"format": 1000, "cluster": "{}", "node": "storage-1"}}"#,
            ClusterId([1; 16])
        );
        std::fs::write(directory.path().join("node.json"), newer).unwrap();
        let error = DataDirectory::open(directory.path(), ClusterId([1; 16]), name).unwrap_err();
        assert!(error.detail.contains("newer dfs"), "{error}");
    }
}
