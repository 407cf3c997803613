//! Clients of the chains. Each has one request at a time, retries it as dfs-client decides, and
//! records every answer in a history (`answers`).

use dfs_common::wire::storage::{MutateRequest, StorageRequest};
use dfs_common::{BlockIndex, ChainId, ChunkIndex, CutEpoch, Epoch, Level, RequestId, SequenceNumber, SessionId};

use crate::chunks::{chain_of, chunk_id};
use crate::client::{Pending, REMEMBERED};
use crate::event::Event;
use crate::messages::Call;
use crate::network::{CLIENT_PLACE, GROUP};
use crate::schedule::{BLOCKS, CHUNKS, End, Kind, Op};
use crate::watch::PutResult;
use crate::world::World;

/// Bound on the requests that wait at one client. Further ones are dropped.
const QUEUE: usize = 40;

/// How long a client waits for an answer.
const CLIENT_MS: u64 = 2_000;

impl World {
    pub(crate) fn client(&mut self, at: usize) {
        if self.clients[at].pending.is_some() {
            return;
        }
        while self.clients[at].queue.len() > QUEUE {
            self.clients[at].queue.pop_back();
        }
        let Some(op) = self.clients[at].queue.pop_front() else {
            return;
        };
        let pending = match op.chunk() {
            Some(chunk) => Some(self.begin(at, op, chunk)),
            None => self.old_retry(at),
        };
        if pending.is_none() {
            return self.after(1, Event::Client { client: at });
        }
        self.clients[at].pending = pending;
        self.send(at);
    }

    fn begin(&mut self, at: usize, op: Op, chunk: u64) -> Pending {
        self.clients[at].sequence += 1;
        let cut = self.cut_for(at, chunk, op);
        let client = &self.clients[at];
        let who = client.session;
        let id = RequestId {
            session: SessionId(who),
            channel: 0,
            sequence: SequenceNumber(client.sequence),
        };
        let change = client.change(op, who << 32 | client.sequence);
        let called = self.tick;
        let mut put_result = Vec::new();
        if let Some(change) = &change {
            if change.expected.is_some() {
                self.fired(Kind::ConcurrentConditions);
            }
            // The condition is on the first block.
            let mut expected = change.expected;
            for &(block, value) in &change.puts {
                let put = (chunk, block, value);
                let promised = (op.level(), op.syncs());
                put_result.push(self.watch.begin(who, put, called, promised, expected.take()));
            }
        }
        Pending {
            op,
            chunk,
            id,
            mutation: change.map(|change| (change.mutation, change.payload)),
            cut,
            put_result,
            called,
            asked: Vec::new(),
            tries: 0,
            epoch: Epoch(0),
            again: false,
        }
    }

    /// Returns the truncation epoch that an operation carries. A cut begins a new epoch in the
    /// file's row, as a mount does before it touches a chunk. A write uses the epoch that the
    /// client knows, which may be old.
    fn cut_for(&mut self, at: usize, chunk: u64, op: Op) -> CutEpoch {
        let known = self.clients[at].cuts.get(&chunk).copied().unwrap_or_default();
        let Some(row) = self.rows.get_mut(chunk as usize) else {
            return CutEpoch::NONE;
        };
        match op {
            Op::RemoveRange { end: End::Gone, .. } => *row = CutEpoch::GONE,
            op if op.cuts() && *row != CutEpoch::GONE => {
                *row = row.begin();
            }
            Op::Write { .. } if self.random.chance(30) => return known,
            _ => {}
        }
        match (*row, op) {
            (CutEpoch::GONE, Op::RemoveRange { .. }) => CutEpoch::GONE,
            // A client that has the file open continues with the epoch that it knew.
            (CutEpoch::GONE, _) => known,
            (row, _) => {
                self.clients[at].cuts.insert(chunk, row);
                row
            }
        }
    }

    /// Repeats the last acknowledged mutation, like a copy of it that the network has delayed for
    /// long.
    fn old_retry(&mut self, at: usize) -> Option<Pending> {
        let (last, version) = self.clients[at].last.clone()?;
        let newest = self.newest(chunk_id(last.chunk));
        // If a power cut of all nodes took the mutation, it also took the chunk's memory of the
        // request. And no client repeats a request that was answered so long ago.
        if self.may_have_lost(chain_of(last.chunk)) || newest.saturating_sub(version.counter) > REMEMBERED {
            return None;
        }
        self.fired(Kind::OldRetry);
        Some(Pending {
            put_result: Vec::new(),
            tries: 0,
            again: true,
            asked: Vec::new(),
            ..last
        })
    }

    /// Whether a power cut of all nodes has lost the chain's unsynced data, or may still turn out
    /// to have.
    pub(crate) fn may_have_lost(&self, chain: ChainId) -> bool {
        self.watch.amnesty.contains(&chain) || self.nodes.iter().any(|node| node.lossy.contains_key(&chain))
    }

