//! Asks the leader for holds on existing directories and files.
//!
//! A change that is sent costs a round of consensus. After some of them in a row, the mount asks to
//! hold the directory instead, which costs as much, and makes the further changes itself.

use std::time::Duration;

use dfs_common::wire::hold::HoldRequest;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{NAMES_MAX, NamespaceAnswer, NamespaceOp, NamespaceRead};
use dfs_common::{Hold, InodeId, Result, ValidName};
use tokio::time::Instant;

use super::ahead::Ahead;
use super::held::Missing;
use super::reason::unexpected;
use super::session::Session;

/// Time for changes of a directory that are under way to end, before the mount asks for it.
const QUIET_TIME: Duration = Duration::from_millis(30);

/// Changes in the directory wait this long for the answer.
const ANSWER_TIME: Duration = Duration::from_millis(400);

/// A request for existing inodes.
struct Arriving<'a> {
    ahead: &'a Ahead,
    missing: Missing,
}

impl Drop for Arriving<'_> {
    fn drop(&mut self) {
        self.ahead
            .inner
            .lock()
            .requests
            .arriving
            .remove(&self.missing.directory);
        self.ahead.tick();
    }
}

impl Ahead {
    fn arrive(&self, op: &NamespaceOp) -> Option<Arriving<'_>> {
        let mut inner = self.inner.lock();
        let missing = inner.held.missing(op)?;
        let may_hold = inner.held.epoch().is_some() && !inner.is_stopped() && !inner.yielding;
        if !inner.requests.is_due(missing.directory) || !may_hold {
            return None;
        }
        inner.requests.arriving.insert(missing.directory);
        Some(Arriving { ahead: self, missing })
    }

    /// The change is sent although holds were granted for it. A rename that is sent ends the holds
    /// on its directories, so a program that moves directories about would ask for them each time.
    pub(super) fn asked_in_vain(&self, op: &NamespaceOp) {
        if matches!(op, NamespaceOp::Rename { .. }) {
            let mut inner = self.inner.lock();
            op.parents().for_each(|parent| inner.requests.refuse(parent));
        }
    }

    /// Waits until no change of the directory is under way.
    async fn is_quiet(&self, directory: InodeId, until: Instant) -> bool {
        let mut moved = self.resumed.subscribe();
        while self.inner.lock().held.is_under_way(directory) {
            if tokio::time::timeout_at(until, moved.changed()).await.is_err() {
                return false;
            }
        }
        true
    }
}

impl Session {
    /// Gets the holds that are missing to make this change here, if that is worth a request.
    /// Returns whether to try it again.
    pub(super) async fn hold_more(&self, op: &NamespaceOp, deadline: Instant) -> bool {
        let Some(arriving) = self.ahead.arrive(op) else {
            return false;
        };
        let missing = &arriving.missing;
        let now = Instant::now();
        let until = deadline.min(now + QUIET_TIME);
        let is_quiet =
            self.is_reported(missing.directory, until).await && self.ahead.is_quiet(missing.directory, until).await;
        let (is_missing, may_ask) = {
            let inner = self.ahead.inner.lock();
            (inner.held.missing(op).as_ref() == Some(missing), !inner.is_stopped())
        };
        if is_quiet && !is_missing {
            // It came back with the answer to another change.
            return true;
        }
        if !may_ask {
            return false;
        }
        let until = deadline.min(now + ANSWER_TIME);
        let holds_more = is_quiet
            && match self.ask_to_hold(missing, until).await {
                Ok(holds_more) => holds_more,
                Err(error) => {
                    tracing::debug!(%error, "inode {} is not held", missing.directory);
                    false
                }
            };
        tracing::debug!(is_quiet, holds_more, "asked to hold inode {}", missing.directory);
        if !holds_more {
            self.ahead.inner.lock().requests.refuse(missing.directory);
        } else if let Err(error) = self.learn_names(op, missing.directory, until).await {
            tracing::debug!(%error, "the names in inode {} stay unknown", missing.directory);
        }
        holds_more
    }

