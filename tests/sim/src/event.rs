//! Events, each of which happens at one moment of virtual time.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use dfs_common::{ChainId, Epoch, Error, RoutingTable, StorageId};
use dfs_replica::{StoreWork, WaiterId};

use crate::messages::{Reply, Sent};
use crate::schedule::Fault;

#[derive(Debug)]
pub(crate) enum Event {
    /// A request reaches a node.
    Deliver {
        to: usize,
        from: usize,
        call: u64,
        request: Rc<Sent>,
        tries: u32,
    },
    /// An answer, or a timeout, reaches the caller.
    Answer {
        call: u64,
        result: Box<Result<Reply, Error>>,
    },
    /// Something that a node's process does. It does not happen if the process has ended by then.
    Process {
        node: usize,
        incarnation: u64,
        event: ProcessEvent,
    },
    BeatHeard {
        node: usize,
        incarnation: u64,
        heartbeat: Box<dfs_common::wire::meta::Heartbeat>,
        sent_ms: u64,
    },
    /// A member has brought another one up to date, and reports it until the group has decided.
    Resynced {
        node: usize,
        incarnation: u64,
        chain: ChainId,
        to: StorageId,
        epoch: Epoch,
    },
    Died {
        node: usize,
        incarnation: u64,
    },
    Ticks,
    Upkeep,
    GroupTick,
    Commit {
        term: u64,
        proposal: u64,
    },
    Apply {
        server: usize,
        generation: u64,
    },
    Elected {
        term: u64,
    },
    MetaUp {
        server: usize,
    },
    Restart {
        node: usize,
        incarnation: u64,
    },
    Client {
        client: usize,
    },
    ClientDeadline {
        client: usize,
        attempt: u64,
    },
    Resend {
        client: usize,
        attempt: u64,
    },
    Namer {
        namer: usize,
        attempt: u64,
    },
    NameAnswer {
        namer: usize,
        attempt: u64,
        outcome: Box<dfs_namespace::command::Outcome>,
    },
    Step(usize),
    Undo(Undo),
}

#[derive(Debug)]
pub(crate) enum ProcessEvent {
    /// The store carries out one piece of work.
    Execute {
        chain: ChainId,
        work: Box<StoreWork>,
    },
    CopyOn {
        copy: u64,
    },
    /// The store is read for a request that its member has admitted.
    ReadNow {
        chain: ChainId,
        waiter: WaiterId,
        request: Rc<Sent>,
    },
    Beat,
    BeatAnswered(BeatAnswer),
    Table(Arc<RoutingTable>),
}

/// The leader's answer to a heartbeat.
#[derive(Debug)]
pub(crate) struct BeatAnswer {
    /// Whether the node's lease is renewed.
    pub(crate) lease: bool,
    pub(crate) full: BTreeSet<StorageId>,
    pub(crate) retire: Vec<(ChainId, Epoch)>,
    /// The routing table, if it is newer than the node's.
    pub(crate) table: Option<Arc<RoutingTable>>,
    /// When the node sent the heartbeat, by its own clock.
    pub(crate) sent_ms: u64,
}

/// The end of a fault, or what follows from it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Undo {
    Disk(usize),
    Scarce(usize),
    /// The next fault of a sequence.
    Strike(Fault),
    Stale {
        node: usize,
        apart_ms: u64,
    },
    /// A node is restarted if its store has failed.
    Replace {
        node: usize,
        incarnation: u64,
        down_ms: u64,
    },
}
