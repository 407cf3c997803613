//! Names: looking them up, and making, moving and removing them.

use std::ffi::OsStr;
use std::future::Future;
use std::sync::Arc;
use std::time::Instant;

use dfs_common::wire::namespace::{Caller, FileKind};
use dfs_common::{ErrorCode, InodeId, Result, ValidName};
use dfs_metrics::Count;
use fuser::{RenameFlags, ReplyData, ReplyEmpty, ReplyEntry, Request};

use super::Handlers;
use crate::convert::{self, Creation};
use crate::operation::Operation;
use crate::requests::Subject;

/// A directory and a name as a request contains them: the name may be invalid.
type RequestedPlace = (InodeId, Result<ValidName>);

impl Handlers {
    pub(crate) fn lookup(&self, request: &Request, parent: InodeId, name: &OsStr, reply: ReplyEntry) {
        let client = self.client.clone();
        let subject = Subject::reading(request, Operation::Lookup, parent);
        if name == "." {
            return self.look_up_again(subject, reply, std::future::ready(Ok(parent)));
        }
        if name == ".." {
            return self.look_up_again(subject, reply, async move { client.parent(parent).await });
        }
        let name = match convert::name(name) {
            Ok(name) => name,
            Err(error) => return reply.error(self.requests.refuse(subject, error)),
        };
        if let Some(known) = client.known_entry(parent, &name) {
            Count::CacheHits.add(1);
            let answer = |found| self.answers.found(reply, subject.thread(), (parent, &name), found);
            return self.requests.answered(subject, known, answer);
        }
        Count::CacheMisses.add(1);
        let (recent, asked) = (Arc::clone(self.requests.recent()), self.requests.recent().now());
        let (answers, shared, wanted) = (self.answers.clone(), self.answers.clone(), name.clone());
        let lookup = answers.kernel.look_up();
        let work = async move {
            let attributes = client.lookup(parent, &wanted).await?;
            shared.drop_outdated_pages(&attributes).await;
            recent.remember(subject.thread(), &attributes, asked);
            Ok(attributes)
        };
        self.requests.serve(subject, work, move |found| {
            answers.found(reply, subject.thread(), (parent, &name), found);
            drop(lookup);
        });
    }

    /// The kernel looks up `.` and `..` only for inodes that it has forgotten, such as those of NFS
    /// file handles.
    fn look_up_again<I>(&self, subject: Subject, reply: ReplyEntry, inode: I)
    where
        I: Future<Output = Result<InodeId>> + Send + 'static,
    {
        let (client, answers) = (self.client.clone(), self.answers.clone());
        let work = async move {
            let attributes = client.attributes(inode.await?).await?;
            // The group keeps a removed file for a moment, in case a mount has it open.
            if attributes.nlink == 0 {
                return Err(ErrorCode::StaleInode.into());
            }
            Ok(attributes)
        };
        self.requests.serve(subject, work, move |result| match result {
            Ok(attributes) => answers.entry_once(reply, &attributes),
            Err(errno) => reply.error(errno),
        });
    }

    pub(crate) fn readlink(&self, request: &Request, inode: InodeId, reply: ReplyData) {
        let client = self.client.clone();
        let subject = Subject::reading(request, Operation::Readlink, inode);
        let times = self.times;
        let work = async move {
            times.note_read(&client, inode).await;
            client.readlink(inode).await
        };
        self.requests.serve(subject, work, move |result| match result {
            Ok(target) => reply.data(&target),
            Err(errno) => reply.error(errno),
        });
    }

    pub(crate) fn mknod(
        &self,
        request: &Request,
        (parent, name): RequestedPlace,
        kind: Result<FileKind>,
        rdev: u32,
        new: Creation,
        reply: ReplyEntry,
    ) {
        let client = self.client.clone();
        let subject = Subject::changing(request, Operation::Mknod, parent);
        self.serve_entry(subject, reply, (parent, name), |name| async move {
            client.mknod(new.owner, parent, &name, kind?, new.mode, rdev).await
        });
    }

