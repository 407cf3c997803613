//! The driver's shell in a real process: tokio's tasks and timers, the sync thread, and QUIC.
//!
//! Store writes are quick (they end in the page cache) and run on the thread that caused them;
//! syncs go to the sync thread; each message is a task of its own.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::storage::{DamageOutcome, FoundBy, StorageRequest, StorageResponse};
use dfs_common::{ChainId, ChunkId, Error, Result, RoutingTable, Timestamp};
use dfs_net::Urgency;
use dfs_replica::{Answer, Input, Message, StoreWork, Ticket};
use dfs_tasks::{Span, inline, trace};

use super::blocking::moved;
use super::damage::wall_clock;
use super::node::{Caller, Chain, Node};
use super::resync;
use crate::driver::{QueueFull, Shell, Task};
use crate::member_store;

impl Shell for Arc<Node> {
    type Caller = Caller;

    /// With their seals they fit into 512 KiB. Clients notice larger parts. Smaller ones cost
    /// memory, because each becomes an extent in the copy's index.
    const PART_BLOCKS: u32 = ((1 << 19) / (BLOCK_SIZE_BYTES + SEAL_SIZE_BYTES)) as u32;

    const FORGET_EVERY_MS: Option<u64> = None;

    fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    fn wall_clock(&self) -> Timestamp {
        wall_clock()
    }

    fn is_stopping(&self) -> bool {
        self.stopping.is_cancelled()
    }

    fn may_copy(&self) -> bool {
        self.budget.lock().may_copy(self.clock.now_ms())
    }

    fn answer(&self, caller: Caller, answer: Result<Answer>) {
        // The receiver is gone if the request has timed out.
        let _ = caller.send(answer);
    }

    fn start(&self, chain: &Arc<Chain>, task: Task) {
        let (chain, node) = (Arc::clone(chain), Arc::clone(self));
        let _runtime = self.runtime.enter();
        inline::spawn(trace::follow(async move {
            match task {
                Task::Send(message) => send(&node, &chain, message).await,
                Task::Copy(mut copy) => {
                    let result = Box::pin(resync::copy_chunk(&node, &chain, &mut copy)).await;
                    node.driver.copy_ended(&node, &chain, &copy, result);
                }
                Task::List(listing) => node.driver.list(&node, &chain, &listing),
                Task::Report(report) => Box::pin(resync::report_done(&node, &chain, report)).await,
            }
        }));
    }

    fn store(&self, chain: &Arc<Chain>, work: StoreWork, after_ms: u64) -> Option<Input> {
        if after_ms == 0 {
            return Some(execute(self, chain.id(), work));
        }
        let (chain, node) = (Arc::clone(chain), Arc::clone(self));
        self.runtime.spawn(trace::follow(async move {
            pause(after_ms).await;
            let input = execute(&node, chain.id(), work);
            node.driver.drive(&node, &chain, input);
        }));
        None
    }

    fn sync(&self, chain: &Arc<Chain>, ticket: Ticket) -> Result<(), QueueFull> {
        let (chain, node) = (Arc::clone(chain), Arc::clone(self));
        let span = Span::step("disk sync");
        self.syncer.sync(move |result| {
            span.end(result.as_ref().err());
            node.driver.drive(&node, &chain, Input::Synced { ticket, result });
        })
    }

    fn start_forgetting(&self, chain: ChainId) {
        let node = Arc::clone(self);
        self.runtime.spawn_blocking(move || node.driver.forget(&node, chain));
    }

    fn beat_now(&self) {
        self.beat_now.notify_one();
    }

    fn table_changed(&self, table: &RoutingTable) {
        if table.resyncs_paused {
            self.budget.lock().pause();
        } else {
            self.budget.lock().resume();
        }
        self.reconfigured.send_replace(());
    }

    fn chains_configured(&self) {
        self.stirred.notify_one();
        self.reconfigured.send_replace(());
    }

    fn failed(&self, _: &str) {
        self.failed.cancel();
    }

    fn damaged(&self, chunk: ChunkId, error: &Error) {
        self.note_damage(chunk, FoundBy::Read, error);
    }

    fn is_damaged(&self, chunk: ChunkId) -> bool {
        self.damage.is_damaged(chunk)
    }

    fn replaced(&self, chunk: ChunkId) {
        self.damage.ended(chunk, DamageOutcome::Replaced);
    }
}

/// Does store work on this thread, and measures how quickly the disk takes writes.
fn execute(node: &Arc<Node>, chain: ChainId, work: StoreWork) -> Input {
    let is_write = matches!(work, StoreWork::Apply { .. });
    moved(member_store::size_bytes(&work), || {
        let execute = || node.driver.execute(node, chain, work);
        let input = if is_write {
            node.writes.measure(execute)
        } else {
            execute()
        };
        node.syncer.note_unsynced(node.store.unsynced_bytes());
        input
    })
}

async fn send(node: &Arc<Node>, chain: &Arc<Chain>, message: Message) {
    let Message {
        to,
        request,
        payload,
        after_ms,
        within_ms,
        then,
        is_background,
    } = message;
    pause(after_ms).await;
    let within = Duration::from_millis(within_ms);
    let urgency = if is_background {
        Urgency::Background
    } else {
        Urgency::awaited_in(&node.routing(), chain.id())
    };
    let mut answer = node.ask_with((to, urgency), &request, payload, within).await;
    if let (StorageRequest::Inventory { epoch, .. }, Ok(StorageResponse::Inventory { chunks, .. })) =
        (&request, &answer)
        && let Err(error) = Box::pin(resync::reconcile(node, (chain.id(), *epoch), to, chunks)).await
    {
        answer = Err(error);
    }
    node.driver.message_answered(node, chain, then, answer);
}

async fn pause(after_ms: u64) {
    if after_ms > 0 {
        tokio::time::sleep(Duration::from_millis(after_ms)).await;
    }
}
