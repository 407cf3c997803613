//! Opening, creating and closing files.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use dfs_client::{IfExists, OpenMode};
use dfs_common::wire::namespace::{Attributes, FileKind};
use dfs_common::{ErrorCode, FileHandleId, InodeId, Result, ValidName};
use fuser::{Errno, FileHandle, FopenFlags, OpenAccMode, OpenFlags, ReplyCreate, ReplyEmpty, ReplyOpen, Request};

use super::Handlers;
use super::access::{Requester, wanted_bits};
use super::answers::Answers;
use crate::convert::{self, Creation};
use crate::ids::check_squashed;
use crate::open_files::{ForcedAnswer, OpenGuard};
use crate::operation::Operation;
use crate::permissions::Verdict;
use crate::privileges::SetIdBits;
use crate::requests::{Subject, answer_empty};

/// How often a creation finds that its name exists, and then that it does not.
const CREATE_ATTEMPTS: u32 = 100;

/// `ESTALE` makes the kernel start the call again, from its lookup.
#[derive(Debug, thiserror::Error)]
#[error("another mount has changed the name since the kernel looked it up")]
struct StartAgain;

dfs_common::error_code!(StartAgain => StaleInode);

/// What the kernel has checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KernelCheck {
    /// The file, though perhaps by an old mode.
    File,
    /// Only that the caller may create it.
    Directory,
}

/// One request to open or create a file.
struct Opener {
    answers: Answers,
    requester: Requester,
    flags: OpenFlags,
    mode: OpenMode,
    set_id_bits: SetIdBits,
    /// The count of `Recent` when it arrived.
    asked: u64,
}

/// A handle that the kernel does not have yet. It is released if this is dropped.
struct NewHandle {
    answers: Answers,
    attributes: Attributes,
    handle: Option<FileHandleId>,
    opening: Option<OpenGuard>,
    forcing: Option<ForcedAnswer>,
    keeps_pages: bool,
}

impl NewHandle {
    /// Gives the handle to the kernel.
    fn send(mut self, reply: impl FnOnce(&Self, FileHandleId)) {
        let Some(handle) = self.handle.take() else { return };
        if let Some(opening) = self.opening.take() {
            opening.keep(handle);
        }
        reply(&self, handle);
    }
}

impl Drop for NewHandle {
    fn drop(&mut self) {
        if let Some(handle) = self.handle {
            self.answers.privileged.ends_capability(handle);
            let _ = self.answers.client.release(handle);
        }
    }
}

impl Opener {
    /// A descriptor that only appends uses neither the kernel's pages nor its length.
    fn register(&self, inode: InodeId) -> Option<OpenGuard> {
        (self.mode.read || !self.mode.append).then(|| self.answers.kernel.files.open(inode))
    }

    fn opened(&self, attributes: Attributes, handle: FileHandleId, opening: Option<OpenGuard>) -> NewHandle {
        NewHandle {
            answers: self.answers.clone(),
            attributes,
            handle: Some(handle),
            opening,
            forcing: None,
            keeps_pages: false,
        }
    }

    async fn check(&self, file: &Attributes, checked: KernelCheck) -> Result<()> {
        let (answers, wanted) = (&self.answers, wanted_bits(self.mode));
        let caller = answers.ids.in_cluster(self.requester.local);
        if answers.ids.is_squashed(caller) {
            check_squashed(caller, file, wanted)?;
        }
        if checked == KernelCheck::File {
            return answers.check_again(self.requester, file, wanted).await;
        }
        match answers.verdict(self.requester, file, wanted).await? {
            Verdict::Allowed => Ok(()),
            Verdict::Denied => Err(ErrorCode::AccessDenied.into()),
            Verdict::Unknown => Err(StartAgain.into()),
        }
    }

