//! Stores a tree. It lists only directories that may have changed, and keeps every page and every
//! entry of the last backup that is still right.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use dfs_common::wire::namespace::{Attributes, ListedName};
use dfs_common::{AccessList, InodeId, VolumeId};
use futures_util::future::BoxFuture;

use super::Backup;
use super::content::{Contents, File};
use super::scope::Scope;
use super::volumes::unless_removed;
use crate::changes::Changes;
use crate::cluster::{Cluster, DirectoryReader};
use crate::crew::{Crew, Job};
use crate::error::{Error, Result, unless_damaged};
use crate::format::{Body, Entry, Node, PIECE_BYTES, Page, Totals};
use crate::packer::{Packer, UploadedPieces};
use crate::repository::Repository;
use crate::tally::{Path, Tally};

/// Directories and large files that are stored beside the first.
const WORKERS: usize = 4;

#[derive(Debug)]
pub(super) struct Walk {
    repository: Arc<Repository>,
    cluster: Arc<Cluster>,
    pub(super) packer: Arc<Packer>,
    contents: Contents,
    scopes: BTreeMap<VolumeId, Arc<Scope>>,
    tally: Arc<Tally>,
    crew: Crew,
}

/// Where the walk is.
#[derive(Clone, Debug)]
struct Place {
    path: Path,
    scope: Arc<Scope>,
    /// The highest directory of this volume in the last backup, below which moved inodes are found.
    old_top: Option<Arc<Node>>,
    /// The list that governs that directory now.
    top_access: Arc<Option<(InodeId, AccessList)>>,
    /// That list has changed. It may belong to another volume, whose changes are unknown here.
    has_other_access: bool,
}

impl Walk {
    pub(super) fn new(
        backup: &Backup,
        (packer, uploaded): (Packer, UploadedPieces),
        scopes: BTreeMap<VolumeId, Scope>,
    ) -> Arc<Self> {
        let packer = Arc::new(packer);
        Arc::new(Self {
            repository: Arc::clone(&backup.repository),
            cluster: Arc::clone(&backup.cluster),
            contents: Contents::new(backup, Arc::clone(&packer), uploaded),
            packer,
            scopes: scopes
                .into_iter()
                .map(|(volume, scope)| (volume, Arc::new(scope)))
                .collect(),
            tally: Arc::clone(&backup.tally),
            crew: Crew::new(WORKERS),
        })
    }

    pub(super) async fn top(
        self: &Arc<Self>,
        (volume, inode): (VolumeId, InodeId),
        old: Option<&Node>,
    ) -> Result<Node> {
        let old = old.filter(|old| old.inode == inode).cloned();
        Arc::clone(self)
            .enter_volume((volume, inode), Path::default(), old)
            .await
    }

    async fn enter_volume(
        self: Arc<Self>,
        (volume, inode): (VolumeId, InodeId),
        path: Path,
        old: Option<Node>,
    ) -> Result<Node> {
        let lacking = || {
            Error::Unrestorable(format!(
                "{} has become a volume during the backup; run it again",
                path.text()
            ))
        };
        let scope = Arc::clone(self.scopes.get(&volume).ok_or_else(lacking)?);
        let mut node = self.cluster.node(scope.snapshot.inode(inode)).await?;
        if let Body::Directory { volume, .. } = &mut node.body {
            *volume = scope
                .settings
                .clone()
                .filter(|_| inode.original() == scope.snapshot.root)
                .map(Box::new);
        }
        let place = Place {
            path,
            scope,
            top_access: Arc::new(node.access.clone()),
            has_other_access: old.as_ref().is_some_and(|old| old.access != node.access),
            old_top: old.clone().map(Arc::new),
        };
        self.directory(place, node, old).await
    }

