//! Holds on inodes that existed before: of a directory in which this mount makes many changes, and
//! of files in it.
//!
//! A large directory is held without all its names. Only the group can tell what the table does not
//! know of it, and nobody else changes it in the meantime.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::wire::hold::HeldDirectory;
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceOp, NamespaceRead, RenameMode};
use dfs_common::{ErrorCode, HoldEpoch, InodeId, Result};
use dfs_lease::Stamp;

use super::directory::{Existing, KnownTargets, Missing, Target};
use super::{HoldTable, Place, Scope, is_usable};

impl HoldTable {
    /// `edited` is the name of the file whose attributes `op` sets, if its hold is wanted.
    pub(crate) fn missing(&self, op: &NamespaceOp, edited: Option<Place<'_>>) -> Option<Missing> {
        let needs_file = match op {
            NamespaceOp::Create { .. } | NamespaceOp::Mkdir { .. } | NamespaceOp::Symlink { .. } => false,
            NamespaceOp::Unlink { .. }
            | NamespaceOp::Rmdir { .. }
            | NamespaceOp::SetAttributes { .. }
            | NamespaceOp::Rename {
                mode: RenameMode::Replace | RenameMode::NoReplace,
                ..
            } => true,
            _ => return None,
        };
        op.names().chain(edited).find_map(|(directory, name)| {
            let is_held = self.inodes.contains_key(&directory);
            let is_known = match self.find((directory, name)) {
                Ok(found) => found.is_none_or(|inode| self.inodes.contains_key(&inode)),
                Err(_) => false,
            };
            (!is_held || (needs_file && !is_known)).then(|| Missing {
                directory,
                file: needs_file.then(|| name.clone()),
            })
        })
    }

    /// To be called before existing inodes are asked for.
    pub(crate) const fn requests_existing(&mut self) {
        self.requested += 1;
    }

    /// The group has refused such a request.
    pub(crate) const fn refused_existing(&mut self) {
        self.requested = self.requested.saturating_sub(1);
    }

    /// Whether the group may have recorded holds on inodes that were not created here.
    pub(crate) const fn has_existing(&self) -> bool {
        self.requested > 0
    }

    pub(crate) fn is_existing(&self, inode: InodeId) -> bool {
        self.existing.contains_key(&inode) || self.names_only.contains(&inode)
    }

    /// Whether this mount holds the data of a file too. Other mounts may have written to a file
    /// that existed before, and not reported that to the group yet, so writes to it need a write
    /// lease.
    pub(crate) fn holds_data(&self, inode: InodeId) -> bool {
        self.inodes.contains_key(&inode) && !self.names_only.contains(&inode)
    }

    /// Whether a change that concerns this inode was sent and is not answered yet.
    pub(crate) fn is_under_way(&self, inode: InodeId) -> bool {
        self.under_way.contains_key(&Scope::Inode(inode))
    }

    /// Takes in the answer to a request for existing inodes. Returns whether anything is held now
    /// that was not before.
    pub(crate) fn hold_existing(&mut self, (epoch, sent): (HoldEpoch, Stamp), found: HeldDirectory) -> bool {
        if self.epoch != Some(epoch) {
            return false;
        }
        let directory = found.directory.inode;
        let is_new = !self.inodes.contains_key(&directory);
        if is_new {
            if !self.is_untouched(sent, &Scope::Inode(directory)) || !is_usable(&found.directory) {
                return false;
            }
            self.begin_names(&found);
            // It may have been moved since it was held last.
            self.parents.remove(&directory);
            self.set_list(directory, found.list);
            self.inodes.insert(directory, Box::new(found.directory));
        }
        let mut files: BTreeMap<InodeId, Attributes> = found.files.into_iter().map(|file| (file.inode, file)).collect();
        let mut holds_more = is_new;
        for (name, inode) in &found.names {
            let place = (directory, name);
            let is_same = self.find(place).map_or(true, |found| found == Some(*inode));
            let is_right = is_same && self.is_untouched(sent, &Scope::Name(directory, name.clone()));
            if let Some(file) = files.remove(inode)
                && is_right
                && is_usable(&file)
                && self.is_untouched(sent, &Scope::Inode(*inode))
                && !self.inodes.contains_key(inode)
            {
                self.forget(*inode);
                self.names_only.insert(*inode);
                self.add(place, file, found.list);
                holds_more = true;
            }
        }

        // A rename of this mount that overlaps with the request may have moved the directory.
        let parent = Some(found.parent).filter(|&parent| self.is_untouched(sent, &Scope::Children(parent)));

        if !self.existing.contains_key(&directory) {
            self.events.record([Scope::Lookups(directory)]);
        }
        let existing = self.existing.entry(directory).or_default();
        existing.parent = parent.or(existing.parent);
        holds_more
    }

    /// Drops the directories to which a name in this change may lead. The table has the names of
    /// everything else that is held.
    pub(super) fn drop_nameless(&mut self, op: &NamespaceOp, known: &KnownTargets<'_>) {
        if !matches!(op, NamespaceOp::Rmdir { .. } | NamespaceOp::Rename { .. }) {
            return;
        }
        for place in op.names() {
            if self.find(place).is_ok() || self.entry(place).is_some() {
                continue;
            }
            match known.iter().find(|(name, _)| *name == place) {
                Some((_, Target::Inode(inode))) => self.drop_inode(*inode),
                Some((_, Target::Nothing)) => {}
                Some((_, Target::Unknown)) | None => self.drop_existing_in(place.0),
            }
        }
    }

