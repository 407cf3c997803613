//! Removes whole trees, in steps that the leader proposes.
//!
//! A step walks down from the tree's root and applies ordinary changes, so quotas, snapshots, the
//! trash and feeds need to know nothing of it. It keeps no position: whatever is outside the tree
//! at the time of a step stays, and any leader can go on.

use dfs_audit::{Actor, Record};
use dfs_common::wire::namespace::{Caller, FileKind, NamespaceOp, RenameMode, SetAttributes};
use dfs_common::wire::removal::{Removal, RemovalAction, RemovalState};
use dfs_common::{ErrorCode, InodeId, NodeName, SessionId, Timestamp, ValidName};

use super::applier::{Applier, Ask};
use super::events;
use super::machine::State;
use crate::command::Outcome;
use crate::context::Context;
use crate::obstacle::{OpError, OpResult};
use crate::rows::{Body, DentryRow, InodeRow};
use crate::store::keys::{self, Slot};
use crate::store::{self, Rows, Store, StoreError};
use crate::{change, volumes};

const RUNNING_MAX: usize = 64;

/// Those that have ended stay for a while, so that their callers learn how.
const LISTED_MAX: usize = 2 * RUNNING_MAX;

/// Changes in a step. Other commands wait meanwhile.
const STEP_CHANGES: usize = 128;

/// A step walks no deeper. It moves a directory at this level up to the root.
const LEVELS_MAX: usize = 1_000;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("the root of the cluster cannot be removed")]
    Root,
    #[error("{RUNNING_MAX} removals are running; try again later, and see: dfs removal list")]
    TooMany,
    #[error("no removal of it is running; see: dfs removal list")]
    NotRunning,
    #[error("it is being removed; see: dfs removal list")]
    Running,
    #[error("there is a volume in it, which stays; see: dfs volume list")]
    Volume,
    #[error("it was renamed, so what is left stays")]
    Moved,
}

dfs_common::error_code!(Refusal {
    Root => InvalidArgument,
    NotRunning => NotFound,
    TooMany | Running | Volume | Moved => Busy,
});

fn read<R: Rows + ?Sized>(rows: &R) -> Result<Vec<Removal>, StoreError> {
    Ok(store::get(rows, &keys::REMOVALS)?.unwrap_or_default())
}

fn running<R: Rows + ?Sized>(rows: &R, root: InodeId) -> Result<Option<Removal>, StoreError> {
    Ok(read(rows)?.into_iter().find(|it| it.root == root && it.is_running()))
}

/// A volume must not be handed out again while it is being removed.
pub(super) fn check_stays<R: Rows + ?Sized>(rows: &R, directory: InodeId) -> OpResult<()> {
    running(rows, directory)?.map_or(Ok(()), |_| Err(Refusal::Running.into()))
}

/// The parent of a directory, and the slot of its name there. `None`: it is gone.
fn place_of<R: Rows + ?Sized>(rows: &R, directory: InodeId) -> Result<Option<(InodeId, u64)>, StoreError> {
    Ok(InodeRow::get(rows, directory)?.and_then(|row| match row.body {
        Body::Directory { parent, place, .. } if row.nlink > 0 => Some((parent, place)),
        _ => None,
    }))
}

/// The changes of the next step, each with the inode that it concerns. Empty: the tree is gone.
/// The time goes into new names, so that nobody can take them beforehand.
fn plan<R: Rows + ?Sized>(rows: &R, root: InodeId, time: Timestamp) -> OpResult<Vec<(InodeId, NamespaceOp)>> {
    let (Some((parent, place)), Some(InodeRow { volume, .. })) = (place_of(rows, root)?, InodeRow::get(rows, root)?)
    else {
        return Ok(Vec::new());
    };
    let entry: DentryRow = store::get(rows, &keys::dentry(parent, Slot(place)))?.ok_or(ErrorCode::NotFound)?;
    // The directories on the way down: parent, name, inode, and the keys of the entries to come.
    let (mut way, mut changes) = (vec![(parent, entry.name, root, keys::dentries(root))], Vec::new());
    while changes.len() < STEP_CHANGES
        && let Some((parent, name, directory, (from, to))) = way.pop()
    {
        let Some((key, value)) = rows.scan(&from, &to, 1)?.pop() else {
            changes.push((directory, NamespaceOp::Rmdir { parent, name }));
            continue;
        };
        way.push((parent, name, directory, ([&key[..], &[0]].concat(), to)));
        let (parent, DentryRow { inode, name, kind }) = (directory, store::decode(&key, &value)?);
        if kind != FileKind::Directory {
            changes.push((inode, NamespaceOp::Unlink { parent, name }));
        } else if InodeRow::get(rows, inode)?.is_some_and(|it| it.volume != volume) {
            return Err(Refusal::Volume.into());
        } else if way.len() < LEVELS_MAX {
            way.push((parent, name, inode, keys::dentries(inode)));
        } else {
            // The directories above it no longer keep anybody out.
            let set = SetAttributes {
                mode: Some(0),
                ..SetAttributes::default()
            };
            let new_name =
                ValidName::new(format!(".dfs-removal-{inode}{}", time.nanos).as_bytes()).map_err(OpError::Answer)?;
            let closing = NamespaceOp::SetAttributes {
                inode,
                set,
                commit: None,
            };
            let lifting = NamespaceOp::Rename {
                parent,
                name,
                new_parent: root,
                new_name,
                mode: RenameMode::NoReplace,
            };
            changes.extend([(inode, closing), (inode, lifting)]);
            break;
        }
    }
    Ok(changes)
}

