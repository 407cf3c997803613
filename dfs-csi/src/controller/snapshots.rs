//! Snapshots of volumes.
//!
//! One that Kubernetes has made has the id `VOLUME@NAME`, and dfs knows it as `csi-NAME`. One of an
//! administrator or a schedule has the id `VOLUME/NAME`.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use dfs_admin::snapshot::changes::SnapshotRequest;
use dfs_admin::snapshot::waiting::PatienceArgs;
use dfs_common::snapshot::{MadeBy, SNAPSHOTS_DIRECTORY};
use dfs_common::wire::snapshots::SnapshotChange;
use dfs_common::{ErrorCode, Snapshot, SnapshotName};

use super::cluster::{Cluster, attempt, if_present};
use super::paging::page;
use super::record::Parameters;
use super::sizes::signed;
use super::{Controller, Lane, QUEUE_PATIENCE};
use crate::layout::{Layout, Name};
use crate::messages::{self, CreateSnapshot, Empty, Id, List, OneSnapshot, Snapshots, Timestamp};
use crate::status::{Answer, Code, Status, required};
use crate::turns::{Turn, Turns};

const OWN: &str = "csi-";

/// A volume is copied from such a snapshot, which lasts only as long as that takes.
const SCAFFOLDING: &str = "csi.clone-";
const EARLIER_SCAFFOLDING: &str = "clone-";

/// On a volume's directory: its limit of bytes when its last snapshot was taken, which keeps it.
const SIZE: &str = "user.csi.bytes";

/// The specification's limit for an id.
const ID_MAX_BYTES: usize = 128;

/// Longer than the session of a mount that has died.
pub(super) const PATIENCE: PatienceArgs = PatienceArgs { wait: 90, force: false };

/// A snapshot by its volume and its name in dfs. It is displayed as its id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SnapshotRef {
    volume: Name,
    name: String,
}

impl fmt::Display for SnapshotRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name.strip_prefix(OWN).and_then(Name::parse) {
            Some(name) => write!(f, "{}@{name}", self.volume),
            None => write!(f, "{}/{}", self.volume, self.name),
        }
    }
}

impl SnapshotRef {
    pub(super) fn parse(id: &str) -> Option<Self> {
        let (volume, name) = id.split_at(id.find(['@', '/'])?);
        let name = match name.split_at(1) {
            ("@", name) => format!("{OWN}{name}"),
            (_, name) => name.to_owned(),
        };
        name.parse::<SnapshotName>().ok()?;
        let volume = Name::parse(volume)?;
        Some(Self { volume, name }).filter(|it| it.to_string() == id && !it.is_any_scaffolding())
    }

    pub(super) fn of(volume: Name, snapshot: &Snapshot) -> Self {
        let name = snapshot.name.to_string();
        Self { volume, name }
    }

    pub(super) fn scaffolding(volume: Name, copy: &Name) -> Self {
        let name = format!("{SCAFFOLDING}{copy}");
        Self { volume, name }
    }

    pub(super) fn is_scaffolding(&self) -> bool {
        self.name.starts_with(SCAFFOLDING)
    }

    /// Also that of release aee6836f, whose name an administrator could have chosen too.
    pub(super) fn is_any_scaffolding(&self) -> bool {
        self.is_scaffolding() || self.name.starts_with(EARLIER_SCAFFOLDING)
    }

    pub(super) fn missing(id: impl fmt::Display) -> Status {
        Code::NotFound.because(format!("there is no snapshot {:?}", id.to_string()))
    }

    /// Any number of copies may read it at a time.
    pub(super) fn use_it(&self, turns: &Turns) -> Answer<Turn> {
        turns.wait(self, usize::MAX, Duration::ZERO)
    }

    pub(super) fn take_alone(&self, turns: &Turns) -> Answer<Turn> {
        turns.take(self)
    }

    pub(super) fn is_in_use(&self, turns: &Turns) -> bool {
        turns.is_taken(self)
    }

    /// The volume's directory in it.
    pub(super) fn path(&self, layout: &Layout) -> PathBuf {
        layout.volume(&self.volume).join(SNAPSHOTS_DIRECTORY).join(&self.name)
    }

    /// `None`: it is not known, or the volume had no limit.
    pub(super) fn size(&self, cluster: &Cluster<'_>) -> Answer<Option<u64>> {
        // In other snapshots the attribute may be older than an expansion.
        if !self.name.starts_with(OWN) {
            return Ok(None);
        }
        let text = cluster.xattr(&self.path(cluster.layout), SIZE)?;
        Ok(text.and_then(|text| str::from_utf8(&text).ok()?.parse().ok()))
    }

    fn find(&self, cluster: &Cluster<'_>) -> Answer<Option<Snapshot>> {
        let Some(volume) = cluster.volume(&self.volume)? else {
            return Ok(None);
        };
        let mut all = cluster.ask(async |client| client.snapshots().await)?.into_iter();
        Ok(all.find(|it| it.volume == volume.id && it.name.as_str() == self.name))
    }

    pub(super) fn take(&self, cluster: &Cluster<'_>) -> Answer<()> {
        let request = SnapshotRequest {
            path: cluster.layout.volume(&self.volume),
            name: Some(self.name.parse()?),
            hold_until: None,
            patience: PATIENCE,
        };
        match attempt(cluster.admin.snapshot_create(&request)) {
            // The name is valid, so the volume or the cluster has too many.
            Err(failure) if failure.cause == Some(ErrorCode::InvalidArgument) => {
                Err(Code::ResourceExhausted.because(failure.line()))
            }
            made => Ok(made.map(drop)?),
        }
    }

    /// It need not exist.
    pub(super) fn remove(&self, cluster: &Cluster<'_>) -> Answer<()> {
        self.find(cluster)?
            .map_or(Ok(()), |snapshot| remove(cluster, &snapshot))
    }

