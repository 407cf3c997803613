//! The inodes that this mount holds. No other session reads or changes them until the mount gives
//! them up, so it can answer for them itself. Pure.
//!
//! A session holds the inodes that it has just created (see `Hold`), and existing directories in
//! which it makes many changes (see `existing`). Everything about an inode in this table is known:
//! its attributes, that it has no extended attributes, and every name in a directory, unless the
//! directory is large and existed before. Changes of these inodes are computed here exactly as the
//! metadata group will compute them, and are reported to it afterwards, in order.
//!
//! Invariants: before a change is sent that is not made here, the inodes that it touches leave the
//! table. The table is empty outside an epoch. It may hold less than the group has recorded, never
//! more.

#![deny(clippy::disallowed_types)]

mod away;
mod create;
mod directory;
mod edit;
mod existing;
mod filters;
mod listing;
mod name_filter;
mod names;
mod permissions;
mod premise;
mod returning;

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::actor::Actor;
use dfs_common::wire::hold::ListGrant;
use dfs_common::wire::meta::{Reservation, Shown};
use dfs_common::wire::namespace::{
    Attributes, Caller, FileKind, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead,
};
use dfs_common::{
    ChainTableId, Error, ErrorCode, HoldEpoch, InodeId, Owner, Place, SessionId, Timestamp, ValidName, VolumeId,
};
use dfs_lease::{EventLog, Sequence, Stamp};

use super::opens::OpenSet;
use crate::options::IfExists;
use directory::Existing;
use name_filter::NameFilter;

pub(crate) use directory::{KnownTargets, Missing, Target};

/// Inodes in the table, and names. When there are more, all are given up and a new epoch begins.
const MAX_HELD: usize = 65_536;

/// What a change depends on besides this table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setting<'a> {
    pub(crate) session: SessionId,
    pub(crate) now: Timestamp,
    /// The chains for new files.
    pub(crate) table: Option<ChainTableId>,
    /// What this mount has open.
    pub(crate) opens: &'a OpenSet,
}

/// A change that was made here, or the outcome if it was not.
type Forecast = Result<Foreseen, Outcome>;

/// The outcome of a local change: as its caller sees it, and what the group needs to reproduce it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Foreseen {
    pub(crate) change: NamespaceChange,
    pub(crate) shown: Shown,
    /// The inode that gets an error if the group refuses the change, besides its directories.
    pub(crate) subject: Option<InodeId>,
}

impl Foreseen {
    /// A change that creates no inode.
    const fn new(setting: Setting<'_>, change: NamespaceChange, subject: Option<InodeId>) -> Self {
        let shown = Shown {
            time: setting.now,
            inode: None,
        };
        Self { change, shown, subject }
    }

    /// The inodes that the change `op` is about, if this is its outcome.
    pub(crate) fn concerned(&self, op: &NamespaceOp) -> impl Iterator<Item = InodeId> {
        let removed = match self.change {
            NamespaceChange::Removed { inode, .. }
            | NamespaceChange::Renamed {
                replaced: Some((inode, _)),
            } => Some(inode),
            _ => None,
        };
        op.parents().chain(op.subject()).chain(self.subject).chain(removed)
    }

    /// Whether nobody can notice that the group refused the change: the file had no name, and the
    /// group has purged it since its last close.
    pub(crate) fn is_moot(&self, error: &Error) -> bool {
        let nameless = matches!(&self.change, NamespaceChange::Entry { attributes, .. } if attributes.nlink == 0);
        nameless && error.code == ErrorCode::StaleInode
    }
}

/// The result of an attempt to make a change here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It was made here, and must be reported to the group.
    Foreseen(Box<Foreseen>),
    /// It is impossible.
    Refused(ErrorCode),
    /// No inode numbers are left. New ones must be requested first.
    NoNumbers,
    /// It needs an allowance of inodes in the volume of this directory.
    NoAllowance(InodeId, VolumeId, Owner),
    /// It is not about held inodes, or of a kind that is not computed here.
    NotHere,
}

impl From<ErrorCode> for Outcome {
    fn from(code: ErrorCode) -> Self {
        Self::Refused(code)
    }
}

/// A part of the namespace about which an answer can be outdated.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Scope {
    Inode(InodeId),
    /// A name in a directory.
    Name(InodeId, ValidName),
    /// Which directories are in this one. Only a rename moves one elsewhere.
    Children(InodeId),
    /// The lookups in an existing directory, and of its own name.
    Lookups(InodeId),
}

