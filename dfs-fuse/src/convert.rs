//! Conversions between the kernel's types and those of dfs. Pure functions.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dfs_client::{Client, OpenMode};
use dfs_common::wire::namespace::{Attributes, Caller, FileKind, NewMode, RenameMode, SetTime, XattrMode};
use dfs_common::{Error, FileHandleId, Result, Timestamp, ValidName};
use fuser::{
    Errno, FileAttr, FileHandle, FileType, FopenFlags, INodeNo, Mode, OpenAccMode, OpenFlags, Owner, RenameFlags,
    Request, TimeOrNow, XattrFlags,
};

/// `st_blksize`: a size that one chunk request transfers efficiently.
const PREFERRED_IO_BYTES: u32 = 1 << 20;

/// The same for a directory. glibc lists it with a buffer of this size, and recent kernels
/// allocate as much for each call, however few entries there are.
const LISTING_BYTES: u32 = 32 << 10;

/// Linux's id for a user or group that has none here.
pub(crate) const NOBODY: u32 = 65_534;

/// The unit of `st_blocks`.
const SECTOR_BYTES: u64 = 512;

/// An argument of a system call that dfs does not support.
#[derive(Debug, thiserror::Error)]
enum Unsupported {
    #[error("mknod of file type {0:?}")]
    FileType(FileType),
    #[error("rename flags {0:#x}")]
    RenameFlags(u32),
    #[error("setxattr flags {0:#x}")]
    SetxattrFlags(i32),
}

dfs_common::error_code!(Unsupported => InvalidArgument);

pub(crate) const fn handle(handle: FileHandle) -> FileHandleId {
    FileHandleId(handle.0)
}

pub(crate) fn name(name: &OsStr) -> Result<ValidName> {
    ValidName::new(name.as_bytes())
}

pub(crate) const fn file_type(kind: FileKind) -> FileType {
    match kind {
        FileKind::Regular => FileType::RegularFile,
        FileKind::Directory => FileType::Directory,
        FileKind::Symlink => FileType::Symlink,
        FileKind::Fifo => FileType::NamedPipe,
        FileKind::Socket => FileType::Socket,
        FileKind::BlockDevice => FileType::BlockDevice,
        FileKind::CharDevice => FileType::CharDevice,
    }
}

/// What `mknod(2)` makes.
pub(crate) fn kind_of_node(kind: FileType) -> Result<FileKind> {
    match kind {
        FileType::RegularFile => Ok(FileKind::Regular),
        FileType::NamedPipe => Ok(FileKind::Fifo),
        FileType::Socket => Ok(FileKind::Socket),
        FileType::BlockDevice => Ok(FileKind::BlockDevice),
        FileType::CharDevice => Ok(FileKind::CharDevice),
        FileType::Directory | FileType::Symlink => Err(Unsupported::FileType(kind).into()),
    }
}

/// The owner and group as programs see them. On the mount of a cluster user, that user's files
/// appear to belong to whoever mounted them here, because programs such as git check the owner.
fn owner_here(attributes: &Attributes) -> (u32, u32) {
    let Some(user) = attributes.rights else {
        return (attributes.uid, attributes.gid);
    };
    let here = |number, users, local| match number {
        number if number == users => local,
        // Another user, whose number happens to be the local user's.
        number if number == local => NOBODY,
        number => number,
    };
    (
        here(attributes.uid, user.uid, rustix::process::geteuid().as_raw()),
        here(attributes.gid, user.gid, rustix::process::getegid().as_raw()),
    )
}

/// The reverse of [`owner_here`], for a change of owner or group.
pub(crate) fn owner_there(
    attributes: &Attributes,
    (uid, gid): (Option<u32>, Option<u32>),
) -> (Option<u32>, Option<u32>) {
    let Some(user) = attributes.rights else {
        return (uid, gid);
    };
    let there = |wanted, users, local| if wanted == Some(local) { Some(users) } else { wanted };
    (
        there(uid, user.uid, rustix::process::geteuid().as_raw()),
        there(gid, user.gid, rustix::process::getegid().as_raw()),
    )
}

