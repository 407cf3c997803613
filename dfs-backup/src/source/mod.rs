//! Where a restore reads: a repository, or the snapshots and the present of a cluster.

mod cluster;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::wire::namespace::Attributes;
use dfs_common::{InodeId, Snapshot, ValidName};

pub use self::cluster::Cluster;
pub(crate) use self::cluster::{Names, Since};
use crate::error::Result;
use crate::format::{Body, Entry, Node, Page, Piece};
use crate::repository::Repository;

#[derive(Clone, Debug)]
pub enum Source {
    Repository(Arc<Repository>),
    /// Other volumes are left out.
    Snapshot(Arc<Cluster>, Snapshot),
}

/// The entries of a directory, in the order of their cookies.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    pages: VecDeque<Page>,
    names: Option<Names>,
    read: VecDeque<Entry>,
}

/// The pieces that turn a file's old content into the new one.
#[derive(Debug)]
pub(crate) enum Content {
    /// `None`: it becomes a hole.
    Stored(Arc<Repository>, BTreeMap<u64, Option<Piece>>),
    Snapshot(Arc<Cluster>, Box<Attributes>, BTreeSet<u64>),
}

impl Listing {
    pub(crate) fn of(directory: &Node) -> Self {
        Self {
            pages: directory.pages().iter().copied().collect(),
            names: Some(Names::new(directory.inode)),
            read: VecDeque::new(),
        }
    }

    /// Drops the pages that both have, and returns them.
    pub(crate) fn drop_shared(&mut self, other: &mut Self) -> Vec<Page> {
        let theirs: BTreeMap<u64, Page> = other.pages.iter().map(|page| (page.first_cookie, *page)).collect();
        let (shared, own): (Vec<Page>, Vec<Page>) = self
            .pages
            .iter()
            .partition(|page| theirs.get(&page.first_cookie) == Some(page));
        self.pages = own.into();
        other.pages.retain(|page| {
            shared
                .binary_search_by_key(&page.first_cookie, |it| it.first_cookie)
                .is_err()
        });
        shared
    }

    /// The cookie of the next entry. After an error, the listing goes on with the next page.
    pub(crate) async fn peek(&mut self, source: &Source) -> Result<Option<u64>> {
        while self.read.is_empty() {
            self.read = match (source, &mut self.names) {
                (Source::Repository(repository), _) => match self.pages.pop_front() {
                    Some(page) => repository.page(&page).await?.into(),
                    None => break,
                },
                (Source::Snapshot(cluster, snapshot), Some(names)) => {
                    match cluster.entries(names, snapshot.volume).await {
                        Ok(Some(entries)) => entries.into(),
                        outcome => {
                            self.names = None;
                            outcome?;
                            break;
                        }
                    }
                }
                (Source::Snapshot(..), None) => break,
            };
        }
        Ok(self.read.front().map(|entry| entry.cookie))
    }

    pub(crate) fn take(&mut self, cookie: u64) -> Option<Entry> {
        self.read.pop_front_if(|entry| entry.cookie == cookie)
    }

    pub(crate) async fn next(&mut self, source: &Source) -> Result<Option<Entry>> {
        self.peek(source).await?;
        Ok(self.read.pop_front())
    }
}

impl Source {
    /// Whether nothing in or below the two differs, as far as that is known without a look below.
    pub(crate) fn is_unchanged(&self, new: &Node, old: &Node) -> bool {
        match self {
            Self::Repository(_) => new == old,
            Self::Snapshot(..) => {
                new.is_same_inode(old) && !new.is_directory() && (new.change, &new.access) == (old.change, &old.access)
            }
        }
    }

    /// `old` must be the same inode.
    pub(crate) async fn content(&self, new: &Node, old: Option<&Node>) -> Result<Content> {
        match self {
            Self::Repository(repository) => {
                let pieces = async |node: Option<&Node>| match node.map(|node| &node.body) {
                    Some(Body::File { pieces, .. }) => repository.pieces(pieces).await,
                    _ => Ok(Vec::new()),
                };
                let before: BTreeMap<u64, Piece> = pieces(old).await?.into_iter().map(|it| (it.index, it)).collect();
                let mut changes: BTreeMap<u64, Option<Piece>> = before.keys().map(|&index| (index, None)).collect();
                changes.extend(pieces(Some(new)).await?.into_iter().map(|it| (it.index, Some(it))));
                changes.retain(|index, piece| piece.as_ref() != before.get(index));
                Ok(Content::Stored(Arc::clone(repository), changes))
            }
            Self::Snapshot(cluster, snapshot) => {
                let file = cluster.attributes(new.inode).await?;
                let present = match old {
                    Some(old) => Some(cluster.attributes(old.inode).await?),
                    None => None,
                };
                let since = present.as_ref().map(|later| Since {
                    snapshot: snapshot.id,
                    later,
                    other_length: later.length_bytes,
                });
                let indexes = cluster.pieces_to_read(&file, since).await?;
                Ok(Content::Snapshot(Arc::clone(cluster), Box::new(file), indexes))
            }
        }
    }

    /// The node at a path from a directory.
    pub async fn find(&self, top: &Node, path: &[ValidName]) -> Result<Option<Node>> {
        let mut node = top.clone();
        'names: for name in path {
            let mut listing = if node.is_directory() {
                Listing::of(&node)
            } else {
                return Ok(None);
            };
            while let Some(entry) = listing.next(self).await? {
                if entry.name == *name {
                    node = entry.node;
                    continue 'names;
                }
            }
            return Ok(None);
        }
        Ok(Some(node))
    }
}

impl Content {
    pub(crate) fn indexes(&self) -> Vec<u64> {
        match self {
            Self::Stored(_, pieces) => pieces.keys().copied().collect(),
            Self::Snapshot(_, _, indexes) => indexes.iter().copied().collect(),
        }
    }

    /// Empty for a hole.
    pub(crate) async fn read(&self, index: u64) -> Result<Bytes> {
        match self {
            Self::Stored(repository, pieces) => match pieces.get(&index) {
                Some(Some(piece)) => repository.piece(*piece).await,
                _ => Ok(Bytes::new()),
            },
            Self::Snapshot(cluster, file, _) => Ok(cluster.client.read_mebibyte(file, index).await?.into()),
        }
    }
}

pub(crate) fn is_zero(bytes: &[u8]) -> bool {
    bytes.chunks(4_096).all(|block| block == &[0; 4_096][..block.len()])
}

/// The directories above an inode of a snapshot, if they are known.
pub(crate) async fn directories_above(cluster: &Cluster, inode: InodeId) -> Result<Option<Vec<InodeId>>> {
    Ok(cluster
        .admin
        .steps_to(inode)
        .await?
        .map(|steps| steps.iter().map(|step| step.directory).collect()))
}