/// The inodes that left the table for one change; see `away`.
#[derive(Debug)]
pub(crate) struct Departure {
    epoch: Option<HoldEpoch>,
    inodes: Vec<InodeId>,
    /// What the change concerns, held or not.
    concerned: Vec<Scope>,
}

/// The table of held inodes; see the module.
#[derive(Debug, Default)]
pub(crate) struct HoldTable {
    epoch: Option<HoldEpoch>,
    next: InodeId,
    end: InodeId,
    /// Boxed, because rising numbers leave each node of the map half empty.
    inodes: BTreeMap<InodeId, Box<Attributes>>,
    /// Names of held inodes, by directory. Those of a held directory are complete, unless
    /// `existing` says otherwise.
    names: BTreeMap<InodeId, BTreeMap<ValidName, InodeId>>,
    /// The number of all these names, and of those that are known not to exist.
    names_count: usize,
    /// Held directories that were not created here.
    existing: BTreeMap<InodeId, Existing>,
    /// Held files that were not created here; see [`HoldTable::holds_data`].
    names_only: BTreeSet<InodeId>,
    /// Requests for existing inodes in this epoch that the group has not refused.
    requested: usize,
    /// Changes that were sent and are not answered yet, by what they concern.
    under_way: BTreeMap<Scope, usize>,
    /// Inodes that come back with the answer to a change; see [`Departure`].
    away: BTreeSet<InodeId>,
    /// The directory that each held directory is in.
    parents: BTreeMap<InodeId, InodeId>,
    /// For a user: how many levels of directories were made here, down to each of them.
    levels: BTreeMap<InodeId, usize>,
    /// The targets of symlinks that were created here.
    targets: BTreeMap<InodeId, Vec<u8>>,
    events: EventLog<Scope>,
    /// The newest first. They outlast an epoch that ends in order.
    filters: Vec<NameFilter>,

    /// In whose name the mount acts. `None`: it is a host's, whose kernel checks permissions.
    actor: Option<Actor>,
    /// For the held inodes that an access list governs.
    lists: BTreeMap<InodeId, ListGrant>,
    /// How many inodes may still be created in this epoch.
    allowances: BTreeMap<(VolumeId, Owner), u64>,
}

/// Whether an inode may be in the table.
fn is_usable(attributes: &Attributes) -> bool {
    let may_use = attributes.rights.is_none_or(|may| may.read && may.write && may.execute);
    may_use || attributes.kind != FileKind::Directory
}

impl HoldTable {
    pub(crate) fn new(sequence: Sequence) -> Self {
        Self {
            events: EventLog::new(sequence),
            ..Self::default()
        }
    }

    pub(crate) fn begin(&mut self, reservation: Reservation) {
        if self.epoch.is_some_and(|epoch| epoch != reservation.epoch) {
            self.clear();
        }
        self.epoch = Some(reservation.epoch);
        self.next = reservation.first;
        self.end = reservation.end;
    }

    /// Drops everything, since the epoch is over.
    pub(crate) fn clear(&mut self) {
        self.epoch = None;
        self.next = self.end;
        self.inodes.clear();
        self.names.clear();
        self.existing.clear();
        self.names_only.clear();
        self.requested = 0;
        self.names_count = 0;
        self.away.clear();
        self.parents.clear();
        self.levels.clear();
        self.targets.clear();
        self.filters.clear();
        self.lists.clear();
        self.allowances.clear();
    }

    pub(crate) const fn epoch(&self) -> Option<HoldEpoch> {
        self.epoch
    }

    /// Whether everything must be given up, so that a new epoch can begin.
    pub(crate) fn is_full(&self) -> bool {
        let (inodes, names) = self.size();
        inodes.max(names) >= MAX_HELD
    }

    /// The numbers of inodes and of names, which [`MAX_HELD`] bounds.
    pub(crate) fn size(&self) -> (usize, usize) {
        (self.inodes.len(), self.names_count)
    }

    #[cfg(test)]
    pub(crate) fn count_names(&self) -> usize {
        self.names.values().map(BTreeMap::len).sum::<usize>() + self.count_absent()
    }

    /// The number that the next new inode gets.
    pub(crate) const fn next_number(&self) -> InodeId {
        self.next
    }

    pub(crate) const fn numbers_left(&self) -> u64 {
        self.end.0.saturating_sub(self.next.0)
    }

    pub(crate) fn attributes(&self, inode: InodeId) -> Option<&Attributes> {
        self.inodes.get(&inode).map(AsRef::as_ref)
    }

    /// Drops an inode that lost a name by a change which was not made here.
    pub(crate) fn gone(&mut self, inode: InodeId) {
        self.drop_inode(inode);
        self.forget(inode);
    }

