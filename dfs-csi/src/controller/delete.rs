//! Deletes a volume. It is gone for Kubernetes once `data` is renamed. What a call cannot finish at
//! once, such as the removal of a large tree, the sweeps finish.
//!
//! Invariant: nothing here removes a directory `data`, or a volume that has one.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use dfs_command::moment;
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::snapshots::SnapshotChange;
use dfs_common::{ErrorCode, Snapshot, VolumeInfo};

use super::cluster::{Cluster, attempt, if_present};
use super::record::ORIGIN;
use super::snapshots::{self, SnapshotRef};
use super::{Controller, Lane};
use crate::layout::Name;
use crate::messages::{Empty, Id};
use crate::status::{Answer, required};

/// How long a call waits for the removal of the files.
const CALL_PATIENCE: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(50);

const SWEEP_EVERY: Duration = Duration::from_secs(2);

/// A search looks at every volume. It finds what an earlier controller has left, and volumes whose
/// last snapshot an administrator has removed.
const SEARCH_EVERY: Duration = Duration::from_mins(5);

/// A backup may take a new snapshot between the removal of its last one and that of the volume.
const ATTEMPTS: u32 = 3;

/// Work for the next sweep.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    volumes: BTreeSet<Name>,
    searched: Option<Instant>,
}

impl Backlog {
    /// It may have been deleted.
    pub(super) fn add(&mut self, volume: Name) {
        self.volumes.insert(volume);
    }

    pub(super) fn search_soon(&mut self) {
        self.searched = None;
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    /// It is gone, or in use, or stays for its snapshots.
    Settled,
    Pending,
}

impl Controller {
    pub(crate) fn delete(&self, request: &Id) -> Answer<Empty> {
        let Some(name) = Name::parse(required("the volume's id", &request.id)?) else {
            return Ok(Empty {});
        };
        // A sweep has the turn only for a moment.
        let _turn = self.turns.wait(&name, 1, SWEEP_EVERY)?;
        self.call(Lane::Deletion, |cluster| {
            let (path, data) = (self.layout.volume(&name), self.layout.data(&name));
            if cluster.exists(&data)? {
                // One that an administrator has made lacks the mark by which a search knows it.
                if cluster.xattr(&path, ORIGIN)?.is_none() {
                    cluster.set_xattr(&path, ORIGIN, b"deleted")?;
                }
                self.backlog.lock().add(name.clone());
                cluster.rename(&data, &self.layout.filling(&name))?;
            }
            self.discard_or_postpone(cluster, &name);
            Ok(Empty {})
        })
    }

    /// Removes what is left of a volume without `data`, now or in a sweep. The caller has its turn.
    pub(super) fn discard_or_postpone(&self, cluster: &Cluster<'_>, name: &Name) {
        self.settle(cluster, name, CALL_PATIENCE);
    }

    fn settle(&self, cluster: &Cluster<'_>, name: &Name, patience: Duration) {
        let progress = self.discard(cluster, name, patience).unwrap_or_else(|status| {
            tracing::warn!(volume = %name, "a deleted volume is not removed yet: {}", status.message);
            Progress::Pending
        });
        let mut backlog = self.backlog.lock();
        match progress {
            Progress::Settled => drop(backlog.volumes.remove(name)),
            Progress::Pending => backlog.add(name.clone()),
        }
    }

    fn discard(&self, cluster: &Cluster<'_>, name: &Name, patience: Duration) -> Answer<Progress> {
        let path = self.layout.volume(name);
        if !cluster.exists(&path)? || cluster.exists(&self.layout.data(name))? {
            return Ok(Progress::Settled);
        }
        if self.remove_files(cluster, name, patience)? == Progress::Pending {
            return Ok(Progress::Pending);
        }
        let volume = cluster.volume(name)?;
        // A pod can give its directories a trash, which would keep the data and the key.
        if volume.as_ref().is_some_and(|it| it.usage.inodes > 1) {
            cluster.run("trash empty", &path, &[])?;
        }
        for _ in 0..ATTEMPTS {
            if let Some(volume) = &volume
                && !self.remove_snapshots(cluster, name, volume)?
            {
                return Ok(Progress::Settled);
            }
            match attempt(cluster.at(&path).remove()) {
                Err(failure) if failure.cause == Some(ErrorCode::Busy) => continue,
                Err(failure) if failure.cause == Some(ErrorCode::NotEmpty) => {
                    tracing::warn!(volume = %name, "a deleted volume stays, since it has files beside its data");
                }
                removed => drop(if_present(removed)?),
            }
            // The directory goes to the trash too if anything below it has.
            cluster.run("trash empty", &path, &[])?;
            return Ok(Progress::Settled);
        }
        Ok(Progress::Pending)
    }

