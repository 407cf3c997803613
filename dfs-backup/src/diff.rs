//! Lists what differs between a snapshot and a later state, for `dfs snapshot diff`.

use std::collections::BTreeMap;

use dfs_common::wire::namespace::{Attributes, FileKind};
use dfs_common::{InodeId, Snapshot, VolumeId};

use crate::changes::Changes;
use crate::cluster::Cluster;
use crate::error::Result;
use crate::format::Node;
use crate::snapshots::Entries;
use crate::tally::Path;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    Created,
    Removed,
    /// Its content or its attributes. A directory is not changed by its entries.
    Modified,
    /// From this path.
    Renamed(Vec<u8>),
}

fn is_modified(before: &Attributes, after: &Attributes) -> bool {
    // Other kinds make no use of their policy, and no restore sets it.
    let policy = |it: &Attributes| matches!(it.kind, FileKind::Regular | FileKind::Directory).then_some(it.policy);
    let of_directory = |it: &Attributes| (it.mode, it.uid, it.gid, policy(it), it.has_xattrs);
    let content = |it: &Attributes| {
        (
            it.length_bytes,
            it.mtime,
            it.file.as_ref().map(|file| file.versions.clone()),
        )
    };
    of_directory(before) != of_directory(after)
        || (before.kind != FileKind::Directory && content(before) != content(after))
}

/// Compares two states of a directory, and looks only where something has changed.
struct Comparison<'a> {
    cluster: &'a Cluster,
    volume: VolumeId,
    changes: Changes,
    /// Inodes that both states have and whose attributes agree, with their later paths.
    doubtful: Vec<(Path, InodeId, Attributes)>,
    /// Pairs of directories that are still to be compared, and their path in each state.
    left: Vec<[Option<(InodeId, Path)>; 2]>,
    /// What only one state has at its path, by its original inode.
    unmatched: [BTreeMap<InodeId, Vec<(Path, Attributes)>>; 2],
    found: Vec<(Vec<u8>, FileKind, Difference)>,
}

