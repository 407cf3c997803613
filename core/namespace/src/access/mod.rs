//! What a user of the cluster may do. Pure.
//!
//! A host's kernel checks permission bits for its local users, and the group trusts it. A user's
//! machine is not trusted: every read and every change of a user's session is checked here, in the
//! same transaction as the answer or the change. Two rules must both allow it: the permission bits
//! and lists of POSIX, and the access list that governs the inode.
//!
//! A host that is confined to a volume is checked here too. Its only rule is that every inode must
//! be in that volume.
//!
//! `changes` and `reads` have the tables of what each operation needs. What they refuse, `grants`
//! may still allow.

mod changes;
pub(crate) mod depth;
mod grants;
mod holds;
pub(crate) mod predict;
mod reads;
mod refusal;
pub(crate) mod standing;
mod view;

use std::cell::{Cell, RefCell};
use std::fmt;

use dfs_common::access::{DataPlace, Reason};
use dfs_common::actor::{Actor, Scope};
use dfs_common::wire::namespace::{AccessExplained, Attributes, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, Permissions, Rights, SessionId, User, VolumeId};

use self::standing::Standing;
use self::view::View;
use crate::route::Route;
use refusal::{Lack, Refusal};
pub(crate) use view::{StoredView, governing};

pub(crate) use self::depth::DEPTH_MAX;
use crate::acl::{ACCESS, Acl, CAPABILITY};
use crate::name_hash::NameHash;
use crate::obstacle::{OpError, OpResult};
use crate::removed::Passage;
use crate::rows::{Body, InodeRow, XattrRow};
use crate::store::Rows;

/// Bits that make a program run with another identity.
pub(crate) const SET_ID: u32 = 0o6000;

/// Who gets a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holder {
    /// The user who gives it.
    Giver,
    Other,
}

/// Checks what one user may do.
pub(crate) struct Checker<'a, V> {
    view: V,
    actor: &'a Actor,
    user: &'a User,
    scope: Option<Scope>,
    climbed_levels: Cell<usize>,
    obeys_grants: bool,
    /// By which right its checks have passed.
    route: Cell<Route>,
    /// The entries of a listing all have this directory.
    last_directory: RefCell<Option<(InodeId, Standing)>>,
}

impl<V> fmt::Debug for Checker<'_, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Checker({})", self.user.name)
    }
}

impl<'a, R: Rows + ?Sized> Checker<'a, StoredView<'a, R>> {
    pub(crate) const fn new(rows: &'a R, hasher: &'a dyn NameHash, session: SessionId, actor: &'a Actor) -> Self {
        Self::over(StoredView { rows, hasher, session }, actor)
    }
}

impl<'a, V: View> Checker<'a, V> {
    const fn over(view: V, actor: &'a Actor) -> Self {
        Self {
            view,
            actor,
            user: &actor.user,
            scope: actor.scope,
            climbed_levels: Cell::new(0),
            obeys_grants: true,
            route: Cell::new(Route::Ordinary),
            last_directory: RefCell::new(None),
        }
    }

    /// For snapshots, in which nobody could revoke a grant.
    pub(crate) fn without_grants(self) -> Self {
        Self {
            obeys_grants: false,
            ..self
        }
    }

    /// For the answer to a change that has passed by this route.
    pub(crate) fn after(self, route: Route) -> Self {
        self.route.set(route);
        self
    }

    pub(crate) fn route(&self) -> Route {
        self.route.get()
    }

    /// How many directories its checks have climbed. Each costs up to three rows.
    pub(crate) fn climbed_levels(&self) -> usize {
        self.climbed_levels.get()
    }

    fn climb(&self) {
        self.climbed_levels.set(self.climbed_levels.get() + 1);
    }

    fn owns(&self, row: &InodeRow) -> bool {
        self.actor.is(row.uid)
    }

    /// What the permission bits allow, or the access control list of POSIX if there is one.
    fn posix(&self, inode: InodeId, row: &InodeRow) -> OpResult<Rights> {
        self.posix_with(row, self.xattr(inode, row, ACCESS)?.as_ref())
    }

    fn posix_with(&self, row: &InodeRow, list: Option<&XattrRow>) -> OpResult<Rights> {
        let bits = match list.map(|list| Acl::decode(&list.value)).transpose()? {
            _ if self.actor.is_root_for(row.uid) => 6 | u32::from(row.is_directory() || row.mode & 0o111 != 0),
            Some(list) if self.actor.is_many() => list.allows_any(
                |uid| self.actor.is(uid),
                |gid| self.actor.is_in(gid),
                (row.uid, row.gid),
            ),
            None if self.actor.is_many() => {
                let classes = [(self.owns(row), 6), (self.actor.is_in(row.gid), 3)].into_iter();
                classes.fold(
                    row.mode,
                    |all, (is_in, shift)| if is_in { all | row.mode >> shift } else { all },
                )
            }
            Some(list) => list.allows(self.user, (row.uid, row.gid)),
            None if self.owns(row) => row.mode >> 6,
            None if self.user.is_in(row.gid) => row.mode >> 3,
            None => row.mode,
        };
        Ok(Rights {
            read: bits & 4 != 0,
            write: bits & 2 != 0,
            execute: bits & 1 != 0,
            uid: self.user.uid,
            gid: self.user.gid,
        })
    }

