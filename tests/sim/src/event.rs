//! Events, each of which happens at one moment of virtual time.

use std::rc::Rc;
use std::sync::Arc;

use dfs_common::wire::meta::{Heartbeat, HeartbeatAnswer};
use dfs_common::{ChainId, Error, RoutingTable};
use dfs_replica::StoreWork;
use dfs_storage::driver::{Beat, ChunkCopy, Listing, ResyncReport};

use crate::messages::{Reply, Sent, Waiting};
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
        heartbeat: Box<Heartbeat>,
        beat: Beat,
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
    /// A copy begins.
    Copy {
        chain: ChainId,
        copy: Box<ChunkCopy>,
    },
    List {
        chain: ChainId,
        listing: Listing,
    },
    /// A member has brought another one up to date, and reports it until the group has decided.
    Report {
        chain: ChainId,
        report: ResyncReport,
    },
    /// The node deletes the chunks of a chain that it has left.
    Forget {
        chain: ChainId,
    },
    /// The store is read for a request that its member has admitted.
    Fetch(Box<Waiting>),
    /// The node begins to look after its shards.
    KeepShards,
    Beat,
    UrgentBeat,
    BeatAnswered(Beat, Box<HeartbeatAnswer>),
    Table(Arc<RoutingTable>),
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
