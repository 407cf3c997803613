//! Contents of open files.

use std::sync::Arc;

use dfs_client::{Allocation, Seek, Sharing, SyncScope};
use dfs_common::{FileHandleId, InodeId};
use dfs_metrics::Count;
use fuser::{
    Errno, FallocateFlags, LockOwner, ReplyCopyFileRange, ReplyData, ReplyEmpty, ReplyLseek, ReplyWrite, Request,
    Whence, WriteFlags,
};

use super::Handlers;
use crate::callers;
use crate::operation::Operation;
use crate::privileges::remove_capability;
use crate::requests::{Subject, answer_empty};
use crate::transfer::Transfer;

/// The answer has 32 bits, and the next call must begin with a block.
const SHARED_BYTES_MAX: u64 = (1 << 32) - (1 << 12);

impl Handlers {
    pub(crate) fn read(
        &self,
        request: &Request,
        inode: InodeId,
        handle: FileHandleId,
        (offset, size): (u64, u32),
        transfer: Transfer,
        reply: ReplyData,
    ) {
        let client = self.client.clone();
        let subject = Subject::reading(request, Operation::Read, inode).of_bytes(size);
        let times = self.times;
        let kernel = Arc::clone(&self.answers.kernel);
        let file = kernel.files.get(inode).filter(|_| !transfer.bypasses_pages);
        let mut question = file.map(|file| {
            file.ask(
                callers::thread(request),
                Some(offset..offset.saturating_add(size.into())),
            )
        });
        let work = async move {
            if !transfer.has(libc::O_NOATIME) {
                times.note_read(&client, inode).await;
            }
            if transfer.bypasses_pages {
                return Ok((client.read(handle, offset, size).await?, None));
            }
            let data = client.read_pages(handle, offset, size).await?;
            // A short read tells the kernel where the file ends, and it believes only the first
            // one.
            if let Some(question) = question.as_mut().filter(|_| data.len() < size as usize) {
                if data.is_empty() {
                    kernel.wait_for_earlier_reads(question, subject.thread()).await;
                }
                question.length_bytes = Some(offset + data.len() as u64);
                question.note_reader();
            }
            Ok((data, question))
        };
        self.requests.serve(subject, work, move |result| match result {
            Ok((data, _question)) => {
                Count::ReadBytes.add(data.len() as u64);
                reply.data(&data);
            }
            Err(errno) => reply.error(errno),
        });
    }

