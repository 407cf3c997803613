//! What the network does to requests and answers, and how a node receives them.

use std::rc::Rc;

use bytes::Bytes;
use dfs_common::wire::storage::StorageRequest;
use dfs_common::{ChainId, Error, ErrorCode, StorageId};
use dfs_replica::{EPOCH_WAIT_MS, Input, WaiterId, has_reached, target};

use crate::client::REMEMBERED;
use crate::event::Event;
use crate::messages::{Call, For, Reply, Sent, Waiting, at_of, chunk_of_client};
use crate::network::SimNetwork;
use crate::schedule::Kind;
use crate::world::World;

/// Chunks in one inventory message. Few, so that a listing takes several messages.
const INVENTORY_CHUNKS: u32 = 2;

impl World {
    /// Sends a request. The network may delay, lose or duplicate it.
    pub(crate) fn call(
        &mut self,
        from: usize,
        to: StorageId,
        (request, payload): (StorageRequest, Bytes),
        call: Call,
        (after_ms, within_ms): (u64, u64),
    ) {
        let id = self.id();
        self.calls.insert(id, call);
        let character = self.schedule.character;
        let copies_part = matches!(
            request,
            StorageRequest::InstallChunk { .. } | StorageRequest::DropChunks { .. }
        );
        let after_ms = after_ms
            + if copies_part && !self.calm {
                self.random.below(character.copy_ms + 1)
            } else {
                0
            };
        let newest = match &request {
            StorageRequest::Mutate(request) => self.newest(request.chunk),
            _ => 0,
        };
        let request = Rc::new(Sent {
            request,
            payload,
            newest,
        });
        let to = at_of(to);
        let copies = [
            (!self.lost(from, to)).then_some(0),
            (!self.calm && self.random.chance(character.duplicate_percent)).then(|| {
                self.fired(Kind::Duplication);
                self.random.between(1, 200)
            }),
            (!self.calm
                && self
                    .random
                    .chance(character.late_percent * if copies_part { 10 } else { 1 }))
            .then(|| {
                self.fired(Kind::LateDuplicate);
                self.random.between(500, 6_000)
            }),
        ];
        for late_ms in copies.into_iter().flatten() {
            let delay = self.delay_ms() + late_ms;
            let event = Event::Deliver {
                to,
                from,
                call: id,
                request: Rc::clone(&request),
                tries: 0,
            };
            self.after(after_ms + delay, event);
        }
        let error = Error::from(ErrorCode::Timeout);
        self.after(
            after_ms + within_ms,
            Event::Answer {
                call: id,
                result: Box::new(Err(error)),
            },
        );
    }

    pub(crate) fn delay_ms(&mut self) -> u64 {
        let character = self.schedule.character;
        let reorder = if self.calm { 0 } else { character.reorder_ms };
        let delay = SimNetwork::delay_ms(&mut self.random, reorder);
        if delay > 4 {
            self.fired(Kind::Reordering);
        }
        if !self.calm && reorder > 0 && self.random.below(400) == 0 {
            self.fired(Kind::LongDelay);
            return delay + self.random.between(200, 2_500);
        }
        delay
    }

    /// Whether this message is lost.
    pub(crate) fn lost(&mut self, from: usize, to: usize) -> bool {
        if !self.hears(from, to) {
            return true;
        }
        let lost = !self.calm && self.random.chance(self.schedule.character.loss_percent);
        if lost {
            self.fired(Kind::Loss);
        }
        lost
    }

    pub(crate) fn reply(&mut self, node: usize, call: u64, from: usize, result: Result<Reply, Error>) {
        if !self.lost(node, from) {
            let delay = self.delay_ms();
            self.after(
                delay,
                Event::Answer {
                    call,
                    result: Box::new(result),
                },
            );
        }
    }

    pub(crate) fn deliver(&mut self, to: usize, from: usize, call: u64, sent: Rc<Sent>, tries: u32) {
        let request = &sent.request;
        if let StorageRequest::Mutate(mutate) = request
            && self.newest(mutate.chunk) > sent.newest + REMEMBERED
        {
            // The chunk would not remember a request that arrives so late: see docs/RELIABILITY.md,
            // "What is assumed".
            return;
        }
        if !self.nodes[to].is_up() {
            let error = Error::from(ErrorCode::Unreachable);
            if tries == 0 {
                self.reply(to, call, from, Err(error));
            }
            return;
        }
        if chunk_of_client(request).is_some_and(|chunk| self.forgotten.contains(&chunk)) {
            // Sessions are not simulated. In a real cluster, a client that had the file open is
            // evicted before the purge, and the storage nodes know it.
            return self.reply(to, call, from, Err(Error::from(ErrorCode::StaleInode)));
        }
        if let StorageRequest::Forward(forward) = request
            && self.forgotten.contains(&forward.request.chunk)
        {
            // Messages are up to six seconds late here. The pause between two rounds of forgetting
            // is far shorter than that; in production it is ten seconds.
            return;
        }
        let Some((chain, epoch)) = target(request) else { return };
        let ready = self.nodes[to]
            .chains
            .get(&chain)
            .is_some_and(|part| has_reached(part.member.epoch(), epoch));
        if !ready && u64::from(tries) * 25 < EPOCH_WAIT_MS {
            self.fetch_table(to);
            self.after(
                25,
                Event::Deliver {
                    to,
                    from,
                    call,
                    request: sent,
                    tries: tries + 1,
                },
            );
            return;
        }
        if !self.nodes[to].chains.contains_key(&chain) {
            let error = Error::from(ErrorCode::NotInChain);
            return self.reply(to, call, from, Err(error));
        }
        let (mut request, payload) = (request.clone(), sent.payload.clone());
        let waiting = if matches!(request, StorageRequest::Read { .. }) {
            Waiting::Admitted {
                call,
                from,
                request: sent,
            }
        } else {
            Waiting::Answer {
                call,
                from,
                request: sent,
            }
        };
        if let StorageRequest::Inventory { limit, .. } = &mut request {
            *limit = INVENTORY_CHUNKS;
        }
        let Some(waiter) = self.waiter(to, chain, waiting) else {
            return;
        };
        let sender = StorageId(from as u32 + 1);
        if let Some(input) = Input::of(request, sender, waiter, payload) {
            self.feed(to, chain, input);
        }
    }

    pub(crate) fn waiter(&mut self, node: usize, chain: ChainId, waiting: Waiting) -> Option<WaiterId> {
        let member = self.nodes[node].chains.get_mut(&chain)?;
        let waiter = WaiterId(member.next_waiter);
        member.next_waiter += 1;
        member.waiting.insert(waiter, waiting);
        Some(waiter)
    }

    pub(crate) fn answered(&mut self, call: u64, result: Result<Reply, Error>) {
        let Some(known) = self.calls.remove(&call) else { return };
        match known {
            Call::Client { client, attempt } => self.client_answered(client, attempt, result),
            Call::Node {
                node,
                incarnation,
                chain,
                what,
            } => {
                if !self.lives(node, incarnation) {
                    return;
                }
                match what {
                    For::Member(then) => {
                        let input = then.input(result.map(|(response, _)| response));
                        self.feed(node, chain, input);
                    }
                    For::Copy(copy) => self.part_answered(copy, result),
                }
            }
        }
    }
}