    fn passage(&self, directory: InodeId) -> OpResult<Option<Passage>> {
        let Some(row) = self.view.row(directory)? else {
            return self.view.removed(directory);
        };
        let posix_list = self.xattr(directory, &row, ACCESS)?;
        Ok(Some(Passage { row, posix_list }))
    }

    fn xattr(&self, inode: InodeId, row: &InodeRow, name: &[u8]) -> OpResult<Option<XattrRow>> {
        if row.xattr_bytes == 0 {
            return Ok(None);
        }
        self.view.xattr(inode, name)
    }

    /// What permission bits and access list allow together.
    fn both(&self, inode: InodeId, row: &InodeRow, posix: Rights, granted: Permissions) -> OpResult<Rights> {
        // Storage nodes cannot take a program's privileges away when a user writes, so only hosts,
        // whose kernels do that, may write to such a program.
        let is_privileged = matches!(row.body, Body::Regular { .. })
            && !self.actor.is_confined_host()
            && (row.mode & SET_ID != 0 || self.xattr(inode, row, CAPABILITY)?.is_some());
        Ok(Rights {
            read: posix.read && granted.contains(Permissions::READ),
            write: posix.write && granted.contains(Permissions::WRITE) && !is_privileged,
            execute: posix.execute && granted.contains(Permissions::READ),
            ..posix
        })
    }

    /// What both the access list and the session's token grant.
    fn granted(&self, row: &InodeRow) -> OpResult<(Permissions, Reason)> {
        if self.actor.is_confined_host() {
            return Ok((Permissions::ALL, Reason::NoList));
        }
        let (granted, reason) = self.view.granted(row, self.user)?;
        let limit = self.scope.map_or(Permissions::ALL, |scope| scope.permissions);
        Ok((granted.intersection(limit), reason))
    }

    /// The nearest directory above the inode that does not let the user through. Requests name
    /// inodes by their numbers, which are easy to guess, so the user must be able to reach them by
    /// a path. A file that has had several names has no single path: only its own permissions
    /// protect it.
    fn barrier(&self, inode: InodeId) -> OpResult<Option<InodeId>> {
        let first = self.view.inspect(inode, |row| (row.above(), self.owns(row)))?;
        let Some((mut above, is_own)) = first.filter(|_| inode != InodeId::ROOT) else {
            return Ok(None);
        };
        let mut passed = None;
        for _ in 0..DEPTH_MAX {
            let Some(directory) = above else { return Ok(None) };
            self.climb();
            let pass = |row: &InodeRow, posix_list: Option<XattrRow>| -> OpResult<_> {
                let is_granted =
                    row.guard == passed || self.view.granted(row, self.user)?.0.contains(Permissions::READ);
                let is_open = is_granted && self.posix_with(row, posix_list.as_ref())?.execute;
                Ok(is_open.then_some((row.guard, row.above())))
            };
            let next = match self
                .view
                .inspect(directory, |row| pass(row, self.xattr(directory, row, ACCESS)?))?
            {
                Some(next) => next,
                None => match self.view.removed(directory)? {
                    Some(Passage { row, posix_list }) => pass(&row, posix_list),
                    // Nobody knows any more whom it let through.
                    None => return Ok((!is_own).then_some(directory)),
                },
            };
            let Some((guard, parent)) = next? else {
                return Ok(Some(directory));
            };
            passed = guard;
            above = parent.filter(|_| directory != InodeId::ROOT);
        }
        Ok(above)
    }

    /// Whether the inode is the directory of the user's token or in it, or there is no token.
    fn is_in_scope(&self, inode: InodeId) -> OpResult<bool> {
        let Some(scope) = self.scope.filter(|scope| scope.directory != Scope::EVERYWHERE) else {
            return Ok(true);
        };
        // One name there is enough. The paths of all names share the limit.
        let mut paths = vec![inode];
        for _ in 0..DEPTH_MAX {
            match paths.pop() {
                Some(at) if at == scope.directory => return Ok(true),
                Some(InodeId::ROOT) => {}
                Some(at) => {
                    self.climb();
                    match self.view.row(at)? {
                        Some(row) if row.is_directory() => paths.extend(row.above()),
                        Some(row) => paths.extend(row.home.directories()),
                        None => paths.extend(self.view.removed(at)?.and_then(|it| it.row.above())),
                    }
                }
                None => break,
            }
        }
        Ok(false)
    }

