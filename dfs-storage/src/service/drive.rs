//! Feeds events to the members of this node's chains, and carries out their effects.
//!
//! Store writes are quick (they end in the page cache) and run on the thread that caused them;
//! syncs go to the sync thread; each message is a task of its own.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::Result;
use dfs_common::wire::storage::{DamageOutcome, StorageRequest, StorageResponse};
use dfs_replica::{Answer, Effect, Input, Message, Now, Report, StoreWork, WaiterId};
use dfs_tasks::trace;

use super::blocking::moved;
use super::chain::Chain;
use super::damage::wall_clock;
use super::node::Node;
use super::request_error::RequestError;
use super::resync;
use super::syncer::QueueFull;
use crate::member_store::{self, View};

impl Chain {
    /// Passes a request to the core and waits for its answer.
    pub(crate) async fn ask<I: Into<Option<Input>>>(
        self: &Arc<Self>,
        node: &Arc<Node>,
        deadline: Duration,
        input: impl FnOnce(WaiterId) -> I,
    ) -> Result<Answer> {
        let mut waiting = self.wait();
        let Some(input) = input(waiting.id).into() else {
            return Err(RequestError::ForNoChain.into());
        };
        self.drive(node, input);
        match tokio::time::timeout(deadline, &mut waiting.answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(RequestError::Replaced(self.id()).into()),
            Err(_) => Err(RequestError::TimedOut {
                chain: self.id(),
                deadline_ms: deadline.as_millis(),
            }
            .into()),
        }
    }

    /// Feeds one event to the member and carries out its effects, including those of the store work
    /// that it causes.
    pub(crate) fn drive(self: &Arc<Self>, node: &Arc<Node>, input: Input) {
        let now = || {
            let ms = node.lease.now_ms();
            Now {
                ms,
                wall: wall_clock(),
                lease: node.has_lease(ms),
                faulty: node.failed.is_cancelled(),
            }
        };
        let view = View {
            store: &node.store,
            node: &**node,
        };
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let work = self.step(input, now, &view);
            if work.has_news {
                node.beat_now.notify_one();
            }
            for effect in work.effects {
                self.dispatch(node, effect);
            }
            for work in work.store {
                inputs.extend(self.execute(node, work));
            }
        }
    }

    /// Starts work in the store. Returns the input that reports its end if it has ended already.
    fn execute(self: &Arc<Self>, node: &Arc<Node>, work: StoreWork) -> Option<Input> {
        match work {
            StoreWork::Apply { after_ms, .. } if after_ms > 0 => {
                let (chain, node) = (Arc::clone(self), Arc::clone(node));
                node.runtime.clone().spawn(trace::follow(async move {
                    pause(after_ms).await;
                    let input = chain.do_now(&node, work);
                    chain.drive(&node, input);
                }));
                None
            }
            StoreWork::Sync { ticket } => {
                let (chain, shared) = (Arc::clone(self), Arc::clone(node));
                let queued = node
                    .syncer
                    .sync(move |result| chain.drive(&shared, Input::Synced { ticket, result }));
                // With a full queue this thread syncs the store itself. That slows down whoever
                // causes the syncs, and shares the disk's work with all others that wait.
                queued.err().map(|QueueFull| self.do_now(node, work))
            }
            work => Some(self.do_now(node, work)),
        }
    }

    fn do_now(&self, node: &Node, work: StoreWork) -> Input {
        let is_write = matches!(work, StoreWork::Apply { .. });
        let replaced = match &work {
            StoreWork::Install { chunk, part, .. } if part.done => Some(*chunk),
            _ => None,
        };
        let input = moved(member_store::size_bytes(&work), || {
            let execute = || member_store::execute(&node.store, self.id(), work);
            if is_write {
                node.writes.measure(execute)
            } else {
                execute()
            }
        });
        if let (Some(chunk), Input::InstallDone { result: Ok(()), .. }) = (replaced, &input) {
            node.damage.ended(chunk, DamageOutcome::Replaced);
        }
        input
    }

    /// Runs an effect that takes time, such as a message or a copy, as a task of its own.
    fn dispatch(self: &Arc<Self>, node: &Arc<Node>, effect: Effect) {
        let (chain, node) = (Arc::clone(self), Arc::clone(node));
        node.runtime.clone().spawn(trace::follow(async move {
            let input = match effect {
                Effect::Send(message) => chain.send(&node, message).await,
                Effect::CopyChunk {
                    ticket,
                    to,
                    epoch,
                    chunk,
                } => {
                    let result = resync::copy_chunk(&node, &chain, epoch, to, chunk).await;
                    if let Err(error) = &result
                        && chain.may_complain(node.lease.now_ms())
                    {
                        tracing::info!(chain = %chain.id(), %chunk, to = %to, %error, "a chunk is not copied yet");
                    }
                    Input::Copied { ticket, result }
                }
                Effect::List { waiter, after, limit } => {
                    let is_damaged = |chunk| node.damage.is_damaged(chunk);
                    let answer = member_store::list(&node.store, chain.id(), (after, limit), is_damaged);
                    chain.answer(waiter, Ok(Answer::Response(answer)));
                    return;
                }
                Effect::Report(Report::ResyncDone { to, epoch }) => {
                    tracing::info!(chain = %chain.id(), to = %to, %epoch, "every chunk is in sync");
                    resync::report_done(&node, &chain, to, epoch).await;
                    return;
                }
                Effect::Report(Report::Fault(reason)) => {
                    node.set_fault(&format!("chain {}: {reason}", chain.id()));
                    return;
                }
                // The member keeps these reports itself, and `drive` has carried out the other
                // effects.
                Effect::Report(Report::Settled { .. } | Report::Rest { .. })
                | Effect::Answer { .. }
                | Effect::Store(_) => return,
            };
            chain.drive(&node, input);
        }));
    }

    async fn send(&self, node: &Arc<Node>, message: Message) -> Input {
        let Message {
            to,
            request,
            payload,
            after_ms,
            within_ms,
            then,
        } = message;
        pause(after_ms).await;
        let within = Duration::from_millis(within_ms);
        let mut answer = node.ask_within(to, &request, payload, within).await;
        if let (StorageRequest::Inventory { epoch, .. }, Ok(StorageResponse::Inventory { chunks, .. })) =
            (&request, &answer)
            && let Err(error) = resync::reconcile(node, (self.id(), *epoch), to, chunks).await
        {
            answer = Err(error);
        }
        then.input(answer)
    }
}

async fn pause(after_ms: u64) {
    if after_ms > 0 {
        tokio::time::sleep(Duration::from_millis(after_ms)).await;
    }
}
