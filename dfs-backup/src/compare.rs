//! Compares a restored tree with its backup, for a drill.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use dfs_common::wire::namespace::{Attributes, ListedName};
use dfs_common::{AccessList, InodeId};
use futures_util::stream::{self, StreamExt as _};

use crate::error::Result;
use crate::format::{Body, Node, Totals};
use crate::repository::Repository;
use crate::source::{Cluster, Listing, Names, Source, is_zero};
use crate::tally::{Path, Tally};

const FILES_TOGETHER: usize = 8;

/// A node of the backup with the access list that governs it, and its restored inode.
struct Pair {
    path: Path,
    wanted: Node,
    list: Option<AccessList>,
    found: (Attributes, Node),
}

fn difference(
    Pair {
        wanted,
        list,
        found: (_, found),
        ..
    }: &Pair,
) -> Option<&'static str> {
    let is_same_body = match (&wanted.body, &found.body) {
        (Body::File { .. }, Body::File { .. }) | (Body::Directory { .. }, Body::Directory { .. }) => {
            wanted.length() == found.length()
        }
        (wanted, found) => wanted == found,
    };
    // Roles that had been removed are left out of a restored list.
    let is_same_list = match (list, &found.access) {
        (Some(list), Some((_, restored))) => restored
            .entries
            .iter()
            .all(|(subject, granted)| list.entries.get(subject).copied().unwrap_or_default() == *granted),
        // What had no list may have got that of a directory above.
        (list, _) => list.is_none(),
    };
    let has_policy = matches!(wanted.body, Body::File { .. } | Body::Directory { .. });
    let checks = [
        (is_same_body, "kind, length or target"),
        (
            (wanted.mode, wanted.uid, wanted.gid) == (found.mode, found.uid, found.gid),
            "mode or owner",
        ),
        (wanted.mtime == found.mtime, "modification time"),
        (wanted.xattrs == found.xattrs, "extended attributes"),
        (wanted.policy == found.policy || !has_policy, "policy"),
        (is_same_list, "access list"),
    ];
    checks.into_iter().find(|(is_same, _)| !is_same).map(|(_, what)| what)
}

async fn has_same_content(source: &Source, cluster: &Cluster, pair: &Pair) -> Result<bool> {
    let (content, file) = (source.content(&pair.wanted, None).await?, &pair.found.0);
    let indexes: BTreeSet<u64> = cluster
        .pieces_to_read(file, None)
        .await?
        .into_iter()
        .chain(content.indexes())
        .collect();
    for index in indexes {
        let (wanted, found) = (
            content.read(index).await?,
            cluster.client.read_mebibyte(file, index).await?,
        );
        if wanted != found && !(wanted.is_empty() && is_zero(&found)) {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn check(source: &Source, cluster: &Cluster, pair: &Pair, tally: &Tally) -> Result<()> {
    let mut differs = difference(pair);
    if differs.is_none()
        && pair.found.0.file.is_some()
        && tally.tolerate(&pair.path, has_same_content(source, cluster, pair).await)? == Some(false)
    {
        differs = Some("content");
    }
    if let Some(what) = differs {
        tally.report(pair.path.text(), format!("its copy differs: {what}"));
    }
    tally.advance(Totals {
        entries: 1,
        bytes: pair.wanted.length(),
    });
    Ok(())
}

/// Nothing may change the restored tree meanwhile. The tally gets a problem for each difference.
pub async fn compare(
    repository: Arc<Repository>,
    root: Node,
    (cluster, top): (&Cluster, InodeId),
    tally: &Tally,
) -> Result<()> {
    let source = Source::Repository(repository);
    let list = root.access.clone().map(|(_, list)| list);
    let tops = cluster.describe(&[top]).await?.into_iter();
    let mut left: Vec<Pair> = tops
        .map(|found| Pair {
            path: Path::default(),
            wanted: root.clone(),
            list: list.clone(),
            found,
        })
        .collect();
    while let Some(directory) = left.pop() {
        check(&source, cluster, &directory, tally).await?;
        let (mut names, mut restored) = (Names::new(directory.found.0.inode), HashMap::new());
        while let page = names.next(cluster, u64::MAX).await?
            && !page.is_empty()
        {
            restored.extend(page.into_iter().map(|ListedName { name, inode, .. }| (name, inode)));
        }
        let (mut listing, mut files) = (Listing::of(&directory.wanted), Vec::new());
        loop {
            let entry = tally.tolerate(&directory.path, listing.next(&source).await)?;
            let is_last = matches!(entry, Some(None));
            if let Some(entry) = entry.flatten() {
                let path = directory.path.join(&entry.name);
                let Some(inode) = restored.remove(&entry.name) else {
                    tally.report(path.text(), "it was not restored".to_owned());
                    continue;
                };
                let own = entry.node.access.clone().map(|(_, list)| list);
                let list = if entry.node.guard() == directory.wanted.guard() {
                    directory.list.clone()
                } else {
                    own
                };
                for found in cluster.describe(&[inode]).await? {
                    let pairs = if entry.node.is_directory() && found.1.is_directory() {
                        &mut left
                    } else {
                        &mut files
                    };
                    pairs.push(Pair {
                        path: path.clone(),
                        wanted: entry.node.clone(),
                        list: list.clone(),
                        found,
                    });
                }
            }
            if is_last || files.len() >= crate::format::PAGE_ENTRIES {
                let checks = stream::iter(&files)
                    .map(|pair| check(&source, cluster, pair, tally))
                    .buffered(FILES_TOGETHER);
                checks.collect::<Vec<_>>().await.into_iter().collect::<Result<()>>()?;
                files.clear();
            }
            if is_last {
                break;
            }
        }
        for name in restored.keys() {
            tally.report(
                directory.path.join(name).text(),
                "the backup does not have it".to_owned(),
            );
        }
    }
    Ok(())
}
