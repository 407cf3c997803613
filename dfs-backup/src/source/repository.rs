//! The tree of a backup, compared with an earlier one that the target has.
//!
//! Small files share blobs. A page lists the files of one blob together, and they keep it until the
//! last is copied. So it is read once for the page, however many directories are being copied.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use dfs_common::ValidName;
use dfs_common::planted::{self, Bug};
use tokio::sync::OnceCell;

use crate::copy::{Base, Content, History, Inode, Listing, Original, Run, runs_without_zeros};
use crate::error::{Result, unless_damaged};
use crate::format::{BlobRef, Body, Entry, Node, PIECE_BYTES, Page, Piece, Pieces};
use crate::repository::Repository;

/// What the target has of an earlier backup of the same cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BaseMatch {
    Exactly,
    /// Each file's content is that of the earlier backup, the wanted one, or a mixture. There may
    /// be more names, and other links and lists.
    Roughly,
}

#[derive(Clone, Debug)]
pub(crate) struct StoredNode {
    repository: Arc<Repository>,
    node: Node,
    /// The same inode under the same path in the earlier backup.
    base: Option<(Box<Node>, BaseMatch)>,
    /// The blob of its only piece.
    blob: Option<Arc<OnceCell<Bytes>>>,
}

impl StoredNode {
    pub(crate) fn new(repository: &Arc<Repository>, node: Node, base: Option<(Node, BaseMatch)>) -> Self {
        let base = base.filter(|(base, _)| base.is_same_inode(&node));
        // An entry inherits from its directory if both have one guard. So it can begin or cease to
        // do that although only the directory has changed.
        let guard = |it: &Node| it.access.as_ref().map(|(guard, _)| guard.original());
        let base = base.map(|(base, earlier)| {
            let has_same_guard = guard(&base) == guard(&node);
            (
                Box::new(base),
                if has_same_guard { earlier } else { BaseMatch::Roughly },
            )
        });
        Self {
            repository: Arc::clone(repository),
            base,
            node,
            blob: None,
        }
    }

    pub(crate) async fn child(&self, name: &ValidName) -> Result<Option<Self>> {
        for page in self.node.pages() {
            let entries = self.repository.page(page).await?;
            if let Some(entry) = entries.into_iter().find(|entry| entry.name == *name) {
                return Ok(Some(Self::new(&self.repository, entry.node, None)));
            }
        }
        Ok(None)
    }

    async fn pieces(&self, node: &Node) -> Result<Vec<Piece>> {
        match pieces_of(node) {
            Some(pieces) => self.repository.pieces(pieces).await,
            None => Ok(Vec::new()),
        }
    }

    fn content_of(&self, pieces: Vec<Piece>, holes: Vec<u64>) -> Box<dyn Content> {
        Box::new(StoredContent {
            repository: Arc::clone(&self.repository),
            pieces,
            holes,
            blob: self.blob.clone(),
        })
    }
}

const fn pieces_of(node: &Node) -> Option<&Pieces> {
    match &node.body {
        Body::File { pieces, .. } => Some(pieces),
        _ => None,
    }
}

fn only_blob(node: &Node) -> Option<BlobRef> {
    match pieces_of(node)? {
        Pieces::Inline(pieces) if pieces.len() == 1 => Some(pieces[0].blob),
        _ => None,
    }
}

fn find(pieces: &[Piece], index: u64) -> Option<&Piece> {
    pieces.get(pieces.binary_search_by_key(&index, |piece| piece.index).ok()?)
}

#[async_trait]
impl Original for StoredNode {
    async fn describe(&self) -> Result<Inode> {
        Ok(Inode::of(&self.node))
    }

    fn base(&self) -> Base {
        match &self.base {
            Some((base, BaseMatch::Exactly)) if **base == self.node => Base::Unchanged(self.node.totals()),
            Some(_) => Base::Changed,
            None => Base::Unknown,
        }
    }

    fn sample_key(&self) -> u64 {
        // The last bytes of a pack's id are random.
        let of_blob = |blob: BlobRef| (u128::from_be_bytes(blob.pack.0) as u64).wrapping_add(blob.number.into());
        only_blob(&self.node).map_or(self.node.inode.0, of_blob)
    }

    async fn history(&self, present: &Inode) -> Result<History> {
        Ok(match &self.base {
            Some((base, _)) if !present.is_directory() && present.is_file() == pieces_of(base).is_some() => {
                if (pieces_of(base), base.length()) == (pieces_of(&self.node), self.node.length()) {
                    // An interrupted restore has not touched it, but something else may have.
                    let is_intact = present.length() == base.length();
                    if is_intact {
                        History::SameContent
                    } else {
                        History::Unrelated
                    }
                } else {
                    // The earlier backup may have been pruned.
                    unless_damaged(self.pieces(base).await)?.map_or(History::Unrelated, |_| History::Changed)
                }
            }
            _ => History::Unrelated,
        })
    }

    async fn content(&self) -> Result<Box<dyn Content>> {
        Ok(self.content_of(self.pieces(&self.node).await?, Vec::new()))
    }