    pub(crate) fn mkdir(&self, request: &Request, (parent, name): RequestedPlace, new: Creation, reply: ReplyEntry) {
        let client = self.client.clone();
        let subject = Subject::changing(request, Operation::Mkdir, parent);
        self.serve_entry(subject, reply, (parent, name), |name| async move {
            client.mkdir(new.owner, parent, &name, new.mode).await
        });
    }

    pub(crate) fn symlink(
        &self,
        request: &Request,
        (parent, name): RequestedPlace,
        target: Vec<u8>,
        owner: Caller,
        reply: ReplyEntry,
    ) {
        let client = self.client.clone();
        let subject = Subject::changing(request, Operation::Symlink, parent);
        self.serve_entry(subject, reply, (parent, name), |name| async move {
            client.symlink(owner, parent, &name, &target).await
        });
    }

    pub(crate) fn link(&self, request: &Request, inode: InodeId, (parent, name): RequestedPlace, reply: ReplyEntry) {
        let (client, answers) = (self.client.clone(), self.answers.clone());
        let caller = self.answers.ids.caller(request);
        let subject = Subject::changing(request, Operation::Link, inode);
        let (shared, asked) = (answers.clone(), self.requests.recent().now());
        let work = async move {
            let name = name?;
            let attributes = client.link(caller, inode, parent, &name).await?;
            shared.names.lock().show(Instant::now(), (parent, &name), inode);
            Ok(shared.forced(attributes, subject.thread(), asked).await)
        };
        self.requests.serve(subject, work, move |result| match result {
            Ok((attributes, _forcing)) => answers.entry_once(reply, &attributes),
            Err(errno) => reply.error(errno),
        });
    }

    pub(crate) fn unlink(&self, request: &Request, (parent, name): RequestedPlace, reply: ReplyEmpty) {
        let (answers, requester) = (self.answers.clone(), self.requester(request));
        let subject = Subject::changing(request, Operation::Unlink, parent);
        self.forget_name(parent, &name);
        let work = async move {
            let name = name?;
            let remove = |caller| answers.client.unlink(caller, parent, &name);
            answers.remove(requester, (parent, &name), remove).await
        };
        self.serve_empty(subject, reply, work);
    }

    pub(crate) fn rmdir(&self, request: &Request, (parent, name): RequestedPlace, reply: ReplyEmpty) {
        let (answers, requester) = (self.answers.clone(), self.requester(request));
        let subject = Subject::changing(request, Operation::Rmdir, parent);
        self.forget_name(parent, &name);
        let work = async move {
            let name = name?;
            let remove = |caller| answers.client.rmdir(caller, parent, &name);
            answers.remove(requester, (parent, &name), remove).await
        };
        self.serve_empty(subject, reply, work);
    }

    fn forget_name(&self, parent: InodeId, name: &Result<ValidName>) {
        if let Ok(name) = name {
            self.answers.names.lock().forget((parent, name));
        }
    }

    pub(crate) fn rename(
        &self,
        request: &Request,
        (parent, name): RequestedPlace,
        (new_parent, new_name): RequestedPlace,
        flags: RenameFlags,
        reply: ReplyEmpty,
    ) {
        let (answers, requester) = (self.answers.clone(), self.requester(request));
        let subject = Subject::changing(request, Operation::Rename, parent);
        let names = Arc::clone(&self.answers.names);
        names.lock().looked_up(subject.thread());
        self.serve_empty(subject, reply, async move {
            let (mode, name, new_name) = (convert::rename_mode(flags)?, name?, new_name?);
            let rename = |caller| {
                answers
                    .client
                    .rename(caller, parent, &name, new_parent, &new_name, mode)
            };
            answers.remove(requester, (parent, &name), rename).await?;
            let (from, to) = ((parent, &name), (new_parent, &new_name));
            names.lock().renamed(Instant::now(), from, to, mode);
            Ok(())
        });
    }
}
