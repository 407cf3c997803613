//! Participants that are written as async functions, so that they can run the async steps of
//! `dfs_shard`. They wait only for events of the world, so a seed still decides everything.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Waker};

use bytes::Bytes;
use dfs_common::wire::storage::StorageRequest;
use dfs_common::{ErrorCode, Result, StorageId};
use dfs_namespace::command::{CommandKind, Outcome};
use tokio::sync::oneshot;

use crate::event::Event;
use crate::group::Asker;
use crate::messages::{Call, Reply};
use crate::network::GROUP;
use crate::world::{Job, Task, World};

/// How long a task waits for an answer.
const ANSWER_MS: u64 = 600;

/// A task's way to the world.
#[derive(Clone)]
pub(crate) struct Port {
    pub(crate) task: u64,
    /// In the network.
    pub(crate) place: usize,
    jobs: Rc<RefCell<VecDeque<Job>>>,
}

impl World {
    /// A task at a node's place ends with the node's process, and pauses with it.
    pub(crate) fn spawn<F: Future<Output = ()> + 'static>(
        &mut self,
        place: usize,
        work: impl FnOnce(Port) -> F,
    ) -> u64 {
        let (task, jobs) = (self.id(), Rc::default());
        let port = Port {
            task,
            place,
            jobs: Rc::clone(&jobs),
        };
        let work: Pin<Box<dyn Future<Output = ()>>> = Box::pin(work(port));
        self.tasks.insert(task, Task { place, work, jobs });
        self.resume(task);
        task
    }

    /// Runs a task until it waits for a later event.
    pub(crate) fn resume(&mut self, id: u64) {
        while let Some(task) = self.tasks.get_mut(&id) {
            let is_done = task
                .work
                .as_mut()
                .poll(&mut Context::from_waker(Waker::noop()))
                .is_ready();
            let jobs = task.jobs.take();
            if is_done {
                self.tasks.remove(&id);
            }
            if jobs.is_empty() {
                return;
            }
            jobs.into_iter().for_each(|job| job(self));
        }
    }
}

impl Port {
    /// Takes no time.
    pub(crate) async fn with<T: 'static>(&self, job: impl FnOnce(&mut World) -> T + 'static) -> T {
        let (sender, result) = oneshot::channel();
        self.jobs
            .borrow_mut()
            .push_back(Box::new(|world| drop(sender.send(job(world)))));
        result.await.expect("every job is run")
    }

    /// Waits until the call that `start` makes is answered.
    pub(crate) async fn wait(&self, start: impl FnOnce(&mut World, Call) + 'static) -> Result<Reply> {
        let ((answer, result), task, place) = (oneshot::channel(), self.task, self.place);
        self.with(move |world| {
            let node = (place < world.nodes.len()).then_some(place);
            start(world, Call::Task { task, node, answer });
        })
        .await;
        result.await.expect("every call is answered")
    }

    pub(crate) async fn sleep(&self, ms: u64) {
        let _ = self.wait(move |world, call| _ = world.time_out(call, ms)).await;
    }

    pub(crate) async fn ask(&self, to: StorageId, request: StorageRequest, payload: Bytes) -> Result<Reply> {
        let from = self.place;
        self.wait(move |world, call| world.call(from, to, (request, payload), call, (0, ANSWER_MS)))
            .await
    }

    /// Has the leader look at its state.
    pub(crate) async fn at_leader<T: 'static>(&self, look: impl FnOnce(&mut World) -> T + 'static) -> Result<T> {
        let from = self.place;
        let (found, ms) = self
            .with(move |world| {
                let listens = world.group.leader.is_some() && world.group.deaf_until_ms <= world.now;
                let found = (listens && !world.lost(from, GROUP)).then(|| look(world));
                match found.filter(|_| !world.lost(GROUP, from)) {
                    Some(found) => (Ok(found), 2 * world.delay_ms()),
                    None => (Err(ErrorCode::Timeout.into()), ANSWER_MS / 4),
                }
            })
            .await;
        self.sleep(ms).await;
        found
    }

    /// `None`: it may be decided, or not.
    pub(crate) async fn propose(&self, command: CommandKind) -> Option<Outcome> {
        let (from, (sender, sent)) = (self.place, oneshot::channel());
        let answered = self.wait(move |world, call| {
            let call = world.time_out(call, ANSWER_MS);
            if world.group.leader.is_some() && !world.lost(from, GROUP) {
                world.propose(command, Asker::Task { call });
            }
            let _ = sender.send(call);
        });
        let _ = answered.await;
        let call = sent.await.ok()?;
        self.with(move |world| world.outcomes.remove(&call)).await
    }
}

impl World {
    fn time_out(&mut self, call: Call, ms: u64) -> u64 {
        let id = self.id();
        self.calls.insert(id, call);
        self.after(
            ms,
            Event::Answer {
                call: id,
                result: Box::new(Err(ErrorCode::Timeout.into())),
            },
        );
        id
    }
}