    async fn changes(&self) -> Result<Box<dyn Content>> {
        let Some((base, _)) = &self.base else {
            return self.content().await;
        };
        let (before, mut pieces) = (self.pieces(base).await?, self.pieces(&self.node).await?);
        let indexes = before.iter().map(|piece| piece.index);
        let holes = indexes.filter(|&index| find(&pieces, index).is_none()).collect();
        pieces.retain(|piece| find(&before, piece.index) != Some(piece));
        Ok(self.content_of(pieces, holes))
    }

    async fn list(&self) -> Result<Box<dyn Listing>> {
        let base = self.base.as_ref();
        Ok(Box::new(Pages {
            repository: Arc::clone(&self.repository),
            left: self.node.pages().iter().copied().collect(),
            first: None,
            base: base.map(|(base, earlier)| (base.pages().to_vec(), *earlier)),
            base_page: None,
        }))
    }
}

struct Pages {
    repository: Arc<Repository>,
    left: VecDeque<Page>,
    /// Most directories have one page, which is read only once.
    first: Option<Vec<Entry>>,
    base: Option<(Vec<Page>, BaseMatch)>,
    base_page: Option<(Page, Vec<Entry>)>,
}

impl Pages {
    /// An entry keeps its cookie for as long as it keeps its name.
    async fn base_of(&mut self, (page, entry): (&Page, &Entry)) -> Result<Option<(Node, BaseMatch)>> {
        let Some((pages, earlier)) = &self.base else {
            return Ok(None);
        };
        let after = pages.partition_point(|page| page.first_cookie <= entry.cookie);
        let Some(base_page) = pages[..after].last() else {
            return Ok(None);
        };
        if base_page == page {
            return Ok(Some((entry.node.clone(), *earlier)));
        }
        if self.base_page.as_ref().is_none_or(|(known, _)| known != base_page) {
            let entries = unless_damaged(self.repository.page(base_page).await)?;
            self.base_page = Some((*base_page, entries.unwrap_or_default()));
        }
        let entries = self.base_page.as_ref().map_or(&[][..], |(_, entries)| entries);
        let found = entries.binary_search_by_key(&entry.cookie, |old| old.cookie).ok();
        let found = found.map(|at| &entries[at]).filter(|old| old.name == entry.name);
        Ok(found.map(|old| (old.node.clone(), *earlier)))
    }
}

#[async_trait]
impl Listing for Pages {
    async fn names(&mut self, each: &mut (dyn for<'a> FnMut(&'a ValidName) + Send)) -> Result<()> {
        let earlier = match self.base.as_ref().and_then(|(pages, _)| pages.first()) {
            Some(page) if planted::is(Bug::BaseOfOtherCluster) => self.repository.page(page).await?,
            _ => Vec::new(),
        };
        let seems_removed = |entry: &Entry| {
            earlier
                .iter()
                .any(|it| it.name == entry.name && it.cookie > entry.cookie)
        };
        for page in &self.left {
            let entries = self.repository.page(page).await?;
            for entry in entries.iter().filter(|entry| !seems_removed(entry)) {
                each(&entry.name);
            }
            self.first.get_or_insert(entries);
        }
        Ok(())
    }

    async fn next(&mut self) -> Result<Option<Vec<(ValidName, Arc<dyn Original>)>>> {
        let Some(page) = self.left.pop_front() else {
            return Ok(None);
        };
        let entries = match self.first.take() {
            Some(entries) => entries,
            None => self.repository.page(&page).await?,
        };
        let mut groups = BTreeMap::<_, (Arc<OnceCell<Bytes>>, Vec<_>)>::new();
        for entry in entries {
            let base = self.base_of((&page, &entry)).await?;
            let blob = only_blob(&entry.node);
            let mut stored = StoredNode::new(&self.repository, entry.node, base);
            let (kept, group) = groups.entry(blob).or_default();
            stored.blob = blob.map(|_| Arc::clone(kept));
            group.push((entry.name, Arc::new(stored) as _));
        }
        Ok(Some(groups.into_values().flat_map(|(_, group)| group).collect()))
    }
}

/// Both lists are in the order of the file.
struct StoredContent {
    repository: Arc<Repository>,
    pieces: Vec<Piece>,
    /// Pieces that had data before.
    holes: Vec<u64>,
    blob: Option<Arc<OnceCell<Bytes>>>,
}

#[async_trait]
impl Content for StoredContent {
    fn next(&self, index: u64) -> Option<u64> {
        let piece = self.pieces.get(self.pieces.partition_point(|it| it.index < index));
        let hole = self.holes.get(self.holes.partition_point(|&it| it < index));
        piece.map(|piece| piece.index).into_iter().chain(hole.copied()).min()
    }

    async fn read(&self, index: u64) -> Result<Vec<Run>> {
        let Some(&piece) = find(&self.pieces, index) else {
            return Ok(Vec::new());
        };
        let own = OnceCell::new();
        let kept = self.blob.as_deref().unwrap_or(&own);
        let bytes = self.repository.piece_through(kept, piece).await?;
        Ok(runs_without_zeros(index * PIECE_BYTES, &bytes))
    }
}
