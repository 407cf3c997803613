//! Opening, creating and closing files.

use std::sync::Arc;

use dfs_client::{Client, IfExists, OpenMode};
use dfs_common::wire::namespace::{Attributes, Caller, SetAttributes};
use dfs_common::{FileHandleId, InodeId, Result, ValidName};
use fuser::{Errno, FileHandle, FopenFlags, OpenAccMode, OpenFlags, ReplyCreate, ReplyEmpty, ReplyOpen, Request};

use super::Handlers;
use crate::convert::{self, Creation};
use crate::ids::check_squashed;
use crate::operation::Operation;
use crate::privileges::SetIdBits;
use crate::requests::Subject;

impl Handlers {
    pub(crate) fn open(
        &self,
        request: &Request,
        inode: InodeId,
        flags: OpenFlags,
        set_id_bits: SetIdBits,
        reply: ReplyOpen,
    ) {
        let client = self.client.clone();
        let (late, late_locks) = (self.client.clone(), self.client.clone());
        let privileged = Arc::clone(&self.answers.privileged);
        let caller = self.answers.ids.caller(request);
        let is_squashed = self.answers.ids.is_squashed(caller);
        let (mode, times) = (convert::open_mode(flags), self.times);
        let subject = if mode.truncate {
            Subject::changing(request, Operation::Open, inode)
        } else {
            Subject::reading(request, Operation::Open, inode)
        };
        let work = async move {
            if mode.truncate && flags.acc_mode() == OpenAccMode::O_RDONLY {
                client.check_not_running_here(inode).await?;
            }
            if is_squashed {
                check_squashed(caller, &client.attributes(inode).await?, wanted_bits(mode))?;
            }
            let (attributes, handle, keep_cache) = client.open(inode, mode).await?;
            if mode.read
                && let Err(error) = client.report_open(caller, &attributes).await
            {
                let _ = client.release(handle);
                return Err(error);
            }
            privileged.opened(&attributes, mode, handle);
            if set_id_bits == SetIdBits::Clear
                && privileged.contains(inode)
                && let Err(error) = privileged.clear(&client, inode, (caller, subject.thread())).await
            {
                let _ = client.release(handle);
                return Err(error);
            }
            Ok((handle, keep_cache && !(mode.read && times.is_due(&attributes))))
        };
        let answer = move |result: std::result::Result<(FileHandleId, bool), Errno>| match result {
            Ok((handle, keep_cache)) => {
                let mut flags = convert::handle_flags(mode);
                if keep_cache {
                    flags |= FopenFlags::FOPEN_KEEP_CACHE;
                }
                if !mode.write && !late_locks.knows_locks(inode) {
                    // A read-only handle has no unwritten data, so close(2) need not send a flush.
                    // The cost: if a process locks the file later, closing this descriptor does not
                    // release its locks. They end with the handle that took them.
                    flags |= FopenFlags::FOPEN_NOFLUSH;
                }
                reply.opened(FileHandle(handle.get()), flags);
            }
            Err(errno) => reply.error(errno),
        };
        self.requests
            .serve_with_undo(subject, work, answer, move |(handle, _)| async move {
                let _ = late.release(handle);
            });
    }

    pub(crate) fn create(
        &self,
        request: &Request,
        (parent, name): (InodeId, Result<ValidName>),
        new: Creation,
        flags: i32,
        reply: ReplyCreate,
    ) {
        let (client, late, answers) = (self.client.clone(), self.client.clone(), self.answers.clone());
        let name = match name {
            Ok(name) => name,
            Err(error) => {
                return reply.error(
                    self.requests
                        .refuse(Subject::reading(request, Operation::Create, parent), error),
                );
            }
        };
        let if_exists = if flags & libc::O_EXCL == 0 {
            IfExists::Open
        } else {
            IfExists::Fail
        };
        let open = convert::open_mode(OpenFlags(flags));
        // Not `changing`: the work counts its change itself, so that its own answer can be kept in
        // `recent`.
        let subject = Subject::reading(request, Operation::Create, parent);
        let recent = Arc::clone(self.requests.recent());
        let asked = recent.changed();
        let work = async move {
            let (attributes, handle) = client.create(new.owner, parent, &name, new.mode, if_exists).await?;
            let reopened = reopen_created(&client, new.owner, &attributes, handle, open).await;
            let now = recent.changed();
            // Only if nothing else was changed meanwhile.
            if let Ok((attributes, _)) = &reopened
                && now == asked + 1
            {
                recent.remember(subject.thread(), attributes, now);
            }
            reopened
        };
        let answer = move |result| answers.created(reply, open, result);
        self.requests
            .serve_with_undo(subject, work, answer, move |(_, handle)| async move {
                let _ = late.release(handle);
            });
    }

    /// `O_TMPFILE`.
    pub(crate) fn tmpfile(&self, request: &Request, parent: InodeId, new: Creation, flags: i32, reply: ReplyCreate) {
        let (client, late, answers) = (self.client.clone(), self.client.clone(), self.answers.clone());
        let open = convert::open_mode(OpenFlags(flags));
        let subject = Subject::reading(request, Operation::Tmpfile, parent);
        let work = async move {
            let (attributes, handle) = client.create_unnamed(new.owner, parent, new.mode).await?;
            reopen_created(&client, new.owner, &attributes, handle, open).await
        };
        let answer = move |result| answers.created(reply, open, result);
        self.requests
            .serve_with_undo(subject, work, answer, move |(_, handle)| async move {
                let _ = late.release(handle);
            });
    }

    pub(crate) fn release(&self, request: &Request, inode: InodeId, handle: FileHandleId, reply: ReplyEmpty) {
        let subject = Subject::reading(request, Operation::Release, inode);
        self.answers.privileged.ends_capability(handle);
        let done = self.requests.within(|| self.client.release(handle));
        self.requests.answered(subject, done, move |result| match result {
            Ok(()) => reply.ok(),
            Err(errno) => reply.error(errno),
        });
    }
}

/// The permission bits that an open needs.
fn wanted_bits(mode: OpenMode) -> u32 {
    u32::from(mode.read && !mode.execute) << 2 | u32::from(mode.write || mode.truncate) << 1 | u32::from(mode.execute)
}

/// Turns the handle that `create` returned (read and write) into the one that the caller asked for.
/// For appending and direct I/O the file is opened again. With `O_TRUNC` the file is truncated if
/// somebody else created and filled it in between.
async fn reopen_created(
    client: &Client,
    caller: Caller,
    attributes: &Attributes,
    handle: FileHandleId,
    open: OpenMode,
) -> Result<(Attributes, FileHandleId)> {
    let reopened = reopen(client, caller, attributes, handle, open).await;
    if reopened.is_err() {
        let _ = client.release(handle);
    }
    reopened
}

async fn reopen(
    client: &Client,
    caller: Caller,
    attributes: &Attributes,
    handle: FileHandleId,
    open: OpenMode,
) -> Result<(Attributes, FileHandleId)> {
    // Somebody else has created and filled it in between.
    if open.read && !open.truncate && attributes.length_bytes > 0 {
        client.report_open(caller, attributes).await?;
    }
    if open.append || open.direct {
        let (attributes, reopened, _) = client.open(attributes.inode, open).await?;
        let _ = client.release(handle);
        return Ok((attributes, reopened));
    }
    if open.truncate && attributes.length_bytes > 0 {
        let set = SetAttributes::default();
        let attributes = client
            .set_attributes(caller, attributes.inode, set, Some(0), Some(handle))
            .await?;
        return Ok((attributes, handle));
    }
    Ok((attributes.clone(), handle))
}