pub(crate) fn file_attr(attributes: &Attributes) -> FileAttr {
    let (uid, gid) = owner_here(attributes);
    let sectors = match attributes.kind {
        FileKind::Regular | FileKind::Directory => attributes.length_bytes.div_ceil(SECTOR_BYTES),
        _ => 0,
    };
    FileAttr {
        ino: INodeNo(attributes.inode.get()),
        size: attributes.length_bytes,
        blocks: sectors,
        atime: system_time(attributes.atime),
        mtime: system_time(attributes.mtime),
        ctime: system_time(attributes.ctime),
        crtime: system_time(attributes.crtime),
        kind: file_type(attributes.kind),
        perm: (attributes.mode & 0o7777) as u16,
        nlink: attributes.nlink,
        uid,
        gid,
        rdev: attributes.rdev,
        blksize: match attributes.kind {
            FileKind::Directory => LISTING_BYTES,
            _ => PREFERRED_IO_BYTES,
        },
        flags: 0,
    }
}

/// Whether the file has holes, so that its length does not tell how much space it uses.
pub(crate) fn is_sparse(attributes: &Attributes) -> bool {
    attributes.file.as_ref().is_some_and(|file| file.sparse)
}

/// Attributes with the space that the file uses. For a file with holes the chains report it; if
/// they do not answer within a second, the length is used instead.
pub(crate) async fn attr_with_room(client: &Client, attributes: &Attributes, mut attr: FileAttr) -> FileAttr {
    if is_sparse(attributes)
        && let Ok(bytes) = client.allocated_bytes(attributes).await
    {
        attr.blocks = bytes.div_ceil(SECTOR_BYTES);
    }
    attr
}

/// The answer to a lookup that tells the kernel to remember that a name does not exist.
pub(crate) const fn no_inode() -> FileAttr {
    FileAttr {
        ino: INodeNo(0),
        size: 0,
        blocks: 0,
        atime: UNIX_EPOCH,
        mtime: UNIX_EPOCH,
        ctime: UNIX_EPOCH,
        crtime: UNIX_EPOCH,
        kind: FileType::Directory,
        perm: 0o755,
        nlink: 2,
        uid: 0,
        gid: 0,
        rdev: 0,
        blksize: LISTING_BYTES,
        flags: 0,
    }
}

pub(crate) fn system_time(stamp: Timestamp) -> SystemTime {
    let (seconds, nanos) = stamp.to_parts();
    let whole = Duration::from_secs(seconds.unsigned_abs());
    let base = if seconds < 0 {
        UNIX_EPOCH.checked_sub(whole)
    } else {
        UNIX_EPOCH.checked_add(whole)
    };
    base.and_then(|time| time.checked_add(Duration::from_nanos(u64::from(nanos))))
        .unwrap_or(UNIX_EPOCH)
}

pub(crate) fn timestamp_from_kernel(time: SystemTime) -> Timestamp {
    match time.duration_since(UNIX_EPOCH) {
        Ok(after) => Timestamp::from_parts(i64::try_from(after.as_secs()).unwrap_or(i64::MAX), after.subsec_nanos()),
        Err(before) => {
            let before = before.duration();
            let seconds = i64::try_from(before.as_secs()).map_or(i64::MIN, |seconds| -seconds);
            match before.subsec_nanos() {
                0 => Timestamp::from_parts(seconds, 0),
                nanos => Timestamp::from_parts(seconds.saturating_sub(1), 1_000_000_000 - nanos),
            }
        }
    }
}

pub(crate) fn set_time(time: TimeOrNow) -> SetTime {
    match time {
        TimeOrNow::Now => SetTime::Now,
        TimeOrNow::SpecificTime(time) => SetTime::To(timestamp_from_kernel(time)),
    }
}

