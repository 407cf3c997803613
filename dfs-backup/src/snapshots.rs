//! Makes snapshots for a command, and walks them for `dfs snapshot diff` and `dfs inventory`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dfs_client::AdminClient;
use dfs_common::wire::namespace::{Attributes, DirectoryEntry, ENTRIES_MAX, FileKind, NamespaceAnswer, NamespaceRead};
use dfs_common::wire::snapshots::{NewSnapshots, Unpaused};
use dfs_common::{ErrorCode, InodeId, Snapshot, VolumeId};
use tokio::time::{Instant, sleep};

use crate::error::Result;
use crate::source::Cluster;
use crate::tally::Path;

const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// What to do about a mount that does not pause.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    pub wait: Duration,
    pub then: Unpaused,
    /// It is told once why the snapshot has to wait.
    pub notice: fn(&str),
}

pub async fn make_snapshots(
    admin: &AdminClient,
    new: NewSnapshots,
    patience: Patience,
) -> dfs_common::Result<Vec<Snapshot>> {
    let (until, mut has_told) = (Instant::now() + patience.wait, false);
    loop {
        let (began, is_last) = (Instant::now(), Instant::now() >= until);
        match admin
            .create_snapshots(new.clone(), if is_last { patience.then } else { Unpaused::Fail })
            .await
        {
            Err(error) if error.code == ErrorCode::Busy && !is_last => {
                if !std::mem::replace(&mut has_told, true) {
                    (patience.notice)(&format!(
                        "waiting up to {} s: {}",
                        patience.wait.as_secs(),
                        error.detail
                    ));
                }
                // Other mounts have paused for as long as the attempt took.
                sleep((AGAIN_AFTER + began.elapsed() * 2).min(until.saturating_duration_since(Instant::now()))).await;
            }
            outcome => return outcome,
        }
    }
}

/// The entries of a directory with their attributes, a page at a time.
struct Entries {
    /// The directory, and the last cookie. `None`: all are read.
    at: Option<(InodeId, u64)>,
    read: std::collections::VecDeque<DirectoryEntry>,
}

impl Entries {
    fn of(directory: Option<InodeId>) -> Self {
        Self {
            at: directory.map(|inode| (inode, 0)),
            read: [].into(),
        }
    }

    async fn peek(&mut self, cluster: &Cluster) -> Result<Option<u64>> {
        if let Some((inode, cookie)) = self.at.filter(|_| self.read.is_empty()) {
            let read = NamespaceRead::ReadDirectory {
                inode,
                cookie,
                limit: ENTRIES_MAX as u32,
            };
            let NamespaceAnswer::Directory { entries, end } = cluster.ask(read).await? else {
                return Err(ErrorCode::BadMessage.into());
            };
            self.at = entries.last().filter(|_| !end).map(|last| (inode, last.cookie));
            self.read = entries.into();
        }
        Ok(self.read.front().map(|entry| entry.cookie))
    }
}

/// Visits everything below a directory, with its path from there, until `visit` returns `false`.
pub async fn inventory(
    cluster: &Cluster,
    top: InodeId,
    mut visit: impl FnMut(&[u8], &Attributes) -> bool,
) -> Result<()> {
    let mut left = vec![(top, Path::default())];
    while let Some((directory, path)) = left.pop() {
        let mut entries = Entries::of(Some(directory));
        while entries.peek(cluster).await?.is_some() {
            for DirectoryEntry { name, attributes, .. } in std::mem::take(&mut entries.read) {
                let path = path.join(&name);
                if !visit(&path.bytes(), &attributes) {
                    return Ok(());
                }
                left.extend((attributes.kind == FileKind::Directory).then_some((attributes.inode, path)));
            }
        }
    }
    Ok(())
}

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
    let of_directory = |it: &Attributes| (it.mode, it.uid, it.gid, it.policy, it.has_xattrs);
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
    changed: Option<BTreeSet<InodeId>>,
    /// Pairs of directories that are still to be compared, and their path in each state.
    left: Vec<[Option<(InodeId, Path)>; 2]>,
    /// What only one state has at its path, by its original inode.
    unmatched: [BTreeMap<InodeId, Vec<(Path, Attributes)>>; 2],
    found: Vec<(Vec<u8>, FileKind, Difference)>,
}

impl Comparison<'_> {
    fn pair(&mut self, (from, before): (Path, &Attributes), (to, after): (Path, &Attributes)) {
        if is_modified(before, after) {
            self.found.push((to.bytes(), after.kind, Difference::Modified));
        }
        let may_differ = self
            .changed
            .as_ref()
            .is_none_or(|changed| changed.contains(&before.inode.original()));
        if after.kind == FileKind::Directory && may_differ {
            self.left.push([Some((before.inode, from)), Some((after.inode, to))]);
        }
    }

    async fn directories(&mut self, pair: [Option<(InodeId, Path)>; 2]) -> Result<()> {
        let mut sides = pair
            .each_ref()
            .map(|side| Entries::of(side.as_ref().map(|(inode, _)| *inode)));
        loop {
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
                [Some((from, before)), Some((to, after))] if before.inode.original() == after.inode.original() => {
                    self.pair((from, &before), (to, &after));
                }
                entries => {
                    for (unmatched, (path, attributes)) in self
                        .unmatched
                        .iter_mut()
                        .zip(entries)
                        .filter_map(|(all, entry)| Some((all, entry?)))
                    {
                        unmatched
                            .entry(attributes.inode.original())
                            .or_default()
                            .push((path, attributes));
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
        changed: cluster.admin.changed_inodes(from.id, to.map(|to| to.id)).await?,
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
