//! The snapshots of a run, and what each must show.

use std::collections::BTreeMap;
use std::sync::Arc;

use dfs_common::clone::BaseId;
use dfs_common::{ChunkId, ChunkVersion, LiveSnapshots, SnapshotId, VolumeId};

use crate::chunks::chunk_id;
use crate::schedule::{CHUNKS, DOOMED};

/// For each generation in which a chunk has changed, the values of its blocks before that.
pub(crate) type Frozen = Vec<(SnapshotId, Vec<u64>)>;

#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    pub(crate) present: Vec<SnapshotId>,
    last: SnapshotId,
    /// What the leader tells the nodes.
    pub(crate) list: Arc<LiveSnapshots>,
    /// The list by which they free blocks, a little later.
    pub(crate) settled: Arc<LiveSnapshots>,
    /// As the first node to apply each version has left it.
    pub(crate) frozen: BTreeMap<(ChunkId, ChunkVersion), Frozen>,
}

impl Snapshots {
    pub(crate) fn change(&mut self, removed: Option<usize>) {
        match removed.and_then(|place| place.checked_rem(self.present.len())) {
            Some(place) => drop(self.present.remove(place)),
            None => {
                self.last = self.last.next();
                self.present.push(self.last);
            }
        }
        // Every second one is no snapshot of the volume, but a base of clones for each file.
        let (of_files, of_volume): (Vec<SnapshotId>, Vec<SnapshotId>) =
            self.present.iter().partition(|id| id.0 % 2 == 0);
        let bases = of_files.into_iter().flat_map(|snapshot| {
            (0..CHUNKS + DOOMED).map(move |chunk| BaseId {
                data: chunk_id(chunk).data,
                snapshot,
            })
        });
        let all = of_volume.into_iter().map(|id| (id, VolumeId::DEFAULT)).collect();
        self.list =
            Arc::new(LiveSnapshots::new(self.list.revision + 1, self.last.next(), all).with_bases(bases.collect()));
    }

    /// `None`: the snapshot shows the present blocks, or the version's history is unknown.
    pub(crate) fn shown(&self, version: (ChunkId, ChunkVersion), snapshot: SnapshotId) -> Option<&Vec<u64>> {
        let found = self.frozen.get(&version)?.iter().find(|(after, _)| *after >= snapshot);
        found.map(|(_, values)| values)
    }
}
