//! Finds the volume of a path, and the same path in its snapshots.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use dfs_command::args::plain;
use dfs_command::{Failure, Outcome};
use dfs_common::snapshot::SNAPSHOTS_DIRECTORY;
use dfs_common::wire::namespace::{FileKind, NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, Snapshot, SnapshotName, ValidName, VolumeId};

use crate::admin::Admin;
use crate::paths::place::{Cluster, Place, Use};
use crate::paths::target::{Target, names_of};

#[derive(Debug)]
pub struct VolumePath {
    pub cluster: Cluster,
    pub volume: VolumeId,
    /// The highest directory of the volume that the mount shows, and its path.
    pub anchor: InodeId,
    pub anchor_path: PathBuf,
    /// From there, without `.snapshots/NAME`.
    pub names: Vec<ValidName>,
    /// The inodes of as many of them as exist.
    pub inodes: Vec<InodeId>,
    /// The snapshot that the path has named.
    within: Option<SnapshotName>,
}

#[derive(Debug, Args)]
pub struct NamedArgs {
    /// A path
    pub path: PathBuf,
    /// The snapshot of its volume; not needed if PATH is in .snapshots/NAME
    #[arg(long, visible_alias = "snapshot", value_parser = plain::<SnapshotName>)]
    pub name: Option<SnapshotName>,
    #[arg(hide = true, conflicts_with = "name", value_parser = plain::<SnapshotName>)]
    pub bare_name: Option<SnapshotName>,
}

impl VolumePath {
    pub async fn existing(admin: &Admin, path: &Path, wanted: Use) -> Outcome<Self> {
        let on_mount = |path: &Path| {
            if path.is_symlink() && path.is_dir() {
                Place::of_directory(path)
            } else {
                Place::of(path)
            }
        };
        let target = Target::new(admin, path, on_mount)?;
        let this = Self::at(&target, wanted).await?;
        // A mistyped name or a symlink must not select the volume above it.
        if target.mount.is_none() && this.within.is_none() && target.look_up().await?.kind == FileKind::Symlink {
            return Err(Failure::usage(format!(
                "{} is a symlink; name where it leads",
                target.path.display()
            )));
        }
        Ok(this)
    }

    pub async fn planned(admin: &Admin, path: &Path, wanted: Use) -> Outcome<Self> {
        Self::at(&Target::new(admin, path, Place::planned)?, wanted).await
    }

    pub async fn at(place: &Target<'_>, wanted: Use) -> Outcome<Self> {
        let cluster = place.connect(wanted).await?;
        let top = cluster.client.resolve(b"").await.map_err(Failure::plain)?;
        let (anchor_path, names) = (place.base().to_owned(), names_of(place.relative())?);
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

    pub async fn snapshots(&self) -> Outcome<Vec<Snapshot>> {
        let mut all = self.cluster.client.snapshots().await.map_err(Failure::plain)?;
        all.retain(|snapshot| snapshot.volume == self.volume);
        Ok(all)
    }

    /// The prefix with the time, and a number if that is taken.
    pub(crate) async fn free_name(&self, prefix: &str) -> Outcome<SnapshotName> {
        let taken = self.snapshots().await?;
        let first = SnapshotName::dated(prefix, dfs_command::moment::now())?;
        let (mut name, mut number) = (first.clone(), 1);
        while taken.iter().any(|it| it.name == name) {
            number += 1;
            name = format!("{first}-{number}").parse()?;
        }
        Ok(name)
    }

    pub async fn snapshot(&self, name: &SnapshotName) -> Outcome<Snapshot> {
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
            .because(ErrorCode::NotFound)
        })
    }

    pub fn name<'a>(&'a self, named: &'a NamedArgs) -> Outcome<Option<&'a SnapshotName>> {
        match (named.name.as_ref().or(named.bare_name.as_ref()), &self.within) {
            (Some(name), Some(within)) if name != within => Err(Failure::usage(format!(
                "the path is in snapshot {within}, not in {name}"
            ))),
            (name, within) => Ok(name.or(within.as_ref())),
        }
    }

    pub async fn named(&self, named: &NamedArgs) -> Outcome<Snapshot> {
        self.snapshot(
            self.name(named)?
                .ok_or_else(|| Failure::usage("name the snapshot: --name NAME"))?,
        )
        .await
    }

    /// The present inode at the path, if there is one.
    pub fn inode(&self) -> Option<InodeId> {
        (self.inodes.len() == self.names.len()).then(|| self.inodes.last().copied().unwrap_or(self.anchor))
    }
}
