//! Snapshots of volumes, and new volumes that are copied from them. A snapshot's id is
//! `VOLUME@NAME`, and dfs knows it as `csi-NAME`.

use std::path::Path;

use dfs_admin::snapshot::listing::{SnapshotFilter, SnapshotView};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::cluster::wait;
use crate::controller::Call;
use crate::layout::{Name, page};
use crate::messages::{CreateSnapshot, Empty, Id, List, OneSnapshot, Snapshot, Snapshots, Timestamp};
use crate::status::{Answer, Code, required};

const OWN: &str = "csi-";

/// A clone is copied from such a snapshot, which lasts only as long as that takes.
const SCAFFOLDING: &str = "clone-";

fn parse(id: &str) -> Option<(Name, Name)> {
    let (volume, name) = id.split_once('@')?;
    Name::parse(volume).zip(Name::parse(name))
}

impl Call<'_> {
    /// All snapshots of the driver's volumes, whoever has made them.
    fn all_snapshots(&self) -> Answer<Vec<(Name, SnapshotView)>> {
        let all = wait(self.cluster.admin().snapshot_list(&SnapshotFilter { path: None }))?
            .snapshots
            .into_iter();
        Ok(all
            .filter_map(|it| Some((self.layout.name_of(it.volume_path.as_ref()?.as_ref())?, it)))
            .collect())
    }

    fn own_snapshots(&self) -> Answer<Vec<Snapshot>> {
        let own = self.all_snapshots()?.into_iter().filter_map(|(volume, it)| {
            let seconds = OffsetDateTime::parse(&it.created_at, &Rfc3339).ok()?.unix_timestamp();
            Some(Snapshot {
                id: format!("{volume}@{}", Name::parse(it.name.strip_prefix(OWN)?)?),
                source_volume_id: volume.to_string(),
                creation_time: Some(Timestamp { seconds }),
                ready_to_use: true,
            })
        });
        Ok(own.collect())
    }

    fn on_snapshot(&self, verb: &str, volume: &Name, name: &str) -> Answer<()> {
        self.cluster
            .run(verb, &self.layout.volume(volume), &[format!("--name={name}")])
    }

    pub(crate) fn create_snapshot(&self, request: &CreateSnapshot) -> Answer<OneSnapshot> {
        let name = Name::of(required("the name", &request.name)?);
        let source = required("the volume's id", &request.source_volume_id)?;
        let (_turn, end) = (self.busy.take(format_args!("snapshot {name}"))?, format!("@{name}"));
        let find = || Answer::Ok(self.own_snapshots()?.into_iter().find(|it| it.id.ends_with(&end)));
        let snapshot = match find()? {
            Some(found) if found.source_volume_id == source => Some(found),
            Some(_) => return Err(Code::AlreadyExists.because(format!("{name} is a snapshot of another volume"))),
            None => {
                let _turn = self.busy.take(source)?;
                self.on_snapshot("snapshot create", &self.existing(source)?, &format!("{OWN}{name}"))?;
                find()?
            }
        };
        Ok(OneSnapshot { snapshot })
    }

    pub(crate) fn delete_snapshot(&self, request: &Id) -> Answer<Empty> {
        if let Some((volume, name)) = parse(required("the snapshot's id", &request.id)?) {
            let _turn = self.busy.take(&volume)?;
            if self.own_snapshots()?.iter().any(|it| it.id == request.id) {
                self.on_snapshot("snapshot remove", &volume, &format!("{OWN}{name}"))?;
            }
            self.discard(&volume)?;
        }
        Ok(Empty {})
    }

    pub(crate) fn list_snapshots(&self, request: &List) -> Answer<Snapshots> {
        let fits = |wanted: &str, found: &str| wanted.is_empty() || wanted == found;
        let mut all = self.own_snapshots()?;
        all.retain(|it| fits(&request.snapshot_id, &it.id) && fits(&request.source_volume_id, &it.source_volume_id));
        let (entries, next_token) = page(all, request)?;
        let entries = entries
            .into_iter()
            .map(|it| OneSnapshot { snapshot: Some(it) })
            .collect();
        Ok(Snapshots { entries, next_token })
    }

    /// Each volume has a key of its own, so the data is copied.
    fn copy(&self, volume: &Name, snapshot: &str, to: &Path) -> Answer<()> {
        let from = self
            .layout
            .volume(volume)
            .join(".snapshots")
            .join(snapshot)
            .join("data");
        self.cluster
            .run("snapshot restore", &from, &[format!("--to={}", to.display())])
    }

    pub(crate) fn copy_snapshot(&self, id: &str, to: &Path) -> Answer<()> {
        let is_there = self.own_snapshots()?.iter().any(|it| it.id == id);
        let found = parse(id).filter(|_| is_there);
        let (volume, name) = found.ok_or_else(|| Code::NotFound.because(format!("there is no snapshot {id:?}")))?;
        self.copy(&volume, &format!("{OWN}{name}"), to)
    }

    pub(crate) fn copy_volume(&self, id: &str, clone: &Name) -> Answer<()> {
        let (source, snapshot) = (self.existing(id)?, format!("{SCAFFOLDING}{clone}"));
        let _turn = self.busy.take(&source)?;
        self.remove_scaffolding(&source)?;
        self.on_snapshot("snapshot create", &source, &snapshot)?;
        let copied = self.copy(&source, &snapshot, &self.layout.filling(clone));
        self.on_snapshot("snapshot remove", &source, &snapshot).and(copied)
    }

    /// Removes what interrupted clones have left. Returns how many snapshots the volume still has.
    pub(crate) fn remove_scaffolding(&self, volume: &Name) -> Answer<usize> {
        let all = self.all_snapshots()?.into_iter().filter(|(of, _)| of == volume);
        let (left, others): (Vec<_>, Vec<_>) = all.partition(|(_, it)| it.name.starts_with(SCAFFOLDING));
        for (_, snapshot) in left {
            self.on_snapshot("snapshot remove", volume, &snapshot.name)?;
        }
        Ok(others.len())
    }
}
