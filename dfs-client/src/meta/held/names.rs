//! Unlinks, rmdirs, links and renames among held inodes. The rules are those of `inode_rules`,
//! which the metadata group applies too. Each function makes all checks before any change.
//!
//! Invariant: a file without names is in the table only while this mount has it open. Until the
//! last close the group keeps such a file, because every report of this mount lists it. Afterwards
//! the group purges it, and the table must not answer for it any more.

use dfs_common::inode_rules::{
    LinkRefusal, check_link, check_rename_target, check_replacement, check_unlink, links_after_removal,
};
use dfs_common::units::DIRECTORY_ENTRY_BYTES;
use dfs_common::wire::namespace::{Attributes, Caller, FileKind, NamespaceChange, RenameMode};
use dfs_common::{ErrorCode, InodeId, Timestamp};

use super::{Forecast, Foreseen, HoldTable, Outcome, Place, Setting, touch};

impl HoldTable {
    /// Whether the directory is held, and the inode of the name too if there is one.
    pub(super) fn holds_place(&self, place: Place<'_>) -> bool {
        let holds = |inode| self.inodes.contains_key(&inode);
        holds(place.0) && self.entry(place).is_none_or(holds)
    }

    pub(super) fn unlink(&mut self, setting: Setting<'_>, place: Place<'_>) -> Forecast {
        self.directory(place.0)?;
        let inode = self.find(place)?.ok_or(ErrorCode::NotFound)?;
        check_unlink(self.held(inode)?.kind)?;
        count_entries(self.held_mut(place.0)?, -1, setting.now);
        self.remove_name(place);
        let nlink = self.drop_link(setting, inode)?;
        Ok(Foreseen::new(setting, NamespaceChange::Removed { inode, nlink }, None))
    }

    pub(super) fn rmdir(&mut self, setting: Setting<'_>, place: Place<'_>) -> Forecast {
        self.directory(place.0)?;
        let inode = self.find(place)?.ok_or(ErrorCode::NotFound)?;
        check_empty(self.held(inode)?)?;
        let directory = self.held_mut(place.0)?;
        count_entries(directory, -1, setting.now);
        directory.nlink -= 1;
        self.remove_name(place);
        let nlink = self.drop_link(setting, inode)?;
        Ok(Foreseen::new(setting, NamespaceChange::Removed { inode, nlink }, None))
    }

    pub(super) fn link(&mut self, setting: Setting<'_>, caller: Caller, inode: InodeId, place: Place<'_>) -> Forecast {
        self.directory(place.0)?;
        if self.find(place)?.is_some() {
            return Err(ErrorCode::Exists.into());
        }
        let linked = self.held(inode)?;
        // Only a file that never had a name may get one now, and those are not held.
        if linked.nlink == 0 {
            return Err(ErrorCode::NotFound.into());
        }
        match check_link((linked.kind, linked.nlink), (linked.mode, linked.uid), caller) {
            Ok(()) => {}
            Err(LinkRefusal::Directory | LinkRefusal::Privileged) => return Err(ErrorCode::NotPermitted.into()),
            Err(LinkRefusal::TooManyNames) => return Err(Outcome::NotHere),
        }
        count_entries(self.held_mut(place.0)?, 1, setting.now);
        self.insert_name(place, inode);
        let linked = self.held_mut(inode)?;
        linked.nlink += 1;
        touch(linked, setting.now);
        let change = NamespaceChange::Entry {
            attributes: linked.clone(),
            created: false,
            held: false,
        };
        Ok(Foreseen::new(setting, change, Some(inode)))
    }

    /// Directories are renamed only within their parent: whether one may move elsewhere depends on
    /// directories that may not be held.
    pub(super) fn rename(
        &mut self,
        setting: Setting<'_>,
        from: Place<'_>,
        to: Place<'_>,
        mode: RenameMode,
    ) -> Forecast {
        if !matches!(mode, RenameMode::Replace | RenameMode::NoReplace) {
            return Err(Outcome::NotHere);
        }
        self.directory(from.0)?;
        self.directory(to.0)?;
        let inode = self.find(from)?.ok_or(ErrorCode::NotFound)?;
        let target = self.find(to)?;

        let is_directory = |inode| match self.held(inode)?.kind {
            FileKind::Directory if from.0 != to.0 => Err(Outcome::NotHere),
            kind => Ok(kind == FileKind::Directory),
        };
        // This comes before any refusal: the group first checks who may move the directory.
        let moves_directory = is_directory(inode)?;
        check_rename_target(mode, target.as_ref())?;
        let replaces_directory = target.map_or(Ok(false), is_directory)?;
        if target == Some(inode) {
            // Two names of one inode: POSIX requires that nothing happens and both stay.
            let change = NamespaceChange::Renamed { replaced: None };
            return Ok(Foreseen::new(setting, change, None));
        }
        if let Some(target) = target {
            check_replacement(self.held(inode)?.kind, self.held(target)?.kind)?;
            if moves_directory {
                check_empty(self.held(target)?)?;
            }
        }

        // Within one directory the group also counts twice.
        let old_directory = self.held_mut(from.0)?;
        count_entries(old_directory, -1, setting.now);
        let new_directory = self.held_mut(to.0)?;
        count_entries(new_directory, i64::from(target.is_none()), setting.now);
        new_directory.nlink -= u32::from(replaces_directory);
        self.remove_name(from);
        self.insert_name(to, inode);
        self.outdate_answers(inode);
        touch(self.held_mut(inode)?, setting.now);
        let replaced = match target {
            Some(target) => Some((target, self.drop_link(setting, target)?)),
            None => None,
        };
        let change = NamespaceChange::Renamed { replaced };
        Ok(Foreseen::new(setting, change, Some(inode)))
    }

    /// Removes one link of an inode, and returns how many are left.
    fn drop_link(&mut self, setting: Setting<'_>, inode: InodeId) -> Result<u32, Outcome> {
        let attributes = self.held_mut(inode)?;
        attributes.nlink = links_after_removal(attributes.kind, attributes.nlink);
        touch(attributes, setting.now);
        let (kind, nlink) = (attributes.kind, attributes.nlink);
        if nlink == 0 && !(kind == FileKind::Regular && setting.opens.is_open(inode)) {
            self.forget(inode);
        }
        Ok(nlink)
    }

    /// Must be called after the last close of a file.
    pub(crate) fn closed(&mut self, inode: InodeId) {
        if self.inodes.get(&inode).is_some_and(|attributes| attributes.nlink == 0) {
            self.forget(inode);
        }
    }
}

/// `ENOTDIR` if the inode is not a directory, `ENOTEMPTY` if it has entries.
fn check_empty(attributes: &Attributes) -> Result<(), Outcome> {
    match (attributes.kind, attributes.length_bytes) {
        (FileKind::Directory, 0) => Ok(()),
        (FileKind::Directory, _) => Err(ErrorCode::NotEmpty.into()),
        _ => Err(ErrorCode::NotDirectory.into()),
    }
}

/// Adds to the number of a directory's entries and updates its times, as every change of names
/// must.
pub(super) fn count_entries(directory: &mut Attributes, difference: i64, now: Timestamp) {
    let bytes = difference * DIRECTORY_ENTRY_BYTES.cast_signed();
    directory.length_bytes = directory.length_bytes.saturating_add_signed(bytes);
    directory.mtime = now;
    touch(directory, now);
}