    /// The end of the last range of inode numbers that this mount received.
    pub(crate) const fn known_end(&self) -> InodeId {
        self.end
    }

    /// The stamp for a request that is sent now.
    pub(crate) fn now(&self) -> Stamp {
        self.events.now()
    }

    /// Takes in a new inode whose creation was sent, and brought a hold on it.
    pub(crate) fn hold_created(
        &mut self,
        (epoch, sent): (HoldEpoch, Stamp),
        (parent, name): Place<'_>,
        attributes: &Attributes,
        list: ListGrant,
    ) {
        if self.epoch == Some(epoch)
            && is_usable(attributes)
            && self.is_untouched(sent, &Scope::Inode(attributes.inode))
            && self.is_untouched(sent, &Scope::Name(parent, name.clone()))
        {
            self.add((parent, name), attributes.clone(), list);
        }
    }

    fn add(&mut self, (parent, name): Place<'_>, attributes: Attributes, list: ListGrant) {
        self.set_list(attributes.inode, list);
        self.insert_name((parent, name), attributes.inode);
        if attributes.kind == FileKind::Directory {
            self.parents.insert(attributes.inode, parent);
        }
        self.inodes.insert(attributes.inode, Box::new(attributes));
    }

    /// Must be called before a change is sent that is not made here: drops the inodes that it
    /// touches. The result must be passed to [`HoldTable::back`] or [`HoldTable::lost`].
    pub(crate) fn leave(&mut self, op: &NamespaceOp, known: &KnownTargets<'_>) -> Departure {
        let departed = self.send_away(op);
        self.drop_nameless(op, known);
        for parent in op.parents() {
            self.drop_inode(parent);
        }
        match op {
            NamespaceOp::Unlink { parent, name } | NamespaceOp::Rmdir { parent, name } => {
                self.drop_name(*parent, name);
            }
            NamespaceOp::Rename {
                parent,
                name,
                new_parent,
                new_name,
                ..
            } => {
                self.drop_name(*parent, name);
                self.drop_name(*new_parent, new_name);
            }
            NamespaceOp::Link { inode, .. }
            | NamespaceOp::SetAttributes { inode, .. }
            | NamespaceOp::BeginCut { inode, .. }
            | NamespaceOp::SetLength { inode, .. }
            | NamespaceOp::CommitWrite { inode, .. }
            | NamespaceOp::SetXattr { inode, .. }
            | NamespaceOp::RemoveXattr { inode, .. }
            | NamespaceOp::SetAccess { inode, .. }
            | NamespaceOp::Share { inode, .. } | NamespaceOp::Place { inode, .. }
            | NamespaceOp::Move { inode, .. }
            | NamespaceOp::SetClass { inode, .. }
            | NamespaceOp::SetPolicy { inode, .. } => self.drop_inode(*inode),
            NamespaceOp::Restore { id, .. } => self.drop_inode(id.inode),
            NamespaceOp::Create { .. }
            | NamespaceOp::CreateUnnamed { .. }
            | NamespaceOp::Mkdir { .. }
            | NamespaceOp::Mknod { .. }
            | NamespaceOp::Symlink { .. }
            | NamespaceOp::Lock { .. }
            | NamespaceOp::Unlock { .. }
            | NamespaceOp::ReturnLocks { .. }
            // The leader recalls what it changes.
| NamespaceOp::Atomic(_) | NamespaceOp::ReturnHolds { .. } => {}
        }
        self.away.extend(&departed.inodes);
        departed
    }

    fn drop_inode(&mut self, inode: InodeId) {
        self.inodes.remove(&inode);
        self.away.remove(&inode);
        self.events.record([Scope::Inode(inode)]);
    }

    fn drop_name(&mut self, parent: InodeId, name: &ValidName) {
        if let Some(inode) = self.remove_name((parent, name)) {
            self.drop_inode(inode);
        }
        self.note_unknown((parent, name));
        self.events.record([Scope::Name(parent, name.clone())]);
    }

    /// The held inode that has this name. Nobody else can take the name away: for that, the inode
    /// would have to be given up first.
    pub(crate) fn child(&self, parent: InodeId, name: &ValidName) -> Option<InodeId> {
        let inode = self.names.get(&parent)?.get(name)?;
        self.inodes.contains_key(inode).then_some(*inode)
    }

    /// Whether this is a held directory without such a name.
    pub(crate) fn lacks(&self, parent: InodeId, name: &ValidName) -> bool {
        let is_directory = self
            .inodes
            .get(&parent)
            .is_some_and(|held| held.kind == FileKind::Directory);
        let may_exist = || self.names.get(&parent).is_some_and(|names| names.contains_key(name));
        let is_known =
            || self.is_complete(parent) || self.is_absent((parent, name)) || self.is_filtered_out(parent, name);
        is_directory && !may_exist() && is_known()
    }

