//! Attributes of inodes, and the size and free space of the file system.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::namespace::{Attributes, SetAttributes};
use dfs_common::{ErrorCode, FileHandleId, InodeId};
use dfs_metrics::{Count, MOUNT, MountOperation};
use fuser::{AccessFlags, ReplyAttr, ReplyEmpty, ReplyStatfs, Request};

use super::{Handlers, StatOrigin};
use crate::callers;
use crate::convert::{self, attr_with_room};
use crate::open_files::OpenFile;
use crate::operation::Operation;
use crate::permissions::WRITE;
use crate::privileges::SetIdBits;
use crate::requests::Subject;
use crate::stat::StatReply;

/// `f_bsize` and `f_frsize`.
const STATFS_BLOCK_BYTES: u32 = 4096;

impl Handlers {
    pub(crate) fn stat(&self, request: &Request, inode: InodeId, asker: StatOrigin, reply: StatReply) {
        let client = self.client.clone();
        let mut question = self
            .answers
            .kernel
            .files
            .get(inode)
            .map(|file| file.ask(callers::thread(request), None));
        let mut note_length = move |attributes: &Attributes| {
            if let Some(question) = &mut question {
                question.length_bytes = Some(attributes.length_bytes);
                if asker == StatOrigin::PageCache {
                    question.note_reader();
                }
            }
        };
        let recent = self.requests.recent().take(callers::thread(request), Some(inode));
        let known = client.known_attributes(inode).or(recent);
        // The kernel does not need to know how much space a file uses when it checks its pages.
        let needs_room = move |known: &Attributes| asker == StatOrigin::Program && convert::is_sparse(known);
        let needs_drop = |known: &Attributes| self.answers.has_outdated_pages(known);
        if let Some(attributes) = known.as_ref().filter(|known| !needs_room(known) && !needs_drop(known)) {
            Count::CacheHits.add(1);
            MOUNT.count(MountOperation::Getattr, None);
            note_length(attributes);
            return self.answers.attributes(reply, asker, attributes);
        }
        Count::CacheMisses.add(1);
        let subject = Subject::reading(request, Operation::Getattr, inode);
        let (answers, directories) = (self.answers.clone(), Arc::clone(&self.answers.directories));
        let shared = answers.clone();
        let work = async move {
            let attributes = match known {
                Some(attributes) => attributes,
                None => match client.attributes(inode).await {
                    Err(error) if error.code == ErrorCode::StaleInode => directories.removed(inode).ok_or(error)?,
                    answer => answer?,
                },
            };
            shared.drop_outdated_pages(&attributes).await;
            let room = if needs_room(&attributes) {
                Some(attr_with_room(&client, &attributes, shared.ids.attr(&attributes)).await)
            } else {
                None
            };
            Ok((attributes, room))
        };
        self.requests.serve(subject, work, move |result| match result {
            // Writes by this mount change how much space the file uses, and only the chains know
            // how much.
            Ok((attributes, Some(attr))) => {
                note_length(&attributes);
                answers.note(&attributes);
                reply.send(&Duration::ZERO, &attributes, &attr);
            }
            Ok((attributes, None)) => {
                note_length(&attributes);
                answers.attributes(reply, asker, &attributes);
            }
            Err(errno) => reply.error(errno),
        });
    }

    /// `handle` is the open file through which the size is set, if there is one.
    pub(crate) fn setattr(
        &self,
        request: &Request,
        inode: InodeId,
        mut set: SetAttributes,
        size: Option<u64>,
        handle: Option<FileHandleId>,
        set_id_bits: SetIdBits,
        reply: ReplyAttr,
    ) {
        let client = self.client.clone();
        let (privileged, answers) = (Arc::clone(&self.answers.privileged), self.answers.clone());
        let caller = self.answers.ids.caller(request);
        let (shared, requester, asked) = (answers.clone(), self.requester(request), self.requests.recent().now());
        let thread = requester.thread;
        let owner_changes = set.uid.is_some() || set.gid.is_some();
        let subject = Subject::changing(request, Operation::Setattr, inode);
        let truncation = size
            .and_then(|_| answers.kernel.files.get(inode))
            .map(OpenFile::truncate);
        let work = async move {
            let _truncation = truncation;
            if owner_changes || (set.mode.is_some() && caller.uid != 0) {
                let present = client.attributes(inode).await?;
                shared.ids.prepare(&present, (caller, thread), &mut set)?;
            }
            if size.is_some() && handle.is_none() && requester.local.uid != 0 {
                shared
                    .check_again(requester, &client.attributes(inode).await?, WRITE)
                    .await?;
            }
            // With FUSE_HANDLE_KILLPRIV_V2 the file system must clear setuid and setgid itself. The
            // group does that with every change of owner, and with a truncation by another user
            // than root. The kernel also flags a truncation by a root without CAP_FSETID.
            if !owner_changes && set_id_bits == SetIdBits::Clear && privileged.contains(inode) {
                privileged.clear(&client, inode, (caller, thread)).await?;
            }
            let attributes = client.set_attributes(caller, inode, set, size, handle).await?;
            Ok(shared.forced(attributes, thread, asked).await)
        };
        self.requests.serve(subject, work, move |result| match result {
            Ok((attributes, _forcing)) => answers.changed(reply, &attributes),
            Err(errno) => reply.error(errno),
        });
    }

    pub(crate) fn access(&self, request: &Request, inode: InodeId, mask: AccessFlags, reply: ReplyEmpty) {
        let client = self.client.clone();
        let subject = Subject::reading(request, Operation::Access, inode);
        self.serve_empty(subject, reply, async move {
            let rights = client.attributes(inode).await?.rights;
            let allows = |flag, allowed| allowed || !mask.contains(flag);
            let is_allowed = rights.is_none_or(|rights| {
                allows(AccessFlags::R_OK, rights.read)
                    && allows(AccessFlags::W_OK, rights.write)
                    && allows(AccessFlags::X_OK, rights.execute)
            });
            is_allowed.then_some(()).ok_or_else(|| ErrorCode::AccessDenied.into())
        });
    }

    pub(crate) fn statfs(&self, request: &Request, inode: InodeId, reply: ReplyStatfs) {
        let client = self.client.clone();
        let subject = Subject::reading(request, Operation::Statfs, inode);
        let work = async move { client.stat_fs(inode).await };
        self.requests.serve(subject, work, move |result| match result {
            Ok(usage) => {
                let block = u64::from(STATFS_BLOCK_BYTES);
                let (total, free) = (usage.total_bytes / block, usage.free_bytes / block);
                // Inodes are not preallocated: each free block counts as one more.
                let free_inodes = usage.free_inodes.unwrap_or(free);
                let files = usage.inodes.saturating_add(free_inodes);
                reply.statfs(
                    total,
                    free,
                    free,
                    files,
                    free_inodes,
                    STATFS_BLOCK_BYTES,
                    dfs_common::units::NAME_MAX_BYTES as u32,
                    STATFS_BLOCK_BYTES,
                );
            }
            Err(errno) => reply.error(errno),
        });
    }
}
