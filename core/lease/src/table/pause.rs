//! The pause for a snapshot: every mount that writes to its volumes finishes its changes, makes
//! them durable, and begins no others until the snapshot exists.
//!
//! Invariant: once a pause is complete, no other session gets a right to write in those volumes.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::planted::{self, Bug};
use dfs_common::wire::snapshots::{PauseId, Paused, Unpaused};
use dfs_common::{SessionId, VolumeId};

use super::LeaseTable;
use super::writers::{Pause, PauseWait};

impl LeaseTable {
    /// To be called before a session learns of a hold or a write lease. `false`: it must not learn
    /// of it until the pause has ended.
    pub fn note_writing(&mut self, session: SessionId, volume: VolumeId) -> bool {
        let is_shut_out = |pause: &Pause| {
            pause.is_complete && pause.volumes.contains(&volume) && !pause.paused.contains_key(&session)
        };
        if self.pauses.present.as_ref().is_some_and(is_shut_out) {
            return false;
        }
        self.pauses.written.entry(session).or_default().insert(volume);
        true
    }

    fn is_silent(&self, now_ms: u64, session: SessionId) -> bool {
        match self.sessions.get(&session).filter(|holder| holder.answered_ms > 0) {
            Some(holder) => holder.over_ms() <= now_ms,
            None => self.pauses.earlier.contains(&session) && self.earlier_until_ms <= now_ms,
        }
    }

    /// A session that writes to these volumes and has lost contact. Others would pause in vain.
    #[must_use]
    pub fn silent_writer(&self, now_ms: u64, volumes: &BTreeSet<VolumeId>) -> Option<SessionId> {
        self.pauses
            .writers(volumes)
            .find(|&session| self.is_silent(now_ms, session))
    }

    pub fn begin_pause(&mut self, volumes: BTreeSet<VolumeId>) -> PauseId {
        self.pauses.count += 1;
        let id = PauseId {
            term: self.term,
            number: self.pauses.count,
        };
        self.pauses.present = Some(Pause {
            id,
            volumes,
            paused: BTreeMap::new(),
            is_complete: false,
        });
        id
    }

    pub fn note_paused(&mut self, paused: Paused) {
        if let Some(pause) = self.pauses.present.as_mut().filter(|pause| pause.id == paused.pause) {
            pause.paused.insert(paused.session, paused.is_synced);
            self.forgotten += 1;
        }
    }

    /// `None`: that pause is not the present one.
    #[must_use]
    pub fn pause_wait(&self, now_ms: u64, id: PauseId, unpaused: Unpaused) -> Option<PauseWait> {
        let pause = self.pauses.present.as_ref().filter(|pause| pause.id == id)?;
        let mut wait = PauseWait::Nothing;
        for session in self
            .pauses
            .writers(&pause.volumes)
            .filter(|_| !planted::is(Bug::PauseUnawaited))
        {
            let failure = match pause.paused.get(&session) {
                Some(true) => continue,
                Some(false) => PauseWait::Unsynced(session),
                None if self.is_silent(now_ms, session) => PauseWait::Silent(session),
                None => {
                    wait = PauseWait::Busy(session);
                    continue;
                }
            };
            if unpaused == Unpaused::Fail {
                return Some(failure);
            }
        }
        Some(wait)
    }

    pub fn complete_pause(&mut self) {
        if let Some(pause) = &mut self.pauses.present {
            pause.is_complete = true;
        }
    }

    pub fn end_pause(&mut self, id: PauseId) {
        if self.pauses.present.take_if(|pause| pause.id == id).is_some() {
            self.forgotten += 1;
        }
    }

    pub(super) fn must_tell_of_pause(&self, session: SessionId) -> bool {
        self.pauses.of(session) != self.pauses.told.get(&session).copied()
    }

    pub(super) fn tell_of_pause(&mut self, session: SessionId) -> Option<PauseId> {
        let pause = self.pauses.of(session);
        self.pauses.told.remove(&session);
        self.pauses.told.extend(pause.map(|pause| (session, pause)));
        pause
    }
}
