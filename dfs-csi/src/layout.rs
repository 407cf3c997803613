//! Where volumes are, and what Kubernetes may ask of them.
//!
//! `ROOT/ID` is a volume of dfs. Pods get its directory `data`, which is filled under another name
//! first. So the volume exists for Kubernetes exactly while `data` does.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rustix::mount::MountFlags;

use crate::messages::{List, VolumeCapability};
use crate::status::{Answer, Code, failed};

const ID_MAX_BYTES: usize = 56;

/// Ids that begin with this are hashes.
const HASHED: &str = "x-";

const FUSE_SUPER_MAGIC: u64 = 0x6573_5546;

#[derive(Clone, Debug)]
pub struct Layout {
    pub(crate) mount: PathBuf,
    /// From the root of the cluster, without the first slash.
    pub(crate) root: PathBuf,
}

/// A name that is safe in a path and in a command.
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
}

impl Layout {
    /// `None`: `root` is no directory below the root of the cluster.
    #[must_use]
    pub fn new(mount: PathBuf, root: &Path) -> Option<Self> {
        let root: PathBuf = root.strip_prefix("/").unwrap_or(root).components().collect();
        let is_plain = root
            .components()
            .all(|it| matches!(it, std::path::Component::Normal(_)));
        (is_plain && root.file_name().is_some()).then_some(Self { mount, root })
    }

    pub(crate) fn volume(&self, volume: &Name) -> PathBuf {
        self.mount.join(&self.root).join(&volume.0)
    }

    pub(crate) fn data(&self, volume: &Name) -> PathBuf {
        self.volume(volume).join("data")
    }

    pub(crate) fn filling(&self, volume: &Name) -> PathBuf {
        self.volume(volume).join("filling")
    }

    /// The volume with this path in the cluster, if it is one of this driver's.
    pub(crate) fn name_of(&self, path: &Path) -> Option<Name> {
        Name::parse(path.strip_prefix("/").ok()?.strip_prefix(&self.root).ok()?.to_str()?)
    }

    /// Without the mount, every volume would seem to be gone.
    pub(crate) fn exists(&self, path: &Path) -> Answer<bool> {
        match path.symlink_metadata() {
            Ok(_) => Ok(true),
            Err(error) => {
                self.check_mount()?;
                let is_absent = error.kind() == io::ErrorKind::NotFound;
                is_absent.then_some(false).ok_or_else(|| failed("read", path)(error))
            }
        }
    }

    fn check_mount(&self) -> Answer<()> {
        let away = |why: String| Code::Unavailable.because(format!("{} is no mount of dfs{why}", self.mount.display()));
        let found = rustix::fs::statfs(&self.mount).map_err(|error| away(format!(" that works: {error}")))?;
        if u64::try_from(found.f_type) != Ok(FUSE_SUPER_MAGIC) {
            return Err(away(String::new()));
        }
        Ok(())
    }

    pub(crate) fn existing(&self, id: &str, exists: impl Fn(&Path) -> Answer<bool>) -> Answer<Name> {
        match Name::parse(id) {
            Some(volume) if exists(&self.data(&volume))? => Ok(volume),
            _ => Err(Code::NotFound.because(format!("there is no volume {id:?}"))),
        }
    }
}

/// The flags of a bind mount with this capability, or why dfs cannot offer it.
pub(crate) fn flags_for(capability: &VolumeCapability) -> Result<MountFlags, String> {
    let mount = capability
        .mount
        .as_ref()
        .ok_or("dfs has no block volumes; use volumeMode: Filesystem")?;
    let mut flags = match capability.access_mode.as_ref().map(|mode| mode.kind) {
        // Only readers, on one node or on several.
        Some(2 | 3) => MountFlags::RDONLY,
        Some(1..=7) => MountFlags::empty(),
        _ => return Err("the access mode is missing or unknown".into()),
    };
    for flag in mount.mount_flags.iter().flat_map(|flags| flags.split(',')) {
        flags |= match flag.trim() {
            "ro" => MountFlags::RDONLY,
            "noexec" => MountFlags::NOEXEC,
            "" | "rw" | "defaults" | "exec" | "nosuid" | "nodev" | "noatime" | "nodiratime" => MountFlags::empty(),
            other => return Err(format!("{other:?} is no option of one volume; those are ro and noexec")),
        };
    }
    Ok(flags | MountFlags::NOSUID | MountFlags::NODEV)
}

/// One page of a sorted list, and the token of the next.
pub(crate) fn page<T>(mut all: Vec<T>, asked: &List) -> Answer<(Vec<T>, String)> {
    let first = if asked.starting_token.is_empty() {
        Some(0)
    } else {
        asked.starting_token.parse().ok()
    };
    let first = first.filter(|&first| first <= all.len());
    let first = first.ok_or_else(|| Code::Aborted.because("the token is not of this list"))?;
    let most =
        usize::try_from(asked.max_entries).map_err(|_| Code::InvalidArgument.because("max_entries is negative"))?;
    if most == 0 || first + most >= all.len() {
        return Ok((all.split_off(first), String::new()));
    }
    let end = first + most;
    Ok((all.drain(first..end).collect(), end.to_string()))
}

/// What calls are working on. Kubernetes repeats a call that takes long.
#[derive(Debug, Default)]
pub(crate) struct Turns(Mutex<BTreeSet<String>>);

pub(crate) struct Turn<'b>(&'b Turns, String);

impl Turns {
    pub(crate) fn take(&self, what: impl std::fmt::Display) -> Answer<Turn<'_>> {
        if !self.0.lock().insert(what.to_string()) {
            return Err(Code::Aborted.because(format!("another call is still working on {what}")));
        }
        Ok(Turn(self, what.to_string()))
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.0.lock().remove(&self.1);
    }
}
