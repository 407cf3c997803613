//! What the leader's recalls do to the table of held inodes.

use std::collections::BTreeSet;

use dfs_common::wire::lease::HoldRecall;
use dfs_common::{HoldEpoch, InodeId};

use super::{Ahead, DepartureGuard, End};

/// After so many recalls without a change in between, one release of everything is cheaper.
const IDLE_RECALLS_MAX: u32 = 32;

impl Ahead {
    /// The epoch that the next request for recalls should renew.
    pub(in crate::meta) fn renewable(&self) -> Option<HoldEpoch> {
        let inner = self.inner.lock();
        inner.held.epoch().filter(|_| inner.ending.is_none())
    }

    /// Stops using the table at once. The task in `holding` releases the epoch.
    pub(in crate::meta) fn stop(&self, epoch: HoldEpoch, why: End) {
        let mut inner = self.inner.lock();
        if inner.held.epoch() == Some(epoch) {
            inner.ending.get_or_insert(why);
            drop(inner);
            self.attention.notify_one();
            self.tick();
        }
    }

    pub(in crate::meta) fn ending(&self) -> Option<End> {
        self.inner.lock().ending
    }

    pub(in crate::meta) fn is_returning(&self, inode: InodeId) -> bool {
        self.inner.lock().is_returning(inode)
    }

    /// Keeps the recalls that are news, and returns their epoch. [`Ahead::end_return`] must follow.
    pub(in crate::meta) fn begin_return(&self, recalls: &mut Vec<HoldRecall>) -> Option<HoldEpoch> {
        let mut inner = self.inner.lock();
        let epoch = inner.held.epoch().filter(|_| inner.ending.is_none())?;
        inner.idle_recalls += 1;
        if inner.idle_recalls > IDLE_RECALLS_MAX {
            drop(inner);
            self.stop(epoch, End::Renewed);
            return None;
        }
        recalls.retain(|recall| recall.epoch == epoch && inner.returning.insert(recall.inode));
        (!recalls.is_empty()).then_some(epoch)
    }

    /// See [`HoldTable::give_back`](crate::meta::held::HoldTable::give_back).
    pub(in crate::meta) fn give_back(&self, inodes: &BTreeSet<InodeId>) -> DepartureGuard<'_> {
        DepartureGuard {
            ahead: self,
            departed: Some(self.inner.lock().held.give_back(inodes)),
            is_sent: false,
        }
    }

    pub(in crate::meta) fn end_return(&self, inodes: &BTreeSet<InodeId>) {
        self.inner.lock().returning.retain(|inode| !inodes.contains(inode));
    }
}
