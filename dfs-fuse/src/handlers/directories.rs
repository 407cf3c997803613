//! Open directories and their entries.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_common::InodeId;
use fuser::{
    FileHandle, FileType, FopenFlags, INodeNo, ReplyDirectory, ReplyDirectoryPlus, ReplyEmpty, ReplyOpen, Request,
};

use super::Handlers;
use super::answers::may_keep;
use crate::convert;
use crate::directory::Directories;
use crate::ids::check_squashed;
use crate::operation::Operation;
use crate::requests::Subject;

impl Handlers {
    pub(crate) fn opendir(&self, request: &Request, inode: InodeId, reply: ReplyOpen) {
        let caller = self.answers.ids.caller(request);
        if !self.answers.ids.is_squashed(caller) {
            return reply.opened(self.answers.directories.open(&self.client, inode), FopenFlags::empty());
        }
        let (client, answers) = (self.client.clone(), self.answers.clone());
        let subject = Subject::reading(request, Operation::Access, inode);
        let work = async move { check_squashed(caller, &client.attributes(inode).await?, 4) };
        self.requests.serve(subject, work, move |result| match result {
            Ok(()) => reply.opened(answers.directories.open(&answers.client, inode), FopenFlags::empty()),
            Err(errno) => reply.error(errno),
        });
    }

    pub(crate) fn readdir(
        &self,
        request: &Request,
        inode: InodeId,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let (client, directories) = (self.client.clone(), Arc::clone(&self.answers.directories));
        let subject = Subject::reading(request, Operation::Readdir, inode);
        let times = self.times;
        let work = async move {
            if offset == 0 {
                times.note_read(&client, inode).await;
            }
            let dots = Directories::dots(&client, inode, offset).await?;
            Ok((dots, directories.names(&client, inode, handle, offset).await?))
        };
        self.requests.serve(subject, work, move |result| match result {
            Ok((dots, listing)) => {
                for (dot, offset, name) in &dots {
                    let _ = reply.add(INodeNo(dot.get()), *offset, FileType::Directory, name);
                }
                for entry in listing.entries() {
                    let kind = convert::file_type(entry.kind);
                    let name = OsStr::from_bytes(entry.name.as_bytes());
                    if reply.add(INodeNo(entry.inode.get()), entry.cookie, kind, name) {
                        break;
                    }
                }
                reply.ok();
            }
            Err(errno) => reply.error(errno),
        });
    }

    pub(crate) fn readdirplus(
        &self,
        request: &Request,
        inode: InodeId,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectoryPlus,
    ) {
        let (client, directories) = (self.client.clone(), Arc::clone(&self.answers.directories));
        let answers = self.answers.clone();
        let subject = Subject::reading(request, Operation::Readdirplus, inode);
        let times = self.times;
        let work = async move {
            if offset == 0 {
                times.note_read(&client, inode).await;
            }
            let dots = Directories::dots(&client, inode, offset).await?;
            Ok((dots, directories.entries(&client, inode, handle, offset).await?))
        };
        self.requests.serve(subject, work, move |result| match result {
            Ok((dots, listing)) => {
                for (dot, offset, name) in &dots {
                    let _ = reply.add_without_attr(INodeNo(dot.get()), *offset, FileType::Directory, name);
                }
                let mut showing = answers.client.showing();
                let (now, mut longest) = (Instant::now(), Duration::ZERO);
                for entry in listing.entries() {
                    let (name, attributes) = (&entry.name, &entry.attributes);

                    // The program is about to look at the entries.
                    let ttl = if answers.client.is_being_written(attributes.inode) {
                        Duration::ZERO
                    } else {
                        may_keep(&answers.client, &mut showing, Some((inode, name)), attributes)
                    };
                    longest = longest.max(ttl);
                    let (number, listed) = (INodeNo(attributes.inode.get()), OsStr::from_bytes(name.as_bytes()));
                    // The entries may be from an earlier request, and the kernel would take an old
                    // length even without keeping it.
                    let is_full = if ttl.is_zero() {
                        reply.add_without_attr(number, entry.cookie, convert::file_type(attributes.kind), listed)
                    } else {
                        answers.client.shows(attributes);
                        answers.privileged.note(attributes);
                        answers.wal.note(name, attributes.inode);
                        let (attr, generation) = (answers.ids.attr(attributes), answers.generation(attributes.inode));
                        reply.add(entry.cookie, listed, &ttl, &attr, generation)
                    };
                    if is_full {
                        break;
                    }
                    if !ttl.is_zero() {
                        answers.names.lock().show(now, (inode, name), attributes.inode);
                    }
                }
                if offset > 0 && !longest.is_zero() {
                    answers.directories.note_listed(inode, longest);
                }
                reply.ok();
            }
            Err(errno) => reply.error(errno),
        });
    }

    pub(crate) fn releasedir(&self, handle: FileHandle, reply: ReplyEmpty) {
        self.answers.directories.close(handle);
        reply.ok();
    }

    /// The metadata group has a change on its disks before it answers. The exception is a change
    /// that this mount made on its own in a directory that it holds. Those changes are sent and
    /// awaited here.
    pub(crate) fn fsyncdir(&self, request: &Request, inode: InodeId, handle: FileHandle, reply: ReplyEmpty) {
        let (client, directories) = (self.client.clone(), Arc::clone(&self.answers.directories));
        let subject = Subject::reading(request, Operation::Fsyncdir, inode);
        let work = async move { directories.fsync(&client, handle).await };
        self.serve_empty(subject, reply, work);
    }
}
