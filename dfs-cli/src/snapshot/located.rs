//! Finds the volume of a path, and the same path in its snapshots.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use dfs_client::Client;
use dfs_common::snapshot::SNAPSHOTS_DIRECTORY;
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, Snapshot, SnapshotName, ValidName, VolumeId};

use crate::args::{ClusterArgs, NamedArgs};
use crate::failure::{Failure, Outcome};
use crate::mounting;
use crate::namespace::place::{Cluster, Place, Use};

/// Tools read ahead by themselves, and must stay small.
const BUFFER_BYTES: usize = 16 << 20;

pub(super) struct Located {
    pub(super) cluster: Cluster,
    pub(super) volume: VolumeId,
    /// The highest directory of the volume that the mount shows, and its path.
    pub(super) anchor: InodeId,
    pub(super) anchor_path: PathBuf,
    /// From there, without `.snapshots/NAME`.
    pub(super) names: Vec<ValidName>,
    /// The inodes of as many of them as exist.
    pub(super) inodes: Vec<InodeId>,
    /// The snapshot that the path has named.
    within: Option<SnapshotName>,
}

pub(crate) fn names_of(path: &Path) -> Outcome<Vec<ValidName>> {
    let parts = path
        .components()
        .filter(|part| !matches!(part, Component::RootDir | Component::CurDir));
    let names: dfs_common::Result<_> = parts.map(|part| ValidName::new(part.as_os_str().as_bytes())).collect();
    names.map_err(|error| Failure::usage(format!("{}: {}", path.display(), error.detail)))
}

/// Opens a session beside the connection, with the same credentials.
pub(crate) async fn connect_both(cluster: &Cluster, what: &str) -> Outcome<Arc<dfs_backup::Cluster>> {
    let mut options = mounting::options_with(&cluster.loaded, cluster.loaded.strongest_credentials()?, what)?;
    options.token.clone_from(&cluster.token);
    (options.keeps_both, options.dirty_bytes, options.kept_bytes) = (false, BUFFER_BYTES, BUFFER_BYTES);
    options.file_dirty_bytes = options.file_dirty_bytes.min(BUFFER_BYTES / 2);
    Ok(Arc::new(dfs_backup::Cluster {
        client: Client::connect(options).await?,
        admin: cluster.client.clone(),
    }))
}

impl Located {
    pub(super) async fn existing(path: &Path, arguments: &ClusterArgs, wanted: Use) -> Outcome<Self> {
        let is_link = path.is_symlink() && path.is_dir();
        Self::at(
            if is_link {
                Place::of_directory(path)?
            } else {
                Place::of(path)?
            },
            arguments,
            wanted,
        )
        .await
    }

    pub(super) async fn at(place: Place, arguments: &ClusterArgs, wanted: Use) -> Outcome<Self> {
        let cluster = place.connect(arguments, wanted).await?;
        let top = cluster.client.resolve(b"").await.map_err(Failure::plain)?;
        let (anchor_path, names) = (place.mount.mount_point.clone(), names_of(place.relative())?);
        let mut this = Self {
            cluster,
            volume: top.volume,
            anchor: top.inode,
            anchor_path,
            names,
            inodes: Vec::new(),
            within: None,
        };
        while let Some(name) = this.names.get(this.inodes.len()).cloned() {
            let parent = this.inodes.last().copied().unwrap_or(this.anchor);
            let lookup = [NamespaceRead::Lookup {
                parent,
                name: name.clone(),
            }];
            match this.cluster.client.read_all(&lookup).await?.pop() {
                Some(Ok(NamespaceAnswer::Attributes(found))) if found.volume != this.volume => {
                    this.anchor_path.extend(
                        this.names
                            .drain(..=this.inodes.len())
                            .map(|name| OsStr::from_bytes(name.as_bytes()).to_owned()),
                    );
                    (this.volume, this.anchor, this.inodes) = (found.volume, found.inode, Vec::new());
                }
                Some(Ok(NamespaceAnswer::Attributes(found))) => this.inodes.push(found.inode),
                Some(Err(error)) if !matches!(error.code, ErrorCode::NotFound | ErrorCode::NotDirectory) => {
                    return Err(Failure::plain(error));
                }
                _ if this.inodes.is_empty()
                    && this.within.is_none()
                    && name.as_bytes() == SNAPSHOTS_DIRECTORY.as_bytes() =>
                {
                    let named = this.names.drain(..this.names.len().min(2)).nth(1);
                    this.within = named
                        .map(|name| String::from_utf8_lossy(name.as_bytes()).parse())
                        .transpose()?;
                }
                _ => break,
            }
        }
        Ok(this)
    }

    pub(super) async fn snapshots(&self) -> Outcome<Vec<Snapshot>> {
        let mut all = self.cluster.client.snapshots().await.map_err(Failure::plain)?;
        all.retain(|snapshot| snapshot.volume == self.volume);
        Ok(all)
    }

    /// The prefix with the time, and a number if that is taken.
    pub(super) async fn free_name(&self, prefix: &str) -> Outcome<SnapshotName> {
        let (taken, first) = (
            self.snapshots().await?,
            SnapshotName::dated(prefix, crate::moment::now())?,
        );
        let (mut name, mut number) = (first.clone(), 1);
        while taken.iter().any(|it| it.name == name) {
            number += 1;
            name = format!("{first}-{number}").parse()?;
        }
        Ok(name)
    }

    pub(super) async fn snapshot(&self, name: &SnapshotName) -> Outcome<Snapshot> {
        let found = self
            .snapshots()
            .await?
            .into_iter()
            .find(|snapshot| snapshot.name == *name);
        found.ok_or_else(|| {
            Failure::new(format!(
                "volume {} has no snapshot {name}; see: dfs snapshot list",
                self.volume
            ))
        })
    }

    pub(super) fn name<'a>(&'a self, named: &'a NamedArgs) -> Outcome<Option<&'a SnapshotName>> {
        match (named.name.as_ref().or(named.bare_name.as_ref()), &self.within) {
            (Some(name), Some(within)) if name != within => Err(Failure::usage(format!(
                "the path is in snapshot {within}, not in {name}"
            ))),
            (name, within) => Ok(name.or(within.as_ref())),
        }
    }

    pub(super) async fn named(&self, named: &NamedArgs) -> Outcome<Snapshot> {
        self.snapshot(
            self.name(named)?
                .ok_or_else(|| Failure::usage("name the snapshot: --name NAME"))?,
        )
        .await
    }

    /// The present inode at the path, if there is one.
    pub(super) fn inode(&self) -> Option<InodeId> {
        (self.inodes.len() == self.names.len()).then(|| self.inodes.last().copied().unwrap_or(self.anchor))
    }
}
