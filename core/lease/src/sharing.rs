//! Which inodes several sessions use at present. Nobody should hold them: returning the hold would
//! cost more than it had saved. These are only hints.

use std::num::NonZeroUsize;

use dfs_common::{InodeId, SessionId};
use lru::LruCache;

use crate::access::Access;

/// An inode is shared for this long after two sessions have changed it within this time.
const CHANGED_MS: u64 = 2_000;

/// The same after another session has read it. A program that lists a directory asks again sooner.
const READ_MS: u64 = 25;

const INODES_MAX: NonZeroUsize = NonZeroUsize::new(1 << 12).unwrap();

#[derive(Debug)]
struct Use {
    /// The session that has changed or held the inode last, and when.
    changer: (SessionId, u64),
    shared_until_ms: u64,
}

/// Knows only inodes for which something had to be recalled.
#[derive(Debug)]
pub(crate) struct Sharing(LruCache<InodeId, Use>);

impl Default for Sharing {
    fn default() -> Self {
        Self(LruCache::new(INODES_MAX))
    }
}

impl Sharing {
    /// The session has, or is about to get, a right to the inode that conflicts with another's.
    pub(crate) fn watch(&mut self, now_ms: u64, session: SessionId, inode: InodeId) {
        self.0.get_or_insert_mut(inode, || Use {
            changer: (session, now_ms),
            shared_until_ms: 0,
        });
    }

    pub(crate) fn recalled(&mut self, now_ms: u64, holder: SessionId, inode: InodeId, access: Access) {
        self.watch(now_ms, holder, inode);
        if let Some(known) = self.0.peek_mut(&inode) {
            let lasts_ms = if access == Access::Read { READ_MS } else { CHANGED_MS };
            known.changer = (holder, now_ms);
            known.shared_until_ms = known.shared_until_ms.max(now_ms + lasts_ms);
        }
    }

    pub(crate) fn changed(&mut self, now_ms: u64, by: SessionId, inode: InodeId) {
        if let Some(known) = self.0.get_mut(&inode) {
            let (before, at_ms) = std::mem::replace(&mut known.changer, (by, now_ms));
            if before != by && now_ms < at_ms + CHANGED_MS {
                known.shared_until_ms = now_ms + CHANGED_MS;
            }
        }
    }

    pub(crate) fn read(&mut self, now_ms: u64, by: SessionId, inode: InodeId) {
        if let Some(known) = self.0.peek_mut(&inode).filter(|known| known.changer.0 != by) {
            known.shared_until_ms = known.shared_until_ms.max(now_ms + READ_MS);
        }
    }

    pub(crate) fn is_shared(&self, now_ms: u64, inode: InodeId) -> bool {
        self.0.peek(&inode).is_some_and(|known| now_ms < known.shared_until_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_keeps_holds_away_only_while_it_reads_and_a_writer_for_longer() {
        let (mut sharing, inode) = (Sharing::default(), InodeId(7));
        let (holder, other) = (SessionId(1), SessionId(2));
        sharing.recalled(0, holder, inode, Access::Read);
        sharing.read(20, other, inode);
        sharing.read(40, holder, inode);
        sharing.changed(40, holder, inode);
        assert!(sharing.is_shared(44, inode) && !sharing.is_shared(45, inode));
        sharing.changed(100, other, inode);
        assert!(sharing.is_shared(99 + CHANGED_MS, inode));
        sharing.changed(100 + CHANGED_MS, holder, inode);
        assert!(!sharing.is_shared(100 + CHANGED_MS, inode));
    }
}
