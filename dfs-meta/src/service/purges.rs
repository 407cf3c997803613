//! What a server remembers between two rounds of purging.

use std::collections::VecDeque;
use std::time::Duration;

use dfs_common::{DataId, InodeId, Layout, VolumeId};
use tokio::time::Instant;

/// A user's capability for a file may outlive the file by ten minutes, and storage nodes accept
/// writes with it. So users' clusters remove the chunks of purged files once more after this time,
/// unless the leader has changed since.
pub(super) const AGAIN_AFTER: Duration = Duration::from_mins(12);
/// Batches of purged files that are remembered for that.
pub(super) const AGAIN_MAX: usize = 4_096;

pub(super) type File = (DataId, Layout, VolumeId);

#[derive(Debug, Default)]
pub(super) struct Purges {
    /// The orphans that the last round found ready.
    pub(super) ready: Vec<InodeId>,
    /// Batches of purged files, the oldest first.
    pub(super) done: VecDeque<(Instant, Vec<File>)>,
}

impl Purges {
    pub(super) fn note(&mut self, now: Instant, data_ids: &[File]) {
        if self.done.len() >= AGAIN_MAX {
            self.done.pop_front();
        }
        self.done.push_back((now, data_ids.to_vec()));
    }

    /// The oldest batch, if its time has come.
    pub(super) fn due(&self, now: Instant) -> Option<&[File]> {
        let (purged, data_ids) = self.done.front()?;
        (now.duration_since(*purged) >= AGAIN_AFTER).then_some(data_ids)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn purged_files_are_removed_once_more_when_their_capabilities_have_ended() {
        let start = Instant::now();
        let mut purged = Purges::default();
        let file = |number| {
            (
                DataId::numbered(number),
                Layout::new(dfs_common::layout::FIRST_TABLE, 0),
                dfs_common::VolumeId::DEFAULT,
            )
        };
        purged.note(start, &[file(7)]);
        purged.note(start + Duration::from_secs(1), &[file(8)]);
        assert_eq!(purged.due(start + Duration::from_secs(1)), None);
        assert_eq!(purged.due(start + AGAIN_AFTER), Some(&[file(7)][..]));
        purged.done.pop_front();
        assert_eq!(purged.due(start + AGAIN_AFTER), None);
        for _ in 0..2 * AGAIN_MAX {
            purged.note(start, &[file(9)]);
        }
        assert_eq!(purged.done.len(), AGAIN_MAX);
    }
}
