//! Makes a volume, empty or from a source. Its directory `data` appears last.

use dfs_admin::snapshot::located::NamedArgs;
use dfs_admin::snapshot::restore::SnapshotRestoration;
use dfs_common::VolumeInfo;

use super::cluster::{Cluster, wait};
use super::record::{OF_POLICY, OF_VOLUME, ORIGIN, Parameters, Record};
use super::sizes::{self, SizeRange};
use super::snapshots::{PATIENCE, SnapshotRef};
use super::{Controller, Lane};
use crate::capability;
use crate::layout::{DATA, Name};
use crate::messages::{ContentSource, CreateVolume, OneVolume, Volume};
use crate::status::{Answer, Code, no_volume, required};
use crate::turns::Turn;

struct NewVolume {
    name: Name,
    range: SizeRange,
    record: Record,
}

/// What a new volume is filled from.
struct Source {
    snapshot: SnapshotRef,
    /// The limit of its volume at that time.
    bytes: Option<u64>,
    /// Nobody deletes the snapshot meanwhile.
    _in_use: Turn,
}

impl NewVolume {
    fn parse(request: &CreateVolume) -> Answer<Self> {
        let wrong = |why| Code::InvalidArgument.because(why);
        let name = Name::of(required("the name", &request.name)?);
        capability::required(&request.capabilities)?.map_err(wrong)?;
        Parameters::among(&request.mutable_parameters, &[]).map_err(wrong)?;
        let mut record = Record {
            parameters: Parameters::of_volume(&request.parameters).map_err(wrong)?,
            ..Record::default()
        };
        match &request.source {
            None => {}
            Some(ContentSource {
                snapshot: Some(source),
                volume: None,
            }) => record.snapshot = Some(required("the snapshot's id", &source.id)?.into()),
            Some(ContentSource {
                snapshot: None,
                volume: Some(source),
            }) => record.volume = Some(required("the source volume's id", &source.id)?.into()),
            Some(_) => return Err(wrong("a source is either a snapshot or a volume".into())),
        }
        let range = SizeRange::parse(request.capacity_range.as_ref())?;
        Ok(Self { name, range, record })
    }
}

impl Controller {
    pub(crate) fn create(&self, request: &CreateVolume) -> Answer<OneVolume> {
        let new = NewVolume::parse(request)?;
        let _turn = self.turns.take(&new.name)?;
        let lane = new.record.source().map_or(Lane::Short, |_| Lane::Copy);
        self.call(lane, |cluster| {
            let is_repeated = cluster.exists(&self.layout.data(&new.name))?;
            if !is_repeated {
                self.make(cluster, &new)?;
            }
            // The volume exists now, and this code makes Kubernetes come back for it.
            let pending = |status: crate::status::Status| Code::Unavailable.because(status.message);
            let origin = cluster.xattr(&self.layout.volume(&new.name), ORIGIN).map_err(pending)?;
            let volume = cluster.volume(&new.name).map_err(pending)?;
            let is_same = origin.is_some_and(|origin| new.record.origin() == origin[..]);
            let Some(volume) = volume.filter(|it| is_same && new.range.admits(it.limits.bytes)) else {
                return Err(Code::AlreadyExists.because(format!("{} has another size, source or parameters", new.name)));
            };
            let record = Record::read(cluster, &new.name).map_err(pending)?;
            let volume = Some(Volume {
                capacity_bytes: sizes::capacity_of(&volume),
                id: new.name.to_string(),
                context: record.map_or_default(|it| it.context()),
                source: request.source.clone(),
            });
            Ok(OneVolume { volume })
        })
    }

    fn make(&self, cluster: &Cluster<'_>, new: &NewVolume) -> Answer<()> {
        let made = self.find_source(cluster, new).and_then(|source| {
            let bytes = new.range.choose(source.as_ref().and_then(|it| it.bytes))?;
            self.prepare(cluster, new)?;
            match &source {
                Some(source) => self.fill(cluster, new, source, bytes)?,
                None => self.make_empty(cluster, new)?,
            }
            self.set_limits(cluster, new, bytes)
        });
        if let Some(source) = new.record.volume.as_deref().and_then(Name::parse) {
            // The source may have been deleted meanwhile, and wait for this.
            if SnapshotRef::scaffolding(source.clone(), &new.name)
                .remove(cluster)
                .is_err()
            {
                self.backlog.lock().search_soon();
            }
            self.backlog.lock().add(source);
        }
        let published = made.and_then(|()| {
            let renamed = cluster.rename(&self.layout.filling(&new.name), &self.layout.data(&new.name));
            renamed.map_err(|status| Code::Unavailable.because(status.message))
        });
        // Kubernetes deletes only volumes that it has got.
        published.inspect_err(|_| self.discard_or_postpone(cluster, &new.name))
    }

