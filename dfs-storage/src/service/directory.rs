//! The data directory of a storage node. Invariant: it belongs to one node of one cluster, and one
//! process uses it at a time.

use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, Write};
use std::path::{Path, PathBuf};

use dfs_common::{ClusterId, NodeName, Result, StoreId};
use dfs_disk::usable_bytes;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use super::aside::{self, Aside};
use super::directory_error::{DirectoryError, Step};

/// Format of the directory as a whole. Its files have formats of their own.
const FORMAT: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
struct NodeFile {
    format: u32,
    cluster: String,
    node: String,
}

/// A data directory that this process has locked. Dropping it releases the lock.
#[derive(Debug)]
pub(crate) struct DataDirectory {
    path: PathBuf,
    _lock: File,
}

impl DataDirectory {
    /// Locks the directory for this node of this cluster; creates it if it is missing.
    pub(crate) fn open(path: &Path, cluster: ClusterId, name: NodeName) -> Result<Self> {
        std::fs::create_dir_all(path).map_err(Step::Make.failed(path))?;
        let lock = lock(path)?;
        check_identity(path, cluster, name)?;
        Ok(Self {
            path: path.to_path_buf(),
            _lock: lock,
        })
    }

    /// Directory of the store.
    pub(crate) fn chunks(&self) -> PathBuf {
        self.path.join("chunks")
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// The condemned store that is set aside here, if any.
    pub(super) fn aside(&self) -> Result<Option<Aside>> {
        aside::find(&self.path)
    }

    pub(super) fn set_aside(&self, store: StoreId) -> Result<()> {
        aside::set_aside(&self.path, &self.chunks(), store)
    }

    /// Bytes that the store may use: what its file system can spare, and what the store has
    /// already. A store that was set aside counts as free, because it is deleted before long.
    pub(crate) fn capacity_bytes(&self) -> Result<u64> {
        capacity_bytes(&self.path, aside::size_bytes(&self.chunks()))
    }
}

/// Bytes that a store in this data directory may use if it uses `store_bytes` already.
pub(super) fn capacity_bytes(data: &Path, store_bytes: u64) -> Result<u64> {
    let usable = usable_bytes(data).map_err(Step::Measure.failed(data))?;
    Ok(usable
        .saturating_add(store_bytes)
        .saturating_add(aside::bytes_set_aside(data)))
}

fn lock(path: &Path) -> Result<File> {
    let at = path.join("LOCK");
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(&at)
        .map_err(Step::Lock.failed(path))?;
    if let Err(errno) = flock(&file, FlockOperation::NonBlockingLockExclusive) {
        if errno != rustix::io::Errno::WOULDBLOCK {
            return Err(Step::Lock.failed(path)(errno.into()));
        }
        let mut pid = String::new();
        let _ = file.read_to_string(&mut pid);
        let pid = match pid.trim() {
            "" => "unknown",
            pid => pid,
        };
        return Err(DirectoryError::InUse {
            at: path.to_path_buf(),
            pid: pid.to_owned(),
        }
        .into());
    }
    file.set_len(0)
        .and_then(|()| file.rewind())
        .and_then(|()| writeln!(file, "{}", std::process::id()))
        .map_err(Step::Lock.failed(path))?;
    Ok(file)
}

fn check_identity(path: &Path, cluster: ClusterId, name: NodeName) -> Result<()> {
    let file = path.join("node.json");
    let text = match std::fs::read_to_string(&file) {
        Ok(text) => text,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return write_identity(path, &file, cluster, name),
        Err(e) => return Err(Step::Read.failed(path)(e)),
    };
    let at = path.to_path_buf();
    let NodeFile {
        format,
        cluster: of,
        node,
    } = match serde_json::from_str(&text) {
        Ok(found) => found,
        Err(source) => return Err(DirectoryError::Unreadable { at, source }.into()),
    };
    if format > FORMAT {
        let (found, known) = (format, FORMAT);
        return Err(DirectoryError::Newer { at, found, known }.into());
    }
    if of != cluster.to_string() {
        return Err(DirectoryError::OtherCluster { at, found: of, cluster }.into());
    }
    if node != name.to_string() {
        return Err(DirectoryError::OtherNode { at, found: node, name }.into());
    }
    Ok(())
}

fn write_identity(path: &Path, at: &Path, cluster: ClusterId, name: NodeName) -> Result<()> {
    let file = NodeFile {
        format: FORMAT,
        cluster: cluster.to_string(),
        node: name.to_string(),
    };
    let text = serde_json::to_string_pretty(&file).map_err(DirectoryError::Encoding)?;
    let temporary = path.join("node.json.new");
    let write = || -> std::io::Result<()> {
        let mut file = File::create(&temporary)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&temporary, at)?;
        File::open(path)?.sync_all()
    };
    write().map_err(Step::Write.failed(path))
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
            r#"{{"format": 2, "cluster": "{}", "node": "storage-1"}}"#,
            ClusterId([1; 16])
        );
        std::fs::write(directory.path().join("node.json"), newer).unwrap();
        let error = DataDirectory::open(directory.path(), ClusterId([1; 16]), name).unwrap_err();
        assert!(error.detail.contains("newer dfs"), "{error}");
    }
}
