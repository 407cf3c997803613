//! Commands and questions about holds.

use std::collections::BTreeSet;

use dfs_common::actor::Actor;
use dfs_common::wire::hold::{InodeRequest, ListGrant};
use dfs_common::{Capability, ErrorCode, Hold, HoldEpoch, InodeId, Permissions, SessionId, VolumeId};

use super::applier::Applier;
use super::machine::State;
use super::users::{access_key, user_of};
use crate::access::{Checker, DEPTH_MAX};
use crate::command::Outcome;
use crate::obstacle::{Obstacle, OpError, OpResult, answer_or_obstacle};
use crate::rows::{HoldRow, InodeRow};
use crate::store::{self, Store, StoreError, keys};
use crate::transaction::is_valid;
use crate::{inode_allowances, ops};

impl<S: Store> Applier<'_, S> {
    pub(super) fn hold_outside_volumes(
        &mut self,
        hold: Hold,
        directory: InodeId,
        files: &[InodeId],
    ) -> Result<Outcome, StoreError> {
        let mut outside = Vec::new();
        for &inode in std::iter::once(&directory).chain(files) {
            if InodeRow::get(&self.rows, inode)?.is_some_and(|row| row.volume == VolumeId::DEFAULT) {
                outside.push(inode);
            }
        }
        match outside.split_first() {
            Some((&first, files)) if first == directory => ops::hold_existing(&mut self.rows, hold, directory, files),
            _ => Ok(Vec::new()),
        }
        .map(Outcome::Held)
    }

    pub(super) fn hold_existing(
        &mut self,
        hold: Hold,
        directory: InodeId,
        files: &[InodeId],
    ) -> Result<Outcome, StoreError> {
        match self.hold_permitted(hold, directory, files) {
            Ok(outcome) => Ok(outcome),
            Err(OpError::Store(error)) => Err(error),
            Err(OpError::Answer(_) | OpError::Obstructed(_)) => {
                self.rows.discard();
                Ok(Outcome::Held(Vec::new()))
            }
        }
    }

    fn hold_permitted(&mut self, hold: Hold, directory: InodeId, files: &[InodeId]) -> OpResult<Outcome> {
        let Some((_, actor)) = user_of(&self.rows, &self.counters, hold.session)? else {
            return Ok(Outcome::Held(ops::hold_existing(
                &mut self.rows,
                hold,
                directory,
                files,
            )?));
        };
        let files = Checker::new(&self.rows, self.hasher, hold.session, &actor).holdable(directory, files)?;
        let mut held = ops::hold_existing(&mut self.rows, hold, directory, &files)?;
        let checker = Checker::new(&self.rows, self.hasher, hold.session, &actor);
        held.iter_mut().try_for_each(|attributes| checker.show(attributes))?;
        Ok(Outcome::Held(held))
    }

    pub(super) fn release_reported(&mut self, hold: Hold) -> Result<HoldEpoch, StoreError> {
        let present = self.release(hold)?;
        if hold.epoch < present {
            inode_allowances::end(&mut self.rows, hold)?;
        }
        Ok(present)
    }

    pub(super) fn allow_inodes(&mut self, request: &InodeRequest) -> Result<Outcome, StoreError> {
        let InodeRequest { hold, directory, owner } = *request;
        let actor = match user_of(&self.rows, &self.counters, hold.session) {
            Ok(user) => user.map(|(_, actor)| actor),
            Err(OpError::Store(error)) => return Err(error),
            Err(_) => return Ok(Outcome::Allowed(Ok(0))),
        };
        let may_own = |row: &InodeRow| {
            let is_own = |actor: &Actor| actor.is(owner.uid) && (actor.is_in(owner.gid) || owner.gid == row.gid);
            row.hold == Some(hold) && actor.as_ref().is_none_or(is_own)
        };
        let inodes = match InodeRow::get(&self.rows, directory)?.filter(may_own) {
            Some(row) if is_valid(&self.rows, hold)? => {
                inode_allowances::allow(&mut self.rows, (row.volume, owner), hold)?
            }
            _ => 0,
        };
        Ok(Outcome::Allowed(Ok(inodes)))
    }
}

impl<S: Store> State<S> {
    /// Whether the session is still in that epoch.
    pub fn is_held(&self, hold: Hold) -> Result<bool, StoreError> {
        let _cache = self.cache.read();
        is_valid(&self.store, hold)
    }

    /// Those of these inodes that the session holds in this epoch.
    pub fn held_among(&self, hold: Hold, inodes: &[InodeId]) -> Result<Vec<InodeId>, StoreError> {
        let _cache = self.cache.read();
        let mut held = Vec::new();
        if is_valid(&self.store, hold)? {
            for &inode in inodes {
                if InodeRow::get(&self.store, inode)?.is_some_and(|row| row.hold == Some(hold)) {
                    held.push(inode);
                }
            }
        }
        Ok(held)
    }

