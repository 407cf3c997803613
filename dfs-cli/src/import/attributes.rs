//! Everything about an entry but its content: owner, mode, times, and extended attributes, which
//! include ACLs and the policies of dfs.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;

use dfs_common::access::ACCESS_ATTRIBUTE;
use rustix::fs::{
    AtFlags, CWD, Mode, OFlags, Timespec, Timestamps, XattrFlags, lgetxattr, llistxattr, lremovexattr, lsetxattr,
    utimensat,
};
use rustix::io::Errno;

use super::directory::path_of;
use super::tally::Problem;
use super::walk::Entry;
use crate::args::ImportArgs;
use crate::namespace::place;

/// A directory of the target hands these down, so a copy may have one that its original lacks.
const ACLS: [&str; 2] = ["system.posix_acl_access", "system.posix_acl_default"];

/// A mount answers for these, but does not list them.
const POLICIES: [&str; 4] = [
    "user.dfs.read_level",
    "user.dfs.write_level",
    "user.dfs.conflict",
    "user.dfs.trash",
];

/// Linux allows no longer value, and no longer list of names.
const XATTR_BYTES_MAX: usize = 64 << 10;

const SET_ID: u32 = 0o6000;

/// Which attributes are copied.
#[derive(Debug)]
pub(super) struct Selection {
    owners: bool,
    policies: bool,
    excluded: Vec<String>,
}

impl Selection {
    pub(super) fn new(arguments: &ImportArgs, source: &Path) -> Self {
        Self {
            owners: !arguments.no_owners,
            policies: place::Place::of(source).is_ok(),
            excluded: arguments.exclude_xattr.clone(),
        }
    }

    fn includes(&self, name: &OsStr) -> bool {
        !self
            .excluded
            .iter()
            .any(|prefix| name.as_bytes().starts_with(prefix.as_bytes()))
    }
}

/// What the copy of an entry must have.
#[derive(Debug)]
pub(super) struct Attributes {
    owner: Option<(u32, u32)>,
    /// `None` for a symlink.
    mode: Option<u32>,
    times: Timestamps,
    xattrs: BTreeMap<OsString, Vec<u8>>,
    /// ACLs that it must not have.
    absent: Vec<&'static str>,
}

impl Attributes {
    pub(super) fn read(entry: &Entry, selection: &Selection) -> Result<Self, Problem> {
        let (path, metadata) = (&entry.source, &entry.metadata);
        let mut names = list(path).map_err(Problem::reading)?;
        if selection.policies && (metadata.is_file() || metadata.is_dir()) {
            names.extend(POLICIES.map(OsString::from));
            // A mount shows the access list that governs an entry, also if it is the parent's.
            let access = |path: &Path| get(path, ACCESS_ATTRIBUTE.as_ref()).map_err(Problem::reading);
            if entry.name == "." || access(path)? != access(&path.with_file_name("."))? {
                names.push(ACCESS_ATTRIBUTE.into());
            }
        }
        let mut xattrs = BTreeMap::new();
        for name in names.into_iter().filter(|name| selection.includes(name)) {
            xattrs.extend(get(path, &name).map_err(Problem::reading)?.map(|value| (name, value)));
        }
        let is_absent = |name: &&str| selection.includes(name.as_ref()) && !xattrs.contains_key(OsStr::new(name));
        let absent = ACLS.into_iter().filter(is_absent).collect();
        let dropped = if selection.owners || metadata.is_dir() {
            0
        } else {
            SET_ID
        };
        let time = |tv_sec, tv_nsec| Timespec { tv_sec, tv_nsec };
        Ok(Self {
            owner: selection.owners.then(|| (metadata.uid(), metadata.gid())),
            mode: (!metadata.is_symlink()).then(|| metadata.mode() & 0o7777 & !dropped),
            times: Timestamps {
                last_access: time(metadata.atime(), metadata.atime_nsec()),
                last_modification: time(metadata.mtime(), metadata.mtime_nsec()),
            },
            xattrs,
            absent,
        })
    }

