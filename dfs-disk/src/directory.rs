//! A server's data directory. It belongs to one node, and only one process uses it at a time.
//!
//! `LOCK` is held with flock for the life of the process and contains its pid. `node.json` records
//! the cluster, the node and the format of the directory. Both are checked before anything else in
//! the directory is touched.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use dfs_common::format::{Format, FormatError, FormatMark, Upgradable};
use dfs_common::{ClusterId, NodeName};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

pub const LOCK_FILE: &str = "LOCK";
pub const NODE_FILE: &str = "node.json";

#[derive(Debug, Serialize, Deserialize)]
struct NodeFile {
    #[serde(flatten)]
    mark: FormatMark,
    cluster: String,
    node: String,
}

/// Why a directory cannot be used. Each kind of server turns this into a message of its own.
#[derive(Debug)]
pub enum Unusable {
    Create(io::Error),
    Lock(io::Error),
    InUse {
        pid: String,
    },
    ReadNodeFile(io::Error),
    WriteNodeFile(io::Error),
    DamagedNodeFile(serde_json::Error),
    /// It belongs to this node of this cluster.
    Foreign {
        cluster: String,
        node: String,
    },
    Format(FormatError),
}

/// A locked directory and the node that it belongs to. Dropping it releases the lock.
#[derive(Debug)]
pub struct LockedDirectory {
    path: PathBuf,
    /// Opened before an upgrade writes, so that a sync through it reports every failed write.
    lock: File,
    cluster: ClusterId,
    node: NodeName,
    format: u32,
}

impl LockedDirectory {
    /// Creates the directory if it does not exist, locks it, and checks or records its owner.
    /// Upgrades it if it has an earlier format.
    pub fn open(format: Format<'_>, path: &Path, cluster: ClusterId, node: NodeName) -> Result<Self, Unusable> {
        Self::open_unfinalized((format, format), path, cluster, node)
    }

    /// The same, but a directory gets only the format `before` until [`Self::finalize`] is called.
    pub fn open_unfinalized(
        (before, after): (Format<'_>, Format<'_>),
        path: &Path,
        cluster: ClusterId,
        node: NodeName,
    ) -> Result<Self, Unusable> {
        fs::create_dir_all(path).map_err(Unusable::Create)?;
        let mut directory = Self {
            path: path.to_path_buf(),
            lock: lock(&path.join(LOCK_FILE))?,
            cluster,
            node,
            format: before.version(),
        };
        match read_small(&path.join(NODE_FILE)) {
            Ok(bytes) => {
                let found = check(&bytes, cluster, node)?;
                let format = if found.format > before.version() { after } else { before };
                format.ensure(found, &directory).map_err(Unusable::Format)?;
                directory.format = format.version();
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                directory.record(before.mark()).map_err(Unusable::WriteNodeFile)?;
            }
            Err(error) => return Err(Unusable::ReadNodeFile(error)),
        }
        Ok(directory)
    }

    /// The version that it had when it was opened.
    pub const fn format(&self) -> u32 {
        self.format
    }

    /// From now on, the release before refuses the directory.
    pub fn finalize(&self, format: Format<'_>) -> io::Result<()> {
        if self.format < format.version() {
            self.record(format.finalized(self.format))?;
        }
        Ok(())
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Upgradable for LockedDirectory {
    fn path(&self) -> &Path {
        &self.path
    }

    fn sync(&self) -> io::Result<()> {
        Ok(rustix::fs::syncfs(&self.lock)?)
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
        replace_json(&self.path.join(NODE_FILE), &content)
    }
}

/// Checks that a program of this format can open the directory, and changes nothing. Whatever else
/// is wrong with it, [`LockedDirectory::open`] reports.
pub fn check_format(format: Format<'_>, path: &Path) -> Result<(), FormatError> {
    let bytes = read_small(&path.join(NODE_FILE)).unwrap_or_default();
    serde_json::from_slice(&bytes).map_or(Ok(()), |found: NodeFile| format.accepts(found.mark))
}

/// The cluster and the server that a data directory belongs to.
pub fn owner(path: &Path) -> Option<(String, NodeName)> {
    let found: NodeFile = serde_json::from_slice(&read_small(&path.join(NODE_FILE)).ok()?).ok()?;
    Some((found.cluster, found.node.parse().ok()?))
}

fn lock(file: &Path) -> Result<File, Unusable> {
    let mut lock = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(file)
        .map_err(Unusable::Lock)?;
    match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => {}
        Err(Errno::WOULDBLOCK) => {
            let mut pid = String::new();
            let _ = lock.take(32).read_to_string(&mut pid);
            let pid = pid.trim();
            let pid = if pid.is_empty() { "unknown" } else { pid }.to_owned();
            return Err(Unusable::InUse { pid });
        }
        Err(errno) => return Err(Unusable::Lock(errno.into())),
    }
    lock.set_len(0)
        .and_then(|()| writeln!(lock, "{}", std::process::id()))
        .map_err(Unusable::Lock)?;
    Ok(lock)
}

fn check(bytes: &[u8], cluster: ClusterId, node: NodeName) -> Result<FormatMark, Unusable> {
    let found: NodeFile = serde_json::from_slice(bytes).map_err(Unusable::DamagedNodeFile)?;
    if found.cluster != cluster.to_string() || found.node != node.to_string() {
        return Err(Unusable::Foreign {
            cluster: found.cluster,
            node: found.node,
        });
    }
    Ok(found.mark)
}

/// Reads a file that [`replace_json`] has written. One of more than 4 MiB counts as damaged.
pub fn read_small(file: &Path) -> io::Result<Vec<u8>> {
    const MAX_BYTES: u64 = 4 << 20;
    let mut bytes = Vec::new();
    File::open(file)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it is larger than 4 MiB"));
    }
    Ok(bytes)
}