    /// Asks for all names of a large held directory if that is due, else for the new name of a
    /// rename.
    async fn learn_names(&self, op: &NamespaceOp, inode: InodeId, deadline: Instant) -> Result<()> {
        let unlisted = self.ahead.inner.lock().held.begin_listing(inode);
        if let Some(unlisted) = unlisted {
            let (mut all, mut cookie, limit) = (Vec::new(), 0, NAMES_MAX as u32);
            loop {
                let read = NamespaceRead::ReadNames { inode, cookie, limit };
                let NamespaceAnswer::Names { names, end } = self.ask(read, deadline).await? else {
                    return Err(unexpected("a read"));
                };
                let last = names.last().map(|entry| entry.cookie).filter(|_| !end);
                all.extend(names.into_iter().map(|entry| (entry.name, entry.inode)));
                let Some(last) = last else { break };
                cookie = last;
            }
            self.ahead.inner.lock().held.listed(unlisted, &all);
        } else if let NamespaceOp::Rename {
            new_parent, new_name, ..
        } = op
        {
            let (parent, name) = (*new_parent, new_name.clone());
            let reads = vec![NamespaceRead::Lookup { parent, name }];
            if self.ahead.are_unknown(&reads) {
                // The table learns from the answer.
                self.read(reads, deadline).await?;
            }
        }
        Ok(())
    }

    /// Chooses so many files to hold along with this one. Returns those that this mount can name,
    /// and how many the leader is to add in the order of the listing.
    fn choose(&self, directory: InodeId, name: &ValidName, others: u32) -> (Vec<ValidName>, u32) {
        let not_held = self.ahead.inner.lock().held.not_held(directory, name, others as usize);
        if let Some(names) = not_held {
            return (names, 0);
        }
        let next = self.next_by_inode(directory, name, others);
        let others = if next.is_empty() { others } else { 0 };
        (next, others)
    }

    /// Waits until the group knows all changes of a directory that has left the table.
    async fn is_reported(&self, directory: InodeId, until: Instant) -> bool {
        let overtaken = self.ahead.overtaken();
        self.ahead.is_held(directory)
            || !self.ahead.may_have_changed(overtaken, [directory])
            || self.ahead.wait_reported(until).await.is_ok()
    }

    async fn ask_to_hold(&self, missing: &Missing, deadline: Instant) -> Result<bool> {
        let session = self.id();
        let overtaken = self.ahead.overtaken();
        let Some(sending) = self.ahead.sending_any() else {
            return Ok(false);
        };
        self.ahead.inner.lock().held.requests_existing();
        let (files, others) = match &missing.file {
            None => (Vec::new(), 0),
            Some((name, others)) => {
                let (next, others) = self.choose(missing.directory, name, *others);
                (std::iter::once(name.clone()).chain(next).collect(), others)
            }
        };
        let request = MetaRequest::Hold(HoldRequest {
            hold: Hold {
                session,
                epoch: sending.epoch,
            },
            directory: missing.directory,
            files,
            others,
        });
        let what = || format!("hold on directory {}", missing.directory);
        let MetaResponse::Held(found) = self.leader.ask(&request, deadline, Duration::ZERO, &what).await? else {
            return Err(unexpected("a request for a hold"));
        };
        if found.is_none() {
            self.ahead.inner.lock().held.refused_existing();
        }
        let Some(mut found) = found.filter(|_| self.id() == session) else {
            return Ok(false);
        };
        let has_changed = |inode| self.ahead.may_have_changed(overtaken, [inode]);
        if !self.ahead.is_held(missing.directory) && has_changed(missing.directory) {
            return Ok(false);
        }
        found.files.retain(|file| !has_changed(file.inode));
        let inodes: Vec<InodeId> = found.inodes().collect();
        let holds_more = sending.holds(missing, *found);
        // From now on this mount changes them without the leader.
        self.leases.forget(&inodes);
        Ok(holds_more)
    }
}
