//! Access control lists of inodes: set, removed, changed by chmod, and inherited.

use dfs_common::inode_rules::SETGID;
use dfs_common::units::XATTR_VALUE_MAX_BYTES;
use dfs_common::wire::namespace::{NamespaceChange, NewMode};
use dfs_common::{ErrorCode, InodeId};

use super::xattr;
use crate::acl::{ACCESS, Acl, DEFAULT};
use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::rows::{Body, InodeRow};
use crate::store::Rows;
use crate::transaction::Transaction;

const PERMISSION_BITS: u32 = 0o777;

/// Sets the list that is the attribute `name`. The permission bits follow the access list, and a
/// list that says no more than they do is not stored.
pub(super) fn set<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    name: &[u8],
    value: &[u8],
) -> OpResult<NamespaceChange> {
    if value.len() > XATTR_VALUE_MAX_BYTES {
        return Err(ErrorCode::ArgumentTooBig.into());
    }
    let mut row = tx.inode(inode)?;
    if matches!(row.body, Body::Symlink { .. }) {
        return Err(ErrorCode::NotSupported.into());
    }
    let acl = Acl::decode(value)?;
    if name == DEFAULT {
        if !row.is_directory() {
            return Err(Refusal::DefaultOfFile.into());
        }
        xattr::put(tx, inode, &mut row, name, value)?;
    } else {
        row.mode = row.mode & !PERMISSION_BITS | acl.mode();
        if tx.caller().uid != 0 && tx.caller().gid != row.gid {
            // As for chmod(2): only members of the file's group may make programs run as that
            // group.
            row.mode &= !SETGID;
        }
        if acl.is_minimal() {
            xattr::delete(tx, inode, &mut row, name)?;
        } else {
            xattr::put(tx, inode, &mut row, name, value)?;
        }
        tx.restricts(&row);
    }
    row.touch_ctime(tx.now());
    tx.put_inode(inode, &row)?;
    Ok(NamespaceChange::Done)
}

/// Changes the inode's list after chmod(2) has changed its mode.
pub(super) fn follow_mode<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    row: &mut InodeRow,
) -> OpResult<()> {
    if let Some(value) = xattr::get(tx, inode, row, ACCESS)? {
        let mut acl = Acl::decode(&value)?;
        acl.set_mode(row.mode);
        xattr::put(tx, inode, row, ACCESS, &acl.encode())?;
    }
    Ok(())
}