    fn describe(&self, cluster: &Cluster<'_>, snapshot: &Snapshot) -> Answer<OneSnapshot> {
        let (seconds, nanos) = snapshot.created_at.to_parts();
        let snapshot = Some(messages::Snapshot {
            size_bytes: self.size(cluster)?.map_or(0, signed),
            id: self.to_string(),
            source_volume_id: self.volume.to_string(),
            creation_time: Some(Timestamp {
                seconds,
                nanos: nanos.cast_signed(),
            }),
            ready_to_use: true,
        });
        Ok(OneSnapshot { snapshot })
    }
}

/// It may be gone already.
pub(super) fn remove(cluster: &Cluster<'_>, snapshot: &Snapshot) -> Answer<()> {
    match cluster.ask(async |client| client.change_snapshots(SnapshotChange::Remove(snapshot.id)).await) {
        Err(held) if held.cause == Some(ErrorCode::NotPermitted) => Err(Code::FailedPrecondition.because(held.line())),
        removed => if_present(removed).map(drop),
    }
}

/// Those of the driver's volumes, except the ones that backups need.
pub(super) fn all(cluster: &Cluster<'_>) -> Answer<Vec<(SnapshotRef, Snapshot)>> {
    let mut all = cluster.ask(async |client| client.snapshots().await)?;
    all.retain(|it| it.made_by != MadeBy::Backup);
    let names: BTreeMap<_, _> = cluster.volumes()?.into_iter().map(|(name, it)| (it.id, name)).collect();
    let named = |it: Snapshot| Some((SnapshotRef::of(names.get(&it.volume)?.clone(), &it), it));
    Ok(all.into_iter().filter_map(named).collect())
}

impl Controller {
    pub(crate) fn create_snapshot(&self, request: &CreateSnapshot) -> Answer<OneSnapshot> {
        let name = format!("{OWN}{}", Name::of(required("the name", &request.name)?));
        let source = required("the volume's id", &request.source_volume_id)?;
        Parameters::among(&request.parameters, &[]).map_err(|why| Code::InvalidArgument.because(why))?;
        let _turn = self.turns.take(format_args!("snapshot {name}"))?;
        self.call(Lane::Snapshot, |cluster| {
            match all(cluster)?.into_iter().find(|(it, _)| it.name == name) {
                Some((found, snapshot)) if found.volume.to_string() == source => {
                    return found.describe(cluster, &snapshot);
                }
                Some(_) => return Err(Code::AlreadyExists.because(format!("{name} is a snapshot of another volume"))),
                None => {}
            }
            let _turn = self.turns.wait(source, 1, QUEUE_PATIENCE)?;
            let (volume, info) = cluster.existing(source)?;
            let size = info
                .limits
                .bytes
                .map_or_else(|| "none".into(), |bytes| bytes.to_string());
            cluster.set_xattr(&self.layout.volume(&volume), SIZE, size.as_bytes())?;
            let new = SnapshotRef { volume, name };
            new.take(cluster)?;
            let snapshot = new
                .find(cluster)?
                .ok_or_else(|| Code::Aborted.because("somebody has removed it"))?;
            new.describe(cluster, &snapshot)
        })
    }

    pub(crate) fn delete_snapshot(&self, request: &Id) -> Answer<Empty> {
        let Some(found) = SnapshotRef::parse(required("the snapshot's id", &request.id)?) else {
            return Ok(Empty {});
        };
        let in_use = |_| Code::FailedPrecondition.because(format!("{found} is being copied or deleted"));
        let alone = found.take_alone(&self.turns).map_err(in_use)?;
        self.call(Lane::Deletion, |cluster| {
            if let Some(snapshot) = found.find(cluster)?.filter(|it| it.made_by != MadeBy::Backup) {
                remove(cluster, &snapshot)?;
            }
            drop(alone);
            // The last snapshot of a deleted volume takes that along.
            match self.turns.take(&found.volume) {
                Ok(_turn) => self.discard_or_postpone(cluster, &found.volume),
                Err(_) => self.backlog.lock().search_soon(),
            }
            Ok(Empty {})
        })
    }

    pub(crate) fn list_snapshots(&self, request: &List) -> Answer<Snapshots> {
        let fits = |wanted: &str, found: &str| wanted.is_empty() || wanted == found;
        self.call(Lane::Short, |cluster| {
            let mut by_id: BTreeMap<_, _> = all(cluster)?.into_iter().map(|it| (it.0.to_string(), it)).collect();
            by_id.retain(|id, (it, _)| {
                let is_wanted =
                    fits(&request.snapshot_id, id) && fits(&request.source_volume_id, &it.volume.to_string());
                is_wanted && id.len() <= ID_MAX_BYTES && !it.is_any_scaffolding()
            });
            let describe = |(found, snapshot): (SnapshotRef, Snapshot)| found.describe(cluster, &snapshot).map(Some);
            let (entries, next_token) = page(by_id, request, describe)?;
            Ok(Snapshots { entries, next_token })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_snapshot_has_one_id() {
        for (id, name) in [
            ("pvc@monday", "csi-monday"),
            ("pvc/a@b", "a@b"),
            ("pvc/csi-a.b", "csi-a.b"),
        ] {
            let found = SnapshotRef::parse(id).unwrap();
            assert_eq!((found.name.as_str(), found.to_string().as_str()), (name, id));
        }
        for id in [
            "pvc",
            "pvc@",
            "@a",
            "pvc/csi-monday",
            "pvc/..",
            "pvc/a/b",
            "pvc@a/b",
            "pvc/csi.clone-x",
            "é@a",
        ] {
            assert_eq!(SnapshotRef::parse(id), None, "{id}");
        }
    }
}
