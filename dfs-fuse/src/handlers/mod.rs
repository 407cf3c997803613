//! What happens for each request of the kernel, one method each, in files by subject.
//!
//! A handler never blocks its FUSE thread. It answers at once if the client needs no other machine
//! for the answer, and otherwise leaves that to a task.

mod access;
mod answers;
mod attributes;
mod data;
mod directories;
mod handover;
mod links;
mod locks;
mod open;
mod xattrs;

use std::future::Future;
use std::sync::Arc;

use dfs_client::Client;
use dfs_common::wire::namespace::Attributes;
use dfs_common::{InodeId, Result, ValidName};
use fuser::{ReplyEmpty, ReplyEntry, Request};
use tokio::runtime::Handle;

use crate::access_times::AccessTimes;
use crate::callers;
use crate::capabilities::AccessLists;
use crate::convert;
use crate::ids::Ids;
use crate::kernel::Kernel;
use crate::pause::Pause;
use crate::requests::{Requests, Subject, answer_empty};

use access::Requester;
use answers::Answers;
pub(crate) use answers::StatOrigin;

#[derive(Debug)]
pub(crate) struct Handlers {
    lists: AccessLists,
    times: AccessTimes,
    client: Client,
    requests: Requests,
    answers: Answers,
    pub(crate) pause: Arc<Pause>,
}

impl Handlers {
    pub(crate) fn new(
        client: Client,
        runtime: Handle,
        kernel: Arc<Kernel>,
        lists: AccessLists,
        times: AccessTimes,
    ) -> Self {
        Self {
            lists,
            times,
            requests: Requests::new(runtime, Arc::clone(&kernel.recent)),
            answers: Answers::new(client.clone(), kernel),
            client,
            pause: Arc::default(),
        }
    }

    pub(crate) const fn ids(&self) -> &Ids {
        &self.answers.ids
    }

    fn requester(&self, request: &Request) -> Requester {
        Requester {
            local: convert::caller(request),
            thread: callers::thread(request),
            lists: self.lists,
        }
    }

    /// Serves a request that is answered with a directory entry for the kernel's cache.
    fn serve_entry<W>(
        &self,
        subject: Subject,
        reply: ReplyEntry,
        (parent, name): (InodeId, Result<ValidName>),
        work: impl FnOnce(ValidName) -> W,
    ) where
        W: Future<Output = Result<Attributes>> + Send + 'static,
    {
        let name = match name {
            Ok(name) => name,
            Err(error) => return reply.error(self.requests.refuse(subject, error)),
        };
        let (answers, work) = (self.answers.clone(), work(name.clone()));
        self.requests.serve(subject, work, move |result| match result {
            Ok(attributes) => answers.entry(reply, parent, &name, &attributes),
            Err(errno) => reply.error(errno),
        });
    }

    fn serve_empty<W>(&self, subject: Subject, reply: ReplyEmpty, work: W)
    where
        W: Future<Output = Result<()>> + Send + 'static,
    {
        self.requests.serve(subject, work, answer_empty(reply));
    }
}
