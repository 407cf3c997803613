//! The kernel's requests, one method each.
//!
//! Each method leaves out what dfs does not need, translates the rest, and calls the handler of the
//! same name.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use dfs_client::{Client, SyncScope};
use dfs_common::wire::namespace::{Caller, SetAttributes};
use dfs_common::{InodeId, Result, ValidName};
use fuser::{
    AccessFlags, CopyFileRangeFlags, Errno, FallocateFlags, FileHandle, FileType, Filesystem, INodeNo, InitFlags,
    IoctlFlags, KernelConfig, LockOwner, LockType, Mode, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCopyFileRange,
    ReplyCreate, ReplyData, ReplyDirectory, ReplyDirectoryPlus, ReplyEmpty, ReplyEntry, ReplyIoctl, ReplyLock,
    ReplyLseek, ReplyOpen, ReplyStatfs, ReplyStatx, ReplyWrite, ReplyXattr, Request, RequestId, SecurityContext,
    SetAttr, StatxMask, Whence, WriteFlags, XattrFlags,
};
use tokio::runtime::Handle;

use crate::access_times::AccessTimes;
use crate::capabilities::{self, AccessLists};
use crate::convert::{self, Creation};
use crate::handlers::{Handlers, StatOrigin};
use crate::kernel::Kernel;
use crate::locks::Lock;
use crate::resumed::Negotiated;
use crate::stat::StatReply;
use crate::transfer::Transfer;

#[derive(Debug)]
pub(crate) struct Adapter {
    lists: AccessLists,
    root: InodeId,
    kernel: Arc<Kernel>,
    pub(crate) handlers: Arc<Handlers>,
}

impl Adapter {
    pub(crate) fn new(
        client: Client,
        runtime: Handle,
        kernel: Arc<Kernel>,
        lists: AccessLists,
        times: AccessTimes,
    ) -> Self {
        Self {
            lists,
            root: kernel.root,
            kernel: Arc::clone(&kernel),
            handlers: Arc::new(Handlers::new(client, runtime, kernel, lists, times)),
        }
    }

    /// The kernel calls the root of every mount 1.
    fn inode(&self, number: INodeNo) -> InodeId {
        match InodeId(number.0) {
            InodeId::ROOT => self.root,
            inode => inode,
        }
    }

    fn creator(&self, owner: Owner) -> Caller {
        self.handlers.ids().in_cluster(convert::creator(owner))
    }

    fn place(&self, parent: INodeNo, name: &OsStr) -> (InodeId, Result<ValidName>) {
        (self.inode(parent), convert::name(name))
    }
}

/// The kernel names an open file only if it asks on behalf of its page cache.
const fn asker(handle: Option<FileHandle>) -> StatOrigin {
    match handle {
        Some(_) => StatOrigin::PageCache,
        None => StatOrigin::Program,
    }
}

impl Filesystem for Adapter {
    fn init(&mut self, _request: &Request, config: &mut KernelConfig) -> io::Result<()> {
        capabilities::negotiate(config, self.lists);
        let _ = self.kernel.negotiated.set(Negotiated {
            version: (config.kernel_abi().0, config.kernel_abi().1),
            offered: config.capabilities().bits(),
            wanted: capabilities::wanted_bits(self.lists),
        });
        let expires_names = config.capabilities().contains(InitFlags::FUSE_HAS_EXPIRE_ONLY);
        self.kernel.expires_names.store(expires_names, Ordering::Release);
        let maps = config.capabilities().contains(InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP);
        self.kernel.maps_direct_handles.store(maps, Ordering::Release);
        Ok(())
    }

