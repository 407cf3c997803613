//! Creates inodes: regular files, directories, symlinks and special files.

use dfs_common::clone::Backing;
use dfs_common::inode_rules::{MODE_BITS, check_symlink_target, first_links, inherited_by_directory, new_gid};
use dfs_common::wire::namespace::NewData;
use dfs_common::wire::namespace::{FileKind, NamespaceChange, NewKey, NewMode, WrappedKey};
use dfs_common::{CutEpoch, ErrorCode, InodeId, LastCuts, Layout, ValidName, VersionVector, VolumeId};

use super::acl;
use super::link::check_room;
use crate::data_ids;
use crate::home::Home;
use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::rows::{Body, Growth, InodeRow};
use crate::store::Rows;
use crate::store::keys::Slot;
use crate::transaction::{OrphanCause, Transaction};

/// Longest wrapped key that is accepted. Keys of this version have 60 bytes.
pub(super) const KEY_MAX_BYTES: usize = 256;

/// What a new inode contains. The body of a regular file depends on the inode's number.
#[allow(clippy::large_enum_variant, reason = "it is used at once")]
enum NewBody<'a> {
    Regular(&'a NewKey),
    Other(Body),
}

/// The inode with this name, whatever it is, or a new file.
pub(crate) fn find_or_create<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    parent: InodeId,
    name: &ValidName,
    mode: NewMode,
    key: &NewKey,
) -> OpResult<NamespaceChange> {
    let directory = tx.directory(parent)?;
    let Some(found) = tx.find(parent, name)? else {
        return add_regular(tx, (parent, directory), name, mode, key);
    };
    let row = tx.inode(found.entry.inode)?;
    Ok(row.existing_entry(found.entry.inode))
}

/// Creates a file. Fails if the name exists.
pub(crate) fn create<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    parent: InodeId,
    name: &ValidName,
    mode: NewMode,
    key: &NewKey,
) -> OpResult<NamespaceChange> {
    let directory = tx.directory(parent)?;
    add_regular(tx, (parent, directory), name, mode, key)
}

fn add_regular<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (parent, directory): (InodeId, InodeRow),
    name: &ValidName,
    mode: NewMode,
    key: &NewKey,
) -> OpResult<NamespaceChange> {
    let slot = tx.vacancy(parent, name)?;
    let body = NewBody::Regular(key);
    add(tx, (parent, directory, slot), name, mode, body)
}

/// `O_TMPFILE`: the file is in no directory, and is removed when its session closes it without
/// giving it a name.
pub(crate) fn create_unnamed<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    parent: InodeId,
    mode: NewMode,
    key: &NewKey,
) -> OpResult<NamespaceChange> {
    let (inode, mut row) = new_regular(tx, parent, mode, key)?;
    row.nlink = 0;
    tx.counters.inodes -= 1;
    tx.put_orphan(inode, &row, OrphanCause::NeverNamed)?;
    tx.put_created(inode, &row)
}

/// The caller stores the row, and its name.
pub(super) fn new_regular<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    parent: InodeId,
    mode: NewMode,
    key: &NewKey,
) -> OpResult<(InodeId, InodeRow)> {
    let directory = tx.directory(parent)?;
    new_row(tx, (parent, &directory), mode, NewBody::Regular(key))
}

pub(crate) fn mkdir<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    parent: InodeId,
    name: &ValidName,
    mode: NewMode,
) -> OpResult<NamespaceChange> {
    let mut directory = tx.directory(parent)?;
    let slot = tx.vacancy(parent, name)?;
    check_room(tx, parent, &directory)?;
    directory.nlink += 1;
    let mode = NewMode {
        mode: mode.mode | inherited_by_directory(directory.mode),
        ..mode
    };
    let body = NewBody::Other(Body::Directory {
        parent,
        place: slot.0,
        entries: 0,
    });
    add(tx, (parent, directory, slot), name, mode, body)
}

/// What `mknod` creates.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Node<'a> {
    pub(crate) kind: FileKind,
    pub(crate) rdev: u32,
    pub(crate) key: Option<&'a NewKey>,
}

pub(crate) fn mknod<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    parent: InodeId,
    name: &ValidName,
    mode: NewMode,
    node: Node<'_>,
) -> OpResult<NamespaceChange> {
    let directory = tx.directory(parent)?;
    let slot = tx.vacancy(parent, name)?;
    let body = match (node.kind, node.key) {
        (FileKind::Regular, Some(key)) => NewBody::Regular(key),
        (FileKind::BlockDevice | FileKind::CharDevice, _) => NewBody::Other(Body::Special {
            kind: node.kind,
            rdev: node.rdev,
        }),
        (FileKind::Fifo | FileKind::Socket, _) => NewBody::Other(Body::Special {
            kind: node.kind,
            rdev: 0,
        }),
        (FileKind::Regular, None) => {
            return Err(Refusal::NoKey.into());
        }
        (FileKind::Directory | FileKind::Symlink, _) => return Err(ErrorCode::InvalidArgument.into()),
    };
    add(tx, (parent, directory, slot), name, mode, body)
}

