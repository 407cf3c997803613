//! Which sessions write to which volumes, and how far they have paused (see `pause`).

use dfs_common::wire::snapshots::PauseId;
use dfs_common::{SessionId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(super) struct Pause {
    pub(super) id: PauseId,
    pub(super) volumes: BTreeSet<VolumeId>,
    /// The sessions that have paused, and whether their changes are durable.
    pub(super) paused: BTreeMap<SessionId, bool>,
    pub(super) is_complete: bool,
}

#[derive(Debug, Default)]
pub(super) struct Pauses {
    /// Sessions of an earlier term, which may write anywhere.
    pub(super) earlier: BTreeSet<SessionId>,
    /// Where the others have had a hold or a write lease.
    pub(super) written: BTreeMap<SessionId, BTreeSet<VolumeId>>,
    pub(super) told: BTreeMap<SessionId, PauseId>,
    pub(super) count: u64,
    pub(super) present: Option<Pause>,
}

/// What a pause still waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PauseWait {
    Nothing,
    Busy(SessionId),
    Silent(SessionId),
    /// It could not make its changes durable.
    Unsynced(SessionId),
}

impl Pauses {
    pub(super) fn new(earlier: BTreeSet<SessionId>) -> Self {
        Self {
            earlier,
            ..Self::default()
        }
    }

    pub(super) fn forget(&mut self, session: SessionId) {
        self.earlier.remove(&session);
        self.written.remove(&session);
        self.told.remove(&session);
    }

    pub(super) fn writes_to(&self, session: SessionId, volumes: &BTreeSet<VolumeId>) -> bool {
        self.earlier.contains(&session)
            || self
                .written
                .get(&session)
                .is_some_and(|written| !written.is_disjoint(volumes))
    }

    pub(super) fn writers<'a>(&'a self, volumes: &'a BTreeSet<VolumeId>) -> impl Iterator<Item = SessionId> + 'a {
        self.earlier
            .iter()
            .chain(self.written.keys())
            .copied()
            .filter(|&session| self.writes_to(session, volumes))
    }

    pub(super) fn of(&self, session: SessionId) -> Option<PauseId> {
        self.present
            .as_ref()
            .filter(|pause| self.writes_to(session, &pause.volumes))
            .map(|pause| pause.id)
    }
}
