//! Rules for the attributes of inodes. The metadata group applies them to its rows, and a mount to
//! the inodes that it holds; both must reach the same result.

use crate::cut::CutEpoch;
use crate::error::ErrorCode;
use crate::layout::Layout;
use crate::time::Timestamp;
use crate::units::{LINK_MAX, SYMLINK_MAX_BYTES};
use crate::wire::namespace::{Attributes, Caller, FileKind, RenameMode, SetAttributes, SetTime, WriteCommit};

/// The bits of a mode that an inode stores.
pub const MODE_BITS: u32 = 0o7777;
pub const SETGID: u32 = 0o2000;
const SETUID: u32 = 0o4000;
const GROUP_EXECUTE: u32 = 0o010;

/// Clears the bits that run a program as its owner or group. Setgid without group execute does not
/// do that, and stays.
pub const fn without_privileges(mode: u32) -> u32 {
    if mode & GROUP_EXECUTE == 0 {
        mode & !SETUID
    } else {
        mode & !(SETUID | SETGID)
    }
}

/// Whether a file loses its privileges when this caller truncates it, extends it or punches a hole.
pub const fn drops_privileges(caller: Caller) -> bool {
    caller.uid != 0
}

/// Whether the caller may give another name to an inode with this mode and owner. As with the
/// `protected_hardlinks` of Linux, nobody else can keep a privileged program after its owner has
/// replaced it.
const fn may_link((mode, uid): (u32, u32), caller: Caller) -> bool {
    caller.uid == 0 || caller.uid == uid || without_privileges(mode) == mode
}

/// Whether the caller may set this mode on an inode of this kind and owner. The caller's kernel has
/// checked that, but the owner may have changed since, and the former one must not make the file a
/// privileged program of the new one.
pub fn may_set_mode((kind, uid): (FileKind, u32), mode: Option<u32>, caller: Caller) -> bool {
    kind != FileKind::Regular || mode.is_none_or(|mode| may_link((mode, uid), caller))
}

/// The mode after a change of attributes. chown(2) clears privileges, also for root, unless the
/// caller sets the mode explicitly: the old owner may have set them a moment before.
pub fn mode_after(mode: u32, kind: FileKind, set: &SetAttributes) -> u32 {
    let changes_owner = set.uid.is_some() || set.gid.is_some();
    match set.mode {
        Some(mode) => mode & MODE_BITS,
        None if changes_owner && kind != FileKind::Directory => without_privileges(mode),
        None => mode,
    }
}

/// The atime or mtime after a change of attributes.
pub const fn time_after(before: Timestamp, set: Option<SetTime>, now: Timestamp) -> Timestamp {
    match set {
        None => before,
        Some(SetTime::Now) => now,
        Some(SetTime::To(time)) => time,
    }
}

/// The group of a new inode in a directory with this mode and group.
pub const fn new_gid((mode, gid): (u32, u32), caller: Caller) -> u32 {
    if mode & SETGID == 0 { caller.gid } else { gid }
}

/// The bits that a new subdirectory inherits from the mode of its parent.
pub const fn inherited_by_directory(mode: u32) -> u32 {
    mode & SETGID
}

/// The link count of a new inode. A directory also counts its own `.`.
pub const fn first_links(kind: FileKind) -> u32 {
    if matches!(kind, FileKind::Directory) { 2 } else { 1 }
}

/// The link count of an inode after one of its names was removed.
pub const fn links_after_removal(kind: FileKind, nlink: u32) -> u32 {
    if matches!(kind, FileKind::Directory) {
        0
    } else {
        nlink.saturating_sub(1)
    }
}

/// Whether a file with this link count may get another name, or a directory another subdirectory.
pub const fn has_room_for_link(nlink: u32) -> bool {
    nlink < LINK_MAX
}

/// Why an inode cannot get another name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkRefusal {
    Directory,
    /// It is a setuid or setgid program of another user.
    Privileged,
    TooManyNames,
}

/// Checks, in the kernel's order, that an inode of this kind, link count, mode and owner may get
/// another name.
pub const fn check_link(
    (kind, nlink): (FileKind, u32),
    (mode, uid): (u32, u32),
    caller: Caller,
) -> Result<(), LinkRefusal> {
    if matches!(kind, FileKind::Directory) {
        Err(LinkRefusal::Directory)
    } else if !may_link((mode, uid), caller) {
        Err(LinkRefusal::Privileged)
    } else if !has_room_for_link(nlink) {
        Err(LinkRefusal::TooManyNames)
    } else {
        Ok(())
    }
}

/// Checks that `unlink` may remove a name of this kind.
pub const fn check_unlink(kind: FileKind) -> Result<(), ErrorCode> {
    match kind {
        FileKind::Directory => Err(ErrorCode::IsDirectory),
        _ => Ok(()),
    }
}

/// Checks that the new name of a rename exists or is free, as its mode requires.
pub fn check_rename_target<T>(mode: RenameMode, target: Option<&T>) -> Result<(), ErrorCode> {
    match target {
        None if mode == RenameMode::Exchange => Err(ErrorCode::NotFound),
        Some(_) if !mode.replaces() && mode != RenameMode::Exchange => Err(ErrorCode::Exists),
        _ => Ok(()),
    }
}

/// The greatest length of a file: what its layout can address, within the range of `off_t`.
pub fn length_limit_bytes(layout: &Layout) -> u64 {
    layout.max_length_bytes().min(i64::MAX as u64)
}

/// Whether a commit would extend a file in epoch `cut` by data that a cut may have removed.
pub fn is_stale(commit: &WriteCommit, cut: CutEpoch) -> bool {
    commit.extend_to_bytes.is_some() && (commit.cut != cut || cut.is_cutting())
}

pub fn check_symlink_target(target: &[u8]) -> Result<(), ErrorCode> {
    if target.is_empty() {
        Err(ErrorCode::NotFound)
    } else if target.len() > SYMLINK_MAX_BYTES {
        Err(ErrorCode::NameTooLong)
    } else if target.contains(&0) {
        Err(ErrorCode::InvalidArgument)
    } else {
        Ok(())
    }
}

/// Checks that a rename replaces a directory with a directory, and with nothing else.
pub fn check_replacement(moved: FileKind, replaced: FileKind) -> Result<(), ErrorCode> {
    match (moved == FileKind::Directory, replaced == FileKind::Directory) {
        (true, false) => Err(ErrorCode::NotDirectory),
        (false, true) => Err(ErrorCode::IsDirectory),
        _ => Ok(()),
    }
}

/// Whether somebody may lose permissions if mode, uid and gid change like this, or may still write
/// to a file that becomes setuid or setgid.
#[must_use]
pub const fn restricts((mode, uid, gid): (u32, u32, u32), (new_mode, new_uid, new_gid): (u32, u32, u32)) -> bool {
    let removed = mode & !new_mode & 0o777 != 0;
    let gains_identity = new_mode & !mode & 0o6000 != 0;
    removed || gains_identity || uid != new_uid || gid != new_gid
}

/// The same for a change of these attributes.
#[must_use]
pub fn restricts_with(before: &Attributes, set: &SetAttributes) -> bool {
    let mode = mode_after(before.mode, before.kind, set);
    let after = (mode, set.uid.unwrap_or(before.uid), set.gid.unwrap_or(before.gid));
    restricts((before.mode, before.uid, before.gid), after)
}
