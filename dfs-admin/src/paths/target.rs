//! What a path in a request names.
//!
//! On a mount, files are reached through the kernel, with the permissions of the local user and of
//! the mount. In the cluster, they are reached through a session, and no symlink is followed: a
//! tenant could otherwise point an administrator at somebody else's files.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use dfs_client::Client;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::namespace::{Attributes, Caller, FileKind};
use dfs_common::{ClusterId, Error, ErrorCode, InodeId, ValidName};
use dfs_fuse::mounts::MountEntry;
use futures_util::future::LocalBoxFuture;

use super::place::{Cluster, failed};
use crate::admin::Admin;
use crate::paths::place::{CLUSTER_PREFIX, Place, Use, is_gone};

#[derive(Clone, Debug)]
pub struct Target<'a> {
    pub admin: &'a Admin,
    /// Absolute, on this machine or in the cluster.
    pub path: PathBuf,
    /// `None`: it is a path in the cluster.
    pub mount: Option<MountEntry>,
}

#[derive(Clone, Copy, Debug)]
pub struct Entry {
    pub inode: InodeId,
    pub is_directory: bool,
    pub is_file: bool,
    pub mode: u32,
}

impl<'a> Target<'a> {
    /// `on_mount` is one of the constructors of [`Place`].
    pub fn new(admin: &'a Admin, path: &Path, on_mount: fn(&Path) -> Outcome<Place>) -> Outcome<Self> {
        let within = match path.strip_prefix(CLUSTER_PREFIX) {
            // A variable after it may have been empty.
            Ok(_) if path.as_os_str() == CLUSTER_PREFIX => {
                return Err(Failure::usage("the root of the cluster is dfs:/"));
            }
            Ok(within) => within,
            Err(_) if admin.is_command() => {
                let Place { path, mount } = on_mount(path)?;
                return Ok(Self {
                    admin,
                    path,
                    mount: Some(mount),
                });
            }
            Err(_) if path.has_root() => path,
            Err(_) => {
                return Err(Failure::usage(
                    "a path begins at the root of the cluster, such as /projects",
                ));
            }
        };
        names_of(within)?;
        Ok(Self {
            admin,
            path: Path::new("/").join(within).components().collect(),
            mount: None,
        })
    }

    pub fn place(&self) -> Option<Place> {
        Some(Place {
            path: self.path.clone(),
            mount: self.mount.clone()?,
        })
    }

    /// The mount point, or the root of the cluster.
    pub(crate) fn base(&self) -> &Path {
        self.mount.as_ref().map_or(Path::new("/"), |it| &it.mount_point)
    }

    pub(crate) fn relative(&self) -> &Path {
        self.path.strip_prefix(self.base()).unwrap_or(&self.path)
    }

    /// The path for the client of [`Self::connect`].
    pub fn bytes(&self) -> &[u8] {
        self.relative().as_os_str().as_bytes()
    }

    #[must_use]
    pub fn join(&self, name: impl AsRef<Path>) -> Self {
        Self {
            path: self.path.join(name),
            ..self.clone()
        }
    }

    pub fn parent(&self) -> Option<Self> {
        self.path
            .parent()
            .filter(|_| self.path != self.base())
            .map(|above| self.join(above))
    }

    pub fn connect(&self, wanted: Use) -> LocalBoxFuture<'a, Outcome<Cluster>> {
        Box::pin(self.admin.connect(self.place(), wanted))
    }

    pub fn cluster_id(&self) -> Outcome<ClusterId> {
        match self.place() {
            Some(place) => place.cluster(),
            None => Ok(self.admin.loaded()?.config.cluster_id()?),
        }
    }

    pub fn refused(&self) -> impl Fn(Error) -> Failure {
        |mut error| {
            if error.detail.is_empty() {
                error.detail = std::io::Error::from_raw_os_error(error.errno()).kind().to_string();
            }
            error.context(self.path.display()).into()
        }
    }

    /// Who changes files in the session. The cluster replaces that for a user.
    pub fn caller(&self, client: &Client) -> Caller {
        let (uid, gid) = if self.admin.is_command() {
            (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw())
        } else {
            (0, 0)
        };
        let local = Caller { uid, gid };
        client.mapped_host().map_or(local, |host| local.on(&host))
    }

    /// For a path in the cluster.
    pub fn look_up(&self) -> LocalBoxFuture<'_, Outcome<Attributes>> {
        Box::pin(async {
            let client = self.admin.files().await?;
            let mut found = client.attributes(client.root()).await?;
            for name in names_of(&self.path)? {
                found = client.lookup(found.inode, &name).await.map_err(self.refused())?;
            }
            Ok(found)
        })
    }

    pub async fn inode(&self) -> Outcome<InodeId> {
        match self.place() {
            Some(place) => place.inode(),
            None => Ok(self.look_up().await?.inode),
        }
    }

    /// `None`: nothing is there.
    pub async fn entry(&self) -> Outcome<Option<Entry>> {
        if self.mount.is_some() {
            return match self.path.symlink_metadata() {
                Ok(it) => Ok(Some(Entry {
                    inode: InodeId(it.ino()),
                    is_directory: it.is_dir(),
                    is_file: it.is_file(),
                    mode: it.mode() & 0o7777,
                })),
                Err(error) if is_gone(&error) => Ok(None),
                Err(error) => Err(failed(&self.path)(error)),
            };
        }
        match self.look_up().await {
            Ok(it) => Ok(Some(Entry {
                inode: it.inode,
                is_directory: it.kind == FileKind::Directory,
                is_file: it.kind == FileKind::Regular,
                mode: it.mode,
            })),
            Err(failure) if matches!(failure.cause, Some(ErrorCode::NotFound | ErrorCode::NotDirectory)) => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    pub async fn is_directory(&self) -> Outcome<bool> {
        Ok(self.entry().await?.is_some_and(|it| it.is_directory))
    }

    /// # Errors
    /// Also if the mount shows another inode there.
    pub async fn attributes(&self, cluster: &Cluster) -> Outcome<Attributes> {
        let found = Box::pin(cluster.client.resolve(self.bytes()))
            .await
            .map_err(self.refused())?;
        if let Some(place) = self.place()
            && found.inode != place.inode()?
        {
            return Err(Failure::new(format!(
                "{} has just been replaced; nothing is changed",
                self.path.display()
            )));
        }
        Ok(found)
    }

    pub(crate) async fn path_in(&self, cluster: &Cluster) -> Outcome<String> {
        let names = self.names_in(cluster).await?;
        let names: Vec<_> = names.iter().map(|it| String::from_utf8_lossy(it.as_bytes())).collect();
        Ok(format!("/{}", names.join("/")))
    }

    /// From the root of the cluster.
    pub async fn names_in(&self, cluster: &Cluster) -> Outcome<Vec<ValidName>> {
        // Only administrators may ask for the path of an inode.
        if cluster.top == InodeId::ROOT {
            return names_of(self.relative());
        }
        let top = cluster.client.paths_of(vec![cluster.top]).await?.pop().flatten();

        let top = top.ok_or_else(|| Failure::new(format!("the directory at {} was removed", self.base().display())))?;
        names_of(&Path::new(OsStr::from_bytes(&top)).join(self.relative()))
    }
}

pub fn names_of(path: &Path) -> Outcome<Vec<ValidName>> {
    let parts = path
        .components()
        .filter(|part| !matches!(part, Component::RootDir | Component::CurDir));
    let names: dfs_common::Result<_> = parts.map(|part| ValidName::new(part.as_os_str().as_bytes())).collect();
    names.map_err(|error| Failure::usage(format!("{}: {}", path.display(), error.detail)))
}
