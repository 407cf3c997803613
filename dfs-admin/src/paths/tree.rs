//! Reads and changes the files at a target, through its mount or through a session.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::{fs, io};

use dfs_client::Client;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::namespace::{FileKind, SetAttributes, XattrMode};
use dfs_common::{ErrorCode, InodeId, ValidName};
use rustix::fs::XattrFlags;
use rustix::io::Errno;

use super::place::failed;
use super::target::{Target, names_of};
use crate::report::Progress;

/// Names of a directory that are asked for together.
const PAGE: u32 = 512;

/// Longer than any attribute that an operation reads.
const VALUE_MAX_BYTES: usize = 4_096;

impl Target<'_> {
    async fn in_session(&self) -> Outcome<(&Client, InodeId)> {
        Ok((self.admin.files().await?, self.inode().await?))
    }

    pub async fn xattr(&self, name: &str) -> Outcome<Vec<u8>> {
        if self.mount.is_none() {
            let (client, inode) = self.in_session().await?;
            return client.get_xattr(inode, name.as_bytes()).await.map_err(self.refused());
        }
        let mut value = vec![0; VALUE_MAX_BYTES];
        let length =
            rustix::fs::lgetxattr(&self.path, name, &mut value[..]).map_err(|it| failed(&self.path)(it.into()))?;
        value.truncate(length);
        Ok(value)
    }

    /// `explain` has better words for some errors.
    pub async fn set_xattr(
        &self,
        name: &str,
        value: &[u8],
        explain: &dyn Fn(Errno) -> Option<&'static str>,
    ) -> Outcome<()> {
        let set = if self.mount.is_some() {
            rustix::fs::lsetxattr(&self.path, name, value, XattrFlags::empty())
                .map_err(|errno| (errno, failed(&self.path)(errno.into())))
        } else {
            let (client, inode) = self.in_session().await?;
            let set = client
                .set_xattr(self.caller(client), inode, name.as_bytes(), value, XattrMode::Either)
                .await;
            let set = match set {
                Ok(()) => client.sync_all().await,
                refused => refused,
            };
            set.map_err(|error| (Errno::from_raw_os_error(error.errno()), self.refused()(error)))
        };
        set.map_err(|(errno, failure)| match explain(errno) {
            Some(why) => Failure {
                error: anyhow::anyhow!("{}: {why}", self.path.display()),
                ..failure
            },
            None => failure,
        })
    }

    /// The directory and the name of a path in the cluster.
    pub async fn name(&self) -> Outcome<(InodeId, ValidName)> {
        let (parent, name) = self
            .parent()
            .zip(names_of(&self.path)?.pop())
            .ok_or_else(|| Failure::usage("name something below the root"))?;
        Ok((parent.inode().await?, name))
    }

    /// This and the directories above it that do not exist, the deepest first.
    pub async fn missing(&self) -> Outcome<Vec<Self>> {
        let mut missing = Vec::new();
        for at in std::iter::successors(Some(self.clone()), Self::parent) {
            if at.entry().await?.is_some() {
                break;
            }
            missing.push(at);
        }
        Ok(missing)
    }

    /// Makes the directory unless it exists. Every user can pass through new ones above it.
    pub async fn make_directories(&self, mode: u32) -> Outcome<()> {
        for at in self.missing().await?.iter().rev() {
            let made = at.make_directory(if at.path == self.path { mode } else { 0o755 }).await;
            // Somebody else may make it at the same time.
            if made.is_err() && !at.is_directory().await? {
                return made;
            }
        }
        Ok(())
    }

    async fn make_directory(&self, mode: u32) -> Outcome<()> {
        if self.mount.is_some() {
            let made = fs::create_dir(&self.path).and_then(|()| self.path.metadata());
            // The umask has taken bits away, and the directory above may have added set-group-ID.
            let mode = made.map_err(failed(&self.path))?.permissions().mode() & 0o2000 | mode;
            let made = fs::set_permissions(&self.path, fs::Permissions::from_mode(mode));
            // A mount reports it late, and the caller may name it to the cluster at once.
            return made
                .and_then(|()| fs::File::open(&self.path)?.sync_all())
                .map_err(failed(&self.path));
        }
        let (client, (parent, name)) = (self.admin.files().await?, self.name().await?);
        client
            .mkdir(self.caller(client), parent, &name, mode)
            .await
            .map_err(self.refused())?;
        Ok(client.sync_all().await?)
    }

    pub async fn set_owner(&self, uid: u32, gid: Option<u32>) -> Outcome<()> {
        if self.mount.is_some() {
            return std::os::unix::fs::chown(&self.path, Some(uid), gid).map_err(failed(&self.path));
        }
        let (client, inode) = self.in_session().await?;
        let set = SetAttributes {
            uid: Some(uid),
            gid,
            ..SetAttributes::default()
        };
        client
            .set_attributes(self.caller(client), inode, set, None, None)
            .await
            .map_err(self.refused())?;
        Ok(client.sync_all().await?)
    }

    /// Removes a file or an empty directory.
    pub async fn remove(&self) -> Outcome<()> {
        let is_directory = self.is_directory().await?;
        if self.mount.is_some() {
            let removed = if is_directory {
                fs::remove_dir(&self.path)
            } else {
                fs::remove_file(&self.path)
            };
            return removed.map_err(|error| Failure {
                cause: (error.kind() == io::ErrorKind::DirectoryNotEmpty).then_some(ErrorCode::NotEmpty),
                ..failed(&self.path)(error)
            });
        }
        let (client, (parent, name)) = (self.admin.files().await?, self.name().await?);
        let removed = if is_directory {
            client.rmdir(self.caller(client), parent, &name).await
        } else {
            client.unlink(self.caller(client), parent, &name).await
        };
        removed.map_err(self.refused())?;
        Ok(client.sync_all().await?)
    }

    /// The mount points below it.
    fn mounts_below(&self) -> Outcome<BTreeSet<PathBuf>> {
        if self.mount.is_none() {
            return Ok(BTreeSet::new());
        }
        let mounts = dfs_fuse::mounts::mounted().map_err(failed(&self.path))?;
        let is_below = |at: &PathBuf| at.starts_with(&self.path) && *at != self.path;
        Ok(mounts.into_iter().map(|it| it.mount_point).filter(is_below).collect())
    }

    /// Refuses the root, and a tree with a mount point.
    pub(crate) fn check_removable(&self) -> Outcome<()> {
        let below = self.mounts_below()?;
        let what = if self.mount.is_some() {
            "a mount point"
        } else {
            "the root"
        };
        match below.first().or((self.path == self.base()).then_some(&self.path)) {
            Some(path) => Err(Failure::new(format!(
                "{} is {what}; nothing is removed",
                path.display()
            ))),
            None => Ok(()),
        }
    }

    /// Removes a directory with all below it. It needs a page of names for each level of the tree,
    /// and can be repeated after an interruption.
    pub async fn remove_tree(&self) -> Outcome<()> {
        if self.mount.is_some() {
            return fs::remove_dir_all(&self.path).map_err(failed(&self.path));
        }
        let (client, (parent, name)) = (self.admin.files().await?, self.name().await?);
        let (caller, progress, mut done) = (self.caller(client), Progress::new("removing"), 0);
        let mut left = vec![(parent, name, self.inode().await?)];
        while let Some(&(_, _, directory)) = left.last() {
            let (names, _) = client.read_names(directory, 0, PAGE).await.map_err(self.refused())?;
            if let Some((parent, name, _)) = left.pop_if(|_| names.is_empty()) {
                client.rmdir(caller, parent, &name).await.map_err(self.refused())?;
                done += 1;
            }
            for entry in names {
                if entry.kind == FileKind::Directory {
                    left.push((directory, entry.name, entry.inode));
                } else {
                    client
                        .unlink(caller, directory, &entry.name)
                        .await
                        .map_err(self.refused())?;
                    done += 1;
                }
            }
            progress.show(done, 0);
        }
        Ok(client.sync_all().await?)
    }

    /// The entries of a directory. `None` is the kind of symlinks and special files.
    pub async fn list(&self) -> Outcome<Vec<(PathBuf, Option<FileKind>)>> {
        let (mut all, mut cookie) = (Vec::new(), 0);
        if self.mount.is_some() {
            for entry in fs::read_dir(&self.path).map_err(failed(&self.path))? {
                let (path, kind) = entry
                    .and_then(|it| Ok((it.path(), it.file_type()?)))
                    .map_err(failed(&self.path))?;
                all.push((
                    path,
                    kind.is_dir()
                        .then_some(FileKind::Directory)
                        .or(kind.is_file().then_some(FileKind::Regular)),
                ));
            }
            return Ok(all);
        }
        let (client, directory) = self.in_session().await?;
        loop {
            let (names, is_last) = client
                .read_names(directory, cookie, PAGE)
                .await
                .map_err(self.refused())?;
            for it in names {
                cookie = it.cookie;
                let kind = Some(it.kind).filter(|kind| matches!(kind, FileKind::Directory | FileKind::Regular));
                all.push((self.path.join(OsStr::from_bytes(it.name.as_bytes())), kind));
            }
            if is_last {
                return Ok(all);
            }
        }
    }

    /// Visits the files and directories below it on the same mount, each before its entries.
    pub async fn walk(&self, mut visit: impl AsyncFnMut(&Self, FileKind) -> Outcome<()>) -> Outcome<()> {
        let foreign = self.mounts_below()?;
        let mut left = Vec::from_iter(self.is_directory().await?.then(|| self.clone()));
        while let Some(directory) = left.pop() {
            let entries = match directory.list().await {
                Err(failure)
                    if matches!(failure.cause, Some(ErrorCode::NotFound | ErrorCode::NotDirectory))
                        && directory.path != self.path =>
                {
                    continue;
                }
                entries => entries?,
            };
            for (path, kind) in entries {
                if let Some(kind) = kind.filter(|_| !foreign.contains(&path)) {
                    let entry = self.join(path);
                    visit(&entry, kind).await?;
                    left.extend((kind == FileKind::Directory).then_some(entry));
                }
            }
        }
        Ok(())
    }
}