    /// All names of a directory that was created here with their attributes, if the table has them.
    pub(crate) fn entries(&self, directory: InodeId) -> Option<Vec<(&ValidName, &Attributes)>> {
        if self.inodes.get(&directory)?.kind != FileKind::Directory || self.existing.contains_key(&directory) {
            return None;
        }
        let names = self.names.get(&directory).into_iter().flatten();
        names
            .map(|(name, inode)| Some((name, self.attributes(*inode)?)))
            .collect()
    }

    /// The inode that a name in a held directory leads to, whether that is held or not.
    pub(crate) fn target(&self, directory: InodeId, name: &ValidName) -> Option<InodeId> {
        self.find((directory, name)).ok()?
    }

    /// The answer to a read, if the table has it.
    pub(crate) fn read(&self, read: &NamespaceRead) -> Option<dfs_common::Result<NamespaceAnswer>> {
        match read {
            NamespaceRead::GetAttributes { inode } => {
                let attributes = self.attributes(*inode)?;
                Some(Ok(NamespaceAnswer::Attributes(attributes.clone())))
            }
            NamespaceRead::Lookup { parent, name } => {
                if let Some(inode) = self.child(*parent, name) {
                    return self.read(&NamespaceRead::GetAttributes { inode });
                }
                let held = self.inodes.get(parent)?;
                if held.kind != FileKind::Directory {
                    // The group checks a user's permission first.
                    return held.rights.is_none().then(|| Err(ErrorCode::NotDirectory.into()));
                }
                self.lacks(*parent, name).then(|| Err(ErrorCode::NotFound.into()))
            }
            NamespaceRead::GetXattr { inode, .. } if self.inodes.get(inode)?.rights.is_none_or(|may| may.read) => {
                Some(Err(ErrorCode::NoAttribute.into()))
            }
            NamespaceRead::ListXattr { inode } if self.inodes.contains_key(inode) => {
                Some(Ok(NamespaceAnswer::XattrNames(Vec::new())))
            }
            NamespaceRead::Parent { inode } if self.inodes.contains_key(inode) => {
                let parent = self.parents.get(inode)?;
                Some(Ok(NamespaceAnswer::Parent(*parent)))
            }
            NamespaceRead::ReadLink { inode } if self.inodes.contains_key(inode) => {
                let target = self.targets.get(inode)?;
                Some(Ok(NamespaceAnswer::Link(target.clone())))
            }
            _ => None,
        }
    }

    /// Whether a change is about held inodes, and of a kind that is computed here.
    pub(crate) fn is_about(&self, op: &NamespaceOp) -> bool {
        let holds = |inode| self.inodes.contains_key(inode);
        match op {
            NamespaceOp::Create { parent, .. }
            | NamespaceOp::Mkdir { parent, .. }
            | NamespaceOp::Symlink { parent, .. } => holds(parent),
            NamespaceOp::SetAttributes {
                inode, commit: None, ..
            } => holds(inode),
            NamespaceOp::SetAttributes { inode, .. }
            | NamespaceOp::CommitWrite { inode, .. }
            | NamespaceOp::SetLength { inode, .. } => self.holds_data(*inode),
            NamespaceOp::Unlink { parent, name } | NamespaceOp::Rmdir { parent, name } => {
                self.holds_place((*parent, name))
            }
            NamespaceOp::Link { inode, parent, .. } => holds(inode) && holds(parent),
            NamespaceOp::Rename {
                parent,
                name,
                new_parent,
                new_name,
                ..
            } => self.holds_place((*parent, name)) && self.holds_place((*new_parent, new_name)),
            _ => false,
        }
    }

    /// Makes a change of held inodes.
    pub(crate) fn change(&mut self, setting: Setting<'_>, caller: Caller, op: &NamespaceOp) -> Outcome {
        if self.epoch.is_none() {
            return Outcome::NotHere;
        }
        let Some(caller) = self.permitted(caller, op) else {
            return Outcome::NotHere;
        };
        match self.keeping_filters(op, |held| held.make(setting, caller, op)) {
            Ok(foreseen) => Outcome::Foreseen(Box::new(foreseen)),
            Err(outcome) => outcome,
        }
    }

