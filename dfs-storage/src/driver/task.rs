//! Work that takes time, which the driver hands to its shell.

use dfs_common::{ChunkId, Epoch, StorageId};
use dfs_replica::{Message, Ticket, WaiterId};

use crate::copying::Copying;

/// Work for one chain. The shell starts it and returns at once; tasks may run in any order.
#[derive(Debug)]
pub enum Task {
    /// Send the message after its pause. Pass its answer, or an error once its deadline is over, to
    /// `Driver::message_answered`.
    Send(Message),
    /// Send the parts from `Driver::next_part` one after the other, then call `Driver::copy_ended`.
    Copy(ChunkCopy),
    /// Call `Driver::list`. It is a task because a long list would delay the other effects.
    List(Listing),
    /// Tell the metadata group, again and again while `Driver::is_report_due`.
    Report(ResyncReport),
}

/// The copy of one chunk to a syncing successor. The member keeps the chunk unchanged meanwhile.
#[derive(Debug)]
pub struct ChunkCopy {
    pub to: StorageId,
    pub epoch: Epoch,
    pub chunk: ChunkId,
    pub(super) ticket: Ticket,
    /// `None` until the first part is read.
    pub(super) copying: Option<Copying>,
}

/// A predecessor's request for a part of this member's inventory.
#[derive(Debug)]
pub struct Listing {
    pub(super) waiter: WaiterId,
    pub(super) epoch: Epoch,
    pub(super) after: Option<ChunkId>,
    pub(super) limit: u32,
}

/// The report that a successor has every chunk.
#[derive(Clone, Copy, Debug)]
pub struct ResyncReport {
    pub to: StorageId,
    pub epoch: Epoch,
    /// Pause between two attempts.
    pub every_ms: u64,
}
