//! Changes attributes and lengths of held inodes.

use dfs_common::inode_rules::{
    drops_privileges, is_stale, length_limit_bytes, may_set_mode, mode_after, time_after, without_privileges,
};
use dfs_common::wire::namespace::{Attributes, Caller, NamespaceChange, SetAttributes, WriteCommit};
use dfs_common::{ActorId, InodeId, Timestamp};

use super::{Forecast, Foreseen, HoldTable, Outcome, Setting, touch};

impl HoldTable {
    pub(super) fn set_attributes(
        &mut self,
        setting: Setting<'_>,
        caller: Caller,
        inode: InodeId,
        (set, commit): (&SetAttributes, Option<&WriteCommit>),
    ) -> Forecast {
        self.edit(setting, inode, |attributes| {
            may_set_mode((attributes.kind, attributes.uid), set.mode, caller)
                && commit.is_none_or(|commit| commit_to(attributes, setting, commit))
                && set_attributes(attributes, setting.now, set)
        })
    }

    pub(super) fn commit_write(&mut self, setting: Setting<'_>, inode: InodeId, commit: &WriteCommit) -> Forecast {
        self.edit(setting, inode, |attributes| commit_to(attributes, setting, commit))
    }

    /// Makes a file longer.
    pub(super) fn extend(
        &mut self,
        setting: Setting<'_>,
        caller: Caller,
        inode: InodeId,
        length_bytes: u64,
        mtime: Option<Timestamp>,
    ) -> Forecast {
        self.edit(setting, inode, |attributes| {
            let before = attributes.length_bytes;
            let done = length_bytes >= before
                && !is_cutting(attributes)
                && write_to(attributes, setting, mtime, |_| length_bytes);
            if done && length_bytes > before {
                set_sparse(attributes);
            }
            if done && drops_privileges(caller) {
                attributes.mode = without_privileges(attributes.mode);
            }
            done
        })
    }

    /// Applies `edit`, which returns whether the change can be made here. If not, nothing changes.
    fn edit(&mut self, setting: Setting<'_>, inode: InodeId, edit: impl FnOnce(&mut Attributes) -> bool) -> Forecast {
        let mut edited = self.held(inode)?.clone();
        if !edit(&mut edited) {
            return Err(Outcome::NotHere);
        }
        self.add_rights(&mut edited, self.list(inode))?;
        self.held_mut(inode)?.clone_from(&edited);
        let change = NamespaceChange::Entry {
            attributes: edited,
            created: false,
            held: false,
        };
        Ok(Foreseen::new(setting, change, Some(inode)))
    }
}

fn set_attributes(attributes: &mut Attributes, now: Timestamp, set: &SetAttributes) -> bool {
    attributes.mode = mode_after(attributes.mode, attributes.kind, set);
    attributes.uid = set.uid.unwrap_or(attributes.uid);
    attributes.gid = set.gid.unwrap_or(attributes.gid);
    attributes.atime = time_after(attributes.atime, set.atime, now);
    attributes.mtime = time_after(attributes.mtime, set.mtime, now);
    touch(attributes, set.ctime.map_or(now, |ctime| ctime.max(attributes.ctime)));
    true
}

fn commit_to(attributes: &mut Attributes, setting: Setting<'_>, commit: &WriteCommit) -> bool {
    if commit.is_bare() {
        return attributes.file.is_some();
    }
    let grows_to = commit.extend_to_bytes.unwrap_or(0);
    if attributes.file.as_ref().is_some_and(|file| is_stale(commit, file.cut)) {
        return false;
    }
    let done = write_to(attributes, setting, commit.mtime, |length| length.max(grows_to));
    if done && commit.clear_suid {
        attributes.mode = without_privileges(attributes.mode);
    }
    if done && commit.sparse {
        set_sparse(attributes);
    }
    done
}

fn set_sparse(attributes: &mut Attributes) {
    if let Some(file) = &mut attributes.file {
        file.sparse = true;
    }
}

fn is_cutting(attributes: &Attributes) -> bool {
    attributes.file.as_ref().is_some_and(|file| file.cut.is_cutting())
}

fn write_to(
    attributes: &mut Attributes,
    setting: Setting<'_>,
    mtime: Option<Timestamp>,
    length: impl FnOnce(u64) -> u64,
) -> bool {
    let length = length(attributes.length_bytes);
    let Some(file) = &mut attributes.file else {
        return false;
    };
    if length > length_limit_bytes(&file.layout) {
        return false;
    }
    file.versions.bump(ActorId(setting.session.0));
    attributes.length_bytes = length;
    attributes.mtime = mtime.unwrap_or(setting.now);
    let ctime = Timestamp::ctime_of_write(attributes.ctime, mtime, setting.now);
    touch(attributes, ctime);
    true
}