    fn make(&mut self, setting: Setting<'_>, caller: Caller, op: &NamespaceOp) -> Forecast {
        match op {
            NamespaceOp::Create {
                parent,
                name,
                mode,
                exclusive,
                key,
            } => {
                let if_exists = if *exclusive { IfExists::Fail } else { IfExists::Open };
                self.create_file(setting, caller, (*parent, name), (mode.masked(), if_exists, key))
            }
            NamespaceOp::Mkdir { parent, name, mode } => self.mkdir(setting, caller, (*parent, name), mode.masked()),
            NamespaceOp::Symlink { parent, name, target } => self.symlink(setting, caller, (*parent, name), target),
            NamespaceOp::Unlink { parent, name } => self.unlink(setting, (*parent, name)),
            NamespaceOp::Rmdir { parent, name } => self.rmdir(setting, (*parent, name)),
            NamespaceOp::Link { inode, parent, name } => self.link(setting, caller, *inode, (*parent, name)),
            NamespaceOp::Rename {
                parent,
                name,
                new_parent,
                new_name,
                mode,
            } => self.rename(setting, (*parent, name), (*new_parent, new_name), *mode),
            NamespaceOp::SetAttributes { inode, set, commit } => {
                self.set_attributes(setting, caller, *inode, (set, commit.as_ref()))
            }
            NamespaceOp::CommitWrite { inode, commit } => self.commit_write(setting, *inode, commit),
            NamespaceOp::SetLength {
                inode,
                length_bytes,
                mtime,
                cut: None,
            } => self.extend(setting, caller, *inode, *length_bytes, *mtime),
            _ => Err(Outcome::NotHere),
        }
    }

    fn held(&self, inode: InodeId) -> Result<&Attributes, Outcome> {
        self.attributes(inode).ok_or(Outcome::NotHere)
    }

    fn held_mut(&mut self, inode: InodeId) -> Result<&mut Attributes, Outcome> {
        self.inodes.get_mut(&inode).map(AsMut::as_mut).ok_or(Outcome::NotHere)
    }

    /// The directory, or `ENOTDIR`.
    fn directory(&self, inode: InodeId) -> Result<&Attributes, Outcome> {
        let attributes = self.held(inode)?;
        if attributes.kind == FileKind::Directory {
            Ok(attributes)
        } else {
            Err(ErrorCode::NotDirectory.into())
        }
    }

    /// The inode of a name in a held directory. `Ok(None)` if the name does not exist, and an error
    /// if the table does not know.
    fn find(&self, place: Place<'_>) -> Result<Option<InodeId>, Outcome> {
        let (directory, name) = place;
        match self.entry(place).filter(|_| self.inodes.contains_key(&directory)) {
            Some(inode) => Ok(Some(inode)),
            None if self.lacks(directory, name) => Ok(None),
            None => Err(Outcome::NotHere),
        }
    }

    /// The inode of a name. `None` does not mean that there is none: see [`HoldTable::find`].
    fn entry(&self, (parent, name): Place<'_>) -> Option<InodeId> {
        self.names.get(&parent)?.get(name).copied()
    }

    fn insert_name(&mut self, place: Place<'_>, inode: InodeId) {
        let (parent, name) = place;
        let before = self.names.entry(parent).or_default().insert(name.clone(), inode);
        self.names_count += usize::from(before.is_none());
        self.note_present(place);
    }

    fn remove_name(&mut self, place: Place<'_>) -> Option<InodeId> {
        let (parent, name) = place;
        let names = self.names.get_mut(&parent)?;
        let inode = names.remove(name)?;
        if names.is_empty() {
            self.names.remove(&parent);
        }
        self.names_count -= 1;
        self.note_absent(place);
        Some(inode)
    }

    /// Removes an inode, and the names in it if it was a directory.
    fn forget(&mut self, inode: InodeId) {
        self.inodes.remove(&inode);
        self.names_only.remove(&inode);
        self.away.remove(&inode);
        self.parents.remove(&inode);
        self.levels.remove(&inode);
        self.targets.remove(&inode);
        self.lists.remove(&inode);
        self.drop_names(inode);
    }

    /// Forgets all names in a directory.
    fn drop_names(&mut self, directory: InodeId) {
        let entries = self.names.remove(&directory).map_or(0, |names| names.len());
        self.names_count -= entries;
        self.forget_existing(directory);
    }
}

fn touch(attributes: &mut Attributes, now: Timestamp) {
    attributes.ctime = now;
    attributes.change += 1;
}

/// The error for a change that the group refused after this mount had acknowledged it.
pub(crate) fn lost(error: &Error, what: &str) -> Error {
    error.clone().context(format_args!(
        "{what}: it was acknowledged by this mount, and the metadata group then refused it"
    ))
}
