//! What the session has to know of the files that this mount writes to.

use std::sync::Arc;

use dfs_common::wire::callback::Callback;
use dfs_common::wire::lease::{LeaseRun, WriteRecall};
use dfs_common::{InodeId, SessionId, VolumeId};
use tokio::time::Instant;

/// The files that this mount has open, with the writes that it has buffered.
pub(crate) trait Buffers: Send + Sync + 'static {
    /// Reports the length of each of these files that grew without a report to the group. Returns
    /// whether none of them is growing any more.
    fn end_growth(self: &Arc<Self>, files: &[InodeId], deadline: Instant) -> impl Future<Output = bool> + Send;

    /// Returns the delegation of a file's locks. Does not wait.
    fn give_up_locks(self: &Arc<Self>, session: SessionId, inode: InodeId);

    /// Returns unused allowances. Does not wait.
    fn give_up_room(self: &Arc<Self>, volume: VolumeId);

    /// Sends and commits what is buffered of these files. That goes on after the deadline.
    fn flush_files(self: &Arc<Self>, files: &[InodeId], deadline: Instant) -> impl Future<Output = ()> + Send;

    /// Files with writes that are not on the chains or not reported yet.
    fn written(&self) -> Vec<InodeId>;

    /// Whether files are open whose length the group does not know.
    fn has_growing(&self) -> bool;

    /// Gets the write leases on files that this mount has written to under its hold, before it
    /// gives that up. Otherwise others would read them without the writes that are still buffered.
    fn lease_held(self: &Arc<Self>, written: &[InodeId]) -> impl Future<Output = ()> + Send;

    /// Carries out another mount's callback, then answers it. Does not wait.
    fn carry_out(self: &Arc<Self>, run: LeaseRun, callback: Callback);

    /// This mount has lost leases: it may have missed callbacks for the files that it has open.
    fn leases_ended(self: &Arc<Self>);

    /// Writes back what is buffered of a file, then returns its write lease. Does not wait.
    fn write_back(self: &Arc<Self>, run: LeaseRun, recall: WriteRecall);

    /// Makes all changes durable, and tells the group every exact length. Returns whether that
    /// worked.
    fn settle(self: &Arc<Self>, deadline: Instant) -> impl Future<Output = bool> + Send;
}
