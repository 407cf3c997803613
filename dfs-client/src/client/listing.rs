//! Lists directories.

use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{DirectoryEntry, FileKind, ListedName, NamespaceAnswer, NamespaceRead, READS_MAX};
use dfs_common::wire::visit::VisitRequest;
use dfs_common::{ErrorCode, InodeId, Result};
use dfs_lease::Page;
use futures_util::future::try_join_all;

use super::Client;
use crate::leader::mismatch;

impl Client {
    /// Returns at most `limit` entries after `cookie` (0: from the start), and `true` if there are
    /// no more. `.` and `..` are left to the caller.
    ///
    /// ```no_run
    /// # use dfs_common::{InodeId, Result};
    /// # async fn example(client: dfs_client::Client) -> Result<()> {
    /// let (mut all, mut cookie) = (Vec::new(), 0);
    /// loop {
    ///     let (entries, is_last) = client.read_directory(InodeId::ROOT, cookie, 128).await?;
    ///     cookie = entries.last().map_or(cookie, |entry| entry.cookie);
    ///     all.extend(entries);
    ///     if is_last {
    ///         break;
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn read_directory(&self, inode: InodeId, cookie: u64, limit: u32) -> Result<(Vec<DirectoryEntry>, bool)> {
        let read = NamespaceRead::ReadDirectory { inode, cookie, limit };
        match self.ask(read).await? {
            NamespaceAnswer::Directory { mut entries, end } => {
                let page = Page {
                    cookie,
                    names: entries
                        .iter()
                        .map(|entry| (&entry.name, entry.attributes.inode, entry.attributes.kind)),
                    is_last: end,
                };
                let mut prefetcher = self.mount().session.prefetcher.lock();
                prefetcher.listed(inode, page);
                for entry in &entries {
                    prefetcher.found((inode, &entry.name), &entry.attributes);
                }
                drop(prefetcher);
                self.view_all(&mut entries);
                Ok((entries, end))
            }
            _ => Err(mismatch()),
        }
    }

    /// Like [`Client::read_directory`] without attributes, which is several times faster.
    pub async fn read_names(&self, inode: InodeId, cookie: u64, limit: u32) -> Result<(Vec<ListedName>, bool)> {
        if self.visitor.is_some() {
            return match self.ask(NamespaceRead::ReadNames { inode, cookie, limit }).await? {
                NamespaceAnswer::Names { names, end } => Ok((names, end)),
                _ => Err(mismatch()),
            };
        }
        let session = &self.mount().session;
        session.read_names(inode, cookie, limit, self.mount().deadline()).await
    }

    /// All names in a directory that this mount has made and nobody else has used, without asking
    /// anybody. Their cookies are not those of [`Client::read_names`]: to read on later, use
    /// [`Client::read_again`].
    #[must_use]
    pub fn own_names(&self, inode: InodeId) -> Option<Vec<ListedName>> {
        self.mount().session.own_names(inode)
    }

    /// The entries with these names as they are now, without those that are gone. At most
    /// [`READS_MAX`] at a time.
    pub async fn read_again(&self, inode: InodeId, names: &[ListedName]) -> Result<Vec<DirectoryEntry>> {
        let lookup = |entry: &ListedName| NamespaceRead::Lookup {
            parent: inode,
            name: entry.name.clone(),
        };
        let reads = names.iter().map(lookup).collect();
        let answers = self.mount().session.read(reads, self.mount().deadline()).await?;
        let mut found = Vec::with_capacity(names.len());
        for (entry, answer) in names.iter().zip(answers) {
            match answer {
                Ok(NamespaceAnswer::Attributes(attributes)) => found.push(DirectoryEntry {
                    cookie: entry.cookie,
                    name: entry.name.clone(),
                    attributes,
                }),
                Ok(_) => return Err(mismatch()),
                Err(error) if error.code == ErrorCode::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        self.view_all(&mut found);
        Ok(found)
    }

    fn view_all(&self, entries: &mut [DirectoryEntry]) {
        for entry in entries {
            if entry.attributes.kind == FileKind::Regular {
                entry.attributes = self.mount().view(entry.attributes.clone());
            }
        }
    }

    /// Has the group answer any number of reads, in order and without leases.
    pub async fn read_uncached(&self, reads: &[NamespaceRead]) -> Result<Vec<Result<NamespaceAnswer>>> {
        let (session, deadline) = (&self.mount().session, self.mount().deadline());
        session.wait_reported(deadline).await?;
        let ask = |reads: &[NamespaceRead]| {
            let reads = reads.to_vec();
            async move {
                if let Some(token) = self.visitor {
                    return session.visit(token, VisitRequest::Read(reads), deadline).await;
                }
                let request = MetaRequest::Read {
                    session: session.id(),
                    reads,
                };
                match session
                    .ask_leader(&request, deadline, Duration::ZERO, &|| "a listing".to_owned())
                    .await?
                {
                    MetaResponse::Read(answers) => Ok(answers),
                    _ => Err(mismatch()),
                }
            }
        };
        let answers = try_join_all(reads.chunks(READS_MAX).map(ask).collect::<Vec<_>>()).await?;
        Ok(answers.into_iter().flatten().collect())
    }
}
