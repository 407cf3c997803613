//! Creates files, directories and symlinks in held directories.

use dfs_common::clone::Layers;
use dfs_common::inode_rules::{
    MODE_BITS, check_symlink_target, first_links, has_room_for_link, inherited_by_directory, new_gid,
};
use dfs_common::wire::meta::Shown;
use dfs_common::wire::namespace::{Attributes, Caller, FileAttributes, FileKind, NamespaceChange, NewKey};
use dfs_common::{CutEpoch, ErrorCode, InodeId, LastCuts, Layout, VersionVector};
use dfs_namespace::LOCAL_LEVELS_MAX;

use super::names::count_entries;
use super::{Forecast, Foreseen, HoldTable, Outcome, Place, Setting};
use crate::options::IfExists;

/// What differs between kinds of new inodes.
#[derive(Clone, Copy)]
struct New {
    mode: u32,
    kind: FileKind,
    length_bytes: u64,
}

impl HoldTable {
    pub(super) fn create_file(
        &mut self,
        setting: Setting<'_>,
        caller: Caller,
        place: Place<'_>,
        (mode, if_exists, key): (u32, IfExists, &NewKey),
    ) -> Forecast {
        let table = setting.table.ok_or(Outcome::NotHere)?;
        if self.inodes.contains_key(&place.0)
            && let Some(inode) = self.find(place)?
        {
            return self.existing(setting, inode, if_exists);
        }
        let new = New {
            mode,
            kind: FileKind::Regular,
            length_bytes: 0,
        };
        self.create(setting, caller, place, new, |inode| {
            let data = key.data.id(setting.session, inode);
            Some(FileAttributes {
                data,
                layout: Layout::of(table, data),
                key: key.wrapped.clone(),
                versions: VersionVector::default(),
                cut: CutEpoch::NONE,
                cuts: LastCuts::default(),
                sparse: false,
                layers: Layers::default(),
                placement: dfs_common::inline::Placement::Chains,
                origin: None,
            })
        })
    }

    /// The outcome of a create whose name exists already.
    fn existing(&self, setting: Setting<'_>, inode: InodeId, if_exists: IfExists) -> Forecast {
        if if_exists == IfExists::Fail {
            return Err(ErrorCode::Exists.into());
        }
        let change = NamespaceChange::Entry {
            attributes: self.held(inode)?.clone(),
            created: false,
            held: false,
        };
        Ok(Foreseen::new(setting, change, None))
    }

    pub(super) fn mkdir(&mut self, setting: Setting<'_>, caller: Caller, place: Place<'_>, mode: u32) -> Forecast {
        let new = New {
            mode,
            kind: FileKind::Directory,
            length_bytes: 0,
        };
        self.create(setting, caller, place, new, |_| None)
    }

    pub(super) fn symlink(
        &mut self,
        setting: Setting<'_>,
        caller: Caller,
        place: Place<'_>,
        target: &[u8],
    ) -> Forecast {
        check_symlink_target(target).map_err(|_| Outcome::NotHere)?;
        let new = New {
            mode: 0o777,
            kind: FileKind::Symlink,
            length_bytes: target.len() as u64,
        };
        let made = self.create(setting, caller, place, new, |_| None)?;
        self.targets.extend(made.subject.map(|inode| (inode, target.to_vec())));
        Ok(made)
    }

    fn create(
        &mut self,
        setting: Setting<'_>,
        caller: Caller,
        (parent, name): Place<'_>,
        new: New,
        file: impl FnOnce(InodeId) -> Option<FileAttributes>,
    ) -> Forecast {
        let links = self.directory(parent)?.nlink;
        if self.find((parent, name))?.is_some() {
            return Err(ErrorCode::Exists.into());
        }
        let is_directory = new.kind == FileKind::Directory;
        let levels = self.levels.get(&parent).map_or(1, |above| above + 1);
        if is_directory && (!has_room_for_link(links) || levels > LOCAL_LEVELS_MAX) {
            return Err(Outcome::NotHere);
        }
        if self.next >= self.end {
            return Err(Outcome::NoNumbers);
        }
        let inode = self.next;
        let now = setting.now;
        let directory = self.held(parent)?;
        let inherited = inherited_by_directory(directory.mode);
        let mut attributes = Attributes {
            inode,
            kind: new.kind,
            mode: (new.mode & MODE_BITS) | if is_directory { inherited } else { 0 },
            nlink: first_links(new.kind),
            uid: caller.uid,
            gid: new_gid((directory.mode, directory.gid), caller),
            rdev: 0,
            length_bytes: new.length_bytes,
            atime: now,
            mtime: now,
            ctime: now,
            crtime: now,
            change: 1,
            file: file(inode),
            policy: directory.policy.for_new(new.kind),
            has_xattrs: false,
            volume: directory.volume,
            rights: None,
        };
        let list = self.list(parent);
        self.add_rights(&mut attributes, list)?;
        self.draw_inode(parent, &attributes)?;
        self.next = inode.next();
        if is_directory && self.actor.is_some() {
            self.levels.insert(inode, levels);
        }
        let directory = self.held_mut(parent)?;
        directory.nlink += u32::from(is_directory);
        count_entries(directory, 1, now);
        self.add((parent, name), attributes.clone(), list);
        Ok(Foreseen {
            change: NamespaceChange::Entry {
                attributes,
                created: true,
                held: true,
            },
            shown: Shown {
                time: now,
                inode: Some(inode),
            },
            subject: Some(inode),
        })
    }
}
