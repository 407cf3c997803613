//! Returns held inodes that another session needs. All other holds stay.
//!
//! Invariant: when the group has an inode back, it has every change that was made of it here and
//! its exact length, and this mount has the write lease if it still buffers writes to it.

use std::collections::BTreeSet;
use std::sync::Arc;

use dfs_common::wire::hold::HELD_TOGETHER;
use dfs_common::wire::lease::HoldRecall;
use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::{ErrorCode, Hold, InodeId, Result};
use tokio::time::Instant;

use super::ahead::{End, REPORT_DEADLINE};
use super::buffers::Buffers;
use super::holding::REPORT_TIME;
use super::session::Session;

impl Session {
    /// Does not wait.
    pub(super) fn return_holds<B: Buffers>(self: &Arc<Self>, buffers: &Arc<B>, recalls: &[HoldRecall]) {
        for recalls in recalls.chunks(HELD_TOGETHER) {
            let mut recalls = recalls.to_vec();
            let id = self.id();
            let Some(epoch) = self.ahead.begin_return(&mut recalls) else {
                continue;
            };
            let (session, buffers) = (Arc::clone(self), Arc::clone(buffers));
            dfs_tasks::spawn(async move {
                let inodes = recalls.iter().map(|recall| recall.inode).collect();
                let unleased: Vec<_> = recalls.iter().filter(|it| !it.keeps_cache).map(|it| it.inode).collect();
                let hold = Hold { session: id, epoch };
                if let Err(error) = session.give_back(&buffers, hold, &inodes, &unleased).await {
                    tracing::debug!(%error, "single holds cannot be returned, so all are released");
                    session.ahead.stop(epoch, End::Recalled);
                }
                session.ahead.end_return(&inodes);
            });
        }
    }

    async fn give_back<B: Buffers>(
        &self,
        buffers: &Arc<B>,
        hold: Hold,
        inodes: &BTreeSet<InodeId>,
        unleased: &[InodeId],
    ) -> Result<()> {
        let deadline = Instant::now() + REPORT_DEADLINE;
        let mut written = buffers.written();
        written.retain(|inode| inodes.contains(inode));
        if !written.is_empty() {
            // Only the end of the epoch makes the group refuse a late report of growth.
            if !buffers.end_growth(&written, Instant::now() + REPORT_TIME).await {
                return Err(ErrorCode::Timeout.into());
            }
            self.ahead.wait_reported(deadline).await?;
            buffers.lease_held(&written).await;
        }
        let _leaving = self.ahead.give_back(inodes);
        self.leases.released(inodes);
        let all: Vec<_> = inodes.iter().copied().collect();
        tokio::join!(self.forgotten_by_kernel(unleased), self.report_opens(&all));
        let op = NamespaceOp::ReturnHolds {
            epoch: hold.epoch,
            inodes: all,
        };
        // After an error it may still take effect, so the table must not get these inodes again.
        let returned = self.change_in(hold.session, op, deadline).await;
        returned
            .map(drop)
            .inspect_err(|_| self.ahead.stop(hold.epoch, End::Recalled))
    }
}
