//! The metadata group: the real state machine and the real lease table over a simulated log, which
//! is ordered, has delays, and changes its leader. (Consensus comes from a library; its durable log
//! has crash tests of its own.)

use std::collections::BTreeMap;
use std::sync::Arc;

use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead, StatFs};
use dfs_common::{ClusterId, InodeId, RoutingTable, SessionId};
use dfs_meta::service::{Leases, Moment, Moves};
use dfs_namespace::NameHash;
use dfs_namespace::command::{ClusterEvent, Command, Outcome};
use dfs_namespace::state::State;
use dfs_namespace::store::{MemoryStore, Rows as _, keys};

use crate::schedule::Character;

pub(crate) const CLUSTER: ClusterId = ClusterId([7; 16]);

pub(crate) const SERVERS: usize = 3;

/// Commands between two snapshots of a server.
const SNAPSHOT_EVERY: usize = 12;

/// How long the leader waits for a proposal about nodes. After that it proposes the changes that it
/// sees then, although the earlier proposal may still be decided.
pub(crate) const PROPOSE_DEADLINE_MS: u64 = 2_000;

/// Heads are spread over the nodes after this long without changes. Short, because quiet periods
/// are short here.
const CALM_MS: u64 = 300;

/// With tiering there are spare nodes. They take over soon, so that shards are rebuilt.
const SPARE_AFTER_MS: u64 = 1_200;

pub(crate) fn moves(now_ms: u64, character: Character) -> Moves {
    let moves = Moves::new(Moment::from_ms(now_ms)).after_calm_of(CALM_MS);
    if character.tiering {
        moves.sparing_after(SPARE_AFTER_MS)
    } else {
        moves
    }
}

#[derive(Clone, Copy, Debug)]
struct Hash;

impl NameHash for Hash {
    fn hash(&self, parent: InodeId, name: &[u8]) -> [u8; 16] {
        let mut hasher = blake3::Hasher::new_keyed(&[9; 32]);
        hasher.update(&parent.0.to_le_bytes());
        hasher.update(name);
        let mut short = [0; 16];
        short.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
        short
    }
}

type Rows = Vec<(Vec<u8>, Vec<u8>)>;

pub(crate) struct Server {
    pub(crate) state: State<MemoryStore>,
    pub(crate) applied: usize,
    pub(crate) up: bool,
    pub(crate) generation: u64,
    snapshot: Option<(Rows, usize)>,
}

fn empty() -> State<MemoryStore> {
    match State::open(MemoryStore::default(), Hash, CLUSTER) {
        Ok(state) => state,
        Err(error) => panic!("an empty state cannot be opened: {error}"),
    }
}

impl Server {
    fn new() -> Self {
        Self {
            state: empty(),
            applied: 0,
            up: true,
            generation: 0,
            snapshot: None,
        }
    }

    pub(crate) fn apply_one(&mut self, log: &[Command]) -> Outcome {
        let position = (self.applied as u64).to_le_bytes();
        let outcome = match self.state.apply(&log[self.applied..=self.applied], &position) {
            Ok(mut outcomes) => outcomes.remove(0),
            Err(error) => panic!("the state machine failed: {error}"),
        };
        self.applied += 1;
        if self.applied.is_multiple_of(SNAPSHOT_EVERY) {
            self.snapshot = Some((self.rows(), self.applied));
        }
        outcome
    }

    fn rows(&self) -> Rows {
        let mut rows = Vec::new();
        let exported = self
            .state
            .export::<dfs_namespace::store::StoreError>(&mut |key, value| {
                rows.push((key.to_vec(), value.to_vec()));
                Ok(())
            });
        if let Err(error) = exported {
            panic!("no snapshot: {error}");
        }
        rows
    }

    /// Restores the state from the last snapshot and the log after it, as after a crash.
    pub(crate) fn restart(&mut self, log: &[Command]) {
        self.state = empty();
        self.applied = 0;
        if let Some((rows, applied)) = &self.snapshot {
            let rows = rows.iter().cloned().map(Ok::<_, dfs_namespace::store::StoreError>);
            if let Err(error) = self.state.import(rows, &(*applied as u64 - 1).to_le_bytes()) {
                panic!("a snapshot cannot be imported: {error}");
            }
            self.applied = *applied;
        }
        while self.applied < log.len() {
            self.apply_one(log);
        }
    }
}