/// Writes and syncs a new file, renames it over the old one, and syncs the directory. A crash
/// leaves either the old content or the new one. The mode stays, and so does the owner, since only
/// the owner of a data directory may use it.
pub fn replace_json(file: &Path, content: &impl Serialize) -> io::Result<()> {
    let temporary = file.with_extension("json.new");
    let mut out = File::create(&temporary)?;
    if let Ok(old) = fs::metadata(file) {
        let _ = std::os::unix::fs::fchown(&out, None, Some(std::os::unix::fs::MetadataExt::gid(&old)));
        out.set_permissions(old.permissions())?;
    }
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

    const CURRENT: Format<'_> = Format {
        oldest: 7,
        upgrades: &[],
    };

    #[test]
    fn a_made_up_next_version_upgrades_the_directory_although_it_is_interrupted() {
        let directory = tempfile::tempdir().unwrap();
        let (path, node) = (directory.path(), NodeName::new(Role::Meta, 1));
        let open = |format, cluster| {
            LockedDirectory::open(format, path, ClusterId([cluster; 16]), node).map_err(|why| match why {
                Unusable::Format(error) => error.to_string(),
                other => format!("{other:?}"),
            })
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
            upgrades: &[&[&convert, &remove]],
            ..CURRENT
        };
        let after_next = Format {
            upgrades: &[&[&convert, &remove], &[]],
            ..CURRENT
        };
        let unrelated = Format { oldest: 8, ..CURRENT };
        let error = open(unrelated, 1).unwrap_err();
        assert!(
            error.contains("cannot read formats before") && !error.contains('\n'),
            "{error}"
        );
        assert_eq!(check_format(unrelated, path).unwrap_err().to_string(), error);
        check_format(after_next, path).unwrap();
        assert!(open(next, 2).unwrap_err().contains("Foreign"));
        open(CURRENT, 1).unwrap();
        for _ in 0..2 {
            assert!(open(next, 1).unwrap_err().contains("interrupted"));
            assert!(open(CURRENT, 1).unwrap_err().contains("newer dfs"));
            assert!(open(unrelated, 1).unwrap_err().contains("partly upgraded"));
        }
        open(after_next, 1).unwrap();
        open(after_next, 1).unwrap();
        assert_eq!(calls.get(), 4);
        assert_eq!(fs::read(path.join("new")).unwrap(), b"CONTENT");
        assert!(!path.join("old").exists());
    }

    #[test]
    fn the_release_before_opens_a_directory_until_it_is_finalized() {
        let directory = tempfile::tempdir().unwrap();
        let (path, cluster, node) = (directory.path(), ClusterId([1; 16]), NodeName::new(Role::Meta, 1));
        let convert = |path: &Path| fs::write(path.join("converted"), "");
        let next = Format {
            upgrades: &[&[&convert]],
            ..CURRENT
        };
        let open_next = || LockedDirectory::open_unfinalized((next.before_finalizing(1), next), path, cluster, node);
        for _ in 0..2 {
            open_next().unwrap();
            LockedDirectory::open(CURRENT, path, cluster, node).unwrap();
        }
        open_next().unwrap().finalize(next).unwrap();
        assert!(check_format(CURRENT, path).is_err() && !path.join("converted").exists());
        open_next().unwrap().finalize(next).unwrap();
        fs::remove_file(path.join("converted")).unwrap();
        open_next().unwrap();
        assert!(check_format(CURRENT, path).is_err() && !path.join("converted").exists());
    }

    #[test]
    fn damaged_node_files() {
        let (cluster, node) = (ClusterId([1; 16]), NodeName::new(Role::Meta, 1));
        let sample = format!(r#"{{"format": 7, "upgrade_steps_done": 1, "cluster": "{cluster}", "node": "{node}"}}"#);
        assert_eq!(check(sample.as_bytes(), cluster, node).unwrap().format, 7);
        dfs_fuzz::decoder(&[sample.into_bytes()], 64 << 10, dfs_fuzz::no_checksums, |bytes| {
            check(bytes, cluster, node)
        });
    }
}