/// The user and group that make the request. The kernel always sends them, except on mounts with
/// mapped ids, which this one does not allow.
pub(crate) fn caller(request: &Request) -> Caller {
    Caller {
        uid: request.uid().unwrap_or(NOBODY),
        gid: request.gid().unwrap_or(NOBODY),
    }
}

/// The owner of a new inode.
pub(crate) const fn creator(owner: Owner) -> Caller {
    Caller {
        uid: owner.uid,
        gid: owner.gid,
    }
}

/// Who creates an inode, and with which mode.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Creation {
    pub(crate) owner: Caller,
    pub(crate) mode: NewMode,
}

impl Creation {
    pub(crate) fn new(owner: Caller, mode: Mode, umask: Mode) -> Self {
        let mode = NewMode {
            mode: mode.bits().into(),
            umask: umask.bits().into(),
        };
        Self { owner, mode }
    }
}

/// Set by the kernel if it opens a file to run it (`__FMODE_EXEC`).
const FMODE_EXEC: i32 = 0x20;

pub(crate) fn open_mode(flags: OpenFlags) -> OpenMode {
    let access = flags.acc_mode();
    let truncate = flags.0 & libc::O_TRUNC != 0;
    OpenMode {
        read: access != OpenAccMode::O_WRONLY,
        // Linux truncates for O_RDONLY | O_TRUNC too. The kernel has checked write permission.
        write: access != OpenAccMode::O_RDONLY || truncate,
        // A descriptor that only reads needs nothing special, and can then be mapped on any kernel.
        append: flags.0 & libc::O_APPEND != 0 && access != OpenAccMode::O_RDONLY,
        truncate,
        direct: flags.0 & libc::O_DIRECT != 0,
        execute: flags.0 & FMODE_EXEC != 0,
    }
}

/// Appends bypass the page cache, because the kernel would send one write in several parts, and
/// another mount could append between them.
pub(crate) fn handle_flags(mode: OpenMode) -> FopenFlags {
    if mode.append {
        FopenFlags::FOPEN_DIRECT_IO
    } else {
        FopenFlags::empty()
    }
}

pub(crate) fn rename_mode(flags: RenameFlags) -> Result<RenameMode> {
    if flags == RenameFlags::empty() {
        Ok(RenameMode::Replace)
    } else if flags == RenameFlags::RENAME_NOREPLACE {
        Ok(RenameMode::NoReplace)
    } else if flags == RenameFlags::RENAME_EXCHANGE {
        Ok(RenameMode::Exchange)
    } else if flags == RenameFlags::RENAME_WHITEOUT {
        Ok(RenameMode::Whiteout)
    } else if flags == RenameFlags::RENAME_WHITEOUT | RenameFlags::RENAME_NOREPLACE {
        Ok(RenameMode::WhiteoutNoReplace)
    } else {
        Err(Unsupported::RenameFlags(flags.bits()).into())
    }
}

pub(crate) fn xattr_mode(flags: XattrFlags) -> Result<XattrMode> {
    match flags.bits() {
        0 => Ok(XattrMode::Either),
        libc::XATTR_CREATE => Ok(XattrMode::Create),
        libc::XATTR_REPLACE => Ok(XattrMode::Replace),
        other => Err(Unsupported::SetxattrFlags(other).into()),
    }
}

pub(crate) fn errno(error: &Error) -> Errno {
    Errno::from_i32(error.errno())
}

/// Namespaces of extended attributes that dfs stores. Of `system.*`, it has access control lists.
const STORED: [&[u8]; 3] = [b"user.", TRUSTED, SECURITY];
const TRUSTED: &[u8] = b"trusted.";
const SECURITY: &[u8] = b"security.";

/// Access control lists.
const ACLS: [&[u8]; 2] = [b"system.posix_acl_access", b"system.posix_acl_default"];

pub(crate) fn is_acl(name: &[u8]) -> bool {
    ACLS.contains(&name)
}

pub(crate) fn is_stored(name: &[u8]) -> bool {
    is_acl(name) || STORED.iter().any(|space| name.starts_with(space))
}

