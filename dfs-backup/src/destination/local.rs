//! A directory of this machine. It has no place for volumes. If it is on a mount, access lists and
//! policies can reach it as extended attributes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use dfs_common::policy::ATTRIBUTE_PREFIX;
use dfs_common::wire::namespace::{FileKind, RenameMode};
use dfs_common::{Owner, Timestamp, ValidName};
use rustix::fs::{
    self, Advice, AtFlags, FallocateFlags, FileType, Mode, OFlags, RenameFlags, Timespec, Timestamps, XattrFlags,
};
use rustix::io::Errno;
use rustix::process::{getegid, geteuid, getgroups};

use super::lists::{self, Lists};
use crate::copy::plan::{self, AccessChange};
use crate::copy::{self, Anchor, Content, Directory, FileId, Inode, Kind, Names, Run};
use crate::error::{Error, Result};
use crate::local::{self, Holes, LocalContent, NameReader, XattrFilter, path_in, path_of};

const SET_ID: u32 = 0o6000;
const DIRECTORY: OFlags = OFlags::PATH.union(OFlags::DIRECTORY);
/// The machine or the cluster gives these to a copy, so they may lack in the original: labels of
/// security modules, and the settings of buckets and of Kubernetes' volumes.
const ASSIGNED: [&[u8]; 4] = [b"security.", b"system.nfs4_acl", b"user.s3.", b"user.csi."];
const PROTECTING: [&[u8]; 3] = [lists::ATTRIBUTE, b"system.posix_acl_access", b"system.nfs4_acl"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owners {
    /// An owner that cannot be set is a problem.
    Required,
    /// Only root can give files away. For others they stay their own, as with tar(1).
    IfPermitted,
    Dropped,
}

#[derive(Debug)]
pub struct LocalTarget {
    pub owners: Owners,
    pub lists: Lists,
    pub excluded: XattrFilter,
}

struct Destination {
    target: LocalTarget,
    top: File,
    /// The uid and the groups of a caller who is not root.
    user: Option<(u32, Vec<u32>)>,
}

struct Local {
    shared: Arc<Destination>,
    own: File,
}

impl LocalTarget {
    pub fn open(self, path: &Path) -> io::Result<Arc<dyn Directory>> {
        let (top, mut groups) = (File::open(path)?, getgroups()?);
        groups.push(getegid());
        let user = (geteuid().as_raw(), groups.iter().map(|gid| gid.as_raw()).collect());
        Ok(Arc::new(Local {
            own: local::open(&top, b".", DIRECTORY)?,
            shared: Arc::new(Destination {
                target: self,
                top,
                user: Some(user).filter(|(uid, _)| *uid != 0),
            }),
        }))
    }
}

fn unreadable(error: impl Into<io::Error>) -> Error {
    Error::ReadBack(error.into())
}

impl Destination {
    /// `parent` is the directory that has `path`.
    fn set_xattr(&self, (path, parent): (&Path, &Path), name: &[u8], value: Option<&[u8]>) -> Result<()> {
        let set = match value {
            _ if name == lists::ATTRIBUTE => lists::value_for(value, parent, &path_of(&self.top))
                .and_then(|value| fs::setxattr(path, name, &value, XattrFlags::empty())),
            Some(value) => fs::setxattr(path, name, value, XattrFlags::empty()),
            None => fs::removexattr(path, name),
        };
        set.map_err(|errno| match Error::from(errno) {
            error if error.is_local() && name == lists::ATTRIBUTE => Error::Unrestorable(format!(
                "the access list of its copy cannot be set: {errno}; that needs the permission share, and the list's \
                 roles in this cluster"
            )),
            error if error.is_local() || errno == Errno::NOSPC => Error::Unrestorable(format!(
                "its copy cannot get the attribute {0}: {errno}; an import leaves it out with --exclude-xattr {0}",
                name.escape_ascii()
            )),
            error => error,
        })
    }

    /// The attributes that it lists, and those of `wanted` that a mount has without listing them.
    fn xattrs(&self, path: &Path, wanted: &Inode) -> Result<BTreeMap<Vec<u8>, Vec<u8>>> {
        let is_assigned =
            |name: &[u8]| name != b"security.capability" && ASSIGNED.iter().any(|it| name.starts_with(it));
        let mut names = local::xattr_names(path).map_err(unreadable)?;
        names.retain(|name| wanted.xattrs.contains_key(name) || !(is_assigned(name) || self.target.excluded.has(name)));
        let unlisted = wanted.xattrs.keys();
        names.extend(
            unlisted
                .filter(|it| it.starts_with(ATTRIBUTE_PREFIX.as_bytes()))
                .cloned(),
        );
        let mut all = match local::xattrs(path, names.iter().cloned()) {
            // Values that the mode hides even from the owner count as different.
            Err(Errno::ACCESS) => return Ok(names.into_iter().map(|name| (name, b"unreadable".to_vec())).collect()),
            all => all.map_err(unreadable)?,
        };
        if self.copies_lists() && !wanted.xattrs.contains_key(lists::ATTRIBUTE) {
            let surplus = lists::surplus(path, &path_of(&self.top)).map_err(unreadable)?;
            all.extend(surplus.map(|list| (lists::ATTRIBUTE.to_vec(), list)));
        }
        Ok(all)
    }

    fn copies_lists(&self) -> bool {
        self.target.lists == Lists::Copied
    }

    /// `path` leads to it without following a symlink.
    fn describe(&self, held: &File, path: &Path, wanted: &Inode) -> Result<Inode> {
        let mut inode = local::describe(&held.metadata().map_err(unreadable)?, path).map_err(unreadable)?;
        if wanted.is_directory() == inode.is_directory() {
            inode.xattrs = self.xattrs(&path_of(held), wanted)?;
        }
        Ok(inode)
    }

    /// Sets as much as it can, and returns the first problem. The order matters: a change of the
    /// owner clears setuid bits and capabilities, and an ACL or a mode may forbid further changes.
    fn set_attributes(&self, (held, parent): (&File, &Path), wanted: &Inode) -> Result<()> {
        let (path, found) = (path_of(held), fs::fstat(held).map_err(unreadable)?);
        let owned = match wanted.owner {
            Some(Owner { uid, gid }) if (uid, gid) != (found.st_uid, found.st_gid) => {
                std::os::unix::fs::chown(&path, Some(uid), Some(gid)).map_err(|error| {
                    Error::Unrestorable(format!(
                        "its copy cannot get the owner {uid}:{gid}: {error}; that needs root on a host's mount, or \
                         --no-owners for an import"
                    ))
                })
            }
            _ => Ok(()),
        };
        // A program must never become setuid for another owner than its own.
        let mut mode = if owned.is_ok() {
            wanted.mode
        } else {
            wanted.mode & !SET_ID
        };
        // Only root can read and change extended attributes whatever the mode.
        if self.user.is_some() && found.st_mode & 0o600 != 0o600 {
            let _ = fs::chmod(&path, Mode::from_raw_mode(found.st_mode & !SET_ID | 0o600));
        }
        let (present, mut xattrs) = (self.xattrs(&path, wanted)?, Ok(()));
        for name in present.keys().filter(|name| !wanted.xattrs.contains_key(*name)) {
            xattrs = xattrs.and(self.set_xattr((&path, parent), name, None));
        }
        // In reverse, `user.*` comes before the ACLs.
        for (name, value) in wanted.xattrs.iter().rev() {
            if present.get(name) != Some(value) {
                let set = self.set_xattr((&path, parent), name, Some(value));
                // Without its list, the mode alone might let in those whom the list keeps out.
                if set.is_err() && PROTECTING.contains(&name.as_slice()) {
                    mode &= !0o077;
                }
                xattrs = xattrs.and(set);
            }
        }
        let mode = match FileType::from_raw_mode(found.st_mode) {
            FileType::Symlink => Ok(()),
            _ => fs::chmod(&path, Mode::from_raw_mode(mode)),
        };
        let time = |time: Timestamp| Timespec {
            tv_sec: time.to_parts().0,
            tv_nsec: time.to_parts().1.into(),
        };
        let times = Timestamps {
            last_access: time(wanted.atime),
            last_modification: time(wanted.mtime),
        };
        let times = fs::utimensat(fs::CWD, &path, &times, AtFlags::empty());
        owned.and(xattrs).and(mode.and(times).map_err(Error::from))
    }
}

impl Local {
    fn at(&self, own: File) -> Arc<dyn Directory> {
        let shared = Arc::clone(&self.shared);
        Arc::new(Self { shared, own })
    }

    /// Somebody may have put another file under the name meanwhile.
    fn reopen(&self, (name, id): (&ValidName, FileId), flags: OFlags) -> Result<File> {
        let file = local::open(&self.own, name.as_bytes(), flags)?;
        if local::id_of(&file.metadata()?) != id {
            return Err(Error::Unrestorable("its copy was replaced meanwhile".to_owned()));
        }
        Ok(file)
    }
}

#[async_trait]
impl Directory for Local {
    fn adapt(&self, wanted: &mut Inode) {
        (wanted.policy, wanted.access, wanted.volume) = (None, None, None);
        let is_kept = match (self.shared.target.owners, &self.shared.user, wanted.owner) {
            (Owners::Dropped, ..) => false,
            (Owners::IfPermitted, Some((uid, groups)), Some(owner)) => owner.uid == *uid && groups.contains(&owner.gid),
            _ => true,
        };
        if !is_kept {
            wanted.owner = None;
            wanted.mode &= if wanted.is_directory() { !0 } else { !SET_ID };
        }
    }

    async fn describe(&self, wanted: &Inode) -> Result<Inode> {
        self.shared.describe(&self.own, &path_of(&self.own), wanted)
    }

    async fn names(&self) -> Result<Box<dyn Names>> {
        Ok(Box::new(NameReader::open(&self.own).map_err(unreadable)?))
    }

    async fn look(&self, name: &ValidName, wanted: &Inode) -> Result<Option<Inode>> {
        let held = match local::open(&self.own, name.as_bytes(), OFlags::PATH) {
            Err(Errno::NOENT) => return Ok(None),
            held => held.map_err(unreadable)?,
        };
        let path = path_in(&self.own, name.as_bytes());
        self.shared.describe(&held, &path, wanted).map(Some)
    }

    async fn content(&self, name: &ValidName) -> Result<Box<dyn Content>> {
        let file = local::open_to_read(&self.own, name.as_bytes(), OFlags::RDONLY).map_err(unreadable)?;
        // What the kernel has kept of the writes would prove nothing about the cluster.
        fs::fadvise(&file, 0, None, Advice::DontNeed).map_err(unreadable)?;
        Ok(Box::new(LocalContent::new(file, Holes::Reported, Error::ReadBack)?))
    }

    async fn enter(&self, name: &ValidName, present: &Inode) -> Result<Arc<dyn Directory>> {
        Ok(self.at(self.reopen((name, present.id), DIRECTORY)?))
    }

    async fn make_directory(&self, name: &ValidName, _: &Inode) -> Result<(Arc<dyn Directory>, FileId)> {
        fs::mkdirat(&self.own, name.as_bytes(), Mode::RWXU)?;
        let own = local::open(&self.own, name.as_bytes(), DIRECTORY)?;
        let id = local::id_of(&own.metadata()?);
        Ok((self.at(own), id))
    }

    async fn prepare(&self, wanted: &Inode, _: Option<&AccessChange>) -> Result<()> {
        let (path, mode) = (path_of(&self.own), fs::fstat(&self.own)?.st_mode);
        // Only root can write to a directory whose mode forbids it.
        if mode & 0o700 != 0o700 {
            let _ = fs::chmod(&path, Mode::from_raw_mode(mode | 0o700));
        }
        // Only new entries inherit a list. `finish` reports a failure.
        let (shared, list) = (&self.shared, wanted.xattrs.get(lists::ATTRIBUTE));
        if (list.is_some() || shared.copies_lists()) && shared.xattrs(&path, wanted)?.get(lists::ATTRIBUTE) != list {
            let _ = shared.set_xattr((&path, &path.join("..")), lists::ATTRIBUTE, list.map(Vec::as_slice));
        }
        Ok(())
    }

    async fn finish(&self, wanted: &Inode) -> Result<()> {
        match plan::attributes(wanted, &self.describe(wanted).await?) {
            Some(_) => self
                .shared
                .set_attributes((&self.own, &path_in(&self.own, b"..")), wanted),
            None => Ok(()),
        }
    }

    async fn remove(&self, name: &ValidName) -> Result<()> {
        match fs::unlinkat(&self.own, name.as_bytes(), AtFlags::empty()) {
            Err(Errno::ISDIR) => Ok(std::fs::remove_dir_all(path_in(&self.own, name.as_bytes()))?),
            Err(Errno::NOENT) => Ok(()),
            removed => Ok(removed?),
        }
    }

    async fn rename(&self, from: &ValidName, to: &ValidName, mode: RenameMode) -> Result<()> {
        let rename = |flags| fs::renameat_with(&self.own, from.as_bytes(), &self.own, to.as_bytes(), flags);
        if mode.replaces() {
            return Ok(rename(RenameFlags::empty())?);
        }
        Ok(rename(RenameFlags::NOREPLACE)?)
    }

    async fn link(&self, name: &ValidName, anchor: &Anchor) -> Result<()> {
        let path = anchor.path.names();
        let (last, above) = path.split_last().ok_or(Errno::INVAL)?;
        let descend = |at: File, name: &ValidName| local::open(&at, name.as_bytes(), DIRECTORY);
        let from = above.iter().try_fold(self.shared.top.try_clone()?, descend)?;
        Ok(fs::linkat(
            from,
            last.as_bytes(),
            &self.own,
            name.as_bytes(),
            AtFlags::empty(),
        )?)
    }

    async fn make(&self, name: &ValidName, wanted: &Inode) -> Result<FileId> {
        let name = name.as_bytes();
        match &wanted.kind {
            Kind::Symlink(target) => fs::symlinkat(target.as_slice(), &self.own, name)?,
            Kind::Special { kind, rdev } => {
                let kind = match kind {
                    FileKind::BlockDevice => FileType::BlockDevice,
                    FileKind::CharDevice => FileType::CharacterDevice,
                    FileKind::Socket => FileType::Socket,
                    _ => FileType::Fifo,
                };
                fs::mknodat(&self.own, name, kind, Mode::RUSR | Mode::WUSR, (*rdev).into())?;
            }
            Kind::File { .. } | Kind::Directory => return Err(Errno::INVAL.into()),
        }
        Ok(local::id_of(&std::fs::symlink_metadata(path_in(&self.own, name))?))
    }

    async fn create(&self, name: &ValidName) -> Result<(Box<dyn copy::File>, FileId)> {
        let file = local::open(
            &self.own,
            name.as_bytes(),
            OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL,
        )?;
        let id = local::id_of(&file.metadata()?);
        Ok((Box::new(file), id))
    }

    async fn open(&self, name: &ValidName, id: FileId) -> Result<Box<dyn copy::File>> {
        Ok(Box::new(self.reopen((name, id), OFlags::WRONLY)?))
    }

    async fn adjust(&self, at: (&ValidName, FileId), wanted: &Inode, _: Option<&AccessChange>) -> Result<()> {
        let held = self.reopen(at, OFlags::PATH)?;
        self.shared.set_attributes((&held, &path_of(&self.own)), wanted)
    }

    async fn sync(&self) -> Result<()> {
        Ok(fs::syncfs(&self.shared.top)?)
    }
}

#[async_trait]
impl Names for NameReader {
    async fn next(&mut self) -> Result<Vec<ValidName>> {
        self.page().map_err(unreadable)
    }
}

#[async_trait]
impl copy::File for File {
    async fn write(&self, run: Run) -> Result<()> {
        Ok(self.write_all_at(&run.bytes, run.offset)?)
    }

    async fn punch(&self, offset: u64, length: u64) -> Result<()> {
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        Ok(fs::fallocate(self, flags, offset, length)?)
    }

    async fn set_length(&self, length: u64) -> Result<()> {
        if fs::seek(self, fs::SeekFrom::End(0))? != length {
            self.set_len(length)?;
        }
        // A mount may report a failed write only at a close.
        Ok(nix::unistd::close(self.try_clone()?).map_err(io::Error::from)?)
    }

    async fn sync(&self) -> Result<()> {
        Ok(self.sync_all()?)
    }
}
