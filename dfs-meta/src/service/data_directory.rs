//! The data directory. It belongs to one node, and only one process uses it at a time.
//!
//! `LOCK` is held with flock for the life of the process and contains its pid. `node.json` records
//! the cluster, the node and the format of the directory. Both are checked before anything else in
//! the directory is touched.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use dfs_common::format::{Format, FormatMark, Upgradable};
use dfs_common::{ClusterId, NodeName};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use super::error::StartError;

/// Version of everything in the directory: its layout, the log's commands and the rows.
const FORMAT: u32 = 14;

const CURRENT: Format<'_> = Format {
    version: FORMAT,
    upgrade: None,
};

/// The oldest format that a later program upgrades.
const FIRST_UPGRADABLE: u32 = 14;

const _: () = assert!(
    CURRENT.version <= FIRST_UPGRADABLE || CURRENT.upgrade.is_some(),
    "a new format needs an upgrade; see FORMATS.md"
);

const LOCK_FILE: &str = "LOCK";
const NODE_FILE: &str = "node.json";

#[derive(Debug, Serialize, Deserialize)]
struct NodeFile {
    #[serde(flatten)]
    mark: FormatMark,
    cluster: String,
    node: String,
}

/// An opened data directory. Dropping it releases the lock.
#[derive(Debug)]
pub(super) struct DataDirectory {
    path: PathBuf,
    _lock: File,
}

impl DataDirectory {
    /// Creates the directory if it does not exist, locks it, and checks or records its owner.
    /// Upgrades it if it has the previous format.
    pub(super) fn open(path: &Path, cluster: ClusterId, node: NodeName) -> Result<Self, StartError> {
        Self::open_as(CURRENT, path, cluster, node)
    }

    fn open_as(format: Format<'_>, path: &Path, cluster: ClusterId, node: NodeName) -> Result<Self, StartError> {
        fs::create_dir_all(path).map_err(StartError::io("create the data directory", path))?;
        let lock = lock(path)?;
        let file = path.join(NODE_FILE);
        let owned = Owned {
            path,
            lock: &lock,
            cluster,
            node,
        };
        match fs::read(&file) {
            Ok(bytes) => {
                let found = check(path, &bytes, cluster, node)?;
                format.ensure(found, &owned).map_err(|source| StartError::Format {
                    path: path.to_path_buf(),
                    source,
                })?;
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                owned.record(format.mark()).map_err(StartError::io("write", &file))?;
            }
            Err(e) => return Err(StartError::io("read", &file)(e)),
        }
        Ok(Self {
            path: path.to_path_buf(),
            _lock: lock,
        })
    }

    /// The applied state. It can be rebuilt, so any start may delete it.
    pub(super) fn state(&self) -> PathBuf {
        self.path.join("state")
    }

    /// Log, votes and snapshots.
    pub(super) fn consensus(&self) -> PathBuf {
        self.path.join("raft")
    }

    /// The certificate issues that are required of metadata servers, so that replaced machines are
    /// refused.
    pub(super) fn replaced(&self) -> PathBuf {
        self.path.join("replaced.json")
    }

    /// Checkpoints of the audit trail that this server has signed.
    pub(super) fn checkpoints(&self) -> PathBuf {
        self.path.join("checkpoints")
    }

    /// Deletes the applied state. It is then rebuilt from the log and snapshots.
    pub(super) fn drop_state(&self) -> Result<(), StartError> {
        let state = self.state();
        match fs::remove_dir_all(&state) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => Err(StartError::io("delete the applied state", &state)(e)),
            _ => Ok(()),
        }
    }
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
        write_json(&self.path.join(NODE_FILE), &content)
    }
}

fn lock(path: &Path) -> Result<File, StartError> {
    let file = path.join(LOCK_FILE);
    let mut lock = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(&file)
        .map_err(StartError::io("open", &file))?;
    match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => {}
        Err(Errno::WOULDBLOCK) => {
            let mut pid = String::new();
            let _ = lock.read_to_string(&mut pid);
            let pid = pid.trim();
            return Err(StartError::InUse {
                path: path.to_path_buf(),
                pid: if pid.is_empty() { "unknown" } else { pid }.to_owned(),
            });
        }
        Err(e) => return Err(StartError::io("lock", &file)(e.into())),
    }
    lock.set_len(0)
        .and_then(|()| writeln!(lock, "{}", std::process::id()))
        .map_err(StartError::io("write", &file))?;
    Ok(lock)
}

fn check(path: &Path, bytes: &[u8], cluster: ClusterId, node: NodeName) -> Result<FormatMark, StartError> {
    let found: NodeFile = serde_json::from_slice(bytes).map_err(|source| StartError::NodeFile {
        path: path.join(NODE_FILE),
        source,
    })?;
    if found.cluster != cluster.to_string() || found.node != node.to_string() {
        return Err(StartError::Foreign {
            path: path.to_path_buf(),
            owner: found.node,
            owner_cluster: found.cluster,
            me: node,
            cluster,
        });
    }
    Ok(found.mark)
}

/// Writes and syncs a new file, renames it over the old one, and syncs the directory. A crash
/// leaves either the old content or the new one.
pub(super) fn replace(file: &Path, content: &impl Serialize) -> Result<(), StartError> {
    write_json(file, content).map_err(StartError::io("write", file))
}

fn write_json(file: &Path, content: &impl Serialize) -> io::Result<()> {
    let temporary = file.with_extension("json.new");
    let mut out = File::create(&temporary)?;
    out.write_all(&serde_json::to_vec_pretty(content)?)?;
    out.write_all(b"\n")?;
    out.sync_all()?;
    fs::rename(&temporary, file)?;
    File::open(file.parent().unwrap_or(Path::new("/")))?.sync_all()
}

#[cfg(test)]
mod tests {
    use dfs_common::Role;

    use super::*;

    #[test]
    fn a_directory_belongs_to_one_node_of_one_cluster_and_one_process() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("meta-1");
        let (cluster, node) = (ClusterId([1; 16]), NodeName::new(Role::Meta, 1));
        let open = |cluster, node| DataDirectory::open(&path, cluster, node).map_err(|e| e.to_string());
        let held = open(cluster, node).unwrap();
        let error = open(cluster, node).unwrap_err();
        assert!(error.contains(&format!("pid {}", std::process::id())), "{error}");
        drop(held);
        open(cluster, node).unwrap();
        for (cluster, node) in [
            (ClusterId([2; 16]), node),
            (cluster, NodeName::new(Role::Meta, 2)),
            (cluster, NodeName::new(Role::Storage, 1)),
        ] {
            let error = open(cluster, node).unwrap_err();
            assert!(error.contains("belongs to meta-1") && !error.contains('\n'), "{error}");
        }
        let text = fs::read_to_string(path.join(NODE_FILE)).unwrap();
        fs::write(
            path.join(NODE_FILE),
            text.replace(&format!("\"format\": {FORMAT}"), &format!("\"format\": {}", FORMAT + 1)),
        )
        .unwrap();
        let error = open(cluster, node).unwrap_err();
        assert!(error.contains(&format!("format {}", FORMAT + 1)), "{error}");
        fs::write(path.join(NODE_FILE), "{").unwrap();
        assert!(open(cluster, node).unwrap_err().contains("node.json"));
    }

    #[test]
    fn a_made_up_next_version_upgrades_the_directory_although_it_is_interrupted() {
        let directory = tempfile::tempdir().unwrap();
        let (path, node) = (directory.path(), NodeName::new(Role::Meta, 1));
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