impl Comparison<'_> {
    fn pair(&mut self, (from, before): (Path, &Attributes), (to, after): (Path, &Attributes)) {
        let may_differ = self.changes.may_have_changed(before.inode);
        let may_be_written =
            |file: &dfs_common::wire::namespace::FileAttributes| self.changes.writes.may_have(file.data);
        if is_modified(before, after) {
            self.found.push((to.bytes(), after.kind, Difference::Modified));
        } else if before.change != after.change || after.file.as_ref().is_some_and(may_be_written) {
            self.doubtful.push((to.clone(), before.inode, after.clone()));
        }
        if after.kind == FileKind::Directory && may_differ {
            self.left.push([Some((before.inode, from)), Some((after.inode, to))]);
        }
    }

    /// Looks for the changes that attributes do not show.
    async fn settle_doubts(&mut self) -> Result<()> {
        let rules = |node: Node| {
            let own = node
                .access
                .filter(|(guard, _)| guard.original() == node.inode.original());
            (node.xattrs, own.map(|(_, list)| list))
        };
        for (path, before, after) in std::mem::take(&mut self.doubtful) {
            let both = self.cluster.describe(&[before, after.inode]).await?.into_iter();
            let both: Vec<_> = both.map(|(_, node)| rules(node)).collect();
            if both.first() != both.last() || self.changes.writes.has(self.cluster, &after).await? {
                self.found.push((path.bytes(), after.kind, Difference::Modified));
            }
        }
        Ok(())
    }

    async fn directories(&mut self, pair: [Option<(InodeId, Path)>; 2]) -> Result<()> {
        let mut sides = pair
            .each_ref()
            .map(|side| Entries::of(side.as_ref().map(|(inode, _)| *inode)));
        loop {
            self.settle_doubts().await?;
            let next = [sides[0].peek(self.cluster).await?, sides[1].peek(self.cluster).await?];
            let Some(cookie) = next.into_iter().flatten().min() else {
                return Ok(());
            };
            let entries = [0, 1].map(|side| {
                let entry = sides[side].read.pop_front_if(|entry| entry.cookie == cookie)?;
                let path = pair[side].as_ref()?.1.join(&entry.name);
                (entry.attributes.volume == self.volume).then_some((path, entry.attributes))
            });
            match entries {
                [Some((from, before)), Some((to, after))]
                    if before.inode.original() == after.inode.original() && from.name() == to.name() =>
                {
                    self.pair((from, &before), (to, &after));
                }
                entries => {
                    for (unmatched, entry) in self.unmatched.iter_mut().zip(entries) {
                        if let Some((path, attributes)) = entry {
                            let paths = unmatched.entry(attributes.inode.original()).or_default();
                            paths.push((path, attributes));
                        }
                    }
                }
            }
        }
    }

    /// Returns whether any inode has left one path and got another.
    fn match_renames(&mut self) -> bool {
        let both: Vec<InodeId> = self.unmatched[0]
            .keys()
            .filter(|inode| self.unmatched[1].contains_key(inode))
            .copied()
            .collect();
        for inode in &both {
            if let [Some((from, before)), Some((to, after))] =
                self.unmatched.each_mut().map(|side| side.get_mut(inode)?.pop())
            {
                self.found
                    .push((to.bytes(), after.kind, Difference::Renamed(from.bytes())));
                self.pair((from, &before), (to, &after));
            }
        }
        self.unmatched
            .iter_mut()
            .for_each(|side| side.retain(|_, paths| !paths.is_empty()));
        !both.is_empty()
    }

    /// Takes the unmatched directories of one state for created or removed, and looks into them.
    fn open_unmatched(&mut self, side: usize, is_wanted: impl Fn(InodeId) -> bool) -> bool {
        let is_directory = |inode: &InodeId, paths: &mut Vec<(Path, Attributes)>| {
            is_wanted(*inode) && paths[0].1.kind == FileKind::Directory
        };
        for (path, attributes) in self.unmatched[side]
            .extract_if(.., is_directory)
            .flat_map(|(_, paths)| paths)
        {
            self.found.push((
                path.bytes(),
                attributes.kind,
                [Difference::Removed, Difference::Created][side].clone(),
            ));
            let mut pair = [None, None];
            pair[side] = Some((attributes.inode, path));
            self.left.push(pair);
        }
        !self.left.is_empty()
    }
}

/// What differs below a directory between a snapshot and a later state, by path. `tops` are the
/// directory's inodes in both.
pub async fn diff(
    cluster: &Cluster,
    (from, to): (&Snapshot, Option<&Snapshot>),
    tops: [Option<InodeId>; 2],
) -> Result<Vec<(Vec<u8>, FileKind, Difference)>> {
    let mut comparison = Comparison {
        cluster,
        volume: from.volume,
        changes: Changes::between(cluster, from, to).await?,
        doubtful: Vec::new(),
        left: vec![tops.map(|top| Some((top?, Path::default())))],
        unmatched: Default::default(),
        found: Vec::new(),
    };
    loop {
        while let Some(pair) = comparison.left.pop() {
            comparison.directories(pair).await?;
        }
        // What is missing may have moved into a new directory, so those are opened first.
        let goes_on = comparison.match_renames()
            || comparison.open_unmatched(1, |inode| inode >= from.next_inode)
            || comparison.open_unmatched(1, |_| true)
            || comparison.open_unmatched(0, |_| true);
        if !goes_on {
            break;
        }
    }
    comparison.settle_doubts().await?;
    let mut found = comparison.found;
    for (unmatched, difference) in comparison
        .unmatched
        .into_iter()
        .zip([Difference::Removed, Difference::Created])
    {
        found.extend(
            unmatched
                .into_values()
                .flatten()
                .map(|(path, it)| (path.bytes(), it.kind, difference.clone())),
        );
    }
    found.sort_by(|one, other| one.0.cmp(&other.0));
    Ok(found)
}
