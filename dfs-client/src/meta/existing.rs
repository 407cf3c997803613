//! Asks the leader for holds on existing directories and files.
//!
//! A change that is sent costs a round of consensus. After some of them in a row, the mount asks to
//! hold the directory instead, which costs as much, and makes the further changes itself.

use std::time::Duration;

use dfs_common::wire::hold::HoldRequest;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{NAMES_MAX, NamespaceAnswer, NamespaceOp, NamespaceRead};
use dfs_common::{Hold, InodeId, Place, Result, ValidName};
use dfs_lease::HELD_FIRST;
use tokio::time::Instant;

use super::ahead::Ahead;
use super::held::Missing;
use super::session::Session;
use crate::leader::unexpected;

/// Time for changes of a directory that are under way to end, before the mount asks for it.
const QUIET_TIME: Duration = Duration::from_millis(30);

/// Changes in the directory wait this long for the answer.
const ANSWER_TIME: Duration = Duration::from_millis(400);

/// The files to hold with a directory. A change needs the first.
#[derive(Default)]
struct WantedFiles {
    files: Vec<ValidName>,
    /// How many the leader adds, in the order of the listing.
    others: u32,
}

/// A request for existing inodes.
struct ArrivalGuard<'a> {
    ahead: &'a Ahead,
    missing: Missing,
}