    fn send(&mut self, at: usize) {
        self.refresh_table(at);
        self.clients[at].attempt += 1;
        let attempt = self.clients[at].attempt;
        let Some(mut pending) = self.clients[at].pending.clone() else {
            return;
        };
        pending.tries += 1;
        let (to, epoch) = self.clients[at].choose(&pending);
        pending.epoch = epoch;
        pending.asked.extend(to);
        let request = self.request(at, &pending);
        let payload = pending.mutation.as_ref().map(|(_, payload)| payload.clone());
        self.clients[at].pending = Some(pending);
        match to {
            Some(to) => self.call(
                CLIENT_PLACE,
                to,
                (request, payload.unwrap_or_default()),
                Call::Client { client: at, attempt },
                (0, CLIENT_MS),
            ),
            None => self.after(50, Event::ClientDeadline { client: at, attempt }),
        }
    }

    /// A client fetches the routing table when it has none, and when a request was not answered
    /// with success.
    fn refresh_table(&mut self, at: usize) {
        if !self.lost(CLIENT_PLACE, GROUP)
            && let Some(table) = self.group.routing()
            && table.version > self.clients[at].table.version
            && (self.clients[at].table.chains.is_empty()
                || self.clients[at]
                    .pending
                    .as_ref()
                    .is_some_and(|pending| pending.tries > 0))
        {
            self.clients[at].table = table;
        }
    }

    fn request(&mut self, at: usize, pending: &Pending) -> StorageRequest {
        let (chain, epoch) = (chain_of(pending.chunk), pending.epoch);
        let (chunk, level) = (chunk_id(pending.chunk), pending.op.level());
        let session = SessionId::SYSTEM;
        match (&pending.op, &pending.mutation) {
            (_, Some((mutation, _))) => StorageRequest::Mutate(MutateRequest {
                chain,
                epoch,
                chunk,
                id: pending.id,
                level,
                sync: pending.op.syncs(),
                uncut_since: None,
                cut: pending.cut,
                mutation: mutation.clone(),
                volume: dfs_common::VolumeId::DEFAULT,
                warrant: None,
            }),
            (Op::Read { .. }, _) => StorageRequest::Read {
                chain,
                epoch,
                chunk,
                first: BlockIndex(0),
                blocks: BLOCKS,
                level,
                not_before: self.clients[at].newest.get(&pending.chunk).copied().unwrap_or_default(),
                session,
                snapshot: None,
                only_digest: false,
            },
            (Op::FileEnd { .. }, _) => StorageRequest::FileEnd {
                chain,
                epoch,
                data: chunk.data,
                from: ChunkIndex(0),
            },
            (Op::Sync { .. }, _) => {
                let (since, written) = self.watch.vouches(pending.id.session.0, chain, pending.called);
                StorageRequest::Sync {
                    chain,
                    epoch,
                    level,
                    since,
                    written,
                    session,
                }
            }
            _ => StorageRequest::RemoveRange {
                chain,
                epoch,
                data_ids: vec![chunk.data],
                from: ChunkIndex(0),
                cut: pending.cut,
                session,
                volume: dfs_common::VolumeId::DEFAULT,
                warrant: None,
            },
        }
    }

    /// Ends a request. `put_result` is what its client knows about its effect.
    pub(crate) fn give_up(&mut self, at: usize, pending: &Pending, put_result: PutResult) {
        for &put in &pending.put_result {
            self.watch.end(put, put_result, Epoch(0));
        }
        self.after(1, Event::Client { client: at });
    }

    pub(crate) fn resend_later(&mut self, at: usize, ms: u64) {
        let attempt = self.clients[at].attempt;
        self.after(ms, Event::Resend { client: at, attempt });
    }

    pub(crate) fn resend(&mut self, at: usize, attempt: u64) {
        if self.clients[at].attempt == attempt && self.clients[at].pending.is_some() {
            self.send(at);
        }
    }

    /// The mount crashes with its request in flight, and a new mount takes its place.
    pub(crate) fn client_crash(&mut self, at: usize) {
        let Some(pending) = self.clients[at].pending.take() else {
            return;
        };
        self.fired(Kind::ClientCrash);
        self.clients[at].attempt += 1;
        self.clients[at].session += 100;
        self.clients[at].last = None;
        self.clients[at].seen.clear();
        self.clients[at].newest.clear();
        self.clients[at].cuts.clear();
        self.give_up(at, &pending, PutResult::Unknown);
    }

    /// Reads every chunk once more at the end, at every level.
    pub(crate) fn final_reads(&mut self) {
        let clients = self.clients.len() as u64;
        for chunk in 0..CHUNKS {
            for (pick, level) in [(0, Level::One), (1, Level::Quorum), (2, Level::All), (2, Level::One)] {
                let client = (chunk % clients) as usize;
                self.clients[client].queue.push_back(Op::Read { chunk, pick, level });
            }
        }
        for client in 0..self.clients.len() {
            self.client(client);
        }
    }
}
