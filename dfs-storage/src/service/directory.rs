//! The data directory of a storage node. Invariant: it belongs to one node of one cluster, and one
//! process uses it at a time.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};

use dfs_common::format::{Format, FormatMark, Upgradable};
use dfs_common::{ClusterId, NodeName, Result, StoreId};
use dfs_disk::usable_bytes;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use super::aside::{self, Aside};
use super::directory_error::{DirectoryError, Step};
use crate::store::ChunkStore;

/// The directory and its store have one version, so one upgrade covers both.
const CURRENT: Format<'_> = Format {
    version: ChunkStore::FORMAT_VERSION,
    upgrade: None,
};

/// The oldest format that a later program upgrades.
const FIRST_UPGRADABLE: u32 = 5;

const _: () = assert!(
    CURRENT.version <= FIRST_UPGRADABLE || CURRENT.upgrade.is_some(),
    "a new format needs an upgrade; see FORMATS.md"
);

#[derive(Debug, Serialize, Deserialize)]
struct NodeFile {
    #[serde(flatten)]
    mark: FormatMark,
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
    /// Locks the directory for this node of this cluster; creates it if it is missing, and upgrades
    /// it if it has the previous format.
    pub(crate) fn open(path: &Path, cluster: ClusterId, name: NodeName) -> Result<Self> {
        Self::open_as(CURRENT, path, cluster, name)
    }

    fn open_as(format: Format<'_>, path: &Path, cluster: ClusterId, name: NodeName) -> Result<Self> {
        fs::create_dir_all(path).map_err(Step::Make.failed(path))?;
        let lock = lock(path)?;
        let owned = Owned {
            path,
            lock: &lock,
            cluster,
            node: name,
        };
        match check_identity(path, cluster, name)? {
            Some(found) => format.ensure(found, &owned).map_err(|source| DirectoryError::Format {
                at: path.to_path_buf(),
                source,
            })?,
            None => owned.record(format.mark()).map_err(Step::Write.failed(path))?,
        }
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

/// Returns the directory's format; `None` if the directory is new.
fn check_identity(path: &Path, cluster: ClusterId, name: NodeName) -> Result<Option<FormatMark>> {
    let file = path.join("node.json");
    let text = match fs::read_to_string(&file) {
        Ok(text) => text,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(Step::Read.failed(path)(e)),
    };
    let at = path.to_path_buf();
    let NodeFile {
        mark,
        cluster: of,
        node,
    } = match serde_json::from_str(&text) {
        Ok(found) => found,
        Err(source) => return Err(DirectoryError::Unreadable { at, source }.into()),
    };
    if of != cluster.to_string() {
        return Err(DirectoryError::OtherCluster { at, found: of, cluster }.into());
    }
    if node != name.to_string() {
        return Err(DirectoryError::OtherNode { at, found: node, name }.into());
    }
    Ok(Some(mark))
}

/// A locked directory and the node that it belongs to.
struct Owned<'a> {
    path: &'a Path,
    /// Opened before an upgrade writes, so that a sync through it reports every failed write.
    lock: &'a File,
    cluster: ClusterId,
    node: NodeName,
}

impl Upgradable for Owned<'_> {
    fn path(&self) -> &Path {
        self.path
    }

    fn sync(&self) -> io::Result<()> {
        Ok(rustix::fs::syncfs(self.lock)?)
    }

    fn record(&self, mark: FormatMark) -> io::Result<()> {
        if let Some(steps_done) = mark.upgrade_steps_done {
            tracing::info!(format = mark.format, steps_done, "upgrading the data directory");
        }
        let content = NodeFile {
            mark,
            cluster: self.cluster.to_string(),
            node: self.node.to_string(),
        };
        let temporary = self.path.join("node.json.new");
        let mut file = File::create(&temporary)?;
        file.write_all(&serde_json::to_vec_pretty(&content)?)?;
        file.sync_all()?;
        fs::rename(&temporary, self.path.join("node.json"))?;
        File::open(self.path)?.sync_all()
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
        fs::write(directory.path().join("node.json"), newer).unwrap();
        let error = DataDirectory::open(directory.path(), ClusterId([1; 16]), name).unwrap_err();
        assert!(error.detail.contains("newer dfs"), "{error}");
    }

    #[test]
    fn a_made_up_next_version_upgrades_the_directory_although_it_is_interrupted() {
        let directory = tempfile::tempdir().unwrap();
        let (path, node) = (directory.path(), NodeName::new(Role::Storage, 1));
        let open = |format, cluster| {
            DataDirectory::open_as(format, path, ClusterId([cluster; 16]), node).map_err(|e| e.to_string())
        };
        open(CURRENT, 1).unwrap();
        fs::write(path.join("old"), "content").unwrap();
        // Each step fails once, after it has done its work.
        let calls = std::cell::Cell::new(0);
        let interrupt = || match calls.replace(calls.get() + 1) {
            0 | 2 => Err(io::Error::other("interrupted")),
            _ => Ok(()),
        };
        let convert = |path: &Path| {
            fs::write(path.join("new"), fs::read(path.join("old"))?.to_ascii_uppercase())?;
            interrupt()
        };
        let remove = |path: &Path| match fs::remove_file(path.join("old")) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => interrupt(),
        };
        let next = Format {
            version: CURRENT.version + 1,
            upgrade: Some(&[&convert, &remove]),
        };
        let after_next = Format {
            version: CURRENT.version + 2,
            ..next
        };
        for too_new in [after_next, Format { upgrade: None, ..next }] {
            let error = open(too_new, 1).unwrap_err();
            assert!(
                error.contains("cannot read formats before") && !error.contains('\n'),
                "{error}"
            );
        }
        assert!(open(next, 2).unwrap_err().contains("belongs to"));
        open(CURRENT, 1).unwrap();
        for _ in 0..2 {
            assert!(open(next, 1).unwrap_err().contains("interrupted"));
            assert!(open(CURRENT, 1).unwrap_err().contains("newer dfs"));
            assert!(open(after_next, 1).unwrap_err().contains("partly upgraded"));
        }
        open(next, 1).unwrap();
        open(next, 1).unwrap();
        assert_eq!(calls.get(), 4);
        assert_eq!(fs::read(path.join("new")).unwrap(), b"CONTENT");
        assert!(!path.join("old").exists());
    }
}
