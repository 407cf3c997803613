//! Decides what a copy does with one name, from what is wanted, what is present, and what is known
//! of both. Pure.

#![deny(clippy::disallowed_types)]

use std::fmt;
use std::sync::Arc;

use dfs_common::access::ACCESS_ATTRIBUTE;
use dfs_common::planted::{self, Bug};
use dfs_common::{AccessList, InodeId};

use super::inode::{Access, FileId, Inode};
use crate::error::Refusal;

/// Knows which files of the target an import has made itself.
pub trait Provenance: fmt::Debug + Send + Sync {
    /// Whether `present` is a copy that nobody has changed.
    fn is_own(&self, present: &Inode, wanted: &Inode) -> bool;
    /// Whether an earlier run had the same source.
    fn is_repeated(&self) -> bool;
}

/// What becomes of that which the target has already.
#[derive(Clone, Debug)]
pub enum Existing {
    Keep,
    /// Only the import's own copies are replaced, and no directory.
    Update(Arc<dyn Provenance>),
    /// Names that the source lacks stay.
    Replace,
    /// Names that the source lacks are removed.
    Mirror,
}

impl Existing {
    pub(crate) fn may_change(&self, present: &Inode, wanted: &Inode) -> bool {
        match self {
            Self::Keep => false,
            Self::Update(provenance) => provenance.is_own(present, wanted),
            Self::Replace | Self::Mirror => true,
        }
    }

    /// Other bytes with the same length and time are damage, not somebody's work.
    fn is_damage(&self, present: &Inode, wanted: &Inode) -> bool {
        matches!(self, Self::Update(provenance) if provenance.is_repeated())
            && (&present.kind, present.mtime) == (&wanted.kind, wanted.mtime)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bytes {
    Unknown,
    Same,
    Different,
}

/// What is known of the inode that has the name in the target.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Facts {
    pub(crate) bytes: Bytes,
    /// It is another state of the wanted inode, or a copy of one. So all its names may change.
    pub(crate) is_related: bool,
    /// It has become the copy of another file, through another name.
    pub(crate) is_claimed: bool,
    /// The copy of an earlier name of the wanted file.
    pub(crate) anchor: Option<FileId>,
    pub(crate) has_other_access: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// For a directory: its entries come next.
    Keep,
    /// Read both contents, and ask again.
    Compare,
    /// Set the attributes.
    Adjust,
    /// Write the pieces that differ in place, and set the attributes.
    Patch,
    /// Make a new inode, or a link to the anchor, in place of what is present.
    Make,
    Refuse(Refusal),
}

/// For a wanted directory.
pub(crate) fn directory(wanted: &Inode, present: Option<&Inode>, existing: &Existing) -> Step {
    let Some(present) = present else { return Step::Make };
    // A volume never becomes a plain directory, and only an empty directory becomes a volume.
    let is_other_sort = wanted.volume.is_some() != present.volume.is_some() && !planted::is(Bug::VolumeKept);
    // An import sees access lists as attributes. It must not remove one that somebody else has set.
    let [wants_list, has_list] = [wanted, present].map(|it| it.xattrs.contains_key(ACCESS_ATTRIBUTE.as_bytes()));
    match existing {
        Existing::Keep => Step::Refuse(Refusal::Exists),
        _ if has_list && !wants_list && !existing.may_change(present, wanted) => Step::Refuse(Refusal::List),
        Existing::Mirror if is_other_sort => Step::Make,
        _ if present.is_directory() => Step::Keep,
        _ if existing.may_change(present, wanted) => Step::Make,
        _ => Step::Refuse(Refusal::Changed),
    }
}

/// For everything else.
pub(crate) fn leaf(wanted: &Inode, present: Option<&Inode>, facts: Facts, existing: &Existing) -> Step {
    let Some(present) = present else { return Step::Make };
    match existing {
        _ if facts.anchor == Some(present.id) => return Step::Keep,
        Existing::Keep => return Step::Refuse(Refusal::Exists),
        Existing::Update(_) if present.is_directory() => return Step::Refuse(Refusal::Directory),
        _ => {}
    }
    let bytes = match facts.bytes {
        _ if wanted.kind != present.kind => Bytes::Different,
        _ if wanted.length() == 0 => Bytes::Same,
        known => known,
    };
    let is_equal = bytes == Bytes::Same && !facts.has_other_access && attributes(wanted, present).is_none();
    let may_change = existing.may_change(present, wanted);
    if facts.anchor.is_none() && !facts.is_claimed && (facts.is_related || present.names <= wanted.names) {
        // Its other names may be outside the target. Those of an import's own copy are not.
        let is_alone = facts.is_related || present.names == 1 || matches!(existing, Existing::Update(_));
        match bytes {
            Bytes::Same if is_equal => return Step::Keep,
            Bytes::Same if is_alone && may_change => return Step::Adjust,
            Bytes::Same => {}
            _ if facts.is_related && wanted.is_file() && present.is_file() => return Step::Patch,
            Bytes::Unknown => return Step::Compare,
            Bytes::Different => {}
        }
    }
    match bytes {
        _ if may_change || is_equal => Step::Make,
        Bytes::Unknown => Step::Compare,
        Bytes::Different if existing.is_damage(present, wanted) => Step::Make,
        Bytes::Same | Bytes::Different => Step::Refuse(Refusal::Changed),
    }
}

/// The first attribute that differs. Reading changes access times, so they do not count.
pub(crate) fn attributes(wanted: &Inode, present: &Inode) -> Option<String> {
    let checks = [
        (wanted.owner.is_none() || wanted.owner == present.owner, "owner"),
        (wanted.is_symlink() || wanted.mode == present.mode, "mode"),
        (wanted.mtime == present.mtime, "modification time"),
        (wanted.policy.is_none() || wanted.policy == present.policy, "policy"),
    ];
    let xattr = || {
        let mut names = wanted.xattrs.keys().chain(present.xattrs.keys());
        let name = names.find(|name| wanted.xattrs.get(*name) != present.xattrs.get(*name))?;
        Some(format!("attribute {}", name.escape_ascii()))
    };
    let failed = checks.into_iter().find(|(is_same, _)| !is_same);
    failed.map(|(_, what)| what.to_owned()).or_else(xattr)
}

/// Why a present inode is not the copy of the wanted one, for people.
pub(crate) fn difference(wanted: &Inode, present: Option<&Inode>, facts: Facts) -> String {
    let what = match present {
        None => "missing",
        Some(present) if wanted.kind != present.kind => "type, length or target",
        Some(present) if wanted.volume != present.volume => "volume",
        Some(_) if facts.bytes == Bytes::Different => "content",
        Some(_) if facts.has_other_access => "access list",
        Some(present) => return attributes(wanted, present).unwrap_or_else(|| "hard links".to_owned()),
    };
    what.to_owned()
}

/// The access list of a directory of the target, for its entries.
#[derive(Clone, Debug)]
pub(crate) struct ParentAccess {
    pub(crate) directory: InodeId,
    pub(crate) present: Access,
    pub(crate) wanted: Guard,
}

/// The guard that the source has for a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Guard {
    Known(Option<InodeId>),
    /// The directory is not part of the copy.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessChange {
    Own(AccessList),
    /// The list that governs this directory.
    Inherit(InodeId),
}