impl<S: Store> Applier<'_, S> {
    pub(super) fn change_removal(
        &mut self,
        tree: (InodeId, &str),
        action: RemovalAction,
        ask: Ask,
    ) -> Result<Outcome, StoreError> {
        let done = match (action, running(&self.rows, tree.0)?) {
            (RemovalAction::Start, None) => self.start_removal(tree, ask),
            (RemovalAction::Start, Some(_)) => Ok(()),
            (RemovalAction::Cancel, None) => Err(Refusal::NotRunning.into()),
            (RemovalAction::Cancel, Some(mut removal)) => {
                removal.state = RemovalState::Cancelled;
                Ok(self.put_removal(removal)?)
            }
        };
        self.administered(done)
    }

    fn start_removal(&mut self, (root, path): (InodeId, &str), (began, by): Ask) -> OpResult<()> {
        let row = InodeRow::get(&self.rows, root)?
            .filter(|it| it.nlink > 0)
            .ok_or(ErrorCode::NotFound)?;
        let place = place_of(&self.rows, root)?.ok_or(ErrorCode::NotDirectory)?;
        if root == InodeId::ROOT {
            return Err(Refusal::Root.into());
        } else if read(&self.rows)?.iter().filter(|it| it.is_running()).count() >= RUNNING_MAX {
            return Err(Refusal::TooMany.into());
        }
        self.check_has_no_snapshots(root)?;
        let volume = volumes::get(&self.rows, row.volume)?.filter(|it| it.root == root);
        let expected = volume.map_or(Ok(0), |_| volumes::usage(&self.rows, row.volume).map(|it| it.inodes))?;
        Ok(self.put_removal(Removal {
            root,
            path: path.to_owned(),
            place,
            by: by.ok_or(ErrorCode::BadMessage)?,
            began,
            removed: 0,
            expected,
            state: RemovalState::Running,
        })?)
    }

    /// The list is in the order of the last changes.
    fn put_removal(&mut self, removal: Removal) -> Result<(), StoreError> {
        let mut all = read(&self.rows)?;
        all.retain(|it| it.root != removal.root);
        if all.len() >= LISTED_MAX
            && let Some(oldest) = all.iter().position(|it| !it.is_running())
        {
            all.remove(oldest);
        }
        all.push(removal);
        self.rows.put(keys::REMOVALS, store::encode(&all)?);
        Ok(())
    }

    pub(super) fn removal_step(
        &mut self,
        root: InodeId,
        claimed: &[InodeId],
        time: Timestamp,
    ) -> Result<Outcome, StoreError> {
        let mut outcome = Outcome::Done;
        let Some(mut removal) = running(&self.rows, root)? else {
            return Ok(outcome);
        };
        match self.remove_some(&mut removal, claimed, time) {
            Ok(()) => {}
            Err(OpError::Store(error)) => return Err(error),
            Err(OpError::Obstructed(obstacle)) => outcome = Outcome::Obstructed(obstacle),
            Err(OpError::Answer(error)) => removal.state = RemovalState::Failed(error),
        }
        self.put_removal(removal)?;
        Ok(outcome)
    }

    fn remove_some(&mut self, removal: &mut Removal, claimed: &[InodeId], time: Timestamp) -> OpResult<()> {
        if place_of(&self.rows, removal.root)?.is_some_and(|place| place != removal.place) {
            return Err(Refusal::Moved.into());
        }
        let mut skipped = Vec::new();
        for (inode, op) in plan(&self.rows, removal.root, time)? {
            // What has come since the leader looked waits for the next step, and so do its parents.
            if self.rows.must_pause()
                || skipped.contains(&inode)
                || !op.parents().chain([inode]).all(|it| claimed.contains(&it))
            {
                skipped.extend(op.parents());
                continue;
            }
            let before = self.counters;
            self.change_for(removal.by, &op, time).inspect_err(|_| {
                self.rows.discard();
                self.counters = before;
            })?;
            removal.removed += u64::from(matches!(op, NamespaceOp::Unlink { .. } | NamespaceOp::Rmdir { .. }));
        }
        if place_of(&self.rows, removal.root)?.is_none() {
            removal.state = RemovalState::Done;
        }
        Ok(())
    }

    /// Makes a change as root on that host would.
    fn change_for(&mut self, host: NodeName, op: &NamespaceOp, time: Timestamp) -> OpResult<()> {
        let context = Context::plain(time, SessionId::SYSTEM, Caller { uid: 0, gid: 0 }, &self.routing);
        let change = change::change(&mut self.rows, &mut self.counters, self.hasher, context, op)?;
        self.check_volume_stays(&change)?;
        if self.audit.records_hosts() {
            let record = Record::new(time, Actor::Local { host, uid: 0 }, SessionId::SYSTEM, "");
            self.record_change(record, (op, &Ok(change)), events::settings(&self.rows)?)?;
        }
        Ok(self.keep()?)
    }
}

impl<S: Store> State<S> {
    /// In the order of their starts.
    pub fn removals(&self) -> Result<Vec<Removal>, StoreError> {
        let _cache = self.cache.read();
        let mut all = read(&self.store)?;
        all.sort_unstable_by_key(|it| (it.began, it.root));
        Ok(all)
    }

    /// What the next step of a removal would change. If it would fail, that step records why.
    pub fn next_removed(&self, root: InodeId) -> Vec<InodeId> {
        let _cache = self.cache.read();
        let changes = plan(&self.store, root, Timestamp::default()).unwrap_or_default();
        let inodes = changes.iter().flat_map(|(inode, op)| op.parents().chain([*inode]));
        inodes.collect::<std::collections::BTreeSet<_>>().into_iter().collect()
    }
}
