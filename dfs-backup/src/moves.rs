//! Moves the volumes of a standby where the primary has moved them.
//!
//! The copier would remove such a volume, with the standby's snapshots of it, and make another. It
//! still compares both places in full afterwards, so no file depends on what happens here.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use dfs_common::wire::namespace::{FileKind, RenameMode};
use dfs_common::{InodeId, ValidName};

use crate::cluster::Cluster;
use crate::destination::{ROOT, Reach, cluster_directory};
use crate::error::{Result, unless_damaged};
use crate::format::{Body, Entry, Node};
use crate::repository::Repository;

#[derive(Debug)]
pub(crate) struct Move {
    from: Vec<ValidName>,
    /// Its name in the target between the two, which lets volumes swap their places.
    parked: ValidName,
    to: Vec<ValidName>,
}

pub(crate) const fn is_volume(node: &Node) -> bool {
    matches!(node.body, Body::Directory { volume: Some(_), .. })
}

/// The subdirectories in the pages that `other` lacks.
async fn directories(repository: &Repository, node: &Node, other: Option<&Node>) -> Result<Vec<Entry>> {
    let (shared, mut found) = (other.map_or(&[][..], Node::pages), Vec::new());
    for page in node.pages() {
        let at = shared.binary_search_by_key(&page.first_cookie, |it| it.first_cookie);
        if !at.is_ok_and(|at| shared[at] == *page) {
            let entries = unless_damaged(repository.page(page).await)?.unwrap_or_default();
            found.extend(entries.into_iter().filter(|entry| entry.node.is_directory()));
        }
    }
    Ok(found)
}

/// The volumes of a tree that the other one lacks at that path, by their inodes on the primary.
async fn places(repository: &Repository, tree: &Node, other: &Node) -> Result<BTreeMap<InodeId, Vec<ValidName>>> {
    let (mut found, mut left) = (BTreeMap::new(), vec![(Vec::new(), tree.clone(), Some(other.clone()))]);
    while let Some((above, node, other)) = left.pop() {
        let mut others = HashMap::new();
        if let Some(other) = &other {
            let entries = directories(repository, other, Some(&node)).await?;
            others.extend(entries.into_iter().map(|entry| (entry.name, entry.node)));
        }
        for Entry { name, node, .. } in directories(repository, &node, other.as_ref()).await? {
            let other = others.remove(&name).filter(|other| other.is_same_inode(&node));
            let path = [&above[..], &[name]].concat();
            if !is_volume(&node) {
                left.push((path, node, other));
            } else if other.is_none() {
                found.insert(node.inode.original(), path);
            }
        }
    }
    Ok(found)
}

/// Both are the roots of backups of one cluster.
pub(crate) async fn between(repository: &Repository, before: &Node, after: &Node) -> Result<Vec<Move>> {
    if is_volume(before) || is_volume(after) {
        return Ok(Vec::new());
    }
    let (old, mut moves) = (places(repository, before, after).await?, Vec::new());
    if old.is_empty() {
        return Ok(moves);
    }
    let mut new = places(repository, after, before).await?;
    for (inode, from) in old {
        let parked = ValidName::new(format!(".dfs-moving-{inode}").as_bytes())?;
        moves.extend(new.remove(&inode).map(|to| Move { from, parked, to }));
    }
    Ok(moves)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    First,
    /// Another volume may have an old place by now.
    Repeated,
}

/// Parks all volumes, and then places them in the same order. So while the first is parked, none
/// has been placed.
pub(crate) async fn carry_out(cluster: &Arc<Cluster>, top: InodeId, moves: &[Move], attempt: Attempt) -> Result<()> {
    let Some(first) = moves.first() else { return Ok(()) };
    let has = async |parent, name: &ValidName| {
        let found = cluster.resolve(parent, std::slice::from_ref(name)).await;
        found.map(|found| found.is_some())
    };
    let (client, mode) = (&cluster.client, RenameMode::NoReplace);
    if attempt == Attempt::First || has(top, &first.parked).await? {
        for Move { from, parked, .. } in moves {
            if let Some((name, above)) = from.split_last()
                && let Some(parent) = cluster.resolve(top, above).await?
                && has(parent, name).await?
            {
                client.rename(ROOT, parent, name, top, parked, mode).await?;
            }
        }
    }
    for Move { parked, to, .. } in moves {
        if let Some((name, above)) = to.split_last()
            && has(top, parked).await?
        {
            let parent = make_way(cluster, top, above).await?;
            remove(cluster, parent, name).await?;
            client.rename(ROOT, top, parked, parent, name, mode).await?;
        }
    }
    Ok(client.sync_all().await?)
}

pub(crate) async fn remove(cluster: &Arc<Cluster>, parent: InodeId, name: &ValidName) -> Result<()> {
    let directory = cluster_directory(cluster, parent, Reach::Standby).await?;
    directory.remove(name).await
}

/// Makes each name of the path a plain directory.
async fn make_way(cluster: &Arc<Cluster>, mut at: InodeId, path: &[ValidName]) -> Result<InodeId> {
    let volume = cluster.attributes(at).await?.volume;
    for name in path {
        if let Some(inode) = cluster.resolve(at, std::slice::from_ref(name)).await?
            && let found = cluster.attributes(inode).await?
            && (found.kind, found.volume) == (FileKind::Directory, volume)
        {
            at = found.inode;
        } else {
            remove(cluster, at, name).await?;
            at = cluster.client.mkdir(ROOT, at, name, 0o700).await?.inode;
        }
    }
    Ok(at)
}