pub(crate) fn guard(access: &Access) -> Option<InodeId> {
    access.as_ref().map(|(guard, _)| *guard)
}

fn list(access: &Access) -> Option<&AccessList> {
    access.as_ref().map(|(_, list)| list)
}

/// How the inode `id`, which has the list `present`, gets the wanted one. `outside` is the
/// directory that has the target, whose list must go on protecting what is restored there.
pub(crate) fn access(
    wanted: &Inode,
    (id, present): (FileId, &Access),
    (parent, outside): (&ParentAccess, &ParentAccess),
) -> Option<AccessChange> {
    let inherit = |from: &ParentAccess| {
        // A file with several names can inherit from only one of their directories.
        let is_right = guard(present) == guard(&from.present)
            || (wanted.has_other_names() && list(present) == list(&from.present));
        (!is_right).then_some(AccessChange::Inherit(from.directory))
    };
    let is_own = guard(present) == Some(id.inode);
    match &wanted.access {
        access if parent.wanted == Guard::Known(guard(access)) => inherit(parent),
        None if present.is_none() || (parent.wanted == Guard::Unknown && !is_own) => None,
        None => inherit(outside),
        Some((from, wanted_list)) => {
            let is_inherited = *from != wanted.id.inode;
            if list(present) == Some(wanted_list) && (is_own || is_inherited || wanted.has_other_names()) {
                None
            } else if is_inherited && parent.wanted == Guard::Unknown && list(&parent.present) == Some(wanted_list) {
                inherit(parent)
            } else {
                Some(AccessChange::Own(wanted_list.clone()))
            }
        }
    }
}

/// Whether a copy through another name of the file may have left it this list. A file without one
/// gets none or that of `outside`, depending on the directory in which the copy meets it first.
pub(crate) fn suits_another_name(wanted: &Inode, present: &Access, outside: &ParentAccess) -> bool {
    wanted.has_other_names() && wanted.access.is_none() && [None, list(&outside.present)].contains(&list(present))
}

#[cfg(test)]
mod tests;