    fn find_source(&self, cluster: &Cluster<'_>, new: &NewVolume) -> Answer<Option<Source>> {
        let snapshot = match (&new.record.snapshot, &new.record.volume) {
            (Some(id), _) => SnapshotRef::parse(id).ok_or_else(|| SnapshotRef::missing(id))?,
            (_, Some(id)) => SnapshotRef::scaffolding(Name::parse(id).ok_or_else(|| no_volume(id))?, &new.name),
            (None, None) => return Ok(None),
        };
        let in_use = snapshot.use_it(&self.turns)?;
        let bytes = if let Some(id) = &new.record.volume {
            let (_, volume) = cluster.existing(id)?;
            new.range.choose(volume.limits.bytes)?;
            // That of an interrupted attempt may be old.
            snapshot.remove(cluster)?;
            snapshot.take(cluster)?;
            volume.limits.bytes
        } else {
            snapshot.size(cluster)?
        };
        if wait(cluster.at(&snapshot.path(cluster.layout).join(DATA)).entry())?.is_none() {
            return Err(new
                .record
                .volume
                .as_ref()
                .map_or(SnapshotRef::missing(&snapshot), no_volume));
        }
        Ok(Some(Source {
            snapshot,
            bytes,
            _in_use: in_use,
        }))
    }

    /// Makes the volume without `data` and without limits. A deleted one of that name may be left,
    /// whose settings must not show.
    fn prepare(&self, cluster: &Cluster<'_>, NewVolume { name, record, .. }: &NewVolume) -> Answer<()> {
        let (path, filling) = (self.layout.volume(name), self.layout.filling(name));
        // Of all users, only a volume's owner gets into it.
        wait(cluster.at(&self.layout.root).make_directories(0o711))?;
        wait(cluster.at(&path).make_directories(0o700))?;
        cluster.set_xattr(&path, ORIGIN, record.origin().as_bytes())?;
        if cluster.volume(name)?.is_some() {
            if cluster.exists(&filling)? {
                cluster.run("removal start", &filling, &["--wait".into()])?;
            }
            let inherited = wait(cluster.at(&self.layout.root).look_up())?.policy;
            let levels = [
                format!("--read={}", inherited.read),
                format!("--write={}", inherited.write),
            ];
            cluster.run("policy set", &path, &levels)?;
            wait(cluster.at(&path).set_owner(0, Some(0)))?;
            let options = ["--bytes=none".into(), "--inodes=none".into()];
            cluster.run(
                "volume set",
                &path,
                &[&options[..], &record.parameters.options(&["owner"])].concat(),
            )?;
        } else {
            cluster.run("volume create", &path, &record.parameters.options(&OF_VOLUME))?;
        }
        let policy = record.parameters.options(&OF_POLICY);
        if !policy.is_empty() {
            cluster.run("policy set", &path, &policy)?;
        }
        Ok(())
    }

    fn make_empty(&self, cluster: &Cluster<'_>, NewVolume { name, record, .. }: &NewVolume) -> Answer<()> {
        let owner = wait(cluster.at(&self.layout.volume(name)).look_up())?;
        let directory = cluster.at(&self.layout.filling(name));
        // Pods run with any uid, unless the volume has an owner.
        wait(directory.make_directories(if record.parameters.has("owner") { 0o755 } else { 0o777 }))?;
        wait(directory.set_owner(owner.uid, Some(owner.gid)))?;
        record.write(cluster, name)
    }

    fn fill(&self, cluster: &Cluster<'_>, new: &NewVolume, source: &Source, bytes: u64) -> Answer<()> {
        let (name, parameters, filling) = (&new.name, &new.record.parameters, self.layout.filling(&new.name));
        let request = SnapshotRestoration {
            named: NamedArgs {
                path: source.snapshot.path(&self.layout).join(DATA),
                name: None,
                bare_name: None,
            },
            to: Some(filling.clone()),
            share: parameters.shares_data(),
            no_snapshot: false,
            patience: PATIENCE,
        };
        let report = wait(cluster.admin.snapshot_restore(&request))?;
        if let Some(first) = report.problems.problems.first() {
            let (count, path, problem) = (report.problems.problem_count, &first.path, &first.problem);
            return Err(Code::Internal.because(format!("{count} files cannot be copied, such as {path}: {problem}")));
        }
        let used = self.made_volume(cluster, name)?.usage.bytes;
        if source.bytes.is_none() && used > bytes {
            return Err(sizes::too_small(used));
        }
        let policy = parameters.options(&OF_POLICY);
        if !policy.is_empty() {
            cluster.run("policy set", &filling, &[&policy[..], &["--recursive".into()]].concat())?;
        }
        let (shared_bytes, copied_bytes) = (report.shared_bytes, report.written_bytes);
        tracing::info!(volume = %name, shared_bytes, copied_bytes, "a volume is filled from its source");
        let record = Record {
            shared_bytes,
            copied_bytes,
            ..new.record.clone()
        };
        record.write(cluster, name)
    }

    /// After the data, so that a source which is full to its last byte can be copied.
    fn set_limits(&self, cluster: &Cluster<'_>, new: &NewVolume, bytes: u64) -> Answer<()> {
        let mut limits = new.record.parameters.options(&["inodes"]);
        if limits.is_empty() {
            let used = self.made_volume(cluster, &new.name)?.usage.inodes;
            limits.push(format!("--inodes={}", sizes::inodes_for(bytes, used)));
        }
        limits.push(format!("--bytes={bytes}"));
        cluster.run("volume set", &self.layout.volume(&new.name), &limits)
    }

    fn made_volume(&self, cluster: &Cluster<'_>, name: &Name) -> Answer<VolumeInfo> {
        let path = self.layout.volume(name);
        let gone = || Code::Aborted.because(format!("somebody has removed {}", path.display()));
        cluster.volume(name)?.ok_or_else(gone)
    }
}
