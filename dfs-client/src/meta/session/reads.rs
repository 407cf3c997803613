//! Reads the namespace: from what this mount holds or has cached, else at the leader.

use std::time::Duration;

use dfs_common::wire::inline::InlineRequest;
use dfs_common::wire::lease::{LeasedAnswer, LeasedRequest};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{ListedName, NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, Result, SessionId, ValidName};
use dfs_lease::Page;
use dfs_net::BoxFuture;
use tokio::time::Instant;

use super::Session;
use crate::leader::unexpected;

/// Whether questions are sent before the changes that are queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    MayOvertake,
    AfterChanges,
}

impl Session {
    /// Makes several reads, which are answered in order and from one state of the namespace.
    pub(crate) fn read(
        &self,
        reads: Vec<NamespaceRead>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Vec<Result<NamespaceAnswer>>>> {
        Box::pin(async move {
            if let Some(answers) = reads.iter().map(|read| self.known(read)).collect() {
                return Ok(answers);
            }
            if let [NamespaceRead::Lookup { parent, .. }] = reads[..]
                && let Err(error) = self.list_if_due(parent, deadline).await
            {
                tracing::debug!(%error, "the names in inode {parent} stay unknown");
            }
            let shortcuts: Vec<_> = reads.iter().map(|read| self.shortcut(read.clone())).collect();
            let answers = self.read_from_leader(shortcuts.clone(), deadline).await?;
            // This mount may have given the name to another inode in the meantime.
            let is_gone = |at: usize| matches!(&answers[at], Err(error) if error.code == ErrorCode::StaleInode);
            if (0..reads.len()).any(|at| is_gone(at) && shortcuts[at] != reads[at]) {
                return self.read_from_leader(reads, deadline).await;
            }
            Ok(answers)
        })
    }

    /// Returns as many answers as there are reads.
    fn read_from_leader(
        &self,
        mut reads: Vec<NamespaceRead>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Vec<Result<NamespaceAnswer>>>> {
        Box::pin(async move {
            let asked = reads.len();
            reads.extend(self.look_ahead(&reads));
            let mut order = Order::MayOvertake;
            loop {
                let session = self.id();
                match self.ask_for_reads(session, (&reads, asked), order, deadline).await {
                    Ok(None) => {
                        self.ahead.wait_reported(deadline).await?;
                        order = Order::AfterChanges;
                    }
                    Ok(Some(answers)) if answers.len() == asked => {
                        let expired = answers
                            .iter()
                            .any(|answer| matches!(answer, Err(error) if error.code == ErrorCode::SessionExpired));
                        if !expired {
                            return Ok(answers);
                        }
                        self.renewed(session, deadline).await?;
                    }
                    Ok(Some(_)) => return Err(unexpected("a read")),
                    Err(error) if error.code == ErrorCode::SessionExpired => self.renewed(session, deadline).await?,
                    Err(error) => return Err(error),
                }
            }
        })
    }

    /// Makes one read.
    pub(crate) async fn ask(&self, read: NamespaceRead, deadline: Instant) -> Result<NamespaceAnswer> {
        self.read(vec![read], deadline)
            .await?
            .pop()
            .unwrap_or_else(|| Err(unexpected("a read")))
    }

    /// The answers to [`InlineRequest::Lookup`]. Name and attributes are cached as with any lookup.
    pub(crate) async fn lookup_inline(
        &self,
        parent: InodeId,
        name: &ValidName,
        xattr: &[u8],
        deadline: Instant,
    ) -> Result<Vec<Result<NamespaceAnswer>>> {
        self.ahead.wait_reported(deadline).await?;
        let reads = [NamespaceRead::Lookup {
            parent,
            name: name.clone(),
        }];
        let (name, xattr) = (name.clone(), xattr.to_vec());
        let request = MetaRequest::Inline(self.id(), InlineRequest::Lookup { parent, name, xattr });
        let what = || format!("a question about inode {parent}");
        let (sent, may_cache) = (self.events.now(), self.leases.is_on() && !self.ahead.is_paused());
        let response = self.leader.ask(&request, deadline, Duration::ZERO, &what).await?;
        let MetaResponse::Leased(LeasedAnswer::Read { answers, grant }) = response else {
            return Err(unexpected("a read"));
        };
        if let Some(grant) = grant.filter(|_| may_cache) {
            let is_held = |inode| self.ahead.is_held(inode);
            self.leases
                .learn(sent, &grant, (reads.as_slice(), answers.as_slice()), is_held);
        }
        Ok(answers)
    }

    /// Returns further questions if a program looks at many entries or directories. The answers
    /// will be cached.
    fn look_ahead(&self, reads: &[NamespaceRead]) -> Vec<NamespaceRead> {
        if self.ahead.is_paused() {
            return Vec::new();
        }
        let (mut prefetcher, leases) = (self.prefetcher.lock(), self.leases.inner.lock());
        let (cache, is_held) = (&leases.cache, |inode| self.ahead.is_held(inode));
        let more = match reads {
            [NamespaceRead::Lookup { parent, name }] => {
                Vec::from_iter(prefetcher.along_with((*parent, name), cache, is_held))
            }
            [NamespaceRead::ReadDirectory { inode, cookie: 0, .. }] => prefetcher.listed_with(*inode, cache, is_held),
            _ => Vec::new(),
        };
        if cache.is_on() { more } else { Vec::new() }
    }

    /// The names in a directory after `cookie`, and whether there are no more.
    pub(crate) async fn read_names(
        &self,
        inode: InodeId,
        cookie: u64,
        limit: u32,
        deadline: Instant,
    ) -> Result<(Vec<ListedName>, bool)> {
        match self
            .ask(NamespaceRead::ReadNames { inode, cookie, limit }, deadline)
            .await?
        {
            NamespaceAnswer::Names { names, end } => {
                let page = Page {
                    cookie,
                    names: names.iter().map(|entry| (&entry.name, entry.inode, entry.kind)),
                    is_last: end,
                };
                self.prefetcher.lock().listed(inode, page);
                Ok((names, end))
            }
            _ => Err(unexpected("a read")),
        }
    }

    /// Returns the answers to the first `asked` questions, and caches the others too. `None`: the
    /// questions may not overtake the queued changes, since these change the answers.
    async fn ask_for_reads(
        &self,
        session: SessionId,
        (reads, asked): (&[NamespaceRead], usize),
        order: Order,
        deadline: Instant,
    ) -> Result<Option<Vec<Result<NamespaceAnswer>>>> {
        let overtaken = (order == Order::MayOvertake).then(|| self.ahead.overtaken());
        if overtaken
            .is_some_and(|before| !self.ahead.are_unknown(reads) && self.ahead.may_change_question(before, reads))
        {
            return Ok(None);
        }
        let is_outdated = |answers: &[_]| overtaken.is_some_and(|before| self.ahead.may_change_answer(before, answers));
        let what = || {
            format!(
                "a question about inode {}",
                reads.first().map_or(0, |read| read.subject().get())
            )
        };
        let sent = self.events.now();
        if self.leases.is_on() {
            // During a pause the answer is not cached: held inodes may change right after the
            // pause, and may have left the table by the time the answer arrives.
            let may_cache = !self.ahead.is_paused();
            let request = MetaRequest::Leased(LeasedRequest::Read {
                session,
                reads: reads.to_vec(),
            });
            match self.leader.ask(&request, deadline, Duration::ZERO, &what).await {
                Ok(MetaResponse::Leased(LeasedAnswer::Read { mut answers, grant })) => {
                    let wanted = asked.min(answers.len());
                    if is_outdated(&answers[..wanted]) {
                        return Ok(None);
                    }
                    self.prefetcher
                        .lock()
                        .answered(reads, &answers, &self.leases.inner.lock().cache);
                    if is_outdated(&answers[wanted..]) {
                        answers.truncate(wanted);
                    }
                    if let Some(grant) = grant.filter(|_| may_cache) {
                        let is_held = |inode| self.ahead.is_held(inode);
                        self.leases.learn(sent, &grant, (reads, &answers), is_held);
                    }
                    self.ahead.learn(sent, reads, &answers);
                    answers.truncate(asked);
                    return Ok(Some(answers));
                }
                Ok(_) => return Err(unexpected("a read")),
                Err(error) => return Err(error),
            }
        }
        let reads = reads[..asked].to_vec();
        let request = MetaRequest::Read { session, reads };
        match self.leader.ask(&request, deadline, Duration::ZERO, &what).await? {
            MetaResponse::Read(answers) => {
                let is_current = !is_outdated(&answers);
                Ok(is_current.then_some(answers))
            }
            _ => Err(unexpected("a read")),
        }
    }
}