pub(crate) fn symlink<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    parent: InodeId,
    name: &ValidName,
    target: &[u8],
) -> OpResult<NamespaceChange> {
    let directory = tx.directory(parent)?;
    check_symlink_target(target)?;
    let slot = tx.vacancy(parent, name)?;
    let target = target.to_vec();
    add(
        tx,
        (parent, directory, slot),
        name,
        0o777.into(),
        NewBody::Other(Body::Symlink { target }),
    )
}

/// Checks that a file in `volume` may have this key, which is wrapped for `bound_to`.
pub(super) fn check_key<R: Rows + ?Sized>(
    rows: &R,
    key: &WrappedKey,
    bound_to: VolumeId,
    volume: VolumeId,
) -> OpResult<()> {
    if key.bytes.len() > KEY_MAX_BYTES {
        return Err(Refusal::KeyTooLong.into());
    }
    if bound_to != volume {
        return Err(Refusal::KeyOfOtherVolume(volume).into());
    }
    let floor = crate::volumes::kek_floor(rows, volume)?;
    if key.version() < floor {
        return Err(Refusal::KekRetired(volume, floor).into());
    }
    Ok(())
}

/// The body of an empty regular file.
fn regular<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    directory: &InodeRow,
    key: &NewKey,
) -> OpResult<Body> {
    let (routing, volume) = (tx.context.routing, directory.volume);
    let table = match key.data {
        NewData::LikeInodeOn(table) => {
            Some(table).filter(|table| routing.tables.get(table).is_some_and(|it| !it.is_coded()))
        }
        NewData::LikeInode | NewData::OfSession(_) => routing.table_for_new(directory.policy.class),
    };
    let table = table.ok_or(Refusal::NoStorage)?;
    check_key(tx.rows, &key.wrapped, key.volume, volume)?;
    let data = data_ids::assign(tx, key.data, inode)?;
    Ok(Body::Regular {
        length_bytes: 0,
        data,
        layout: Layout::of(table, data),
        key: key.wrapped.clone(),
        versions: VersionVector::default(),
        cut: CutEpoch::NONE,
        cuts: LastCuts::default(),
        backing: Backing::default(),
    })
}

/// Creates an inode and its name. `directory` is the parent's row with every change but the new
/// entry.
fn add<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (parent, mut directory, slot): (InodeId, InodeRow, Slot),
    name: &ValidName,
    mode: NewMode,
    body: NewBody<'_>,
) -> OpResult<NamespaceChange> {
    let (inode, mut row) = new_row(tx, (parent, &directory), mode, body)?;
    row.home = tx.home(parent, slot);
    tx.count_entries(&mut directory, 1)?;
    tx.put_inode(parent, &directory)?;
    tx.put_entry(parent, slot, (inode, row.kind()), name)?;
    tx.put_created(inode, &row)
}

/// Creates an inode with the number, owner and times that a new inode in this directory gets.
fn new_row<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (parent, directory): (InodeId, &InodeRow),
    mode: NewMode,
    body: NewBody<'_>,
) -> OpResult<(InodeId, InodeRow)> {
    let (now, caller) = (tx.now(), tx.caller());
    let (inode, hold) = tx.new_inode()?;
    let body = match body {
        NewBody::Regular(key) => regular(tx, inode, directory, key)?,
        NewBody::Other(body) => body,
    };
    let gid = new_gid((directory.mode, directory.gid), caller);
    let mut row = InodeRow {
        mode: 0,
        nlink: first_links(body.kind()),
        uid: caller.uid,
        gid,
        atime: now,
        mtime: now,
        ctime: now,
        crtime: now,
        change: 1,
        policy: directory.policy.for_new(body.kind()),
        xattr_bytes: 0,
        hold: hold.filter(|_| tx.context.holds_in_volumes || directory.volume == VolumeId::DEFAULT),
        growth: Growth::Reported,
        guard: directory.guard,
        home: Home::In(parent),
        volume: directory.volume,
        body,
    };
    acl::inherit(tx, (parent, directory), (inode, &mut row), mode)?;
    row.mode &= MODE_BITS;
    tx.route.settle(&mut row, directory, mode);
    Ok((inode, row))
}
