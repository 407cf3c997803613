//! Refused requests on their way to the audit trail. A client may send thousands of them a second,
//! so they do not get a command each. They wait here for the next batch, whose size is bounded.
//! Requests beyond the bound are only counted.

use dfs_common::wire::audit::{NODE_REFUSALS_MAX, NodeRefusal};
use dfs_common::wire::lease::LeasedRequest;
use dfs_common::wire::meta::MetaRequest;
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead};
use dfs_common::{Error, ErrorCode, InodeId, NodeName, Result, SessionId};
use dfs_namespace::command::{CommandKind, Denial};
use dfs_namespace::is_denial;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::asker::asker;

/// Refusals in one command.
pub(crate) const BATCH_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Denials {
    waiting: Mutex<Backlog>,
    news: Notify,
}

#[derive(Debug, Default)]
struct Backlog {
    denials: Vec<Denial>,
    /// Repeated refusals, and those that did not fit.
    omitted: u64,
}

impl Denials {
    /// A request was refused as a whole.
    pub(crate) fn request(&self, peer: NodeName, request: &MetaRequest, error: &Error) {
        if !is_denial(error.code) {
            return;
        }
        self.note(match request {
            MetaRequest::Change(change) | MetaRequest::Leased(LeasedRequest::Change(change)) => {
                Denial::of_change(peer, change.session, &change.op, error)
            }
            _ => Denial::new(peer, SessionId::SYSTEM, error),
        });
    }

    /// A request for the events below this directory has failed.
    pub(crate) fn watch(&self, peer: NodeName, directory: InodeId, error: &Error) {
        if is_denial(error.code) {
            self.note(Denial {
                action: "watch".to_owned(),
                inode: Some(directory),
                ..Denial::new(peer, SessionId::SYSTEM, error)
            });
        }
    }

    /// Some of these reads may have been refused.
    pub(crate) fn reads(&self, session: SessionId, reads: &[NamespaceRead], answers: &[Result<NamespaceAnswer>]) {
        let Some(peer) = asker() else { return };
        for (read, answer) in reads.iter().zip(answers) {
            if let Err(error) = answer
                && is_denial(error.code)
            {
                self.note(Denial::of_read(peer, session, read, error));
            }
        }
    }

    /// The mount of a user has refused to open a file. `detail`: for what.
    pub(crate) fn open(&self, inode: InodeId, detail: &str) {
        let Some(peer) = asker() else { return };
        self.note(Denial {
            action: "open".to_owned(),
            inode: Some(inode),
            detail: detail.to_owned(),
            ..Denial::new(peer, SessionId::SYSTEM, &ErrorCode::AccessDenied.into())
        });
    }

    /// A storage node has refused these requests.
    pub(crate) fn by_node(&self, refusals: Vec<NodeRefusal>) {
        let Some(node) = asker() else { return };
        for NodeRefusal { asker, detail } in refusals.into_iter().take(NODE_REFUSALS_MAX) {
            self.note(Denial {
                detail: format!("by {node}: {detail}"),
                ..Denial::new(asker, SessionId::SYSTEM, &ErrorCode::Unauthorized.into())
            });
        }
    }

    /// The key service has refused a request of `asker`.
    pub(crate) fn keys(&self, asker: NodeName, inode: Option<InodeId>, error: &Error) {
        self.note(Denial {
            action: "use-keys".to_owned(),
            inode,
            ..Denial::new(asker, SessionId::SYSTEM, error)
        });
    }

    /// A key server has refused a caller without a certificate.
    pub(crate) fn guest(&self, server: NodeName, error: &Error) {
        self.note(Denial {
            action: "log-in".to_owned(),
            ..Denial::new(server, SessionId::SYSTEM, error)
        });
    }

    fn note(&self, denial: Denial) {
        let mut waiting = self.waiting.lock();
        if waiting.denials.len() >= BATCH_MAX || waiting.denials.contains(&denial) {
            waiting.omitted += 1;
            return;
        }
        waiting.denials.push(denial);
        drop(waiting);
        self.news.notify_one();
    }

    /// Waits until there is something to record.
    pub(crate) async fn wait(&self) {
        self.news.notified().await;
    }

    /// Takes the waiting refusals as a command, and whether the batch was full.
    pub(crate) fn take(&self) -> Option<(CommandKind, bool)> {
        let Backlog { denials, omitted } = std::mem::take(&mut *self.waiting.lock());
        let is_full = denials.len() >= BATCH_MAX;
        (!denials.is_empty()).then_some((CommandKind::Denied { denials, omitted }, is_full))
    }
}