    /// Drops the existing directories that may have their names in this one. Programs that work
    /// elsewhere keep theirs.
    fn drop_existing_in(&mut self, directory: InodeId) {
        let is_within = |existing: &Existing| existing.parent.is_none_or(|parent| parent == directory);
        let within = self.existing.iter().filter(|(_, existing)| is_within(existing));
        for inode in within.map(|(&inode, _)| inode).collect::<Vec<_>>() {
            self.drop_inode(inode);
        }
    }

    pub(crate) fn drop_existing(&mut self) {
        let directories: Vec<InodeId> = self.existing.keys().copied().collect();
        for inode in directories {
            self.drop_inode(inode);
        }
    }

    /// Replaces the known names of a directory with those in `found`. Of the old ones it keeps only
    /// the names of held inodes, which are certainly still valid.
    fn begin_names(&mut self, found: &HeldDirectory) {
        let directory = found.directory.inode;
        let before = self.names.get(&directory).cloned().unwrap_or_default();
        self.drop_names(directory);
        for (name, inode) in &before {
            if self.inodes.contains_key(inode) || self.away.contains(inode) {
                self.insert_name((directory, name), *inode);
            }
        }
        for (name, inode) in &found.names {
            self.insert_name((directory, name), *inode);
        }
        let absent = (!found.is_complete).then(BTreeSet::new);
        self.existing.insert(directory, Existing { absent, parent: None });
        self.outdate_answers(directory);
    }

    pub(super) fn is_untouched(&self, since: Stamp, scope: &Scope) -> bool {
        !self.events.has_since(since, scope) && !self.under_way.contains_key(scope)
    }

    /// Whether all names of a held directory are known.
    pub(crate) fn is_complete(&self, directory: InodeId) -> bool {
        self.existing
            .get(&directory)
            .is_none_or(|existing| existing.absent.is_none())
    }

    /// Whether the name is known not to exist in a held directory whose names are not all known.
    pub(super) fn is_absent(&self, (directory, name): Place<'_>) -> bool {
        let absent = self
            .existing
            .get(&directory)
            .and_then(|existing| existing.absent.as_ref());
        absent.is_some_and(|absent| absent.contains(name))
    }

    /// Must be called after every change that removes a name.
    pub(super) fn note_absent(&mut self, (directory, name): Place<'_>) {
        let existing = self.existing.get_mut(&directory);
        if let Some(absent) = existing.and_then(|existing| existing.absent.as_mut()) {
            self.names_count += usize::from(absent.insert(name.clone()));
        }
    }

    /// Must be called after every change that makes a name lead to an inode.
    pub(super) fn note_present(&mut self, (directory, name): Place<'_>) {
        let existing = self.existing.get_mut(&directory);
        if let Some(absent) = existing.and_then(|existing| existing.absent.as_mut()) {
            self.names_count -= usize::from(absent.remove(name));
        }
    }

    /// The group is about to change this name, so the table no longer knows what it leads to.
    pub(super) fn note_unknown(&mut self, place: Place<'_>) {
        self.note_present(place);
        self.outdate_answers(place.0);
    }

    /// Nothing is learnt about this directory from questions that were asked before now.
    pub(super) fn outdate_answers(&mut self, directory: InodeId) {
        if self.existing.contains_key(&directory) {
            self.events.record([Scope::Lookups(directory)]);
        }
    }

    pub(super) fn forget_existing(&mut self, directory: InodeId) {
        let existing = self.existing.remove(&directory);
        self.names_count -= existing.map_or(0, |existing| existing.count_absent());
    }

    #[cfg(test)]
    pub(super) fn count_absent(&self) -> usize {
        self.existing.values().map(Existing::count_absent).sum()
    }

    /// Whether only the group can answer this question, and nothing that this mount has yet to
    /// report changes the answer.
    pub(crate) fn is_unknown(&self, read: &NamespaceRead) -> bool {
        match read {
            NamespaceRead::Lookup { parent, name } => {
                self.inodes.contains_key(parent) && self.find((*parent, name)).is_err()
            }
            _ => false,
        }
    }

    /// Takes in what a name in a large directory leads to, or the name of a held directory.
    pub(crate) fn learn(&mut self, asked: Stamp, read: &NamespaceRead, answer: &Result<NamespaceAnswer>) {
        let NamespaceRead::Lookup { parent, name } = read else {
            return;
        };
        let place = (*parent, name);
        if let Ok(NamespaceAnswer::Attributes(found)) = answer
            && self.has_stayed(found.inode, *parent, asked)
        {
            // Nobody else can take this name away. So paths through it need no request, however
            // often other mounts change the directory above.
            return self.insert_name(place, found.inode);
        }
        let is_current = self.existing.contains_key(parent) && self.is_untouched(asked, &Scope::Lookups(*parent));
        if !is_current || !self.is_unknown(read) {
            return;
        }
        match answer {
            Ok(NamespaceAnswer::Attributes(attributes)) => self.insert_name(place, attributes.inode),
            Err(error) if error.code == ErrorCode::NotFound => self.note_absent(place),
            _ => {}
        }
    }

    /// Whether this existing directory has been held since the question was asked, under the same
    /// name in a directory that is not held.
    fn has_stayed(&self, directory: InodeId, parent: InodeId, asked: Stamp) -> bool {
        let is_there = |existing: &Existing| existing.parent == Some(parent);
        self.existing.get(&directory).is_some_and(is_there)
            && self.is_untouched(asked, &Scope::Lookups(directory))
            && self.inodes.contains_key(&directory)
            && !self.inodes.contains_key(&parent)
    }
}
