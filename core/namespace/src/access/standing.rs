//! Follows grants down a path. Pure.
//!
//! Invariant: a grant gives nothing that the owner of its inode could not have given by changing
//! the permissions of their own files, and nothing that somebody has closed further down.

use dfs_common::access::Reason;
use dfs_common::grants::{Actions, Grants, Mark};
use dfs_common::{InodeId, Permissions, Rights, ValidName};

use crate::rows::InodeRow;

/// Each user's unfinished S3 uploads are in a directory of the bucket whose name begins like this.
pub const UPLOADS: &str = ".dfs-uploads-";
pub(super) const STICKY: u32 = 0o1000;

/// An inode, with what its permission bits and its access list give the user.
pub(super) struct Level<'a> {
    pub(super) row: &'a InodeRow,
    pub(super) posix: Rights,
    pub(super) list: (Permissions, Reason),
}

impl Level<'_> {
    fn is_open_by_mode(&self) -> bool {
        if self.row.is_directory() {
            self.posix.execute
        } else {
            self.posix.read
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.is_open_by_mode() && self.list.0.contains(Permissions::READ)
    }
}

/// A grant to the user, on its way down.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
#[derive(Clone)]
pub(super) struct Trail {
    /// The names that still lead to what it covers, the next one last.
    rest: Vec<ValidName>,
    is_for_one_file: bool,
    pub(super) actions: Actions,
    /// The owner and the access list of the inode that has the grant.
    owner: u32,
    guard: Option<InodeId>,
    pub(super) passes_modes: bool,
    /// The grant is on the present inode.
    pub(super) begins_here: bool,
    /// Whether the present inode's mode lets the grant read it, and change it.
    pub(super) may_read: bool,
    pub(super) may_write: bool,
}

impl Trail {
    pub(super) fn next(&self) -> Option<&ValidName> {
        self.rest.last()
    }

    /// Whether it covers this name in the present directory, or leads through it.
    pub(super) fn concerns(&self, name: &ValidName) -> bool {
        self.next().is_none_or(|next| next == name)
    }

    /// Whether the next inode on its way may be a file.
    pub(super) fn admits_file(&self) -> bool {
        self.rest.len() == usize::from(self.is_for_one_file)
    }

    pub(super) fn admits_directory(&self) -> bool {
        !self.is_for_one_file || self.rest.len() > 1
    }

    /// At the next inode on its way, unless that stops it.
    pub(super) fn enter(&self, level: &Level<'_>) -> Option<Self> {
        let (row, is_of_owner) = (level.row, level.row.uid == self.owner);
        let fits = if row.is_directory() {
            self.admits_directory()
        } else {
            self.admits_file()
        };
        let passes_mode = self.passes_modes && is_of_owner;
        let limit = if row.guard == self.guard {
            Permissions::ALL
        } else {
            level.list.0
        };
        (fits && (passes_mode || level.is_open_by_mode()) && limit.contains(Permissions::READ)).then(|| Self {
            rest: self.rest[..self.rest.len().saturating_sub(1)].to_vec(),
            actions: self.actions.within(limit),
            begins_here: false,
            may_read: passes_mode || level.posix.read,
            may_write: is_of_owner && row.mode & 0o200 != 0 || level.posix.write && row.mode & STICKY == 0,
            ..*self
        })
    }
}

/// How a user stands at one inode.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
#[derive(Clone, Default)]
pub(super) struct Standing {
    /// Modes and lists alone let the user get here, and through here.
    pub(super) is_reached: bool,
    pub(super) is_passed: bool,
    /// A grant covers its directory, so its name and attributes are no secret.
    pub(super) is_shown: bool,
    /// A grant here or above lets the user put something.
    pub(super) may_stage: bool,
    pub(super) trails: Vec<Trail>,
    /// The marks here and above.
    pub(super) marks: Vec<Mark>,
    /// How many inodes with grants are on the path.
    pub(super) nested: usize,
}

impl Standing {
    /// Adds the grants of the inode itself. `limit` is that of the session's token.
    pub(super) fn add(&mut self, grants: &Grants, level: &Level<'_>, user: &dfs_common::User, limit: Permissions) {
        if matches!(level.list, (Permissions::NONE, Reason::User | Reason::Roles(_))) {
            return;
        }
        let plain = Trail {
            passes_modes: grants.marks.contains(&Mark::PastModes),
            ..whole(level.row, Actions::NONE)
        };
        let mut puts = false;
        for grant in grants.entries.iter().filter(|it| it.grantee.includes(user)) {
            let is_blocked = grant.blocked_by().is_some_and(|mark| self.marks.contains(&mark));
            if let Some(mut rest) = grant.names().filter(|_| !is_blocked) {
                rest.reverse();
                let (actions, is_for_one_file) = (grant.actions.within(limit), grant.is_for_one_file());
                puts |= actions.contains(Actions::PUT);
                self.trails.push(Trail {
                    rest,
                    is_for_one_file,
                    actions,
                    ..plain
                });
            }
        }
        if puts && let Some(uploads) = uploads_of(user.uid) {
            self.may_stage = true;
            self.trails.push(Trail {
                rest: vec![uploads],
                ..whole(level.row, Actions::ALL)
            });
        }
        self.trails
            .extend(grants.marks.contains(&Mark::Passable).then_some(plain));
    }

    /// The grants that give this action here or further down.
    pub(super) fn toward(&self, action: Actions) -> impl Iterator<Item = &Trail> {
        self.trails
            .iter()
            .filter(move |it| it.actions != Actions::NONE && it.actions.contains(action))
    }

    /// The grants that give this action here.
    pub(super) fn giving(&self, action: Actions) -> impl Iterator<Item = &Trail> {
        self.toward(action).filter(|it| it.rest.is_empty())
    }

    pub(super) fn is_covered(&self) -> bool {
        self.giving(Actions::NONE).next().is_some()
    }

    pub(super) fn may_search(&self) -> bool {
        self.is_passed || !self.trails.is_empty()
    }

    pub(super) fn may_see(&self, row: &InodeRow) -> bool {
        self.is_shown || self.is_covered() || row.is_directory() && (self.is_reached || self.may_search())
    }

    pub(super) fn may_read(&self, row: &InodeRow) -> bool {
        let action = if row.is_directory() {
            Actions::LIST
        } else {
            Actions::GET
        };
        self.giving(action).any(|it| it.may_read)
    }

    pub(super) fn may_write(&self, row: &InodeRow) -> bool {
        if row.is_directory() {
            return self
                .toward(Actions::PUT)
                .chain(self.toward(Actions::DELETE))
                .any(|it| it.may_write);
        }
        self.giving(Actions::PUT).any(|it| it.may_write)
    }
}

/// A grant on this inode, for all of it.
pub(super) fn whole(row: &InodeRow, actions: Actions) -> Trail {
    Trail {
        rest: Vec::new(),
        is_for_one_file: false,
        actions,
        owner: row.uid,
        guard: row.guard,
        passes_modes: false,
        begins_here: true,
        may_read: true,
        may_write: row.mode & 0o200 != 0,
    }
}

pub(super) fn uploads_of(uid: u32) -> Option<ValidName> {
    ValidName::new(format!("{UPLOADS}{uid}").as_str()).ok()
}