    pub(crate) fn write(
        &self,
        request: &Request,
        inode: InodeId,
        handle: FileHandleId,
        (offset, data): (u64, &[u8]),
        (flags, transfer): (WriteFlags, Transfer),
        reply: ReplyWrite,
    ) {
        let client = self.client.clone();
        let data = bytes::Bytes::copy_from_slice(data);
        let is_mapped = flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        let by_user = flags.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID);
        if by_user {
            self.client.write_drops_privileges(handle);
        }
        let drops_privileges = by_user && self.answers.privileged.contains(inode);
        let privileged = Arc::clone(&self.answers.privileged);
        let caller = self.answers.ids.caller(request);
        let ends_capability = privileged.ends_capability(handle);
        let subject = Subject::changing(request, Operation::Write, inode).of_bytes(data.len() as u32);
        let kernel = Arc::clone(&self.answers.kernel);
        let end = offset.saturating_add(data.len() as u64);
        let file = kernel
            .files
            .get(inode)
            .filter(|_| !is_mapped)
            .inspect(|file| file.extend(end));
        let appending = file
            .clone()
            .filter(|_| transfer.bypasses_pages && transfer.has(libc::O_APPEND));
        let writing = file
            .filter(|_| !transfer.bypasses_pages)
            .map(|file| file.write(offset..end, rustix::param::page_size() as u64));
        let work = async move {
            if drops_privileges {
                privileged.clear(&client, inode, (caller, subject.thread())).await?;
            }
            if ends_capability && let Err(error) = remove_capability(&client, inode).await {
                privileged.keeps_capability(handle);
                return Err(error);
            }
            let written = if is_mapped {
                client.write_mapped(handle, offset, data).await?
            } else if transfer.has(libc::O_APPEND) {
                // F_SETFL can set and clear the flag after the open.
                client.write_at_end(handle, offset, data).await?
            } else {
                client.write_at(handle, offset, data).await?
            };
            if let Some((file, bytes)) = writing.as_ref().and_then(|writing| writing.reread(subject.thread())) {
                kernel.drop_around_write((inode, file), bytes).await;
            }
            drop(writing);
            if let Some(file) = appending {
                file.wait_for_readers().await;
            }
            if let Some(scope) = transfer.sync() {
                client.fsync(handle, scope).await?;
            }
            Ok(written)
        };
        self.requests.serve(subject, work, move |result| match result {
            Ok(written) => {
                Count::WrittenBytes.add(u64::from(written));
                reply.written(written);
            }
            Err(errno) => reply.error(errno),
        });
    }

    /// Shares the range if it can. After EOPNOTSUPP the kernel copies it; after ENOSYS it would
    /// never ask again.
    pub(crate) fn copy_file_range(
        &self,
        request: &Request,
        target: InodeId,
        handles: (FileHandleId, FileHandleId),
        (from, to): (u64, u64),
        length: u64,
        reply: ReplyCopyFileRange,
    ) {
        if from != to || self.answers.privileged.contains(target) {
            return reply.error(Errno::EOPNOTSUPP);
        }
        let range = from..from.saturating_add(length.min(SHARED_BYTES_MAX));
        let client = self.client.clone();
        let caller = self.answers.ids.caller(request);
        let file = self.answers.kernel.files.get(target);
        let work = async move {
            let shared = client.share(caller, handles, range, Sharing::IfLarge).await;
            Ok(shared
                .inspect_err(|error| tracing::info!(inode = target.0, "it is copied, not cloned: {error}"))
                .unwrap_or(None))
        };
        let subject = Subject::changing(request, Operation::CopyFileRange, target);
        self.requests.serve(subject, work, move |result| match result {
            Ok(Some(bytes)) => {
                file.inspect(|file| file.extend(to + bytes));
                reply.copied(bytes);
            }
            Ok(None) => reply.error(Errno::EOPNOTSUPP),
            Err(errno) => reply.error(errno),
        });
    }

    pub(crate) fn flush(
        &self,
        request: &Request,
        inode: InodeId,
        handle: FileHandleId,
        lock_owner: LockOwner,
        reply: ReplyEmpty,
    ) {
        let client = self.client.clone();
        let subject = Subject::changing(request, Operation::Flush, inode);
        // POSIX: a process that closes any descriptor of a file loses all its locks on the file.
        if !client.unlock_closing(handle, lock_owner.0) {
            let work = async move {
                let flushed = client.flush(handle).await;
                client.unlock_closed(handle, lock_owner.0).await.and(flushed)
            };
            return self.serve_empty(subject, reply, work);
        }
        if let Some(done) = client.flush_now(handle) {
            return self.requests.answered(subject, done, answer_empty(reply));
        }
        self.serve_empty(subject, reply, async move { client.flush(handle).await });
    }

    pub(crate) fn fsync(
        &self,
        request: &Request,
        inode: InodeId,
        handle: FileHandleId,
        scope: SyncScope,
        reply: ReplyEmpty,
    ) {
        let client = self.client.clone();
        let subject = Subject::changing(request, Operation::Fsync, inode);
        self.serve_empty(subject, reply, async move { client.fsync(handle, scope).await });
    }

    pub(crate) fn fallocate(
        &self,
        request: &Request,
        inode: InodeId,
        handle: FileHandleId,
        range: (u64, u64),
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let keeps_size = mode.contains(FallocateFlags::FALLOC_FL_KEEP_SIZE);
        let (allocates, clears) = match mode.bits() & !libc::FALLOC_FL_KEEP_SIZE {
            0 => (true, false),
            libc::FALLOC_FL_PUNCH_HOLE if keeps_size => (false, true),
            libc::FALLOC_FL_ZERO_RANGE => (true, true),
            // The others move blocks, but a block is sealed for its place.
            _ => return reply.error(Errno::EOPNOTSUPP),
        };
        let how = if keeps_size {
            Allocation::KeepSize
        } else {
            Allocation::Grow
        };
        let (client, privileged) = (self.client.clone(), Arc::clone(&self.answers.privileged));
        let caller = self.answers.ids.caller(request);
        let drops_privileges = caller.uid != 0 && privileged.contains(inode);
        let subject = Subject::changing(request, Operation::Fallocate, inode);
        if let Some(file) = self.answers.kernel.files.get(inode).filter(|_| !keeps_size) {
            file.extend(range.0.saturating_add(range.1));
        }
        let work = async move {
            if drops_privileges {
                privileged.clear(&client, inode, (caller, subject.thread())).await?;
            }
            if allocates {
                client.allocate(caller, handle, range, how).await?;
            }
            if clears {
                client.punch(caller, handle, range).await?;
            }
            Ok(())
        };
        self.serve_empty(subject, reply, work);
    }

    pub(crate) fn lseek(
        &self,
        request: &Request,
        inode: InodeId,
        handle: FileHandleId,
        (offset, whence): (u64, Whence),
        reply: ReplyLseek,
    ) {
        let what = match whence {
            Whence::Data => Seek::Data,
            Whence::Hole => Seek::Hole,
        };
        let client = self.client.clone();
        let subject = Subject::reading(request, Operation::Lseek, inode);
        let work = async move { client.seek(handle, offset, what).await };
        self.requests.serve(subject, work, move |result| match result {
            Ok(Some(at)) => reply.offset(at),
            Ok(None) => reply.error(Errno::ENXIO),
            Err(errno) => reply.error(errno),
        });
    }
}
