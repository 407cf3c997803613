//! What the driver needs from the process that runs it.

use std::sync::Arc;

use dfs_common::{ChainId, ChunkId, Error, Result, RoutingTable, Timestamp};
use dfs_replica::{Answer, Input, StoreWork, Ticket};

use super::chain::Chain;
use super::task::Task;

/// Too many requests wait for a sync. The caller must sync the store itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueFull;

/// Clocks, timers, threads and the network of one process. A shell chooses only when and on which
/// thread something happens.
///
/// The clocks and `may_copy` are called under a chain's lock, and `failed` under the lock of the
/// fault, so these must not call the driver.
pub trait Shell {
    /// Whoever waits for a member's answer.
    type Caller;

    /// Blocks in one part of a copy.
    const PART_BLOCKS: u32;

    /// Pause between two rounds of forgetting tombstones; `None`: the member's own.
    const FORGET_EVERY_MS: Option<u64>;

    /// A clock that never goes back, and also runs while the machine is suspended.
    fn now_ms(&self) -> u64;

    fn wall_clock(&self) -> Timestamp;

    /// Whether the process is shutting down, so that long work should end.
    fn is_stopping(&self) -> bool;

    /// Whether clients leave enough bandwidth to copy another chunk now.
    fn may_copy(&self) -> bool;

    fn answer(&self, caller: Self::Caller, answer: Result<Answer>);

    fn start(&self, chain: &Arc<Chain<Self::Caller>>, task: Task);

    /// Calls `Driver::execute`, no sooner than after `after_ms`. Returns its result if it has done
    /// so already; otherwise it passes the result to `Driver::drive` later.
    fn store(&self, chain: &Arc<Chain<Self::Caller>>, work: StoreWork, after_ms: u64) -> Option<Input>;

    /// Syncs the store in the background, then passes `Input::Synced` to `Driver::drive`.
    fn sync(&self, chain: &Arc<Chain<Self::Caller>>, ticket: Ticket) -> Result<(), QueueFull>;

    /// Calls `Driver::forget` in the background.
    fn start_forgetting(&self, chain: ChainId);

    /// Sends the next heartbeat without waiting for its time.
    fn beat_now(&self);

    /// There is a new routing table. The chains do not know it yet.
    fn table_changed(&self, table: &RoutingTable);

    /// The chains have the configurations of the new table, so requests that wait for an epoch may
    /// go on.
    fn chains_configured(&self);

    /// The node has its first fault, and acknowledges nothing from now on.
    fn failed(&self, reason: &str);

    /// A chunk's stored bytes do not match their checksum.
    fn damaged(&self, chunk: ChunkId, error: &Error);

    fn is_damaged(&self, chunk: ChunkId) -> bool;

    /// A neighbour's copy has replaced the chunk, and with it any damage.
    fn replaced(&self, chunk: ChunkId);
}
