//! Mounts that change names. Each change must take effect exactly once, no matter what is retried.
//! If two mounts want the same name, only one may get it.

use dfs_common::wire::namespace::{NamespaceChange, NamespaceRead, StatFs};
use dfs_common::{Error, ErrorCode, InodeId, SessionId};
use dfs_namespace::command::Outcome;

use crate::event::Event;
use crate::group::Asker;
use crate::namer::{Doing, name};
use crate::network::{CLIENT_PLACE, GROUP};
use crate::world::World;

const DEADLINE_MS: u64 = 400;

impl World {
    /// Starts the next operation. If `attempt` is the one in progress, its deadline has passed, and
    /// the operation is sent again.
    pub(crate) fn namer(&mut self, at: usize, attempt: u64) {
        if self.namers[at].doing.is_some() && self.namers[at].attempt != attempt {
            return;
        }
        if self.namers[at].doing.is_none() {
            let draw = self.random.below(10);
            let Some(next) = self.namers[at].choose(draw) else {
                return;
            };
            self.namers[at].doing = Some(next);
        }
        self.namers[at].attempt += 1;
        let attempt = self.namers[at].attempt;
        self.after(DEADLINE_MS, Event::Namer { namer: at, attempt });
        if self.group.leader.is_none() || self.lost(CLIENT_PLACE, GROUP) {
            return;
        }
        if let Some(command) = self.namers[at].command() {
            self.propose(command, Asker::Namer { namer: at, attempt });
        }
    }

    pub(crate) fn name_answered(&mut self, at: usize, attempt: u64, outcome: Outcome) {
        // Only the answer to the latest attempt counts.
        if self.namers[at].attempt != attempt {
            return;
        }
        let Some(doing) = self.namers[at].doing.take() else {
            return;
        };
        self.namers[at].attempt += 1;
        match (doing, outcome) {
            (Doing::OpenSession, Outcome::SessionOpened(session)) => self.namers[at].session = Some(session),
            (doing, Outcome::Change(answer)) => self.name_changed(at, doing, answer),
            (doing, outcome) => self.fail("I13", format!("{doing:?} was answered with {outcome:?}")),
        }
        let gap = 1 + self.random.below(10);
        self.after(
            gap,
            Event::Namer {
                namer: at,
                attempt: u64::MAX,
            },
        );
    }

    fn name_changed(&mut self, at: usize, doing: Doing, answer: Result<NamespaceChange, Error>) {
        match (doing, answer) {
            (Doing::Create(text) | Doing::Want(text), Ok(_)) => self.namers[at].has.push(text),
            (Doing::Want(_), Err(error)) if error.code == ErrorCode::Exists => {}
            (Doing::Unlink(_), Ok(_)) => {}
            (doing, Err(error)) => self.fail(
                "I13",
                format!("{doing:?}, which nobody else touches, was answered with {error}"),
            ),
            (Doing::OpenSession, Ok(_)) => {}
        }
    }

    /// Checks that every name that was created exists, that no unlinked one does, and that no name
    /// was given to two mounts.
    pub(crate) fn judge_names(&mut self) {
        let mut wrong = Vec::new();
        if let Some(state) = self.group.leader_state() {
            let mut all = std::collections::BTreeSet::new();
            for namer in &self.namers {
                for text in &namer.has {
                    if !all.insert(text.clone()) {
                        wrong.push(format!("{text} was given to two mounts"));
                    }
                    let read = NamespaceRead::Lookup {
                        parent: InodeId::ROOT,
                        name: name(text),
                    };
                    let found = state.read(SessionId(1), &[read], StatFs::default());
                    if !matches!(found.as_deref(), Ok([Ok(_)])) {
                        wrong.push(format!("{text} was created but does not exist"));
                    }
                }
            }
            let counts = state.counts().inodes;
            // The root, and one inode per name.
            if counts != all.len() as u64 + 1 {
                wrong.push(format!("{counts} inodes, {} names were answered", all.len()));
            }
        }
        for detail in wrong {
            self.fail("I13", detail);
        }
    }
}
