//! The data directory of a metadata server: its format, and what is where in it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use dfs_common::format::Format;
use dfs_common::{ClusterId, NodeName};
use dfs_disk::directory::{LOCK_FILE, LockedDirectory, NODE_FILE, Unusable};

use super::error::StartError;

/// Covers everything in the directory: its layout, the log's commands and the rows. To change any
/// of that, append an upgrade (docs/internals/compatibility.md).
const CURRENT: Format<'_> = Format {
    oldest: 14,
    upgrades: &[
        // 15 to 26 only add commands and rows, which an older program must not meet.
        &[],
        &[],
        &[],
        &[],
        &[],
        &[],
        &[],
        &[],
        &[],
        &[],
        &[],
        &[],
    ],
};

/// The format of the release before.
const UNFINALIZED: Format<'_> = CURRENT.before_finalizing(1);

/// Checks that this program can open the format of a data directory, and changes nothing.
pub fn check_format(path: &Path) -> Result<(), StartError> {
    let path = path.to_path_buf();
    dfs_disk::directory::check_format(CURRENT, &path).map_err(|source| StartError::Format { path, source })
}

pub(super) fn consensus_in(data: &Path, mode: dfs_consensus::Mode) -> PathBuf {
    data.join(if mode == dfs_consensus::Mode::Raft {
        "raft"
    } else {
        "byzantine"
    })
}

/// An opened data directory. Dropping it releases the lock.
#[derive(Debug)]
pub(super) struct DataDirectory(LockedDirectory);

impl DataDirectory {
    /// Creates the directory if it does not exist, locks it, and checks or records its owner.
    /// Upgrades it if it has an earlier format.
    pub(super) fn open(path: &Path, cluster: ClusterId, node: NodeName) -> Result<Self, StartError> {
        let opened = LockedDirectory::open_unfinalized((UNFINALIZED, CURRENT), path, cluster, node);
        opened
            .map(Self)
            .map_err(|why| refusal(why, path.to_path_buf(), cluster, node))
    }

    pub(super) fn finalize(&self) -> io::Result<()> {
        self.0.finalize(CURRENT)
    }

    /// Samples for charts. Nothing depends on them.
    pub(super) fn history(&self) -> PathBuf {
        self.0.path().join("history")
    }

    /// The applied state. It can be rebuilt, so any start may delete it.
    pub(super) fn state(&self) -> PathBuf {
        self.0.path().join("state")
    }

    /// Log, votes and snapshots.
    pub(super) fn consensus(&self, mode: dfs_consensus::Mode) -> PathBuf {
        consensus_in(self.0.path(), mode)
    }

    /// The certificate issues that are required of metadata servers, so that replaced machines are
    /// refused.
    pub(super) fn replaced(&self) -> PathBuf {
        self.0.path().join("replaced.json")
    }

    /// Checkpoints of the audit trail that this server has signed.
    pub(super) fn checkpoints(&self) -> PathBuf {
        self.0.path().join("checkpoints")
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

fn refusal(why: Unusable, path: PathBuf, cluster: ClusterId, me: NodeName) -> StartError {
    match why {
        Unusable::Create(source) => StartError::io("create the data directory", &path)(source),
        Unusable::Lock(source) => StartError::io("lock", &path.join(LOCK_FILE))(source),
        Unusable::InUse { pid } => StartError::InUse { path, pid },
        Unusable::ReadNodeFile(source) => StartError::io("read", &path.join(NODE_FILE))(source),
        Unusable::WriteNodeFile(source) => StartError::io("write", &path.join(NODE_FILE))(source),
        Unusable::DamagedNodeFile(source) => StartError::NodeFile {
            path: path.join(NODE_FILE),
            source,
        },
        Unusable::Foreign {
            cluster: owner_cluster,
            node: owner,
        } => StartError::Foreign {
            path,
            owner,
            owner_cluster,
            me,
            cluster,
        },
        Unusable::Format(source) => StartError::Format { path, source },
    }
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
        open(cluster, node).unwrap().finalize().unwrap();
        let text = fs::read_to_string(path.join(NODE_FILE)).unwrap();
        fs::write(
            path.join(NODE_FILE),
            text.replace(
                &format!("\"format\": {}", CURRENT.version()),
                &format!("\"format\": {}", CURRENT.version() + 1),
            ),
        )
        .unwrap();
        let error = open(cluster, node).unwrap_err();
        assert!(error.contains(&format!("format {}", CURRENT.version() + 1)), "{error}");
        fs::write(path.join(NODE_FILE), "{").unwrap();
        assert!(open(cluster, node).unwrap_err().contains("node.json"));
    }
}