/// Gives a new inode its mode, and the lists that it inherits from its directory. An inode with
/// lists is not held, since mounts assume that nothing that they hold has extended attributes.
pub(super) fn inherit<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (parent, directory): (InodeId, &InodeRow),
    (inode, row): (InodeId, &mut InodeRow),
    new: NewMode,
) -> OpResult<()> {
    let default = match row.body {
        Body::Symlink { .. } => None,
        _ => xattr::get(tx, parent, directory, DEFAULT)?,
    };
    let Some(value) = default else {
        row.mode = new.masked();
        return Ok(());
    };
    let (acl, mode) = Acl::decode(&value)?.inherited(new);
    row.mode = mode;
    if !acl.is_minimal() {
        xattr::put(tx, inode, row, ACCESS, &acl.encode())?;
    }
    if row.is_directory() {
        xattr::put(tx, inode, row, DEFAULT, &value)?;
    }
    if row.xattr_bytes > 0 {
        row.hold = None;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use dfs_common::wire::namespace::{Attributes, Caller, NamespaceAnswer, NamespaceOp, NamespaceRead, XattrMode};

    use super::*;
    use crate::testing::{Bench, create_op, name};

    const TOP: InodeId = InodeId::ROOT;

    /// A list with a user's entry. `bits` are those of owner, user, group, mask and others.
    fn with_user(bits: [u8; 5]) -> Vec<u8> {
        let [owner, user, group, mask, others] = bits;
        let entry = |tag: u8, bits: u8, id: u32| {
            let id = id.to_le_bytes();
            [tag, 0, bits, 0, id[0], id[1], id[2], id[3]]
        };
        let entries = [
            entry(1, owner, u32::MAX),
            entry(2, user, 1000),
            entry(4, group, u32::MAX),
            entry(16, mask, u32::MAX),
            entry(32, others, u32::MAX),
        ];
        [vec![2, 0, 0, 0], entries.concat()].concat()
    }

    fn list(bench: &Bench, inode: InodeId, attribute: &[u8]) -> Option<Vec<u8>> {
        let name = attribute.to_vec();
        match bench.read(NamespaceRead::GetXattr { inode, name }) {
            Ok(NamespaceAnswer::Xattr(value)) => Some(value),
            Err(ErrorCode::NoAttribute) => None,
            other => panic!("{other:?}"),
        }
    }

    fn set(bench: &mut Bench, inode: InodeId, attribute: &[u8], value: &[u8]) -> Result<(), ErrorCode> {
        let name = std::str::from_utf8(attribute).unwrap();
        bench.set_xattr(inode, name, value, XattrMode::Either)
    }

    fn chmod(bench: &mut Bench, inode: InodeId, mode: u32) -> Attributes {
        let set = dfs_common::wire::namespace::SetAttributes {
            mode: Some(mode),
            ..Default::default()
        };
        let commit = None;
        bench.entry(NamespaceOp::SetAttributes { inode, set, commit }).unwrap()
    }

    #[test]
    fn the_mode_and_the_list_follow_each_other() {
        let mut bench = Bench::new();
        let file = bench.create(TOP, "f").unwrap().inode;
        set(&mut bench, file, ACCESS, &with_user([6, 7, 4, 6, 0])).unwrap();
        assert_eq!(bench.stat(file).unwrap().mode, 0o660);
        chmod(&mut bench, file, 0o750);
        assert_eq!(list(&bench, file, ACCESS), Some(with_user([7, 7, 4, 5, 0])));
        // Without the user's entry and the mask, the permission bits say everything.
        let whole = with_user([6, 7, 4, 6, 0]);
        let minimal = [&whole[..12], &whole[20..28], &whole[36..]].concat();
        set(&mut bench, file, ACCESS, &minimal).unwrap();
        assert_eq!(bench.stat(file).unwrap().mode, 0o640);
        assert_eq!(list(&bench, file, ACCESS), None);
        assert!(!bench.stat(file).unwrap().has_xattrs);
        assert_eq!(set(&mut bench, file, DEFAULT, &whole), Err(ErrorCode::AccessDenied));
        assert_eq!(
            set(&mut bench, file, ACCESS, &whole[..30]),
            Err(ErrorCode::InvalidArgument)
        );
    }

    #[test]
    fn new_inodes_inherit_the_default_list() {
        let mut bench = Bench::new();
        let directory = bench.mkdir(TOP, "d").unwrap().inode;
        set(&mut bench, directory, DEFAULT, &with_user([7, 7, 5, 7, 0])).unwrap();
        let NamespaceOp::Create { exclusive, key, .. } = create_op(directory, "f") else {
            unreachable!()
        };
        let op = NamespaceOp::Create {
            parent: directory,
            name: name("f"),
            mode: NewMode {
                mode: 0o666,
                umask: 0o077,
            },
            exclusive,
            key,
        };
        let file = bench.entry(op).unwrap();
        assert_eq!(file.mode, 0o660, "the umask does not apply");
        assert_eq!(list(&bench, file.inode, ACCESS), Some(with_user([6, 7, 5, 6, 0])));
        assert_eq!(list(&bench, file.inode, DEFAULT), None);
        let below = bench.mkdir(directory, "below").unwrap();
        assert_eq!(below.mode, 0o750);
        assert_eq!(list(&bench, below.inode, DEFAULT), Some(with_user([7, 7, 5, 7, 0])));
        let link = bench.symlink(directory, "s", "target").unwrap();
        assert!(!link.has_xattrs);
        assert_eq!(
            set(&mut bench, link.inode, ACCESS, &with_user([7; 5])),
            Err(ErrorCode::NotSupported)
        );
    }

    #[test]
    fn only_members_of_the_group_keep_its_bit() {
        let mut bench = Bench::new();
        let file = bench.create(TOP, "f").unwrap();
        let owner = bench.caller;
        for (gid, mode) in [(file.gid, 0o2770), (file.gid + 1, 0o770)] {
            bench.caller = owner;
            chmod(&mut bench, file.inode, 0o2770);
            bench.caller = Caller { uid: 1000, gid };
            set(&mut bench, file.inode, ACCESS, &with_user([7, 7, 4, 7, 0])).unwrap();
            assert_eq!(bench.stat(file.inode).unwrap().mode, mode);
        }
    }
}
