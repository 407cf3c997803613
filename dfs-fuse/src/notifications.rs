//! Notifications to the kernel. fuser can send some too, but does not return whether the kernel
//! knew the inode.

use std::fs::File;
use std::io::Write;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::time::Instant;

use dfs_common::{InodeId, ValidName};
use parking_lot::{RwLock, RwLockWriteGuard};

/// `FUSE_NOTIFY_INVAL_INODE`, `FUSE_NOTIFY_INVAL_ENTRY` and `FUSE_NOTIFY_STORE`.
const INVALIDATE_INODE: i32 = 2;
const INVALIDATE_ENTRY: i32 = 3;
const STORE: i32 = 4;

/// `FUSE_EXPIRE_ONLY`. Without it, the kernel would also detach what is mounted on the name.
const EXPIRE_ONLY: u32 = 1;

/// A `fuse_out_header` and three words.
const NOTIFICATION_BYTES: u32 = 40;

/// Shared by the notifications that can wait in the kernel.
static WAITING: RwLock<()> = RwLock::new(());

/// Waits for those, and keeps further ones back until the result is dropped.
pub(crate) fn stop(deadline: Instant) -> Option<RwLockWriteGuard<'static, ()>> {
    WAITING.try_write_until(deadline)
}

fn notification(code: i32, data_bytes: u32, inode: InodeId, offset: i64, last_word: [u8; 8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(NOTIFICATION_BYTES as usize);
    bytes.extend((NOTIFICATION_BYTES + data_bytes).to_ne_bytes());
    bytes.extend(code.to_ne_bytes());
    bytes.extend(0_u64.to_ne_bytes());
    bytes.extend(inode.get().to_ne_bytes());
    bytes.extend(offset.to_ne_bytes());
    bytes.extend(last_word);
    bytes
}

/// The kernel sends the requests again that were read and not answered. Returns whether it can do
/// that, which Linux can from 6.9 on.
pub(crate) fn resend(mut device: &File) -> bool {
    const RESEND: i32 = 7;
    let header = [&16_u32.to_ne_bytes()[..], &RESEND.to_ne_bytes(), &0_u64.to_ne_bytes()];
    device.write_all(&header.concat()).is_ok()
}

/// The kernel drops the attributes, and ignores answers to the requests that it has begun. Returns
/// whether it knew the inode.
pub(crate) fn drop_attributes(mut device: &File, inode: InodeId) -> bool {
    let bytes = notification(INVALIDATE_INODE, 0, inode, -1, [0; 8]);
    device.write_all(&bytes).is_ok()
}

/// The same, and it writes back and drops the pages of these bytes. This waits for each page that
/// is being read or written.
pub(crate) fn drop_pages(mut device: &File, inode: InodeId, range: Range<u64>) {
    let (Ok(offset), false) = (i64::try_from(range.start), range.is_empty()) else {
        return;
    };
    let _waiting = WAITING.read();
    // A length of 0 means up to the end.
    let length = i64::try_from(range.end).map_or(0, |end| end - offset);
    let _ = device.write_all(&notification(INVALIDATE_INODE, 0, inode, offset, length.to_ne_bytes()));
}

/// The kernel looks the name up again before it uses it. This waits for the directory's lock.
/// Returns whether the name is expired or unknown.
pub(crate) fn expire_name(mut device: &File, directory: InodeId, name: &ValidName) -> bool {
    let (name, name_bytes) = (name.as_bytes(), name.as_bytes().len() as u32);
    // The header and two words, then the name with a NUL.
    let bytes = [
        &(32 + name_bytes + 1).to_ne_bytes()[..],
        &INVALIDATE_ENTRY.to_ne_bytes(),
        &0_u64.to_ne_bytes(),
        &directory.get().to_ne_bytes(),
        &name_bytes.to_ne_bytes(),
        &EXPIRE_ONLY.to_ne_bytes(),
        name,
        &[0],
    ];
    let _waiting = WAITING.read();
    let error = device.write_all(&bytes.concat()).err();
    error.is_none_or(|error| error.kind() == std::io::ErrorKind::NotFound)
}

/// Raises the kernel's length of a file to at least this, and changes no content. This waits for
/// the last page if that is being read or written, but only after the length is set.
///
/// FUSE has no notification for a length. A store extends the file before it copies its data, so
/// this is a store of the last byte whose copy fails. A byte that was copied could replace a newer
/// one in the kernel's page.
#[expect(unsafe_code, reason = "safe Rust cannot pass a buffer that is not there")]
pub(crate) fn extend(device: &File, inode: InodeId, length_bytes: u64) {
    let Some(offset) = length_bytes.checked_sub(1).and_then(|last| i64::try_from(last).ok()) else {
        return;
    };
    let mut size = [0; 8];
    size[..4].copy_from_slice(&1_u32.to_ne_bytes());
    let mut header = notification(STORE, 1, inode, offset, size);
    let parts = [
        libc::iovec {
            iov_base: header.as_mut_ptr().cast(),
            iov_len: header.len(),
        },
        libc::iovec {
            iov_base: std::ptr::null_mut(),
            iov_len: 1,
        },
    ];
    let _waiting = WAITING.read();
    // SAFETY: `parts` and `header` outlive the call, which only reads. The kernel checks each
    // address itself, and answers the null pointer with EFAULT.
    unsafe { libc::writev(device.as_raw_fd(), parts.as_ptr(), 2) };
}
