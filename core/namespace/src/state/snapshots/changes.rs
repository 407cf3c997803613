//! Questions about snapshots as a whole: their list, and what has changed between two of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use dfs_common::wire::snapshots::{ChangeCursor, ChangePage, Overdue, Protection, SnapshotAnswer, SnapshotQuery, Step};
use dfs_common::{ErrorCode, InodeId, LiveSnapshots, Snapshot, SnapshotId, Timestamp};

use super::catalog::{Catalog, Phase};
use super::view::AsOf;
use crate::home::Home;
use crate::obstacle::{OpResult, answer_or_obstacle};
use crate::rows::{Body, InodeRow};
use crate::state::machine::State;
use crate::state::rows::PAGE_ROWS;
use crate::store::{Rows, Store, StoreError, keys};

/// A page of changes ends when it has this many inodes.
const PAGE_INODES: usize = 8_192;
/// A longer path does not fit into an answer.
const STEPS_MAX: usize = 16_384;

/// Adds an inode and the directories above it, up to the volume's. Returns whether those are
/// unknown.
fn climb<R: Rows>(
    rows: &R,
    root: InodeId,
    mut inode: InodeId,
    seen: &mut BTreeSet<InodeId>,
) -> Result<bool, StoreError> {
    while seen.insert(inode) && inode != root {
        let Some(row) = InodeRow::get(rows, inode)?.filter(|row| row.nlink > 0) else {
            break;
        };
        let Some(above) = row.above() else { return Ok(true) };
        inode = above;
    }
    Ok(false)
}

impl<S: Store> State<S> {
    pub(in crate::state) fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.cache.read().snapshots)
    }

    pub fn live_snapshots(&self) -> Arc<LiveSnapshots> {
        Arc::clone(&self.catalog().live)
    }

    /// Those that users see, the oldest first.
    pub fn snapshots(&self) -> Vec<Snapshot> {
        self.catalog().all(Phase::Complete, SnapshotId(0)).cloned().collect()
    }

    pub fn protection(&self) -> Protection {
        self.catalog().protection.clone()
    }

    pub fn overdue(&self, now: Timestamp) -> Vec<Overdue> {
        self.catalog().protection.overdue(&self.snapshots(), now)
    }

    pub fn is_standby(&self) -> bool {
        self.cache.read().snapshots.protection.standby.is_some()
    }

    pub fn has_unconfirmed_snapshots(&self) -> bool {
        self.catalog().all(Phase::Begun, SnapshotId(0)).next().is_some()
    }

    pub fn has_removed_snapshots(&self) -> bool {
        self.catalog().all(Phase::Removed, SnapshotId(0)).next().is_some()
    }

    pub fn ask_snapshots(&self, query: &SnapshotQuery) -> dfs_common::Result<SnapshotAnswer> {
        let answer = match *query {
            SnapshotQuery::List { after } => Ok(SnapshotAnswer::List(
                self.catalog()
                    .all(Phase::Complete, after)
                    .take(PAGE_ROWS)
                    .cloned()
                    .collect(),
            )),
            SnapshotQuery::Protection => Ok(SnapshotAnswer::Protection(self.protection())),
            SnapshotQuery::Changes { from, to, ref cursor } => {
                self.changes((from, to), cursor.as_ref()).map(SnapshotAnswer::Changes)
            }
            SnapshotQuery::Clones(inode) => self.clones_of(inode).map(SnapshotAnswer::Clones),
            SnapshotQuery::Path(inode) => self.steps_to(inode).map(SnapshotAnswer::Path),
        };
        answer_or_obstacle(answer).unwrap_or_else(|_| Err(ErrorCode::Overloaded.into()))
    }

    /// It goes from the newest snapshot to the oldest, like the rows of one that is removed
    /// meanwhile.
    fn changes(
        &self,
        (from, to): (SnapshotId, Option<SnapshotId>),
        cursor: Option<&ChangeCursor>,
    ) -> OpResult<ChangePage> {
        let catalog = self.catalog();
        let find = |catalog: &Catalog, id| catalog.get(id, Phase::Complete).cloned().ok_or(ErrorCode::NotFound);
        let (earlier, later) = (find(&catalog, from)?, to.map(|id| find(&catalog, id)).transpose()?);
        if later
            .as_ref()
            .is_some_and(|later| later.volume != earlier.volume || later.id < from)
        {
            return Err(ErrorCode::InvalidArgument.into());
        }
        let present = AsOf {
            state: self,
            snapshot: None,
        };
        let views = [Some(&earlier), later.as_ref()].map(|snapshot| AsOf { state: self, snapshot });
        let (mut page, mut seen, mut room) = (ChangePage::default(), [BTreeSet::new(), BTreeSet::new()], PAGE_ROWS);
        let ids = catalog.of_volume(earlier.volume).rev().map(|row| row.snapshot.id);
        let ids =
            ids.filter(|&id| id >= from && to.is_none_or(|to| id < to) && cursor.is_none_or(|at| id <= at.snapshot));
        'pages: for id in ids {
            let key = cursor.filter(|at| at.snapshot == id).map_or(&[][..], |at| &at.key);
            for (mark, _) in present.scan(&keys::saved_mark(id, key), &keys::saved_mark(id.next(), &[]), room + 1)? {
                let key = keys::marked_key(&mark);
                if room == 0 || seen[0].len() + seen[1].len() >= PAGE_INODES {
                    page.next = Some(ChangeCursor {
                        snapshot: id,
                        key: key.to_vec(),
                    });
                    break 'pages;
                }
                room -= 1;
                page.needs_scan |= key.starts_with(b"a");
                let inode = InodeId(keys::first_id(key).unwrap_or_default());
                for (rows, seen) in views.iter().zip(&mut seen) {
                    page.needs_scan |= climb(rows, earlier.root, inode, seen)?;
                }
            }
        }
        [Some(from), to]
            .into_iter()
            .flatten()
            .try_for_each(|id| find(&self.catalog(), id).map(drop))?;
        page.inodes = seen[0].union(&seen[1]).copied().collect();
        Ok(page)
    }

    fn steps_to(&self, inode: InodeId) -> OpResult<Option<Vec<Step>>> {
        self.in_snapshot(inode, |snapshot, rows| {
            let (mut steps, mut at) = (Vec::new(), inode.original());
            while at != snapshot.root {
                let row = InodeRow::get(rows, at)?.filter(|row| row.nlink > 0 && steps.len() < STEPS_MAX);
                let step = match row.map(|row| (row.body, row.home)) {
                    Some((Body::Directory { parent, place, .. }, _)) if parent != at => Step {
                        directory: parent,
                        cookie: place,
                    },
                    Some((_, Home::At(directory, slot))) => Step {
                        directory,
                        cookie: slot.0,
                    },
                    _ => return Ok(None),
                };
                steps.push(step);
                at = step.directory;
            }
            steps.reverse();
            Ok(Some(steps))
        })
    }
}