    /// Checks that the inode is in the volume with this directory.
    fn stay_in_volume(&self, root: InodeId, inode: InodeId) -> OpResult<()> {
        let volume_of = |inode| self.view.inspect(inode, |row| row.volume);
        match volume_of(inode)? {
            None => Err(crate::refusal::Refusal::Gone(inode).into()),
            found if found == volume_of(root)? && found != Some(VolumeId::DEFAULT) => Ok(()),
            Some(_) => Err(self.denied("reach", inode, Lack::OutsideVolume)),
        }
    }

    /// Checks that the user can reach the inode by a path.
    fn reach(&self, inode: InodeId) -> OpResult<()> {
        if let Some(scope) = self.scope.filter(|_| self.actor.is_confined_host()) {
            return self.stay_in_volume(scope.directory, inode);
        }
        if self.user.is_anonymous() {
            return Err(self.denied("reach", inode, Lack::NotPublic));
        }
        if !self.is_in_scope(inode)? {
            if self.view.row(inode)?.is_none() && self.view.has_protocol_37()? {
                return Err(crate::refusal::Refusal::Gone(inode).into());
            }
            return Err(self.denied("reach", inode, Lack::OutsideToken));
        }
        match self.barrier(inode)? {
            None => Ok(()),
            Some(directory) => Err(self.denied("reach", inode, Lack::Barrier(directory))),
        }
    }

    /// What `open(2)` and `access(2)` allow.
    fn rights(&self, inode: InodeId, row: &InodeRow) -> OpResult<Rights> {
        let (posix, (granted, _)) = (self.posix(inode, row)?, self.granted(row)?);
        self.both(inode, row, posix, granted)
    }

    /// Whether the user may search and list this directory, if they can reach it. The row may be an
    /// earlier one of a directory that is gone.
    pub(crate) fn directory_rights(&self, inode: InodeId, row: &InodeRow) -> OpResult<Rights> {
        // Its POSIX list went with it, and the group's bits are only the mask of that list.
        if row.xattr_bytes > 0 && !self.owns(row) && self.view.row(inode)?.is_none() {
            return Ok(Rights::default());
        }
        self.rights(inode, row)
    }

    /// Checks that the user may list the directory with attributes, whoever holds it.
    pub(crate) fn may_walk(&self, inode: InodeId, row: &InodeRow) -> OpResult<()> {
        self.reach(inode)?;
        match self.rights(inode, row)? {
            may if may.read && may.execute => Ok(()),
            _ => {
                self.need_granted("list", inode, row, Permissions::READ)?;
                Err(self.denied("list", inode, Lack::Bits))
            }
        }
    }

    /// Whether the user may read and write the file's data. Permission bits do not limit the owner,
    /// since a file stays open when they change, and may be created without them.
    fn data(&self, inode: InodeId, row: &InodeRow) -> OpResult<(bool, bool)> {
        let (posix, (granted, _)) = (self.posix(inode, row)?, self.granted(row)?);
        let posix = Rights {
            read: posix.read || self.owns(row),
            write: posix.write || self.owns(row),
            ..posix
        };
        let allowed = self.both(inode, row, posix, granted)?;
        Ok((allowed.read, allowed.write))
    }

    /// Adds what the user may do to attributes, and removes the key if the user may not use the
    /// data.
    pub(crate) fn show(&self, attributes: &mut Attributes) -> OpResult<()> {
        let inode = attributes.inode;
        let Some(row) = self.view.row(inode)? else {
            return Err(ErrorCode::StaleInode.into());
        };
        let is_reached = self.route() == Route::Ordinary || self.is_reached(inode, &row)?;
        let mut rights = if is_reached {
            self.rights(inode, &row)?
        } else {
            Rights::default()
        };
        if !(rights.read && rights.write) {
            rights = either(rights, self.granted_rights(inode, &row)?);
        }
        attributes.rights = Some(rights);
        if let Some(file) = &mut attributes.file
            && !(rights.read || rights.write)
            && (!is_reached || self.data(inode, &row)? == (false, false))
        {
            file.key.bytes.clear();
        }
        Ok(())
    }

    /// Whether modes and lists let the user get to an inode that a grant has led to.
    fn is_reached(&self, inode: InodeId, row: &InodeRow) -> OpResult<bool> {
        Ok(!self.user.is_anonymous() && row.above().is_some() && self.barrier(inode)?.is_none())
    }

    fn denied(&self, what: &str, inode: InodeId, lack: Lack) -> OpError {
        let user = &self.user.name;
        Refusal::Denied {
            user,
            what,
            inode,
            lack,
        }
        .into()
    }