/// The caller that waits for a command.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Asker {
    Nobody,
    Namer { namer: usize, attempt: u64 },
    Task { call: u64 },
}

pub(crate) struct Group {
    pub(crate) servers: Vec<Server>,
    /// The state after the whole log, no matter how much of it each server has applied. Invariants
    /// are checked against it.
    pub(crate) witness: State<MemoryStore>,
    pub(crate) log: Vec<Command>,
    pub(crate) leader: Option<usize>,
    pub(crate) term: u64,
    pub(crate) leases: Leases,
    pub(crate) moves: Moves,
    pub(crate) deaf_until_ms: u64,
    pub(crate) proposals: BTreeMap<u64, (Command, Asker)>,
    /// The proposal about nodes in flight, and until when the leader waits for it.
    pub(crate) cluster_in_flight: Option<(u64, u64)>,
    /// Reports for the next proposal: members that are in sync, and chains that are settled or
    /// rest.
    pub(crate) reports: Vec<ClusterEvent>,
    /// When the last proposal is decided. Proposals are decided in order.
    pub(crate) last_commit_ms: u64,
    pub(crate) next_proposal: u64,
}

impl Group {
    pub(crate) fn new(now: u64, character: Character) -> Self {
        Self {
            servers: (0..SERVERS).map(|_| Server::new()).collect(),
            witness: empty(),
            log: Vec::new(),
            leader: Some(0),
            term: 1,
            leases: Leases::new(Moment::from_ms(now), &RoutingTable::default()),
            moves: moves(now, character),
            deaf_until_ms: 0,
            proposals: BTreeMap::new(),
            cluster_in_flight: None,
            reports: Vec::new(),
            last_commit_ms: 0,
            next_proposal: 0,
        }
    }

    /// The routing table as the leader knows it.
    pub(crate) fn routing(&self) -> Option<Arc<RoutingTable>> {
        self.leader.map(|leader| self.servers[leader].state.routing())
    }

    /// The routing table as it was decided, even without a leader.
    pub(crate) fn decided(&self) -> Arc<RoutingTable> {
        self.witness.routing()
    }

    pub(crate) fn apply(&mut self, server: usize, generation: u64) {
        let server = &mut self.servers[server];
        if server.up && server.generation == generation && server.applied < self.log.len() {
            server.apply_one(&self.log);
        }
    }

    /// Brings every server up to date, the last one by a restart from its snapshot, and returns the
    /// rows of each.
    pub(crate) fn catch_up_all(&mut self) -> Vec<Rows> {
        let log = &self.log;
        if let Some(last) = self.servers.last_mut() {
            last.restart(log);
        }
        self.servers
            .iter_mut()
            .map(|server| {
                while server.applied < log.len() {
                    server.apply_one(log);
                }
                // Read directly from the store, because snapshots are under test here.
                server
                    .state
                    .store()
                    .scan(&[], &keys::END, usize::MAX)
                    .unwrap_or_default()
            })
            .collect()
    }

    /// `None` if it has no name.
    pub(crate) fn attributes(&self, inode: InodeId) -> Option<Attributes> {
        self.inode(inode).filter(|found| found.nlink > 0)
    }

    /// As it was decided.
    pub(crate) fn inode(&self, inode: InodeId) -> Option<Attributes> {
        let read = [NamespaceRead::GetAttributes { inode }];
        match self
            .witness
            .read(SessionId::SYSTEM, &read, StatFs::default())
            .ok()?
            .pop()?
        {
            Ok(NamespaceAnswer::Attributes(found)) => Some(found),
            _ => None,
        }
    }

    pub(crate) fn leader_state(&self) -> Option<&State<MemoryStore>> {
        self.leader.map(|leader| &self.servers[leader].state)
    }

    /// Delays the proposals in flight by this much. Later proposals are decided after them.
    pub(crate) const fn stood_still(&mut self, ms: u64) {
        self.last_commit_ms += ms;
    }

    pub(crate) fn everybody_up(&mut self) {
        self.deaf_until_ms = 0;
    }
}
