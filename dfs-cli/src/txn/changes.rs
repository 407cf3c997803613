//! Turns the upper directory of an overlay into the steps of a transaction.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io;
use std::ops::RangeInclusive;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use dfs_client::fs::Transaction;
use dfs_common::Timestamp;
use dfs_common::wire::namespace::{FileKind, SetAttributes, SetTime};
use rustix::fs::{XattrFlags, llistxattr, lsetxattr};

use super::marks::{XATTR_MAX_BYTES, is_opaque, is_removal, xattr};
use super::moves::{self, Origins};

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
    /// Empty at first.
    pub(super) origins: Origins,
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
        // It reads whole files, while the transaction must go on renewing its locks.
        let (upper, lower) = (self.upper.to_owned(), self.lower.to_owned());
        self.origins = dfs_tasks::spawn_blocking(move || moves::find(&upper, &lower)).await??;
        self.rename_moved().await?;
        let mut left = vec![(PathBuf::new(), Layer::Merged, fs::metadata(self.lower).ok())];
        let mut directories = Vec::new();
        while let Some((directory, layer, old)) = left.pop() {
            let entries = moves::list(self.upper, &directory)?;
            if layer == Layer::Opaque {
                for (name, _) in self.transaction.read_dir(&directory).await? {
                    let path = directory.join(name);
                    if !entries.contains_key(&path) {
                        self.remove(&path).await?;
                    }
                }
            }
            for (path, new) in entries {
                let old = self.entry(&path, &new).await?;
                if new.is_dir() {
                    let is_opaque = is_opaque(&self.upper.join(&path));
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

    /// No rename may replace a file that has yet to move.
    async fn rename_moved(&mut self) -> io::Result<()> {
        let moved = self.origins.iter().filter(|(to, origin)| **to != origin.path);
        let mut left: BTreeMap<_, _> = moved.map(|(to, origin)| (origin.path.clone(), to.clone())).collect();
        let mut parked = 0;
        while !left.is_empty() {
            let obstacle = |to: &Path| left.keys().find(|from| from.starts_with(to) || to.starts_with(from));
            let free = left.iter().find(|(_, to)| obstacle(to).is_none()).map(|(from, _)| from);
            let is_free = free.is_some();
            let next = free.or_else(|| left.values().find_map(|to| obstacle(to)));
            let Some((from, to)) = next.cloned().and_then(|from| left.remove_entry(&from)) else {
                break;
            };
            if is_free {
                self.make_way(&to).await?;
                self.transaction.rename(from, to).await?;
                continue;
            }
            parked += 1;
            let is_replaced = |at: &Path| left.values().chain([&to]).any(|to| at.starts_with(to));
            let directory = from
                .ancestors()
                .skip(1)
                .find(|at| !is_replaced(at))
                .unwrap_or(Path::new(""));
            let aside = directory.join(format!(".dfs-txn-{}-{parked}", std::process::id()));
            self.transaction.rename(&from, &aside).await?;
            left.insert(aside, to);
        }
        Ok(())
    }

    async fn make_way(&mut self, to: &Path) -> io::Result<()> {
        let above: Vec<_> = to.ancestors().skip(1).collect();
        for directory in above.into_iter().rev() {
            match self.transaction.kind(directory).await? {
                Some(FileKind::Directory) => continue,
                Some(_) => self.remove(directory).await?,
                None => {}
            }
            self.transaction.create_dir(directory).await?;
        }
        if self.transaction.kind(to).await? == Some(FileKind::Directory) {
            self.remove(to).await?;
        }
        Ok(())
    }

    /// Where the mount still shows what is at this path.
    fn before(&self, path: &Path) -> PathBuf {
        self.lower
            .join(self.origins.get(path).map_or(path, |origin| &origin.path))
    }

    /// Returns the attributes of what stays in this place.
    async fn entry(&mut self, path: &Path, new: &Metadata) -> io::Result<Option<Metadata>> {
        let stays = match self.transaction.kind(path).await? {
            Some(FileKind::Directory) if new.is_dir() => true,
            Some(FileKind::Regular) if new.is_file() => true,
            Some(_) if self.origins.contains_key(path) => true,
            Some(_) => self.remove(path).await.map(|()| false)?,
            None => false,
        };
        // A directory may have been made for a moved file.
        let is_made = stays && new.is_dir() && self.transaction.metadata(path).await.is_err();
        let old = (stays && !is_made)
            .then(|| fs::symlink_metadata(self.before(path)))
            .transpose()?;
        match new.file_type() {
            _ if is_removal(new) => {}
            kind if kind.is_dir() && stays => {}
            kind if kind.is_dir() => self.transaction.create_dir(path).await?,
            _ if new.nlink() > 1 => return Err(refused(path, "hard links")),
            _ if self.keeps_content(path) => self.attributes(path, new, old.as_ref()).await?,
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

    fn keeps_content(&self, path: &Path) -> bool {
        self.origins.get(path).is_some_and(|origin| !origin.is_rewritten)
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
        let before = old.map_or_default(|_| xattrs(&self.before(path)));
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
            && ((new.is_file() && !self.keeps_content(path))
                || old.is_none_or(|old| old.modified().ok() != new.modified().ok()));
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
