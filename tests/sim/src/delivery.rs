//! What the network does to requests and answers, and how a node receives them.

use std::rc::Rc;

use bytes::Bytes;
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{Error, ErrorCode, StorageId};
use dfs_replica::{Answer, EPOCH_WAIT_MS, Input, target};
use dfs_shard::Listing;
use dfs_storage::driver::response;
use dfs_storage::reading::Read;
use dfs_storage::store::ChunkRead;

use crate::client::REMEMBERED;
use crate::event::{Event, ProcessEvent};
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
            // The chunk would not remember a request that arrives so late: see
            // docs/internals/testing.md, "What is assumed".
            return;
        }
        let Some(driver) = self.nodes[to].driver.clone() else {
            let error = Error::from(ErrorCode::Unreachable);
            if tries == 0 {
                self.reply(to, call, from, Err(error));
            }
            return;
        };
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
        if matches!(request, StorageRequest::Mutate(it) if self.files.ended.contains(&it.id.session)) {
            return;
        }
        let Some((chain, epoch)) = target(request) else {
            let answer = self.answer_sibling(to, request);
            return self.reply(to, call, from, answer);
        };
        if driver.chain_at(chain, epoch).is_none() && u64::from(tries) * 25 < EPOCH_WAIT_MS {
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
        let (mut request, payload) = (request.clone(), sent.payload.clone());
        if let StorageRequest::Inventory { limit, .. } = &mut request {
            *limit = INVENTORY_CHUNKS;
        }
        let waiting = Waiting {
            call,
            from,
            sent,
            fetched: None,
        };
        let input = |waiter| Input::of(request, StorageId(from as u32 + 1), waiter, payload);
        let asked = self.in_driver(to, |driver, seams| {
            driver.ask(seams, &driver.chain_after_wait(chain)?, waiting, input)
        });
        if let Some(Err(error)) = asked {
            self.reply(to, call, from, Err(error));
        }
    }

    /// Answers another node of an erasure set, as the service does.
    fn answer_sibling(&mut self, at: usize, request: &StorageRequest) -> Result<Reply, Error> {
        let (node, now) = (&mut self.nodes[at], self.now);
        let driver = node.driver.clone().ok_or(ErrorCode::Unreachable)?;
        match *request {
            StorageRequest::Shards { chain, after } => {
                let Listing { chunks, more_after } = driver.list_served_shards(chain, after, node.clock_ms(now))?;
                Ok((StorageResponse::Shards { chunks, more_after }, Bytes::new()))
            }
            StorageRequest::CopyBlocks {
                chunk, first, blocks, ..
            } => {
                let read = driver.store().read(chunk, first, blocks).map_err(Error::from);
                node.rotten.extend(
                    read.as_ref()
                        .is_err_and(|it| it.code == ErrorCode::Corrupt)
                        .then_some(chunk),
                );
                let ChunkRead { version, runs, payload } = read?;
                Ok((StorageResponse::Read { version, runs }, payload))
            }
            _ => Err(ErrorCode::BadMessage.into()),
        }
    }

    /// Sends a member's answer to the caller or, if it admits a read, has the blocks fetched.
    pub(crate) fn member_answered(&mut self, at: usize, waiting: Waiting, answer: Result<Answer, Error>) {
        if answer.is_ok() && waiting.fetched.is_none() && Read::of(&waiting.sent.request).is_some() {
            let delay = self.random.below(4);
            return self.after_in_process(at, delay, ProcessEvent::Fetch(Box::new(waiting)));
        }
        if answer.is_ok() {
            self.watch_answer(at, &waiting.sent.request);
        }
        let reply = answer.and_then(|answer| match waiting.fetched {
            Some(fetched) => Ok(fetched.into_reply()),
            None => Ok((response(answer)?, Bytes::new())),
        });
        self.reply(at, waiting.call, waiting.from, reply);
    }

    /// Fetches the blocks of an admitted read, and asks the member to confirm them.
    pub(crate) fn fetch(&mut self, at: usize, waiting: Waiting) {
        let (call, from, request) = (waiting.call, waiting.from, &waiting.sent.request);
        let Some((read, (chain, _))) = Read::of(request).zip(target(request)) else {
            return;
        };
        let asked = self.in_chain(at, chain, |driver, seams, chain| {
            let fetched = driver.fetch(seams, read)?;
            let (confirmation, fetched) = (fetched.confirmation(), Some(fetched));
            driver.ask(seams, chain, Waiting { fetched, ..waiting }, confirmation)
        });
        if let Some(Err(error)) = asked {
            self.reply(at, call, from, Err(error));
        }
    }

    pub(crate) fn answered(&mut self, call: u64, result: Result<Reply, Error>) {
        let Some(known) = self.calls.remove(&call) else { return };
        match known {
            Call::Client { client, attempt } => self.client_answered(client, attempt, result),
            Call::Task { task, answer, .. } => {
                if answer.send(result).is_ok() {
                    self.resume(task);
                }
            }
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
                        let answer = result.map(|(response, _)| response);
                        self.in_chain(node, chain, |driver, seams, chain| {
                            driver.message_answered(seams, chain, then, answer);
                        });
                    }
                    For::Copy(copy) => self.part_answered(node, chain, copy, result),
                }
            }
        }
    }
}