    /// The epochs that may create inodes in the volume of this directory without asking.
    pub fn inode_allowances(&self, directory: InodeId) -> Result<BTreeSet<Hold>, StoreError> {
        let _cache = self.cache.read();
        let volume = InodeRow::get(&self.store, directory)?.map_or(VolumeId::DEFAULT, |row| row.volume);
        Ok(inode_allowances::all(&self.store, volume)?
            .iter()
            .map(|it| it.hold)
            .collect())
    }

    /// The inodes whose permissions decide what a user may do in a directory: it, those above it,
    /// and those that have their access lists.
    pub fn dependencies(&self, directory: InodeId) -> Result<BTreeSet<InodeId>, StoreError> {
        let _cache = self.cache.read();
        let (mut found, mut paths) = (BTreeSet::new(), vec![directory]);
        for _ in 0..DEPTH_MAX {
            let Some(inode) = paths.pop() else { break };
            let row = match InodeRow::get(&self.store, inode)? {
                None => crate::removed::get(&self.store, inode)?.map(|passage| passage.row),
                row => row,
            };
            let Some(row) = row else { continue };
            found.extend(row.guard.into_iter().chain([inode]));
            if row.is_directory() {
                paths.extend(row.above().filter(|_| inode != InodeId::ROOT));
            } else {
                paths.extend(row.home.directories());
            }
        }
        Ok(found)
    }

    /// How many directories lead to this one, itself included, up to the limit for users. 0: it is
    /// no directory.
    pub fn depth(&self, directory: InodeId) -> Result<usize, StoreError> {
        let _cache = self.cache.read();
        let (mut depth, mut at) = (0, Some(directory));
        while let Some(inode) = at.filter(|_| depth < DEPTH_MAX)
            && let Some(row) = InodeRow::get(&self.store, inode)?.filter(InodeRow::is_directory)
        {
            depth += 1;
            at = row.above().filter(|_| inode != InodeId::ROOT);
        }
        Ok(depth)
    }

    /// `None` for the session of a host.
    fn as_user<T>(&self, session: SessionId, ask: impl FnOnce(&Actor) -> OpResult<T>) -> OpResult<Option<T>> {
        let cache = self.cache.read();
        let user = user_of(&self.store, &cache.counters, session)?;
        user.map(|(_, actor)| ask(&actor)).transpose()
    }

    /// In whose name the session acts. `None`: it is a host's.
    pub fn actor(&self, session: SessionId) -> dfs_common::Result<Option<Actor>> {
        let actor = answer_or_obstacle(self.as_user(session, |actor| Ok(actor.clone())));
        actor.unwrap_or_else(|_| Err(ErrorCode::Overloaded.into()))
    }

    /// Grants nothing if that cannot be found out, so the mount leaves every change to the group.
    pub fn list_grant(&self, session: SessionId, inode: InodeId) -> ListGrant {
        let hasher = self.hasher.as_ref();
        let granted = self.as_user(session, |actor| {
            Checker::new(&self.store, hasher, session, actor).list_grant(inode)
        });
        granted.map_or(ListGrant::Grants(Permissions::NONE), Option::unwrap_or_default)
    }

    /// Whether the session may hold the directory, as far as permissions go.
    ///
    /// # Errors
    /// An obstacle that must be removed first.
    pub fn may_hold(&self, session: SessionId, directory: InodeId) -> Result<bool, Obstacle> {
        let hasher = self.hasher.as_ref();
        let check = |actor: &Actor| Checker::new(&self.store, hasher, session, actor).holdable(directory, &[]);
        Ok(answer_or_obstacle(self.as_user(session, check))?.is_ok())
    }

    /// Whether the session may make others return their leases on the inode, by reporting a change.
    pub fn may_disturb(&self, session: SessionId, inode: InodeId) -> bool {
        let hasher = self.hasher.as_ref();
        let check = |actor: &Actor| Checker::new(&self.store, hasher, session, actor).may_disturb(inode);
        self.as_user(session, check).is_ok_and(|may| may.unwrap_or(true))
    }

    /// A capability for the inode numbers that a user's session has reserved and not used yet.
    pub fn reserved_capability(&self, session: SessionId) -> Result<Option<Capability>, StoreError> {
        let cache = self.cache.read();
        let Ok(Some((user, _))) = user_of(&self.store, &cache.counters, session) else {
            return Ok(None);
        };
        let row: Option<HoldRow> = store::get(&self.store, &keys::hold(session))?;
        let key = access_key(&self.store, &cache.counters)?;
        Ok(row
            .zip(key)
            .and_then(|(row, key)| key.grant_reserved(user, session, row.first.0..row.end.0)))
    }
}
