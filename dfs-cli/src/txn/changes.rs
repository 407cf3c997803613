//! Turns the upper directory of an overlay into the steps of a transaction.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io;
use std::ops::RangeInclusive;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use dfs_client::fs::Transaction;
use dfs_common::Timestamp;
use dfs_common::wire::namespace::{FileKind, SetAttributes, SetTime};
use rustix::fs::{XattrFlags, lgetxattr, llistxattr, lsetxattr};

/// The kernel's limit for a value, and for a list of names.
const XATTR_MAX_BYTES: usize = 64 << 10;

/// Who makes the changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Author {
    Root,
    /// Cannot give files away, and may have another uid in the cluster.
    User,
}

/// Whether what a directory has held before still shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layer {
    Merged,
    Opaque,
}

#[derive(Debug)]
pub(super) struct Changes<'a> {
    pub(super) transaction: &'a mut Transaction,
    pub(super) upper: &'a Path,
    /// The directory on its mount.
    pub(super) lower: &'a Path,
    pub(super) author: Author,
    /// When the command ran. A file that was written then gets the time of the commit.
    pub(super) ran: RangeInclusive<SystemTime>,
}

fn xattr(path: &Path, name: &[u8]) -> Option<Vec<u8>> {
    let mut value = vec![0; XATTR_MAX_BYTES];
    let length = lgetxattr(path, name, &mut value[..]).ok()?;
    Some(value[..length].to_vec())
}

/// Those that users set.
fn xattrs(path: &Path) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut names = vec![0; XATTR_MAX_BYTES];
    let length = llistxattr(path, &mut names[..]).unwrap_or(0);
    let is_users = |name: &&[u8]| {
        let begins = |prefixes: [&str; 2]| prefixes.iter().any(|prefix| name.starts_with(prefix.as_bytes()));
        begins(["user.", "system.posix_acl_"]) && !begins(["user.overlay.", "user.dfs."])
    };
    let names = names[..length].split(|&byte| byte == 0).filter(is_users);
    names
        .filter_map(|name| Some((name.to_vec(), xattr(path, name)?)))
        .collect()
}

pub(super) fn copy_xattrs(from: &Path, to: &Path) -> io::Result<()> {
    xattrs(from)
        .iter()
        .try_for_each(|(name, value)| Ok(lsetxattr(to, &name[..], value, XattrFlags::empty())?))
}

fn refused(path: &Path, what: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::Unsupported,
        format!("{}: a transaction cannot make {what}", path.display()),
    )
}

impl Changes<'_> {
    pub(super) async fn plan(&mut self) -> io::Result<()> {
        let mut left = vec![(PathBuf::new(), Layer::Merged, fs::metadata(self.lower).ok())];
        let mut directories = Vec::new();
        while let Some((directory, layer, old)) = left.pop() {
            let entries = fs::read_dir(self.upper.join(&directory))?
                .map(|entry| entry.and_then(|entry| Ok((entry.file_name(), entry.metadata()?))));
            let entries = entries.collect::<io::Result<BTreeMap<_, _>>>()?;
            if layer == Layer::Opaque {
                for (name, _) in self.transaction.read_dir(&directory).await? {
                    if !entries.contains_key(&name) {
                        self.remove(&directory.join(name)).await?;
                    }
                }
            }
            for (name, new) in entries {
                let path = directory.join(name);
                let old = self.entry(&path, &new).await?;
                if new.is_dir() {
                    let is_marked =
                        |name: &str| xattr(&self.upper.join(&path), name.as_bytes()).is_some_and(|value| value == b"y");
                    let is_opaque = is_marked("trusted.overlay.opaque") || is_marked("user.overlay.opaque");
                    left.push((path, if is_opaque { Layer::Opaque } else { layer }, old));
                }
            }
            directories.push((directory, old));
        }
        // Last and from below, because a directory may lose the permission to write.
        for (directory, old) in directories.iter().rev() {
            self.attributes(directory, &fs::metadata(self.upper.join(directory))?, old.as_ref())
                .await?;
        }
        Ok(())
    }

    /// Returns the attributes of what stays in this place.
    async fn entry(&mut self, path: &Path, new: &Metadata) -> io::Result<Option<Metadata>> {
        let stays = match self.transaction.kind(path).await? {
            Some(FileKind::Directory) if new.is_dir() => true,
            Some(FileKind::Regular) if new.is_file() => true,
            Some(_) => self.remove(path).await.map(|()| false)?,
            None => false,
        };
        let old = stays.then(|| fs::symlink_metadata(self.lower.join(path))).transpose()?;
        match new.file_type() {
            // That is how an overlay marks a removal.
            kind if kind.is_char_device() && new.rdev() == 0 => {}
            kind if kind.is_dir() && stays => {}
            kind if kind.is_dir() => self.transaction.create_dir(path).await?,
            _ if new.nlink() > 1 => return Err(refused(path, "hard links")),
            kind if kind.is_symlink() => {
                self.transaction
                    .symlink(fs::read_link(self.upper.join(path))?, path)
                    .await?;
                self.attributes(path, new, None).await?;
            }
            kind if kind.is_file() => {
                let content = tokio::fs::File::open(self.upper.join(path)).await?;
                self.transaction.write_from(path, content, new.mode() & 0o777).await?;
                self.attributes(path, new, old.as_ref()).await?;
            }
            _ => return Err(refused(path, "pipes, sockets or devices")),
        }
        Ok(old)
    }

    async fn remove(&mut self, path: &Path) -> io::Result<()> {
        if self.transaction.kind(path).await? != Some(FileKind::Directory) {
            return self.transaction.remove_file(path).await;
        }
        for (name, _) in self.transaction.read_dir(path).await? {
            Box::pin(self.remove(&path.join(name))).await?;
        }
        self.transaction.remove_dir(path).await
    }

    async fn attributes(&mut self, path: &Path, new: &Metadata, old: Option<&Metadata>) -> io::Result<()> {
        let before = old.map(|_| xattrs(&self.lower.join(path))).unwrap_or_default();
        let after = xattrs(&self.upper.join(path));
        for name in before.keys().filter(|name| !after.contains_key(*name)) {
            self.transaction.set_xattr(path, name, None).await?;
        }
        for (name, value) in after.iter().filter(|(name, value)| before.get(*name) != Some(value)) {
            self.transaction.set_xattr(path, name, Some(value)).await?;
        }
        let (uid, gid) = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
        let (mode, is_root) = (new.mode() & 0o7777, self.author == Author::Root);
        let given = old
            .map(|old| old.mode() & 0o7777)
            .or(new.is_file().then_some(mode & 0o777));
        let (seconds, nanos) = (new.mtime(), u32::try_from(new.mtime_nsec()).unwrap_or(0));
        let keeps_time = !self.ran.contains(&new.modified()?)
            && (new.is_file() || old.is_none_or(|old| old.modified().ok() != new.modified().ok()));
        let set = SetAttributes {
            mode: (given != Some(mode) && !new.is_symlink()).then_some(mode),
            uid: (is_root && new.uid() != old.map_or(uid, Metadata::uid)).then(|| new.uid()),
            gid: (new.gid() != old.map_or(gid, Metadata::gid) && (is_root || new.gid() != gid)).then(|| new.gid()),
            mtime: keeps_time.then(|| SetTime::To(Timestamp::from_parts(seconds, nanos))),
            ..SetAttributes::default()
        };
        if set != SetAttributes::default() {
            self.transaction.set_attributes(path, set).await?;
        }
        Ok(())
    }
}
