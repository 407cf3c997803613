//! Makes a directory equal to a tree. If it equals an older state of that tree, only the
//! differences are written.
//!
//! Every step can be repeated, so an interrupted restore is simply run again. A file that cannot
//! be read is reported, and the rest goes on.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::{InodeId, ValidName};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt as _};

use crate::crew::{Crew, Job};
use crate::destination::{Directory, File, Found};
use crate::error::{Error, Result};
use crate::format::{Body, Node, PAGE_ENTRIES, PIECE_BYTES, Totals};
use crate::source::{Content, Listing, Source, is_zero};
use crate::tally::{Path, Tally};

const WORKERS: usize = 12;
const READS: usize = 2;

/// What becomes of that which the target has already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    Keep,
    /// Names that the tree lacks stay.
    Replace,
    /// Names that the tree lacks are removed.
    Mirror,
}

#[derive(Debug)]
pub struct Restore {
    source: Source,
    existing: Existing,
    tally: Arc<Tally>,
    crew: Crew,
    /// The first name of each file with several, and how many are still to come.
    links: tokio::sync::Mutex<HashMap<InodeId, (Path, u32)>>,
}

/// One name in the target.
struct Work {
    directory: Arc<dyn Directory>,
    name: ValidName,
    path: Path,
    new: Node,
    /// What the target has there, if that is known.
    old: Option<Node>,
}

impl Restore {
    pub fn new(source: Source, existing: Existing, tally: Arc<Tally>) -> Arc<Self> {
        Arc::new(Self {
            source,
            existing,
            tally,
            crew: Crew::new(WORKERS),
            links: tokio::sync::Mutex::default(),
        })
    }

    /// Restores a directory's entries and attributes into `target`.
    pub async fn whole(self: &Arc<Self>, target: &Arc<dyn Directory>, new: Node, old: Option<Node>) -> Result<()> {
        let path = Path::default();
        let prepared = target.prepare(&new).await;
        if let Some(directory) = self.tally.tolerate(&path, prepared)? {
            Arc::clone(self)
                .fill((directory, Found::Existing), path, new, old)
                .await?;
        }
        target.sync().await
    }

    /// Restores one name in `target`.
    pub async fn single(
        self: &Arc<Self>,
        target: &Arc<dyn Directory>,
        name: ValidName,
        new: Node,
        old: Option<Node>,
    ) -> Result<()> {
        let path = Path::default().join(&name);
        Arc::clone(self)
            .entry(Work {
                directory: Arc::clone(target),
                name,
                path,
                new,
                old,
            })
            .await?;
        target.sync().await
    }

    /// Restores what is at a path below `top`, to the same path below `target`. Directories on the
    /// way are made as the tree has them, unless they exist.
    pub async fn part(self: &Arc<Self>, target: &Arc<dyn Directory>, top: &Node, names: &[ValidName]) -> Result<()> {
        let (mut directory, mut node, mut path, mut made) =
            (Arc::clone(target), top.clone(), Path::default(), Vec::new());
        for (at, name) in names.iter().enumerate() {
            path = path.join(name);
            let missing = || Error::Usage(format!("the backup has no {}", path.text()));
            node = self
                .source
                .find(&node, std::slice::from_ref(name))
                .await?
                .ok_or_else(missing)?;
            if at + 1 == names.len() {
                let work = Work {
                    directory: Arc::clone(&directory),
                    name: name.clone(),
                    path: path.clone(),
                    new: node.clone(),
                    old: None,
                };
                Arc::clone(self).entry(work).await?;
            } else {
                let (entered, found) = self.enter(&*directory, name).await?;
                directory = if found == Found::New {
                    entered.prepare(&node).await?
                } else {
                    entered
                };
                made.extend((found == Found::New).then(|| (Arc::clone(&directory), node.clone())));
            }
        }
        for (directory, node) in made.iter().rev() {
            directory.finish(node).await?;
        }
        target.sync().await
    }