    fn directory(self: Arc<Self>, place: Place, mut node: Node, old: Option<Node>) -> BoxFuture<'static, Result<Node>> {
        Box::pin(async move {
            let (mut names, mut stored) = (DirectoryReader::new(node.inode), Vec::new());
            let old_pages = old.as_ref().map_or(&[][..], Node::pages);
            // Pages keep their borders, so that a new name changes only one.
            for at in 0..old_pages.len().max(1) {
                let end = old_pages.get(at + 1).map_or(u64::MAX, |next| next.first_cookie);
                let before = match old_pages.get(at) {
                    Some(page) => unless_damaged(self.repository.page(page).await)?.unwrap_or_default(),
                    None => Vec::new(),
                };
                loop {
                    let listed = names.next(&self.cluster, end).await?;
                    if listed.is_empty() {
                        break;
                    }
                    let entries = self.entries((&place, &node), listed, &before).await?;
                    match (old_pages.get(at), entries.first()) {
                        (_, None) => {}
                        (Some(page), _) if entries == before => stored.push(*page),
                        (_, Some(first)) => {
                            let totals = entries.iter().map(|entry| entry.node.totals()).sum();
                            stored.push(Page {
                                first_cookie: first.cookie,
                                blob: self.packer.add_value(&entries).await?,
                                totals,
                            });
                        }
                    }
                }
            }
            if let Body::Directory { pages, .. } = &mut node.body {
                *pages = stored;
            }
            node.inode = node.inode.original();
            self.tally.advance(Totals { entries: 1, bytes: 0 });
            Ok(node)
        })
    }

    async fn entries(
        self: &Arc<Self>,
        (place, directory): (&Place, &Node),
        names: Vec<ListedName>,
        before: &[Entry],
    ) -> Result<Vec<Entry>> {
        let old = |name: &ListedName| {
            let found = &before[before.binary_search_by_key(&name.cookie, |entry| entry.cookie).ok()?];
            (found.node.inode == name.inode.original()).then_some(&found.node)
        };
        let kept = |name| old(name).filter(|old| !place.has_other_access && !place.scope.may_have_changed(old.inode));
        let mut nodes: Vec<Option<Node>> = names.iter().map(|name| kept(name).cloned()).collect();
        self.tally.advance(nodes.iter().flatten().map(Node::totals).sum());
        let changed: Vec<usize> = (0..names.len()).filter(|&at| nodes[at].is_none()).collect();
        let described = self
            .cluster
            .describe(&changed.iter().map(|&at| names[at].inode).collect::<Vec<_>>())
            .await?;
        let (mut jobs, mut small, mut small_at) = (Vec::new(), Vec::new(), Vec::new());
        for (at, (attributes, node)) in changed.into_iter().zip(described) {
            if node.access != directory.access && attributes.volume == place.scope.snapshot.volume {
                self.note_if_stray(place, &node).await?;
            }
            let old = match old(&names[at]) {
                Some(old) => Some(old.clone()),
                None => unless_damaged(self.find_moved(place, &attributes).await)?.flatten(),
            };
            let file = File {
                path: place.path.join(&names[at].name),
                attributes,
                node,
                old,
            };
            if file.attributes.file.is_some() && file.attributes.length_bytes <= PIECE_BYTES {
                small.push(file);
                small_at.push(at);
            } else {
                jobs.push((at, self.start(place, file).await?));
            }
        }
        for (at, node) in small_at
            .into_iter()
            .zip(self.contents.store_small(&place.scope, small).await?)
        {
            nodes[at] = node;
        }
        for (at, job) in jobs {
            nodes[at] = job.finish().await?;
        }
        let entry = |(ListedName { cookie, name, .. }, node): (ListedName, Option<Node>)| {
            Some(Entry {
                cookie,
                name,
                node: node?,
            })
        };
        Ok(names.into_iter().zip(nodes).filter_map(entry).collect())
    }

    async fn note_if_stray(&self, place: &Place, node: &Node) -> Result<()> {
        let guard = node.access.as_ref().map(|(guard, _)| guard.original());
        let Some(guard) = guard.filter(|&guard| guard != node.inode.original() && node.access != *place.top_access)
        else {
            return Ok(());
        };
        // Nobody can change the list of a removed directory.
        let found = self.cluster.find(guard).await?;
        let is_stray = found.is_some_and(|it| it.volume != place.scope.snapshot.volume);
        place.scope.has_strays.fetch_or(is_stray, Ordering::Relaxed);
        Ok(())
    }

    pub(super) fn volumes_with_strays(&self) -> BTreeSet<VolumeId> {
        let found = self.scopes.values().filter(|it| it.has_strays.load(Ordering::Relaxed));
        found.map(|it| it.snapshot.volume).collect()
    }

    /// The job's result is `None` for a file that cannot be read, and for a volume that is removed.
    async fn start(self: &Arc<Self>, parent: &Place, file: File) -> Result<Job<Option<Node>>> {
        let place = Place {
            path: file.path.clone(),
            ..parent.clone()
        };
        let (this, volume, inode) = (Arc::clone(self), file.attributes.volume, file.attributes.inode);
        let work: BoxFuture<'static, Result<Option<Node>>> = match file.node.body {
            Body::Directory { .. } if volume != place.scope.snapshot.volume => Box::pin(async move {
                let stored = Arc::clone(&this)
                    .enter_volume((volume, inode), file.path, file.old)
                    .await;
                unless_removed(&this.cluster, volume, stored).await
            }),
            Body::Directory { .. } => {
                Box::pin(async move { this.directory(place, file.node, file.old).await.map(Some) })
            }
            Body::File { .. } => Box::pin(async move { this.contents.store_large(&place.scope, file).await }),
            Body::Symlink(_) | Body::Special { .. } => {
                self.tally.advance(file.node.totals());
                let inode = file.node.inode.original();
                return Ok(Job::Done(Some(Node { inode, ..file.node })));
            }
        };
        self.crew.start(work).await
    }

    /// The node that the last backup has of an inode under another path.
    async fn find_moved(&self, place: &Place, attributes: &Attributes) -> Result<Option<Node>> {
        let inode = attributes.inode.original();
        let (Some(Changes { base, .. }), Some(top)) = (&place.scope.changes, &place.old_top) else {
            return Ok(None);
        };
        if inode >= base.next_inode {
            return Ok(None);
        }
        let steps = self
            .cluster
            .admin
            .steps_to(base.inode(inode))
            .await?
            .unwrap_or_default();
        let mut node = Node::clone(top);
        for step in steps.iter().skip_while(|step| step.directory != top.inode) {
            let Some(next) = self.repository.entry_at(&node, step.cookie).await? else {
                return Ok(None);
            };
            node = next;
        }
        Ok((node.inode == inode).then_some(node))
    }
}