impl Drop for ArrivalGuard<'_> {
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
    fn arrive(&self, op: &NamespaceOp, edited: Option<Place<'_>>) -> Option<ArrivalGuard<'_>> {
        let mut inner = self.inner.lock();
        let missing = inner.held.missing(op, edited)?;
        let may_hold = inner.held.epoch().is_some() && !inner.is_stopped() && !inner.yielding;
        if !inner.requests.is_due(missing.directory) || !may_hold {
            return None;
        }
        inner.requests.arriving.insert(missing.directory);
        Some(ArrivalGuard { ahead: self, missing })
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
        let edited = match *op {
            NamespaceOp::SetAttributes {
                inode, commit: None, ..
            } if !self.ahead.is_held(inode) => self.prefetcher.lock().edits(inode),
            _ => None,
        };
        let edited = edited.as_ref().map(|(directory, name)| (*directory, name));
        let Some(arriving) = self.ahead.arrive(op, edited) else {
            return false;
        };
        let missing = &arriving.missing;
        let now = Instant::now();
        let until = deadline.min(now + QUIET_TIME);
        let is_quiet =
            self.is_reported(missing.directory, until).await && self.ahead.is_quiet(missing.directory, until).await;
        let (is_missing, may_ask) = {
            let inner = self.ahead.inner.lock();
            (
                inner.held.missing(op, edited).as_ref() == Some(missing),
                !inner.is_stopped(),
            )
        };
        if is_quiet && !is_missing {
            // It came back with the answer to another change.
            return true;
        }
        if !may_ask {
            return false;
        }
        let until = deadline.min(now + ANSWER_TIME);
        let asked = async {
            match self.choose(op, missing, until).await? {
                Some(wanted) => self.ask_to_hold(missing.directory, wanted, until).await.map(Some),
                None => Ok(None),
            }
        };
        let holds_more = is_quiet
            && match asked.await {
                Ok(Some(holds_more)) => holds_more,
                Ok(None) => return false,
                Err(error) => {
                    tracing::debug!(%error, "inode {} is not held", missing.directory);
                    false
                }
            };
        tracing::debug!(is_quiet, holds_more, "asked to hold inode {}", missing.directory);
        if !holds_more {
            self.ahead.inner.lock().requests.refuse(missing.directory);
        } else if let Err(error) = self.learn_new_name(op, until).await {
            tracing::debug!(%error, "a name in inode {} stays unknown", missing.directory);
        }
        if let Some(name) = missing.file.as_ref().filter(|_| is_quiet) {
            self.note_outcome((missing.directory, name));
        }
        holds_more
    }

    /// Tells the prefetcher whether a request has got this file.
    fn note_outcome(&self, (directory, name): Place<'_>) {
        let (is_held, is_in_vain) = {
            let held = &self.ahead.inner.lock().held;
            (
                held.child(directory, name).is_some(),
                held.target(directory, name).is_some(),
            )
        };
        if is_held {
            self.prefetcher.lock().held(directory);
        } else if is_in_vain {
            self.prefetcher.lock().not_held(directory);
        }
    }

    /// Which files to ask for. `None`: they are not worth a request.
    async fn choose(&self, op: &NamespaceOp, missing: &Missing, deadline: Instant) -> Result<Option<WantedFiles>> {
        let (directory, Some(name)) = (missing.directory, &missing.file) else {
            return Ok(Some(WantedFiles::default()));
        };
        let with = |next: Vec<_>, others| {
            let files = std::iter::once(name.clone()).chain(next).collect();
            Some(WantedFiles { files, others })
        };
        if !self.ahead.is_held(directory) {
            let next = self.prefetcher.lock().following((directory, name), HELD_FIRST);
            let others = if next.is_empty() { HELD_FIRST as u32 } else { 0 };
            return Ok(with(next, others));
        }
        let Some(most) = self.prefetcher.lock().to_hold(directory) else {
            return Ok(None);
        };
        let next = self.prefetcher.lock().following((directory, name), most);
        if !next.is_empty() {
            return Ok(with(next, 0));
        }
        self.list_if_due(directory, deadline).await?;
        let next = self.ahead.inner.lock().held.not_held(directory, name, most);
        if next.is_none() && self.prefetcher.lock().tries_order(directory) {
            return Ok(with(Vec::new(), most as u32));
        }
        // A rename that is sent ends the hold on the directory.
        let alone = matches!(op, NamespaceOp::Rename { .. }).then(Vec::new);
        Ok(next.or(alone).and_then(|next| with(next, 0)))
    }

    /// Gets all names of a large held directory, once requests for single ones have cost enough.
    pub(super) async fn list_if_due(&self, inode: InodeId, deadline: Instant) -> Result<()> {
        let unlisted = {
            let held = &self.ahead.inner.lock().held;
            held.begin_listing(inode).zip(held.attributes(inode).cloned())
        };
        let Some((unlisted, _)) = unlisted.filter(|(_, it)| self.prefetcher.lock().begins_listing(it)) else {
            return Ok(());
        };
        let deadline = deadline.min(Instant::now() + ANSWER_TIME);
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
        Ok(())
    }

    /// Asks where the new name of a rename leads. The table learns from the answer.
    async fn learn_new_name(&self, op: &NamespaceOp, deadline: Instant) -> Result<()> {
        if let NamespaceOp::Rename {
            new_parent, new_name, ..
        } = op
        {
            let (parent, name) = (*new_parent, new_name.clone());
            let reads = vec![NamespaceRead::Lookup { parent, name }];
            if self.ahead.are_unknown(&reads) {
                self.read(reads, deadline).await?;
            }
        }
        Ok(())
    }

    /// Waits until the group knows all changes of a directory that has left the table.
    async fn is_reported(&self, directory: InodeId, until: Instant) -> bool {
        let overtaken = self.ahead.overtaken();
        self.ahead.is_held(directory)
            || !self.ahead.may_have_changed(overtaken, [directory])
            || self.ahead.wait_reported(until).await.is_ok()
    }

    async fn ask_to_hold(
        &self,
        directory: InodeId,
        WantedFiles { files, others }: WantedFiles,
        deadline: Instant,
    ) -> Result<bool> {
        let session = self.id();
        let overtaken = self.ahead.overtaken();
        let Some(sending) = self.ahead.sending_any() else {
            return Ok(false);
        };
        self.ahead.inner.lock().held.requests_existing();

        let request = MetaRequest::Hold(HoldRequest {
            hold: Hold {
                session,
                epoch: sending.epoch,
            },
            directory,
            files,
            others,
        });
        let what = || format!("hold on directory {directory}");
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
        if !self.ahead.is_held(directory) && has_changed(directory) {
            return Ok(false);
        }
        found.files.retain(|file| !has_changed(file.inode));
        let inodes: Vec<InodeId> = found.inodes().collect();
        let holds_more = sending.holds(*found);
        // From now on this mount changes them without the leader.
        self.leases.forget(&inodes);
        Ok(holds_more)
    }
}
