//! A storage node in the simulator: the chain members of the real service, over the real block log,
//! in virtual time.

use std::rc::Rc;

use bytes::Bytes;
use dfs_common::wire::storage::StorageResponse;
use dfs_common::{ChainId, ChunkId, Error, ErrorCode, Timestamp};
use dfs_replica::{Answer, Effect, Input, Now, Report, StoreWork, WaiterId};
use dfs_storage::member_store::{self, View};
use dfs_storage::reading::Read;

use crate::event::{Event, ProcessEvent, Undo};
use crate::messages::{Call, For, Sent, Waiting};
use crate::node::Copy;
use crate::schedule::{Kind, NODES};
use crate::world::World;

/// A process that restarts itself is up again after about twice this time.
const STARTS_ANEW_MS: u64 = 50;

impl World {
    /// Gives an input to a member and starts its effects. Every input passes through here.
    pub(crate) fn feed(&mut self, at: usize, chain: ChainId, input: Input) {
        let now_ms = self.now;
        let Some(mut part) = self.nodes[at].chains.remove(&chain) else {
            return;
        };
        let node = &self.nodes[at];
        let Some(store) = &node.store else { return };
        let ms = node.clock_ms(now_ms);
        let now = Now {
            ms,
            wall: Timestamp::from_nanos(i64::try_from(ms).unwrap_or(i64::MAX).saturating_mul(1_000_000)),
            lease: node.lease.is_good_at(ms) && node.fault.is_none(),
            faulty: node.fault.is_some(),
        };
        let work = part.member.step(now, input, &View { store, node });
        self.nodes[at].chains.insert(chain, part);
        for effect in work.effects {
            self.dispatch(at, chain, effect);
        }
        for work in work.store {
            let node = &self.nodes[at];
            let slow = if node.slow.1 > now_ms { node.slow.0 } else { 0 };
            let after = match &work {
                StoreWork::Apply { after_ms, .. } if self.calm => *after_ms,
                StoreWork::Apply { after_ms, .. } => {
                    *after_ms + self.random.below(self.schedule.character.apply_ms + 1)
                }
                StoreWork::Sync { .. } => 1 + self.random.below(5),
                _ => 0,
            } + slow
                + self.random.below(2);
            let work = Box::new(work);
            self.after_in_process(at, after, ProcessEvent::Execute { chain, work });
        }
    }

    fn dispatch(&mut self, at: usize, chain: ChainId, effect: Effect) {
        let incarnation = self.nodes[at].incarnation;
        match effect {
            Effect::Answer { waiter, answer } => self.member_answered(at, chain, waiter, answer),
            Effect::Send(message) => {
                let call = Call::Node {
                    node: at,
                    incarnation,
                    chain,
                    what: For::Member(message.then),
                };
                let sent = (message.request, message.payload);
                self.call(at, message.to, sent, call, (message.after_ms, message.within_ms));
            }
            Effect::CopyChunk {
                ticket,
                to,
                epoch,
                chunk,
            } => {
                let copy = self.id();
                self.copies.insert(
                    copy,
                    Copy {
                        node: at,
                        incarnation,
                        chain,
                        ticket,
                        to,
                        epoch,
                        chunk,
                        copying: None,
                    },
                );
                let delay = self.random.below(3);
                self.after_in_process(at, delay, ProcessEvent::CopyOn { copy });
            }
            Effect::List { waiter, after, limit } => {
                let node = &self.nodes[at];
                let Some(store) = &node.store else { return };
                let is_damaged = |chunk| node.rotten.contains(&chunk);
                let listed = member_store::list(store, chain, (after, limit), is_damaged);
                self.member_answered(at, chain, waiter, Ok(Answer::Response(listed)));
            }
            Effect::Report(Report::ResyncDone { to, epoch }) => {
                self.after(
                    1,
                    Event::Resynced {
                        node: at,
                        incarnation,
                        chain,
                        to,
                        epoch,
                    },
                );
            }
            Effect::Report(Report::Fault(reason)) => self.set_fault(at, &format!("chain {chain}: {reason}")),
            // The member keeps these reports itself, and `feed` handles the store's work.
            Effect::Report(Report::Settled { .. } | Report::Rest { .. }) | Effect::Store(_) => {}
        }
    }

    /// Carries out work of the store and checks the result.
    pub(crate) fn execute(&mut self, at: usize, chain: ChainId, work: StoreWork) {
        let Some(store) = self.nodes[at].store.clone() else {
            return;
        };
        let input = match work {
            StoreWork::Apply {
                chunk,
                version,
                origin,
                ref mutation,
                ref payload,
                ..
            } => {
                self.watch_apply(at, chunk, version, origin.id, mutation, payload);
                let before = store.version(chunk);
                let (mutation, payload) = (mutation.clone(), payload.clone());
                let input = member_store::execute(&store, chain, work);
                if matches!(input, Input::Applied { result: Ok(()), .. }) {
                    let value = payload.get(..8).and_then(|bytes| bytes.try_into().ok());
                    let value = value.map_or(0, u64::from_le_bytes);
                    let content = self.watch.content_after(chunk, before, &mutation, value);
                    if let Some(Err(detail)) = content.map(|content| self.watch.content_is(chunk, version, content)) {
                        self.fail("I5", format!("storage-{}: {detail}", at + 1));
                    }
                    self.watch_cut(at, chunk, (before, version), origin);
                }
                self.note(at, "apply", chunk.data.number, version.epoch.0 << 32 | version.counter);
                input
            }
            StoreWork::Sync { .. } => {
                let input = member_store::execute(&store, chain, work);
                let synced = matches!(input, Input::Synced { result: Ok(()), .. });
                self.note(at, "sync", u64::from(synced), 0);
                input
            }
            StoreWork::Install {
                chunk,
                version,
                ref part,
                ..
            } => {
                let done = part.done;
                let input = member_store::execute(&store, chain, work);
                self.note(at, "install", chunk.data.number, version.counter);
                if done && matches!(input, Input::InstallDone { result: Ok(()), .. }) {
                    self.nodes[at].rotten.remove(&chunk);
                }
                input
            }
            StoreWork::Drop { ref chunks, .. } => {
                self.note(at, "drop", chunks.len() as u64, 0);
                member_store::execute(&store, chain, work)
            }
            StoreWork::Forget { ref chunks, .. } => {
                self.note(at, "forget", chunks.len() as u64, 0);
                if !chunks.is_empty() {
                    self.fired(Kind::Forgotten);
                    self.forgotten.extend(chunks.iter().map(|&(chunk, _)| chunk));
                }
                member_store::execute(&store, chain, work)
            }
        };
        self.feed(at, chain, input);
    }