    /// Opens a file that exists.
    async fn open(&self, inode: InodeId, checked: KernelCheck) -> Result<NewHandle> {
        let Answers {
            client,
            privileged,
            kernel,
            ids,
            ..
        } = &self.answers;
        let mode = self.mode;
        let (caller, known) = (ids.in_cluster(self.requester.local), client.known_attributes(inode));
        // Only answers about a file that is in use can cross.
        let may_be_old = known.is_none() || kernel.files.get(inode).is_some();
        let needs_check = checked == KernelCheck::Directory
            || ids.is_squashed(caller)
            || (may_be_old && self.requester.local.uid != 0);
        let opening = self.register(inode);
        if mode.truncate && needs_check {
            self.check(&client.attributes(inode).await?, checked).await?;
        }
        if mode.truncate && (checked == KernelCheck::Directory || self.flags.acc_mode() == OpenAccMode::O_RDONLY) {
            client.check_not_running_here(inode).await?;
        }
        let (attributes, handle, keeps_pages) = client.open(inode, mode).await?;
        let mut opened = self.opened(attributes, handle, opening);
        opened.keeps_pages = keeps_pages;
        if !mode.truncate && needs_check {
            self.check(&opened.attributes, checked).await?;
        }
        if mode.read {
            client.report_open(caller, &opened.attributes).await?;
        }
        privileged.opened(&opened.attributes, mode, handle);
        if self.set_id_bits == SetIdBits::Clear && privileged.contains(inode) {
            privileged.clear(client, inode, (caller, self.requester.thread)).await?;
        }
        self.watch(&opened, known.as_ref()).await;
        Ok(opened)
    }

    async fn watch(&self, opened: &NewHandle, known: Option<&Attributes>) {
        let Attributes {
            inode, length_bytes, ..
        } = opened.attributes;
        if let Some(file) = self
            .answers
            .kernel
            .files
            .get(inode)
            .filter(|_| opened.opening.is_some())
        {
            file.show(length_bytes);
            self.answers.client.watch(inode, known).await;
        }
    }

    /// After `O_TRUNC` the kernel takes the file for empty, whatever another mount has written
    /// since.
    async fn truncated(&self, mut opened: NewHandle) -> NewHandle {
        let (inode, thread) = (opened.attributes.inode, self.requester.thread);
        let (attributes, forcing) = self.answers.forced(opened.attributes.clone(), thread, self.asked).await;
        opened.forcing = forcing;
        if attributes.length_bytes > 0 {
            let client = self.answers.client.clone();
            // It waits for the answer by itself.
            dfs_tasks::spawn(async move { client.refresh_kernel(inode).await });
        }
        opened
    }

    /// Takes the handle of a new file, which reads and writes. For appending and direct I/O the
    /// file is opened again.
    async fn created(&self, (attributes, handle): (Attributes, FileHandleId)) -> Result<NewHandle> {
        let inode = attributes.inode;
        let mut opened = self.opened(attributes, handle, self.register(inode));
        if self.mode.append || self.mode.direct {
            let mode = OpenMode {
                truncate: false,
                ..self.mode
            };
            let (attributes, handle, _) = self.answers.client.open(inode, mode).await?;
            opened = self.opened(attributes, handle, opened.opening.take());
        }
        self.watch(&opened, Some(&opened.attributes)).await;
        Ok(opened)
    }

    /// Creates a file, or opens the one that another mount has created since the kernel's lookup.
    async fn create(&self, (parent, name): (InodeId, &ValidName), new: Creation) -> Result<NewHandle> {
        let client = &self.answers.client;
        for _ in 0..CREATE_ATTEMPTS {
            match client.create(new.owner, parent, name, new.mode, IfExists::Fail).await {
                Err(error) if error.code == ErrorCode::Exists && self.flags.0 & libc::O_EXCL == 0 => {}
                created => return self.created(created?).await,
            }
            let outcome = match client.lookup(parent, name).await {
                Ok(found) if found.kind == FileKind::Regular => self.open(found.inode, KernelCheck::Directory).await,
                Ok(found) if found.kind == FileKind::Directory => Err(ErrorCode::IsDirectory.into()),
                // Only the kernel can follow a symlink, or open a pipe.
                Ok(_) => Err(StartAgain.into()),
                Err(error) => Err(error),
            };
            if !outcome.as_ref().is_err_and(|error| error.code == ErrorCode::NotFound) {
                return outcome;
            }
        }
        Err(StartAgain.into())
    }

    /// The kernel takes the attributes in the answer to a creation in any case.
    async fn forced(&self, mut opened: NewHandle) -> NewHandle {
        let forced = self
            .answers
            .forced(opened.attributes.clone(), self.requester.thread, self.asked);
        (opened.attributes, opened.forcing) = forced.await;
        opened
    }
}

impl Handlers {
    fn opener(&self, request: &Request, flags: OpenFlags, set_id_bits: SetIdBits) -> Opener {
        Opener {
            answers: self.answers.clone(),
            requester: self.requester(request),
            flags,
            mode: convert::open_mode(flags),
            set_id_bits,
            asked: self.requests.recent().now(),
        }
    }