    fn fill(
        self: Arc<Self>,
        (directory, found): (Arc<dyn Directory>, Found),
        path: Path,
        new: Node,
        old: Option<Node>,
    ) -> BoxFuture<'static, Result<()>> {
        Box::pin(async move {
            let old = old.filter(|old| found == Found::Existing && old.is_same_inode(&new));
            let (mut wanted, mut before) = (Listing::of(&new), old.as_ref().map(Listing::of).unwrap_or_default());
            self.tally
                .advance(wanted.drop_shared(&mut before).iter().map(|page| page.totals).sum());
            let mut surplus = HashSet::new();
            if self.existing == Existing::Mirror && old.is_none() && found == Found::Existing {
                surplus.extend(directory.names().await?);
            }
            let (mut jobs, mut is_whole) = (std::collections::VecDeque::<Job<()>>::new(), true);
            loop {
                let next = self.tally.tolerate(&path, wanted.peek(&self.source).await)?;
                let (Some(next), Some(next_old)) = (next, self.tally.tolerate(&path, before.peek(&self.source).await)?)
                else {
                    is_whole = false;
                    continue;
                };
                let Some(cookie) = next.into_iter().chain(next_old).min() else {
                    break;
                };
                let (entry, mut replaced) = (wanted.take(cookie), before.take(cookie));
                surplus.extend(
                    replaced
                        .take_if(|old| entry.as_ref().is_none_or(|new| new.name != old.name))
                        .map(|old| old.name),
                );
                let Some(entry) = entry else { continue };
                surplus.remove(&entry.name);
                let work = Work {
                    directory: Arc::clone(&directory),
                    path: path.join(&entry.name),
                    name: entry.name,
                    new: entry.node,
                    old: replaced.map(|old| old.node),
                };
                if work
                    .old
                    .as_ref()
                    .is_some_and(|old| self.source.is_unchanged(&work.new, old))
                {
                    self.tally.advance(work.new.totals());
                    continue;
                }
                jobs.push_back(self.crew.start(Arc::clone(&self).entry(work)).await?);
                if jobs.len() > PAGE_ENTRIES
                    && let Some(oldest) = jobs.pop_front()
                {
                    oldest.finish().await?;
                }
            }
            for job in jobs {
                job.finish().await?;
            }
            // A name may seem surplus only because its page is damaged.
            for name in surplus.iter().filter(|_| is_whole && self.existing == Existing::Mirror) {
                self.tally.tolerate(&path.join(name), directory.remove(name).await)?;
            }
            self.tally.advance(Totals { entries: 1, bytes: 0 });
            self.tally.tolerate(&path, directory.finish(&new).await).map(drop)
        })
    }

    fn entry(self: Arc<Self>, work: Work) -> BoxFuture<'static, Result<()>> {
        Box::pin(async move {
            let path = work.path.clone();
            let outcome = if work.new.is_directory() {
                self.subdirectory(work).await
            } else {
                let outcome = if work.new.nlink > 1 {
                    self.linked(&work).await
                } else {
                    self.leaf(&work).await
                };
                self.tally.advance(work.new.totals());
                outcome
            };
            self.tally.tolerate(&path, outcome).map(drop)
        })
    }

    /// Runs `make`, which fails if the name is taken, and again after making room.
    async fn in_place_of<'a, T>(
        &self,
        directory: &dyn Directory,
        name: &ValidName,
        make: impl Fn() -> BoxFuture<'a, Result<T>>,
    ) -> Result<T> {
        match make().await {
            Err(error) if error.is_taken() && self.existing == Existing::Keep => Err(Error::Exists),
            Err(error) if error.is_taken() => {
                directory.remove(name).await?;
                make().await
            }
            outcome => outcome,
        }
    }

    async fn enter(&self, directory: &dyn Directory, name: &ValidName) -> Result<(Arc<dyn Directory>, Found)> {
        self.in_place_of(directory, name, || directory.enter(name)).await
    }

    async fn subdirectory(
        self: &Arc<Self>,
        Work {
            directory,
            name,
            path,
            new,
            old,
        }: Work,
    ) -> Result<()> {
        let (entered, found) = self.enter(&*directory, &name).await?;
        if found == Found::Existing && self.existing == Existing::Keep {
            return Err(Error::Exists);
        }
        Arc::clone(self)
            .fill((entered.prepare(&new).await?, found), path, new, old)
            .await
    }

    /// One at a time, so that the first name exists before the others.
    async fn linked(&self, work: &Work) -> Result<()> {
        let (mut links, inode) = (self.links.lock().await, work.new.inode.original());
        let Some((first, left)) = links.remove(&inode) else {
            self.leaf(work).await?;
            links.insert(inode, (work.path.clone(), work.new.nlink - 1));
            return Ok(());
        };
        let names = first.names();
        if left > 1 {
            links.insert(inode, (first, left - 1));
        }
        self.in_place_of(&*work.directory, &work.name, || work.directory.link(&work.name, &names))
            .await
    }

    async fn leaf(
        &self,
        Work {
            directory,
            name,
            new,
            old,
            ..
        }: &Work,
    ) -> Result<()> {
        if !matches!(new.body, Body::File { .. }) {
            return self.in_place_of(&**directory, name, || directory.make(name, new)).await;
        }
        if let Some(old) = old.as_ref().filter(|old| old.is_same_inode(new))
            && let Some(file) = directory.open(name).await?
        {
            let content = self.source.content(new, Some(old)).await?;
            self.write(&*file, new, &content, old.length()).await?;
            return file.finish(new).await;
        }
        let content = self.source.content(new, None).await?;
        match directory.create(name).await {
            Err(error) if error.is_taken() && self.existing == Existing::Keep => Err(Error::Exists),
            // What is there stays until its replacement is whole.
            Err(error) if error.is_taken() => {
                let draft = ValidName::new(format!(
                    ".dfs-restore-{}",
                    &blake3::hash(name.as_bytes()).to_hex()[..16]
                ))?;
                let file = self
                    .in_place_of(&**directory, &draft, || directory.create(&draft))
                    .await?;
                self.write_new((&**directory, &draft), file, new, &content).await?;
                self.in_place_of(&**directory, name, || directory.rename(&draft, name))
                    .await
            }
            file => self.write_new((&**directory, name), file?, new, &content).await,
        }
    }

    /// Half a file must not pass for a whole one, nor fill a trash.
    async fn write_new(
        &self,
        (directory, name): (&dyn Directory, &ValidName),
        file: Box<dyn File>,
        node: &Node,
        content: &Content,
    ) -> Result<()> {
        let Err(error) = self.write(&*file, node, content, 0).await else {
            return file.finish(node).await;
        };
        let _ = file.empty().await;
        drop(file);
        directory.remove(name).await?;
        Err(error)
    }

    /// Blocks of zeros become holes.
    async fn write(&self, file: &dyn File, node: &Node, content: &Content, old_length: u64) -> Result<()> {
        let indexes = content
            .indexes()
            .into_iter()
            .filter(|index| index.saturating_mul(PIECE_BYTES) < node.length());
        let mut pieces = stream::iter(indexes.collect::<Vec<_>>())
            .map(|index| async move { (index * PIECE_BYTES, content.read(index).await) })
            .buffered(READS);
        while let Some((start, bytes)) = pieces.next().await {
            let bytes: Bytes = bytes?;
            let blocks: Vec<bool> = bytes.chunks(BLOCK_SIZE_BYTES).map(is_zero).collect();
            if start < old_length && (bytes.is_empty() || blocks.contains(&true)) {
                file.punch(start, PIECE_BYTES.min(old_length - start)).await?;
            }
            let mut at = 0;
            for run in blocks.chunk_by(|one, next| one == next) {
                let end = bytes.len().min(at + run.len() * BLOCK_SIZE_BYTES);
                if !run[0] {
                    file.write(start + at as u64, bytes.slice(at..end)).await?;
                    self.tally.note_moved(end - at);
                }
                at = end;
            }
        }
        Ok(())
    }
}