/// Whether a user sees this attribute when listing those of a file: xattr(7) reserves `trusted.*`
/// for processes with CAP_SYS_ADMIN.
pub(crate) fn is_listed_to(uid: Option<u32>, name: &[u8]) -> bool {
    uid == Some(0) || !name.starts_with(TRUSTED)
}

/// Whether the kernel itself reads this attribute: before every write and exec, or to check
/// permissions.
pub(crate) fn is_asked_by_kernel(name: &[u8]) -> bool {
    is_acl(name) || name.starts_with(SECURITY)
}

/// The error for an extended attribute of a file that has none. `ls` asks for the SELinux label of
/// every file until it learns that there are none. (With SELinux, the kernel answers that question
/// itself.)
pub(crate) fn missing(name: &[u8]) -> Errno {
    if name == b"security.selinux" {
        Errno::EOPNOTSUPP
    } else {
        Errno::NO_XATTR
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{ErrorCode, InodeId};

    use super::*;
    use dfs_common::{Policy, access::Rights};
    use proptest::prelude::*;

    fn attributes(kind: FileKind, length_bytes: u64) -> Attributes {
        Attributes {
            inode: InodeId(7),
            kind,
            mode: 0o104_755,
            nlink: 3,
            uid: 1000,
            gid: 100,
            rdev: 0x0103,
            length_bytes,
            atime: Timestamp::from_parts(1, 2),
            mtime: Timestamp::from_parts(-5, 300_000_000),
            ctime: Timestamp::from_parts(3, 4),
            crtime: Timestamp::from_parts(0, 0),
            change: 9,
            file: None,
            policy: Policy::default(),
            has_xattrs: false,
            volume: dfs_common::VolumeId::DEFAULT,
            rights: None,
        }
    }

    #[test]
    fn a_users_files_are_shown_as_those_of_who_mounted() {
        let mut file = attributes(FileKind::Regular, 5);
        (file.uid, file.gid) = (100_000, 100_001);
        let me = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
        let shown = |file: &Attributes| (file_attr(file).uid, file_attr(file).gid);
        assert_eq!(shown(&file), (100_000, 100_001), "a host's mount");
        file.rights = Some(Rights {
            uid: 100_000,
            gid: 100_001,
            ..Default::default()
        });
        assert_eq!(shown(&file), me);
        let there = owner_there(&file, (Some(me.0), Some(me.1)));
        assert_eq!(there, (Some(100_000), Some(100_001)));
        assert_eq!(owner_there(&file, (None, Some(7))), (None, Some(7)));
        (file.uid, file.gid) = (100_002, me.1);
        assert_eq!(shown(&file), (100_002, NOBODY), "somebody else's");
    }

    #[test]
    fn attributes_become_what_stat_shows() {
        let shown = file_attr(&attributes(FileKind::Regular, 513));
        assert_eq!((shown.ino, shown.size, shown.blocks), (INodeNo(7), 513, 2));
        assert_eq!(
            (shown.perm, shown.kind, shown.nlink),
            (0o4755, FileType::RegularFile, 3)
        );
        assert_eq!((shown.uid, shown.gid, shown.rdev), (1000, 100, 0x0103));
        assert_eq!(shown.mtime, UNIX_EPOCH - Duration::from_millis(4700));
        assert_eq!(file_attr(&attributes(FileKind::Symlink, 20)).blocks, 0);
    }

    #[test]
    fn types_of_mknod() {
        use FileKind::{BlockDevice, CharDevice, Fifo, Regular, Socket};
        for kind in [Regular, Fifo, Socket, BlockDevice, CharDevice] {
            assert_eq!(kind_of_node(file_type(kind)).ok(), Some(kind));
        }
        assert!(kind_of_node(FileType::Directory).is_err());
    }

    #[test]
    fn flags_of_open_rename_and_setxattr() {
        let open = |flags| open_mode(OpenFlags(flags));
        let mode = |read, write, append, truncate| OpenMode {
            read,
            write,
            append,
            truncate,
            direct: false,
            execute: false,
        };
        let direct = OpenMode {
            direct: true,
            ..mode(true, true, false, false)
        };
        assert_eq!(open(libc::O_RDWR | libc::O_DIRECT), direct);
        assert_eq!(open(libc::O_RDONLY), mode(true, false, false, false));
        assert_eq!(open(libc::O_WRONLY | libc::O_APPEND), mode(false, true, true, false));
        assert_eq!(open(libc::O_RDWR | libc::O_TRUNC), mode(true, true, false, true));
        assert_eq!(open(libc::O_RDONLY | libc::O_TRUNC), mode(true, true, false, true));
        assert_eq!(rename_mode(RenameFlags::empty()).ok(), Some(RenameMode::Replace));
        assert_eq!(
            rename_mode(RenameFlags::RENAME_NOREPLACE).ok(),
            Some(RenameMode::NoReplace)
        );
        assert_eq!(
            rename_mode(RenameFlags::RENAME_EXCHANGE).ok(),
            Some(RenameMode::Exchange)
        );
        let both = RenameFlags::RENAME_EXCHANGE | RenameFlags::RENAME_NOREPLACE;
        assert_eq!(rename_mode(both).map_err(|e| e.errno()).err(), Some(libc::EINVAL));
        assert_eq!(
            rename_mode(RenameFlags::RENAME_WHITEOUT).ok(),
            Some(RenameMode::Whiteout)
        );
        assert!(rename_mode(RenameFlags::RENAME_WHITEOUT | RenameFlags::RENAME_EXCHANGE).is_err());
        assert_eq!(xattr_mode(XattrFlags::empty()).ok(), Some(XattrMode::Either));
        assert_eq!(xattr_mode(XattrFlags::XATTR_CREATE).ok(), Some(XattrMode::Create));
        assert_eq!(xattr_mode(XattrFlags::XATTR_REPLACE).ok(), Some(XattrMode::Replace));
        assert!(xattr_mode(XattrFlags::all()).is_err());
    }

    #[test]
    fn every_error_has_the_errno_of_the_one_map() {
        for &code in ErrorCode::EVERY {
            let error = Error::from(code);
            assert_eq!(errno(&error).code(), error.errno(), "{code:?}");
        }
    }

    #[test]
    fn attributes_that_nobody_stores_are_known_by_name() {
        for stored in [&b"user.colour"[..], b"trusted.x", b"security.capability"] {
            assert!(is_stored(stored));
        }
        assert!(!is_stored(b"system.nfs4_acl") && !is_stored(b""));
        assert!(is_asked_by_kernel(b"security.capability") && !is_asked_by_kernel(b"user.security."));
    }

    /// The time that a `struct timespec` means, decoded as fuser does it.
    fn as_fuser_decodes(seconds: i64, nanos: u32) -> SystemTime {
        let whole = Duration::from_secs(seconds.unsigned_abs());
        let second = if seconds >= 0 {
            UNIX_EPOCH + whole
        } else {
            UNIX_EPOCH - whole
        };
        second + Duration::from_nanos(u64::from(nanos))
    }

    proptest! {
        #[test]
        fn times_survive_the_way_in(seconds in -9_000_000_000_i64..9_000_000_000, nanos in 0_u32..1_000_000_000) {
            let stamp = timestamp_from_kernel(as_fuser_decodes(seconds, nanos));
            prop_assert_eq!(stamp, Timestamp::from_parts(seconds, nanos));
        }

        #[test]
        fn times_survive_the_way_out(nanos: i64) {
            let stamp = Timestamp::from_nanos(nanos);
            let time = system_time(stamp);
            let back = match time.duration_since(UNIX_EPOCH) {
                Ok(after) => i128::try_from(after.as_nanos()).unwrap(),
                Err(before) => -i128::try_from(before.duration().as_nanos()).unwrap(),
            };
            prop_assert_eq!(back, i128::from(nanos));
        }
    }
}