    fn interrupt(&self, _request: &Request, interrupted: RequestId) -> std::result::Result<(), Errno> {
        self.handlers.interrupt(interrupted.0);
        Ok(())
    }

    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        self.handlers.lookup(request, self.inode(parent), name, reply);
    }

    // Inodes have no state here, so there is nothing to forget.
    fn forget(&self, _request: &Request, _inode: INodeNo, _lookups: u64) {}

    fn getattr(&self, request: &Request, inode: INodeNo, handle: Option<FileHandle>, reply: ReplyAttr) {
        self.handlers
            .stat(request, self.inode(inode), asker(handle), StatReply::Stat(reply));
    }

    fn statx(
        &self,
        request: &Request,
        inode: INodeNo,
        handle: Option<FileHandle>,
        _mask: StatxMask,
        reply: ReplyStatx,
    ) {
        self.handlers
            .stat(request, self.inode(inode), asker(handle), StatReply::Statx(reply));
    }

    fn setattr(
        &self,
        request: &Request,
        inode: INodeNo,
        changes: SetAttr,
        handle: Option<FileHandle>,
        drops_privileges: bool,
        reply: ReplyAttr,
    ) {
        let set = SetAttributes {
            mode: changes.mode.map(|mode| mode.bits().into()),
            uid: changes.uid,
            gid: changes.gid,
            atime: changes.atime.map(convert::set_time),
            mtime: changes.mtime.map(convert::set_time),
            ctime: None,
        };
        let (inode, handle) = (self.inode(inode), handle.map(convert::handle));
        self.handlers.setattr(
            request,
            inode,
            set,
            changes.size,
            handle,
            drops_privileges.into(),
            reply,
        );
    }

    fn readlink(&self, request: &Request, inode: INodeNo, reply: ReplyData) {
        self.handlers.readlink(request, self.inode(inode), reply);
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        umask: Mode,
        rdev: u32,
        owner: Owner,
        _labels: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let kind = convert::kind_of_node(kind);
        let new = Creation::new(self.creator(owner), mode, umask);
        self.handlers
            .mknod(request, self.place(parent, name), kind, rdev, new, reply);
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        owner: Owner,
        _labels: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let new = Creation::new(self.creator(owner), mode, umask);
        self.handlers.mkdir(request, self.place(parent, name), new, reply);
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.handlers.unlink(request, self.place(parent, name), reply);
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.handlers.rmdir(request, self.place(parent, name), reply);
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        _labels: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let (target, owner) = (target.as_os_str().as_bytes().to_vec(), self.creator(owner));
        self.handlers
            .symlink(request, self.place(parent, name), target, owner, reply);
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _owner: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let (from, to) = (self.place(parent, name), self.place(new_parent, new_name));
        self.handlers.rename(request, from, to, flags, reply);
    }

    fn link(&self, request: &Request, inode: INodeNo, new_parent: INodeNo, new_name: &OsStr, reply: ReplyEntry) {
        let place = self.place(new_parent, new_name);
        self.handlers.link(request, self.inode(inode), place, reply);
    }

    fn open(&self, request: &Request, inode: INodeNo, flags: OpenFlags, drops_privileges: bool, reply: ReplyOpen) {
        self.handlers
            .open(request, self.inode(inode), flags, drops_privileges.into(), reply);
    }

    fn read(
        &self,
        request: &Request,
        inode: INodeNo,
        handle: FileHandle,
        offset: u64,
        size: u32,
        flags: OpenFlags,
        lock_owner: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let (inode, handle) = (self.inode(inode), convert::handle(handle));
        self.handlers.read(
            request,
            inode,
            handle,
            (offset, size),
            Transfer::new(flags, lock_owner),
            reply,
        );
    }

    fn write(
        &self,
        request: &Request,
        inode: INodeNo,
        handle: FileHandle,
        offset: u64,
        data: &[u8],
        write_flags: WriteFlags,
        flags: OpenFlags,
        lock_owner: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let (inode, handle) = (self.inode(inode), convert::handle(handle));
        let how = (write_flags, Transfer::new(flags, lock_owner));
        self.handlers.write(request, inode, handle, (offset, data), how, reply);
    }

    /// No ioctl is supported. Programs try those of terminals on regular files.
    fn ioctl(
        &self,
        _request: &Request,
        _inode: INodeNo,
        _handle: FileHandle,
        _flags: IoctlFlags,
        _command: u32,
        _input: &[u8],
        _output_size: u32,
        reply: ReplyIoctl,
    ) {
        reply.error(Errno::ENOTTY);
    }

    fn copy_file_range(
        &self,
        request: &Request,
        _from: INodeNo,
        from_handle: FileHandle,
        from_offset: u64,
        to: INodeNo,
        to_handle: FileHandle,
        to_offset: u64,
        length: u64,
        _flags: CopyFileRangeFlags,
        reply: ReplyCopyFileRange,
    ) {
        let handles = (convert::handle(from_handle), convert::handle(to_handle));
        self.handlers.copy_file_range(
            request,
            self.inode(to),
            handles,
            (from_offset, to_offset),
            length,
            reply,
        );
    }

    fn flush(&self, request: &Request, inode: INodeNo, handle: FileHandle, lock_owner: LockOwner, reply: ReplyEmpty) {
        let (inode, handle) = (self.inode(inode), convert::handle(handle));
        self.handlers.flush(request, inode, handle, lock_owner, reply);
    }

    fn release(
        &self,
        request: &Request,
        inode: INodeNo,
        handle: FileHandle,
        _flags: OpenFlags,
        _lock_owner: Option<LockOwner>,
        _flush: bool,
        reply: ReplyEmpty,
    ) {
        self.handlers
            .release(request, self.inode(inode), convert::handle(handle), reply);
    }

    fn fsync(&self, request: &Request, inode: INodeNo, handle: FileHandle, data_only: bool, reply: ReplyEmpty) {
        let (inode, handle) = (self.inode(inode), convert::handle(handle));
        let scope = if data_only { SyncScope::Data } else { SyncScope::All };
        self.handlers.fsync(request, inode, handle, scope, reply);
    }

    fn fallocate(
        &self,
        request: &Request,
        inode: INodeNo,
        handle: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let (inode, handle) = (self.inode(inode), convert::handle(handle));
        self.handlers
            .fallocate(request, inode, handle, (offset, length), mode, reply);
    }

    fn lseek(
        &self,
        request: &Request,
        inode: INodeNo,
        handle: FileHandle,
        offset: u64,
        whence: Whence,
        reply: ReplyLseek,
    ) {
        let (inode, handle) = (self.inode(inode), convert::handle(handle));
        self.handlers.lseek(request, inode, handle, (offset, whence), reply);
    }

    fn opendir(&self, request: &Request, inode: INodeNo, _flags: OpenFlags, reply: ReplyOpen) {
        self.handlers.opendir(request, self.inode(inode), reply);
    }

    fn readdir(&self, request: &Request, inode: INodeNo, handle: FileHandle, offset: u64, reply: ReplyDirectory) {
        self.handlers.readdir(request, self.inode(inode), handle, offset, reply);
    }

    fn readdirplus(
        &self,
        request: &Request,
        inode: INodeNo,
        handle: FileHandle,
        offset: u64,
        reply: ReplyDirectoryPlus,
    ) {
        self.handlers
            .readdirplus(request, self.inode(inode), handle, offset, reply);
    }

    fn releasedir(
        &self,
        _request: &Request,
        _inode: INodeNo,
        handle: FileHandle,
        _flags: OpenFlags,
        reply: ReplyEmpty,
    ) {
        self.handlers.releasedir(handle, reply);
    }

    fn fsyncdir(&self, request: &Request, inode: INodeNo, handle: FileHandle, _data_only: bool, reply: ReplyEmpty) {
        self.handlers.fsyncdir(request, self.inode(inode), handle, reply);
    }

    fn statfs(&self, request: &Request, inode: INodeNo, reply: ReplyStatfs) {
        self.handlers.statfs(request, self.inode(inode), reply);
        self.handlers.pause.park();
    }

    fn setxattr(
        &self,
        request: &Request,
        inode: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: XattrFlags,
        _position: u32,
        _drops_group_id: bool,
        reply: ReplyEmpty,
    ) {
        self.handlers
            .setxattr(request, self.inode(inode), (name.as_bytes(), value), flags, reply);
    }

    fn getxattr(&self, request: &Request, inode: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        self.handlers
            .getxattr(request, self.inode(inode), name.as_bytes(), size, reply);
    }

    fn listxattr(&self, request: &Request, inode: INodeNo, size: u32, reply: ReplyXattr) {
        self.handlers.listxattr(request, self.inode(inode), size, reply);
    }

    fn removexattr(&self, request: &Request, inode: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.handlers
            .removexattr(request, self.inode(inode), name.as_bytes(), reply);
    }

    // With default_permissions the kernel never sends this.
    fn access(&self, request: &Request, inode: INodeNo, mask: AccessFlags, reply: ReplyEmpty) {
        self.handlers.access(request, self.inode(inode), mask, reply);
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        flags: OpenFlags,
        drops_privileges: bool,
        owner: Owner,
        _labels: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let new = Creation::new(self.creator(owner), mode, umask);
        self.handlers.create(
            request,
            self.place(parent, name),
            new,
            flags,
            drops_privileges.into(),
            reply,
        );
    }

    /// `O_TMPFILE`.
    fn tmpfile(
        &self,
        request: &Request,
        parent: INodeNo,
        mode: Mode,
        umask: Mode,
        flags: OpenFlags,
        _drops_privileges: bool,
        owner: Owner,
        _labels: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let new = Creation::new(self.creator(owner), mode, umask);
        self.handlers.tmpfile(request, self.inode(parent), new, flags, reply);
    }

    fn getlk(
        &self,
        request: &Request,
        inode: INodeNo,
        handle: FileHandle,
        lock_owner: LockOwner,
        start: u64,
        end: u64,
        typ: LockType,
        reply: ReplyLock,
    ) {
        let lock = Lock::record(lock_owner, (start, end), typ);
        self.handlers
            .getlk(request, self.inode(inode), convert::handle(handle), lock, reply);
    }

    fn setlk(
        &self,
        request: &Request,
        inode: INodeNo,
        handle: FileHandle,
        lock_owner: LockOwner,
        start: u64,
        end: u64,
        typ: LockType,
        pid: u32,
        sleep: bool,
        reply: ReplyEmpty,
    ) {
        let lock = Lock::record(lock_owner, (start, end), typ);
        let (inode, handle) = (self.inode(inode), convert::handle(handle));
        self.handlers
            .setlk(request, inode, handle, lock, pid, sleep.into(), reply);
    }

    fn flock(
        &self,
        request: &Request,
        inode: INodeNo,
        handle: FileHandle,
        lock_owner: LockOwner,
        typ: LockType,
        pid: u32,
        sleep: bool,
        reply: ReplyEmpty,
    ) {
        let lock = Lock::flock(lock_owner, typ);
        let (inode, handle) = (self.inode(inode), convert::handle(handle));
        self.handlers
            .setlk(request, inode, handle, lock, pid, sleep.into(), reply);
    }
}