    pub(crate) fn set_fault(&mut self, at: usize, reason: &str) {
        if self.nodes[at].fault.is_none() {
            self.nodes[at].fault = Some(reason.to_owned());
            self.note(at, "fault", 0, 0);
            if self.trace.in_words() {
                self.trace.say(format!("             storage-{}: {reason}", at + 1));
            }
            let store = self.nodes[at].store.as_ref();
            let stopped = store.is_some_and(|store| store.fault().is_some() && store.condemned().is_none());
            if stopped {
                // The node ran out of a resource and restarts itself, as in the service.
                let incarnation = self.nodes[at].incarnation;
                let down_ms = STARTS_ANEW_MS;
                let undo = Undo::Replace {
                    node: at,
                    incarnation,
                    down_ms,
                };
                return self.after(STARTS_ANEW_MS, Event::Undo(undo));
            }
            let mut others = (0..NODES).filter(|&other| other != at);
            if self.nodes[at].sync_fails && others.any(|other| self.is_condemned(other)) {
                self.fired(Kind::CondemnedInARow);
            }
            // This also catches the core's own check that serving members share one history.
            if self.schedule.character.victim != Some(at) && !self.nodes[at].sync_fails {
                self.fail("I5", format!("storage-{} gave up: {reason}", at + 1));
            }
        }
    }

    fn member_answered(&mut self, at: usize, chain: ChainId, waiter: WaiterId, answer: Result<Answer, Error>) {
        let Some(part) = self.nodes[at].chains.get_mut(&chain) else {
            return;
        };
        let Some(waiting) = part.waiting.remove(&waiter) else {
            return;
        };
        match waiting {
            Waiting::Answer { call, from, request } => {
                if answer.is_ok() {
                    self.watch_answer(at, &request.request);
                }
                let result = answer.map(|answer| match answer {
                    Answer::Response(response) => response,
                    Answer::Proceed => StorageResponse::Synced,
                });
                self.reply(at, call, from, result.map(|response| (response, Bytes::new())));
            }
            Waiting::Admitted { call, from, request } => match answer {
                Ok(_) => {
                    let delay = self.random.below(4);
                    // The read waits under the same id again, until `ReadNow` takes it.
                    self.nodes[at].chains.entry(chain).and_modify(|part| {
                        part.waiting.insert(
                            waiter,
                            Waiting::Admitted {
                                call,
                                from,
                                request: Rc::clone(&request),
                            },
                        );
                    });
                    let read = ProcessEvent::ReadNow { chain, waiter, request };
                    self.after_in_process(at, delay, read);
                }
                Err(error) => self.reply(at, call, from, Err(error)),
            },
            Waiting::Read {
                call,
                from,
                request,
                data,
            } => {
                if answer.is_ok() {
                    self.watch_answer(at, &request.request);
                }
                self.reply(at, call, from, answer.map(|_| data.into_reply()));
            }
        }
    }

    pub(crate) fn read_now(&mut self, at: usize, chain: ChainId, waiter: WaiterId, request: Rc<Sent>) {
        let Some(store) = self.nodes[at].store.clone() else {
            return;
        };
        let Some(part) = self.nodes[at].chains.get_mut(&chain) else {
            return;
        };
        let Some(Waiting::Admitted { call, from, .. }) = part.waiting.remove(&waiter) else {
            return;
        };
        let Some(read) = Read::of(&request.request) else { return };
        match read.fetch(&store) {
            Ok(data) => {
                let confirmation = data.confirmation();
                let waiting = Waiting::Read {
                    call,
                    from,
                    request,
                    data,
                };
                if let Some(waiter) = self.waiter(at, chain, waiting) {
                    self.feed(at, chain, confirmation(waiter));
                }
            }
            Err(error) => {
                let error = Error::from(error);
                if error.code == ErrorCode::Corrupt {
                    self.nodes[at].rotten.insert(read.ask.chunk);
                }
                self.reply(at, call, from, Err(error));
            }
        }
    }

    /// The chunk's highest version counter on any node.
    pub(crate) fn newest(&self, chunk: ChunkId) -> u64 {
        self.nodes
            .iter()
            .filter_map(|node| node.store.as_ref())
            .map(|store| store.version(chunk).counter)
            .max()
            .unwrap_or(0)
    }
}