    fn remove_files(&self, cluster: &Cluster<'_>, name: &Name, patience: Duration) -> Answer<Progress> {
        let (filling, until) = (self.layout.filling(name), Instant::now() + patience);
        if !cluster.exists(&filling)? || attempt(cluster.at(&filling).remove()).is_ok() {
            return Ok(Progress::Settled);
        }
        // It changes nothing if the removal runs already, and fails if that has just ended.
        let started = cluster.run("removal start", &filling, &[]);
        while cluster.exists(&filling)? {
            if started.is_err() || Instant::now() >= until {
                return started.map(|()| Progress::Pending);
            }
            std::thread::sleep(LOOK_EVERY);
        }
        Ok(Progress::Settled)
    }

    /// Ends the schedule, and removes the snapshots that nobody has asked for by name. Returns
    /// whether none is left.
    fn remove_snapshots(&self, cluster: &Cluster<'_>, name: &Name, volume: &VolumeInfo) -> Answer<bool> {
        if cluster
            .ask(async |client| client.protection().await)?
            .schedules
            .contains_key(&volume.id)
        {
            let change = SnapshotChange::Schedule(volume.id, None);
            cluster.ask(async |client| client.change_snapshots(change).await)?;
        }
        let mut all = cluster.ask(async |client| client.snapshots().await)?;
        all.retain(|it| it.volume == volume.id);
        let is_wanted = |it: &Snapshot| {
            let is_named = it.made_by == MadeBy::Administrator && !self.is_abandoned(name, it);
            is_named || it.is_held(moment::now())
        };
        let stays = all.iter().any(is_wanted);
        // A backup that runs would miss its snapshot, unless the volume goes too.
        for snapshot in all
            .iter()
            .filter(|it| !(is_wanted(it) || stays && it.made_by == MadeBy::Backup))
        {
            snapshots::remove(cluster, snapshot)?;
        }
        Ok(!stays)
    }

    /// Whether a copy of the volume has made the snapshot, and has been cut off.
    fn is_abandoned(&self, volume: &Name, snapshot: &Snapshot) -> bool {
        let found = SnapshotRef::of(volume.clone(), snapshot);
        found.is_any_scaffolding() && !found.is_in_use(&self.turns)
    }

    pub(crate) fn sweep(&self) -> Duration {
        let (is_search_due, has_work) = {
            let backlog = self.backlog.lock();
            let is_due = backlog.searched.is_none_or(|at| at.elapsed() > SEARCH_EVERY);
            (is_due, !backlog.volumes.is_empty())
        };
        if !is_search_due && !has_work {
            return SWEEP_EVERY;
        }
        let swept = Cluster::with(&self.file, &self.layout, |cluster| {
            if is_search_due {
                self.backlog.lock().searched = Some(Instant::now());
                self.search(cluster)
                    .inspect_err(|_| self.backlog.lock().search_soon())?;
            }
            let volumes = self.backlog.lock().volumes.clone();
            for name in volumes {
                if let Ok(_turn) = self.turns.take(&name) {
                    self.settle(cluster, &name, Duration::ZERO);
                }
            }
            Ok(())
        });
        if let Err(status) = swept {
            tracing::warn!("cannot search for deleted volumes: {}", status.message);
        }
        SWEEP_EVERY
    }

    fn search(&self, cluster: &Cluster<'_>) -> Answer<()> {
        for (found, snapshot) in snapshots::all(cluster)? {
            if found.is_scaffolding()
                && let Ok(_turn) = found.take_alone(&self.turns)
            {
                snapshots::remove(cluster, &snapshot)?;
            }
        }
        if !cluster.exists(&self.layout.root)? {
            return Ok(());
        }
        for (path, _) in super::cluster::wait(cluster.at(&self.layout.root).list())? {
            if let Some(name) = self.layout.name_of(&path)
                && cluster
                    .find(&path)?
                    .is_some_and(|it| it.has_xattrs && it.file.is_none())
                && !cluster.exists(&self.layout.data(&name))?
                && cluster.xattr(&path, ORIGIN)?.is_some()
            {
                self.backlog.lock().add(name);
            }
        }
        Ok(())
    }
}
