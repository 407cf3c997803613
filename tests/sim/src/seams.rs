//! What the driver of a storage node gets in the simulator in place of clocks, threads and sockets.
//! Everything that takes time becomes an event, and the seed decides how long it takes.

use std::cell::{RefCell, RefMut};
use std::sync::Arc;

use dfs_common::{ChainId, ChunkId, Error, RoutingTable, Timestamp};
use dfs_replica::{Answer, Input, StoreWork, Ticket};
use dfs_storage::driver::{Chain, Driver, QueueFull, Shell, Task};

use crate::event::ProcessEvent;
use crate::messages::{Call, For, Waiting};
use crate::world::World;

/// The world as one node's process sees it, for the length of one call of its driver.
pub(crate) struct Seams<'a> {
    world: RefCell<&'a mut World>,
    at: usize,
}

impl World {
    /// Calls the driver of a node; `None` if the node is down.
    pub(crate) fn in_driver<T>(&mut self, at: usize, call: impl FnOnce(&Driver<Waiting>, &Seams) -> T) -> Option<T> {
        let driver = self.nodes[at].driver.clone()?;
        let world = RefCell::new(self);
        Some(call(&driver, &Seams { world, at }))
    }

    /// The same for one of the node's chains; `None` if its process has never been a member.
    pub(crate) fn in_chain<T>(
        &mut self,
        at: usize,
        id: ChainId,
        call: impl FnOnce(&Driver<Waiting>, &Seams, &Arc<Chain<Waiting>>) -> T,
    ) -> Option<T> {
        let chain = self.nodes[at].chain(id)?;
        self.in_driver(at, |driver, seams| call(driver, seams, &chain))
    }
}

impl<'a> Seams<'a> {
    fn world(&self) -> RefMut<'_, &'a mut World> {
        self.world.borrow_mut()
    }
}

impl Shell for Seams<'_> {
    type Caller = Waiting;

    /// Few, so that a copy takes several parts.
    const PART_BLOCKS: u32 = 2;

    /// Short, because a simulated cluster does not live for long.
    const FORGET_EVERY_MS: Option<u64> = Some(300);

    fn now_ms(&self) -> u64 {
        let world = self.world();
        world.nodes[self.at].clock_ms(world.now)
    }

    fn wall_clock(&self) -> Timestamp {
        let ms = i64::try_from(self.now_ms()).unwrap_or(i64::MAX);
        Timestamp::from_nanos(ms.saturating_mul(1_000_000))
    }

    /// Simulated processes are only ever killed.
    fn is_stopping(&self) -> bool {
        false
    }

    /// Bandwidth is not simulated.
    fn may_copy(&self) -> bool {
        true
    }

    fn answer(&self, caller: Waiting, answer: Result<Answer, Error>) {
        self.world().member_answered(self.at, caller, answer);
    }

    fn start(&self, chain: &Arc<Chain<Waiting>>, task: Task) {
        let (mut world, at, chain) = (self.world(), self.at, chain.id());
        let event = match task {
            Task::Send(message) => {
                let call = Call::Node {
                    node: at,
                    incarnation: world.nodes[at].incarnation,
                    chain,
                    what: For::Member(message.then),
                };
                let sent = (message.request, message.payload);
                let gathered_ms = if message.is_background {
                    world.random.below(21)
                } else {
                    0
                };
                return world.call(
                    at,
                    message.to,
                    sent,
                    call,
                    (message.after_ms + gathered_ms, message.within_ms),
                );
            }
            Task::Copy(copy) => ProcessEvent::Copy {
                chain,
                copy: Box::new(copy),
            },
            Task::List(listing) => ProcessEvent::List { chain, listing },
            Task::Report(report) => ProcessEvent::Report { chain, report },
        };
        let delay = world.random.below(3);
        world.after_in_process(at, delay, event);
    }

    fn store(&self, chain: &Arc<Chain<Waiting>>, work: StoreWork, after_ms: u64) -> Option<Input> {
        self.world().start_store_work(self.at, chain.id(), work, after_ms)
    }

    fn sync(&self, chain: &Arc<Chain<Waiting>>, ticket: Ticket) -> Result<(), QueueFull> {
        self.world().start_sync(self.at, chain.id(), ticket)
    }

    fn start_forgetting(&self, chain: ChainId) {
        self.world()
            .after_in_process(self.at, 1, ProcessEvent::Forget { chain });
    }

    fn beat_now(&self) {
        self.world().hurry_beat(self.at);
    }

    fn table_changed(&self, table: &RoutingTable) {
        for config in table.chains.values() {
            self.world().watch_config(self.at, config);
        }
    }

    /// Requests that wait for an epoch look again by themselves; see `deliver`.
    fn chains_configured(&self) {}

    fn failed(&self, reason: &str) {
        self.world().failed(self.at, reason);
    }

    fn damaged(&self, chunk: ChunkId, _: &Error) {
        self.world().nodes[self.at].rotten.insert(chunk);
    }

    fn is_damaged(&self, chunk: ChunkId) -> bool {
        self.world().nodes[self.at].rotten.contains(&chunk)
    }

    fn replaced(&self, chunk: ChunkId) {
        self.world().nodes[self.at].rotten.remove(&chunk);
    }
}