    /// Checks both rules.
    fn need(&self, what: &str, inode: InodeId, posix: Option<fn(Rights) -> bool>, list: Permissions) -> OpResult<()> {
        self.view.check(inode, &|row| {
            if let Some(allows) = posix
                && !allows(self.posix(inode, row)?)
            {
                return Err(self.denied(what, inode, Lack::Bits));
            }
            self.need_granted(what, inode, row, list)
        })
    }

    fn need_granted(&self, what: &str, inode: InodeId, row: &InodeRow, list: Permissions) -> OpResult<()> {
        let (granted, _) = self.granted(row)?;
        if granted.contains(list) {
            return Ok(());
        }
        Err(self.denied(what, inode, Lack::Granted { granted, needed: list }))
    }

    /// Checks whether the user may give somebody a token for the directory: nobody can grant more
    /// than they have, and a token for others needs the permission to share.
    pub(crate) fn may_lend(&self, directory: InodeId, lent: Permissions, holder: Holder) -> OpResult<()> {
        self.reach(directory)?;
        let row = self.view.inode(directory)?;
        if !row.is_directory() {
            return Err(Refusal::TokenForFile(directory).into());
        }
        let (granted, reason) = self.granted(&row)?;
        if holder == Holder::Other && reason == Reason::NoList {
            // Permission bits alone would let the holder open the files to everybody for good.
            return Err(self.denied("share", directory, Lack::NoList));
        }
        let needed = match holder {
            Holder::Giver => lent,
            Holder::Other => lent.union(Permissions::SHARE),
        };
        if granted.contains(needed) {
            return Ok(());
        }
        Err(self.denied("give a token for", directory, Lack::Granted { granted, needed }))
    }

    /// Checks whether the user may lock the file. As for flock(2), readers may get exclusive locks.
    fn need_lock(&self, inode: InodeId) -> OpResult<()> {
        let row = self.view.inode(inode)?;
        match self.data(inode, &row)? {
            (false, false) => Err(self.denied("lock", inode, Lack::Data)),
            _ => Ok(()),
        }
    }

    /// Checks whether the user may write to the file's data.
    fn need_write(&self, inode: InodeId) -> OpResult<()> {
        let row = self.view.inode(inode)?;
        if self.data(inode, &row)?.1 {
            return Ok(());
        }
        Err(self.denied("write to", inode, Lack::Writing))
    }
}

/// What a user may do with an inode, and why.
pub(crate) fn explain<V: View>(checker: &Checker<'_, V>, inode: InodeId) -> OpResult<AccessExplained> {
    let row = checker.view.inode(inode)?;
    let (granted, reason) = checker.granted(&row)?;
    let (barrier, by_grants) = (checker.barrier(inode)?, checker.granted_rights(inode, &row)?);
    Ok(AccessExplained {
        granted,
        reason,
        posix: checker.posix(inode, &row)?,
        rights: match barrier {
            _ if checker.user.disabled => Rights::default(),
            None if !checker.user.is_anonymous() => either(checker.rights(inode, &row)?, by_grants),
            _ if by_grants.read || by_grants.write || by_grants.execute => by_grants,
            _ => Rights::default(),
        },
        barrier,
        disabled: checker.user.disabled,
    })
}

/// Whether the user may read and write the data of a file, and the file's truncation epoch.
///
/// # Errors
/// `AccessDenied` if neither.
pub(crate) fn data_rights<V: View>(checker: &Checker<'_, V>, inode: InodeId) -> OpResult<((bool, bool), DataPlace)> {
    checker.or_granted(checker.reach(inode), &|| {
        checker.grants_read(&NamespaceRead::GetAttributes { inode })
    })?;
    let row = checker.view.inode(inode)?;
    let Body::Regular { data, cut, layout, .. } = row.body else {
        return Err(crate::refusal::Refusal::NotRegular(inode).into());
    };
    let mut allowed = if checker.route() == Route::Ordinary {
        checker.data(inode, &row)?
    } else {
        (false, false)
    };
    if allowed != (true, true) {
        let more = checker.granted_rights(inode, &row)?;
        allowed = (allowed.0 || more.read, allowed.1 || more.write);
    }
    match allowed {
        (false, false) => Err(checker.denied("read or write", inode, Lack::Data)),
        allowed => Ok((
            allowed,
            DataPlace {
                data,
                cut,
                table: layout.table,
                volume: row.volume,
                snapshot: None,
            },
        )),
    }
}

const fn either(one: Rights, other: Rights) -> Rights {
    Rights {
        read: one.read || other.read,
        write: one.write || other.write,
        execute: one.execute || other.execute,
        ..other
    }
}
