//! Directories in which mounts keep taking holds from each other. Pure.
//!
//! A mount gives up all its holds when another mount needs one of them, and then holds nothing for
//! a while (docs/design/client.md). So a user who passes files from mount to mount would slow down
//! all other users of these mounts. Nothing in such a directory is held while several mounts use
//! it.

use std::num::NonZeroUsize;

use dfs_common::{Hold, InodeId, SessionId};
use lru::LruCache;

use super::clock::Moment;

/// Directories that are remembered. A forgotten one costs two more holds.
const DIRECTORIES_MAX: NonZeroUsize = NonZeroUsize::new(4_096).unwrap();

/// A directory is forgotten after one mount has been alone in it for this long. That is longer than
/// a mount holds nothing after a recall.
const MEMORY_MS: u64 = 60_000;

/// After this long, a mount that is alone in a directory may hold inodes there again.
const ALONE_MS: u64 = 10_000;

#[derive(Debug)]
struct Record {
    /// The first hold that was recalled here.
    first: Hold,
    /// Whether another one has been recalled since. One alone may be a single look from outside.
    is_repeated: bool,
    /// The session that used the directory last, and since when no other has.
    user: (SessionId, Moment),
}

#[derive(Debug)]
pub(super) struct Contested(LruCache<InodeId, Record>);

impl Contested {
    pub(super) fn new() -> Self {
        Self(LruCache::new(DIRECTORIES_MAX))
    }

    /// Records that a session's question about names in the directory waits for the end of a hold.
    pub(super) fn recall(&mut self, now: Moment, by: SessionId, directory: InodeId, hold: Hold) {
        let earlier = self.recent(now, directory);
        let (first, was_repeated) = earlier.map_or((hold, false), |record| (record.first, record.is_repeated));
        let record = Record {
            first,
            is_repeated: was_repeated || first != hold,
            user: (by, now),
        };
        self.0.put(directory, record);
    }

    /// Records that a session uses the directory. Returns whether the directory is contested.
    pub(super) fn visit(&mut self, now: Moment, by: SessionId, directory: InodeId) -> bool {
        self.recent(now, directory).is_some_and(|record| {
            if record.user.0 != by {
                record.user = (by, now);
            }
            record.is_repeated && now.since(record.user.1) < ALONE_MS
        })
    }

    fn recent(&mut self, now: Moment, directory: InodeId) -> Option<&mut Record> {
        let record = self.0.get_mut(&directory)?;
        (now.since(record.user.1) < MEMORY_MS).then_some(record)
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::HoldEpoch;

    use super::*;

    #[test]
    fn a_directory_is_contested_from_the_second_hold_on_and_until_a_mount_is_alone() {
        let (mut contested, directory, at) = (Contested::new(), InodeId(7), Moment::from_ms);
        let (writer, reader) = (SessionId(1), SessionId(2));
        let hold = |epoch| Hold {
            session: writer,
            epoch: HoldEpoch(epoch),
        };
        contested.recall(at(0), reader, directory, hold(1));
        contested.recall(at(1), reader, directory, hold(1));
        assert!(!contested.visit(at(2), writer, directory), "two questions, one hold");
        contested.recall(at(70_000), reader, directory, hold(2));
        assert!(
            !contested.visit(at(70_000), writer, directory),
            "the first is forgotten"
        );
        contested.recall(at(71_000), reader, directory, hold(3));
        assert!(!contested.visit(at(71_000), writer, InodeId(8)));
        for ms in (71_000..=200_000).step_by(1_000) {
            assert!(contested.visit(at(ms), reader, directory) && contested.visit(at(ms), writer, directory));
        }
        assert!(contested.visit(at(209_999), writer, directory));
        assert!(!contested.visit(at(210_000), writer, directory));
    }
}
