//! Extended attributes.

use dfs_common::InodeId;
use dfs_common::wire::namespace::{Attributes, FileKind};
use fuser::{Errno, ReplyEmpty, ReplyXattr, Request, XattrFlags};

use super::Handlers;
use crate::callers::UNSEEN;
use crate::capabilities::AccessLists;
use crate::operation::Operation;
use crate::requests::Subject;
use crate::{convert, groups};

impl Handlers {
    /// Whether extended attributes of this name exist here.
    fn has_xattr(&self, name: &[u8]) -> bool {
        convert::is_stored(name) && (self.lists != AccessLists::Absent || !convert::is_acl(name))
    }

    pub(crate) fn setxattr(
        &self,
        request: &Request,
        inode: InodeId,
        (name, value): (&[u8], &[u8]),
        flags: XattrFlags,
        reply: ReplyEmpty,
    ) {
        if !self.has_xattr(name) {
            return reply.error(Errno::EOPNOTSUPP);
        }
        let (client, name, value) = (self.client.clone(), name.to_vec(), value.to_vec());
        let mut caller = self.answers.ids.caller(request);
        let (ids, lists) = (self.answers.ids.clone(), self.lists);
        let subject = Subject::changing(request, Operation::Setxattr, inode);
        self.serve_empty(subject, reply, async move {
            let mode = convert::xattr_mode(flags)?;
            if convert::is_acl(&name) && caller.uid != 0 {
                // If the caller is not in the file's group, the file loses its set-group-ID bit.
                // A directory's bit is no privilege, so it stays for a caller of unknown groups.
                let Attributes { gid, kind, .. } = client.attributes(inode).await?;
                let is_presumed = subject.thread() == UNSEEN && kind == FileKind::Directory;
                if is_presumed || groups::contains(subject.thread(), ids.local_gid(gid)) {
                    caller.gid = gid;
                }
            }
            let value = if convert::is_acl(&name) {
                ids.list_there(value)?
            } else {
                value
            };
            client.set_xattr(caller, inode, &name, &value, mode).await?;
            // A list changes the mode, which a kernel that does not obey lists does not expect.
            if lists == AccessLists::Passed && convert::is_acl(&name) {
                client.forgotten_by_kernel(inode).await;
            }
            Ok(())
        });
    }

    pub(crate) fn getxattr(&self, request: &Request, inode: InodeId, name: &[u8], size: u32, reply: ReplyXattr) {
        if !self.has_xattr(name) && name != dfs_common::policy::MOUNT_ATTRIBUTE.as_bytes() {
            return reply.error(Errno::EOPNOTSUPP);
        }
        let (client, name) = (self.client.clone(), name.to_vec());
        let known = client.known_attributes(inode);
        if convert::is_asked_by_kernel(&name) && known.is_some_and(|known| !known.has_xattrs) {
            return reply.error(convert::missing(&name));
        }
        let subject = Subject::reading(request, Operation::Getxattr, inode);
        let ids = self.answers.ids.clone();
        let work = async move {
            let value = client.get_xattr(inode, &name).await?;
            if convert::is_acl(&name) {
                ids.list_here(value)
            } else {
                Ok(value)
            }
        };
        self.requests
            .serve(subject, work, move |result| answer(reply, size, result));
    }

    pub(crate) fn listxattr(&self, request: &Request, inode: InodeId, size: u32, reply: ReplyXattr) {
        let client = self.client.clone();
        let subject = Subject::reading(request, Operation::Listxattr, inode);
        let (caller, lists) = (request.uid(), self.lists);
        let work = async move {
            let mut names = client.list_xattr(inode).await?;
            let is_shown = |name: &[u8]| lists != AccessLists::Absent || !convert::is_acl(name);
            names.retain(|name| convert::is_listed_to(caller, name) && is_shown(name));
            Ok(names.into_iter().flat_map(|name| name.into_iter().chain([0])).collect())
        };
        self.requests
            .serve(subject, work, move |result| answer(reply, size, result));
    }

    pub(crate) fn removexattr(&self, request: &Request, inode: InodeId, name: &[u8], reply: ReplyEmpty) {
        if !self.has_xattr(name) {
            return reply.error(Errno::EOPNOTSUPP);
        }
        let (client, name) = (self.client.clone(), name.to_vec());
        let caller = self.answers.ids.caller(request);
        let subject = Subject::changing(request, Operation::Removexattr, inode);
        self.serve_empty(subject, reply, async move {
            client.remove_xattr(caller, inode, &name).await
        });
    }
}

/// Answers with the value, or with its length if the caller's buffer has size 0.
fn answer(reply: ReplyXattr, size: u32, result: Result<Vec<u8>, Errno>) {
    match result {
        Ok(value) if size == 0 => reply.size(value.len() as u32),
        Ok(value) if value.len() > size as usize => reply.error(Errno::ERANGE),
        Ok(value) => reply.data(&value),
        Err(errno) => reply.error(errno),
    }
}
