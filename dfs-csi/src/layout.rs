//! Where volumes are, in the cluster and on a node.
//!
//! `ROOT/ID` is a volume of dfs. Pods get its directory `data`, which is filled and emptied under
//! another name. So the volume exists for Kubernetes exactly while `data` does.

use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};
use std::{fs, io};

const ID_MAX_BYTES: usize = 56;

/// Ids that begin with this are hashes.
const HASHED: &str = "x-";

pub(crate) const DATA: &str = "data";

/// A name that is safe in a path, in a command and in a label of a metric.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub(crate) struct Name(String);

impl Name {
    /// `None`: nothing that this driver has made has that id.
    pub(crate) fn parse(id: &str) -> Option<Self> {
        let is_plain = id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        (is_plain && !id.starts_with('-') && (1..=ID_MAX_BYTES).contains(&id.len())).then(|| Self(id.to_owned()))
    }

    /// For any name that Kubernetes has chosen.
    pub(crate) fn of(name: &str) -> Self {
        let plain = Self::parse(name).filter(|_| !name.starts_with(HASHED));
        plain.unwrap_or_else(|| Self(format!("{HASHED}{}", &blake3::hash(name.as_bytes()).to_hex()[..32])))
    }

    /// The name of an entry of `directory`.
    fn within(directory: &Path, path: &Path) -> Option<Self> {
        Self::parse(path.strip_prefix(directory).ok()?.to_str()?)
    }
}

/// Paths in the cluster.
#[derive(Clone, Debug)]
pub struct Layout {
    pub(crate) root: PathBuf,
}

impl Layout {
    /// `None`: `root` is no directory below the root of the cluster.
    #[must_use]
    pub fn new(root: &Path) -> Option<Self> {
        let root: PathBuf = Path::new("/").join(root).components().collect();
        let is_plain = root.components().skip(1).all(|it| matches!(it, Component::Normal(_)));
        (is_plain && root.file_name().is_some()).then_some(Self { root })
    }

    pub(crate) fn volume(&self, volume: &Name) -> PathBuf {
        self.root.join(&volume.0)
    }

    pub(crate) fn data(&self, volume: &Name) -> PathBuf {
        self.volume(volume).join(DATA)
    }

    pub(crate) fn filling(&self, volume: &Name) -> PathBuf {
        self.volume(volume).join("filling")
    }

    /// The volume with this path, if it is one of this driver's.
    pub(crate) fn name_of(&self, path: &Path) -> Option<Name> {
        Name::within(&self.root, path)
    }

    /// The volume that has this path in its directory `data`.
    pub(crate) fn owner_of(&self, path: &Path) -> Option<Name> {
        let data = path.ancestors().filter(|at| at.ends_with(DATA));
        data.filter_map(Path::parent).find_map(|volume| self.name_of(volume))
    }
}

/// The directory of a node that its driver and its mounters share.
#[derive(Clone, Debug)]
pub struct NodeDirectory(pub PathBuf);

impl NodeDirectory {
    pub(crate) const MOUNTER_SOCKET: &str = "mounter.sock";

    /// Makes the directory, and `part` of it. Returns it as the kernel names it.
    pub(crate) fn prepare(&self, part: &Path) -> io::Result<Self> {
        fs::create_dir_all(part)?;
        // It leads to every mounted volume, and to their keys.
        fs::set_permissions(&self.0, fs::Permissions::from_mode(0o700))?;
        fs::canonicalize(&self.0).map(Self)
    }

    /// Where the mounter of release aee6836f has the whole cluster.
    pub(crate) fn shared_mount(&self) -> PathBuf {
        self.0.join("mount")
    }

    /// The driver makes it when it starts.
    pub(crate) fn volumes(&self) -> PathBuf {
        self.0.join("volumes")
    }

    /// The rendezvous of the volume's mount.
    pub(crate) fn volume(&self, volume: &Name) -> PathBuf {
        self.volumes().join(&volume.0)
    }

    pub(crate) fn mount_point(&self, volume: &Name) -> PathBuf {
        self.volume(volume).join("mount")
    }

    /// It is missing if the mount has the credentials of its host.
    pub(crate) fn credentials(&self, volume: &Name) -> PathBuf {
        self.volume(volume).join("credentials")
    }

    /// The volume that has this mount point.
    pub(crate) fn mounted_on(&self, path: &Path) -> Option<Name> {
        Name::within(&self.volumes(), path.parent()?).filter(|_| path.ends_with("mount"))
    }

    pub(crate) fn names(&self) -> Vec<Name> {
        let volumes = self.volumes();
        let entries = dfs_command::files::entries(&volumes);
        entries.filter_map(|path| Name::within(&volumes, &path)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_gets_an_id_that_stays_in_the_root() {
        let layout = Layout::new(Path::new("k8s/volumes/")).unwrap();
        for name in ["pvc-1", "../x", "a/b", "-o", "x-1", "é", &"n".repeat(128)] {
            let id = Name::of(name);
            assert_eq!(layout.name_of(&layout.volume(&id)), Some(id.clone()));
            assert_eq!(layout.owner_of(&layout.data(&id).join("a/data")), Some(id.clone()));
            assert_eq!(layout.owner_of(&layout.filling(&id)), None);
            assert_eq!(id.0 == name, name == "pvc-1");
        }
        assert!(
            ["/", "", "/a/../b"]
                .iter()
                .all(|root| Layout::new(Path::new(root)).is_none())
        );
    }
}