    /// Sets as much as it can, and returns the first problem. The order matters: a change of the
    /// owner clears setuid bits and capabilities, and an ACL or a mode may forbid further changes.
    pub(super) fn apply(&self, target: &Path) -> Result<(), Problem> {
        // chmod(2) follows a symlink, which the directory's owner could put there meanwhile.
        let held = rustix::fs::open(target, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty());
        let held = File::from(held.map_err(Problem::reading_back)?);
        let found = held.metadata().map_err(Problem::reading_back)?;
        let owned = match self.owner.filter(|&owner| owner != (found.uid(), found.gid())) {
            Some((uid, gid)) => chown(path_of(&held), Some(uid), Some(gid)).map_err(|error| {
                Problem::new(format!(
                    "its copy cannot get the owner {uid}:{gid}: {error}; import as root on a host's mount, or with --no-owners"
                ))
            }),
            None => Ok(()),
        };
        let xattrs = self.apply_xattrs(target);
        // A program must never become setuid for another owner than its own.
        let mode = self.mode.map(|mode| if owned.is_ok() { mode } else { mode & !SET_ID });
        let mode = mode.map_or(Ok(()), |mode| {
            fs::set_permissions(path_of(&held), fs::Permissions::from_mode(mode))
        });
        let times = utimensat(CWD, target, &self.times, AtFlags::SYMLINK_NOFOLLOW);
        let mode = mode.map_err(|error| Problem::new(format!("its copy cannot get its mode: {error}")));
        owned.and(xattrs).and(mode).and(times.map_err(Problem::writing))
    }

    fn apply_xattrs(&self, target: &Path) -> Result<(), Problem> {
        let failed = |name: &OsStr, error: Errno| {
            let name = name.display();
            Problem::new(format!(
                "its copy cannot get the attribute {name}: {error}; to leave it out: --exclude-xattr {name}"
            ))
        };
        let mut outcome = Ok(());
        for name in self.surplus(target)? {
            outcome = outcome.and(lremovexattr(target, &name).map_err(|error| failed(&name, error)));
        }
        // In reverse, `user.*` comes before the ACLs.
        for (name, value) in self.xattrs.iter().rev() {
            if get(target, name).ok().flatten().as_ref() != Some(value) {
                let set = lsetxattr(target, name, value, XattrFlags::empty());
                outcome = outcome.and(set.map_err(|error| failed(name, error)));
            }
        }
        outcome
    }

    /// The ACLs that the target has and must not have.
    fn surplus(&self, target: &Path) -> Result<Vec<OsString>, Problem> {
        let mut names = list(target).map_err(Problem::reading_back)?;
        names.retain(|name| self.absent.iter().any(|absent| name == absent));
        Ok(names)
    }

    /// What is different in the target. Access times are not compared, since reading changes them.
    pub(super) fn difference(&self, target: &Path, found: &Metadata) -> Result<Option<String>, Problem> {
        let Timespec { tv_sec, tv_nsec } = self.times.last_modification;
        if self.owner.is_some_and(|owner| owner != (found.uid(), found.gid())) {
            return Ok(Some("owner".to_owned()));
        }
        if self.mode.is_some_and(|mode| mode != found.mode() & 0o7777) {
            return Ok(Some("mode".to_owned()));
        }
        if (tv_sec, tv_nsec) != modified(found) {
            return Ok(Some("modification time".to_owned()));
        }
        let mut different = self.surplus(target)?;
        for (name, value) in &self.xattrs {
            if get(target, name).map_err(Problem::reading_back)?.as_ref() != Some(value) {
                different.push(name.clone());
            }
        }
        Ok(different.first().map(|name| format!("attribute {}", name.display())))
    }
}

pub(super) fn modified(metadata: &Metadata) -> (i64, i64) {
    (metadata.mtime(), metadata.mtime_nsec())
}

fn list(path: &Path) -> Result<Vec<OsString>, Errno> {
    let names = match fetch(|buffer| llistxattr(path, buffer)) {
        Err(Errno::OPNOTSUPP) => Vec::new(),
        names => names?,
    };
    let names = names.split(|&byte| byte == 0).filter(|name| !name.is_empty());
    Ok(names.map(|name| OsStr::from_bytes(name).to_owned()).collect())
}

fn get(path: &Path, name: &OsStr) -> Result<Option<Vec<u8>>, Errno> {
    match fetch(|buffer| lgetxattr(path, name, buffer)) {
        Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(None),
        value => value.map(Some),
    }
}

/// Tries a small buffer first, because the kernel allocates and clears one of the same size.
fn fetch(call: impl Fn(&mut [u8]) -> Result<usize, Errno>) -> Result<Vec<u8>, Errno> {
    let with = |size| {
        let mut buffer = vec![0; size];
        let length = call(&mut buffer)?;
        buffer.truncate(length);
        Ok(buffer)
    };
    match with(1024) {
        Err(Errno::RANGE) => with(XATTR_BYTES_MAX),
        fetched => fetched,
    }
}