    pub(crate) fn open(
        &self,
        request: &Request,
        inode: InodeId,
        flags: OpenFlags,
        set_id_bits: SetIdBits,
        reply: ReplyOpen,
    ) {
        let opener = self.opener(request, flags, set_id_bits);
        let (mode, times) = (opener.mode, self.times);
        let subject = if mode.truncate {
            Subject::changing(request, Operation::Open, inode)
        } else {
            Subject::reading(request, Operation::Open, inode)
        };
        let work = async move {
            let opened = opener.open(inode, KernelCheck::File).await?;
            Ok(if mode.truncate {
                opener.truncated(opened).await
            } else {
                opened
            })
        };
        let maps_direct_handles = self.answers.kernel.maps_direct_handles.load(Ordering::Acquire);
        self.requests.serve(subject, work, move |result| match result {
            Ok(opened) => opened.send(|opened, handle| {
                let mut flags = convert::handle_flags(mode);
                // Otherwise the kernel continues a short direct read from its pages, up to a length
                // that may be from before another mount's truncation.
                if mode.direct && !mode.write && maps_direct_handles {
                    flags |= FopenFlags::FOPEN_DIRECT_IO;
                }
                if opened.keeps_pages && !(mode.read && times.is_due(&opened.attributes)) {
                    flags |= FopenFlags::FOPEN_KEEP_CACHE;
                }
                if !mode.write && !opened.answers.client.knows_locks(inode) {
                    // A read-only handle has no unwritten data, so close(2) need not send a flush.
                    // The cost: if a process locks the file later, closing this descriptor does not
                    // release its locks. They end with the handle that took them.
                    flags |= FopenFlags::FOPEN_NOFLUSH;
                }
                reply.opened(FileHandle(handle.get()), flags);
            }),
            Err(errno) => reply.error(errno),
        });
    }

    pub(crate) fn create(
        &self,
        request: &Request,
        (parent, name): (InodeId, Result<ValidName>),
        new: Creation,
        flags: OpenFlags,
        set_id_bits: SetIdBits,
        reply: ReplyCreate,
    ) {
        // Not `changing`: the work counts its change itself, so that its own answer can be kept in
        // `recent`.
        let subject = Subject::reading(request, Operation::Create, parent);
        let name = match name {
            Ok(name) => name,
            Err(error) => return reply.error(self.requests.refuse(subject, error)),
        };
        let opener = self.opener(request, flags, set_id_bits);
        let (mode, recent) = (opener.mode, Arc::clone(self.requests.recent()));
        let asked = recent.changed();
        let work = async move {
            let created = opener.create((parent, &name), new).await;
            let now = recent.changed();
            let opened = opener.forced(created?).await;
            opener.answers.wal.note(&name, opened.attributes.inode);
            // Only if nothing else was changed meanwhile.
            if now == asked + 1 {
                recent.remember(subject.thread(), &opened.attributes, now);
            }
            Ok(opened)
        };
        self.requests
            .serve(subject, work, move |result| answer_created(reply, mode, result));
    }

    /// `O_TMPFILE`.
    pub(crate) fn tmpfile(
        &self,
        request: &Request,
        parent: InodeId,
        new: Creation,
        flags: OpenFlags,
        reply: ReplyCreate,
    ) {
        let opener = self.opener(request, flags, SetIdBits::Keep);
        let (subject, mode) = (Subject::reading(request, Operation::Tmpfile, parent), opener.mode);
        let work = async move {
            let created = opener
                .answers
                .client
                .create_unnamed(new.owner, parent, new.mode)
                .await?;
            opener.created(created).await
        };
        self.requests
            .serve(subject, work, move |result| answer_created(reply, mode, result));
    }

    pub(crate) fn release(&self, request: &Request, inode: InodeId, handle: FileHandleId, reply: ReplyEmpty) {
        let subject = Subject::reading(request, Operation::Release, inode);
        self.answers.privileged.ends_capability(handle);
        let done = self.requests.within(|| self.client.release(handle));
        self.answers.kernel.files.release(inode, handle);
        self.requests.answered(subject, done, answer_empty(reply));
    }
}

fn answer_created(reply: ReplyCreate, mode: OpenMode, result: std::result::Result<NewHandle, Errno>) {
    match result {
        Ok(opened) => opened.send(|opened, handle| opened.answers.created(reply, mode, &opened.attributes, handle)),
        Err(errno) => reply.error(errno),
    }
}
