//! Makes changes of held inodes locally, and queues them.

use std::time::Duration;

use dfs_common::wire::hold::InodeRequest;
use dfs_common::wire::meta::Premise;
use dfs_common::wire::namespace::{Caller, NamespaceChange, NamespaceOp, NewData};
use dfs_common::{ErrorCode, Hold, Result, VolumeId};
use dfs_lease::Stamp;
use parking_lot::MutexGuard;
use tokio::sync::watch;
use tokio::time::Instant;

use super::{Ahead, Entry, Inner, LOW_NUMBERS, MAX_QUEUED, Terms};
use crate::meta::describe::describe;
use crate::meta::held::{HoldTable, Outcome, Setting};
use crate::meta::reason::Reason;
use crate::meta::session::Session;

/// A change of a held inode waits this long for the end of a pause, or for the lease. After that it
/// is sent like any other.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The outcome of an attempt to make a change locally.
#[allow(clippy::large_enum_variant, reason = "it is nearly always done, and used at once")]
enum Attempt {
    Done(Result<NamespaceChange>),
    /// Try again when this ticks, but not after [`PAUSE_MAX`].
    Paused(watch::Receiver<u64>),
    /// Try again when more changes have been reported.
    QueueFull(watch::Receiver<Stamp>),
    /// Try again with this allowance.
    NeedsInodes(InodeRequest, VolumeId),
    NotHere,
}

/// Gives the file that `op` creates the key for the next reserved number.
fn add_key(session: &Session, held: &HoldTable, setting: Setting<'_>, op: &mut NamespaceOp) -> Result<()> {
    if let Some((directory, key)) = op.new_key() {
        let volume = held.attributes(directory).map_or(VolumeId::DEFAULT, |it| it.volume);
        *key = session.keys.for_reserved(setting.session, volume, held.next_number())?;
        key.data = setting.table.map_or(key.data, NewData::LikeInodeOn);
    }
    Ok(())
}

impl Ahead {
    fn attempt(&self, session: &Session, caller: Caller, op: &NamespaceOp, terms: &Terms) -> Attempt {
        // Subscribe before anything is examined, so that no tick is missed.
        let resumed = self.resumed.subscribe();
        let leased = self.is_leased(session.now_ms());
        // Always locked before `inner`.
        let opens = session.opens.lock();
        let mut inner = self.inner.lock();
        let epoch = inner.held.epoch();
        let other = |within: Hold| (Some(within.epoch), within.session) != (epoch, session.id());
        let Some(epoch) = epoch.filter(|_| inner.ending.is_none() && !terms.within.is_some_and(other)) else {
            return Attempt::NotHere;
        };
        if inner.requests.is_arriving(op) {
            return Attempt::Paused(resumed);
        }
        if !inner.held.is_about(op) {
            return Attempt::NotHere;
        }
        if inner.paused || !leased {
            return Attempt::Paused(resumed);
        }
        if inner.queue.len() >= MAX_QUEUED {
            return Attempt::QueueFull(self.reported.subscribe());
        }
        // If this mount knows no table of the directory's class, the group chooses one.
        let class = op
            .parents()
            .next()
            .and_then(|parent| inner.held.attributes(parent)?.policy.class);
        let setting = Setting {
            session: session.id(),
            now: session.file_clock.now(),
            table: session.routing.current().table_for(dfs_common::Tier::replicas(class)),
            opens: &opens,
        };
        let mut op = op.clone();
        if let Err(error) = add_key(session, &inner.held, setting, &mut op) {
            return Attempt::Done(Err(error));
        }
        // Who relies on the hold itself must learn that it has ended.
        let premise = if terms.within.is_none() && terms.hold_lost.is_none() {
            inner.held.premise(&op)
        } else {
            Premise::Hold
        };
        match inner.held.change(setting, caller, &op) {
            Outcome::Refused(code) => Attempt::Done(Err(code.into())),
            Outcome::NoAllowance(directory, volume, owner) if inner.requests.may_ask_for_inodes() => {
                let hold = Hold {
                    session: setting.session,
                    epoch,
                };
                Attempt::NeedsInodes(InodeRequest { hold, directory, owner }, volume)
            }
            Outcome::NotHere | Outcome::NoAllowance(..) => Attempt::NotHere,
            Outcome::NoNumbers => {
                self.attention.notify_one();
                Attempt::Paused(resumed)
            }
            Outcome::Foreseen(foreseen) => {
                let change = foreseen.change.clone();
                let entry = Entry {
                    stamp: inner.changed.record(foreseen.concerned(&op)),
                    caller,
                    op,
                    foreseen: *foreseen,
                    premise,
                    is_withheld: false,
                    session: setting.session,
                    hold: epoch,
                    hold_lost: terms.hold_lost.clone(),
                };
                self.enqueue(inner, entry);
                Attempt::Done(Ok(change))
            }
        }
    }

    fn enqueue(&self, mut inner: MutexGuard<'_, Inner>, entry: Entry) {
        if inner.queue.len() + 1 >= self.batching.most {
            self.urgent.notify_one();
        }
        if inner.held.numbers_left() == LOW_NUMBERS || inner.held.is_full() {
            self.attention.notify_one();
        }
        inner.queued = entry.stamp;
        inner.idle_recalls = 0;
        inner.requests.used(&entry.op);
        let is_existing = entry
            .foreseen
            .concerned(&entry.op)
            .any(|inode| inner.held.is_existing(inode));
        inner.changes_of_existing += u64::from(is_existing);
        inner.queue.push_back(entry);
        drop(inner);
        self.work.notify_one();
    }

    /// Gets an allowance of inodes. Without one, creations are sent for a while.
    async fn ask_for_inodes(&self, session: &Session, request: InodeRequest, volume: VolumeId, deadline: Instant) {
        let of = (volume, request.owner);
        let asked = async {
            let _turn = self.asking_for_inodes.lock().await;
            if self.inner.lock().held.has_allowance(of) {
                return Ok(());
            }
            // The group must have counted what the last allowance covered.
            self.wait_reported(deadline).await?;
            let inodes = session.allow_inodes(request, deadline).await?;
            let mut inner = self.inner.lock();
            if inodes == 0 || (session.id(), inner.held.epoch()) != (request.hold.session, Some(request.hold.epoch)) {
                return Err(ErrorCode::QuotaExceeded.into());
            }
            inner.held.allow(of, inodes);
            Result::<()>::Ok(())
        };
        if !matches!(tokio::time::timeout_at(deadline, asked).await, Ok(Ok(()))) {
            self.inner.lock().requests.refuse_inodes();
        }
    }

    /// Makes a change locally, if it is about a held inode. `None` if it must be sent to the group.
    pub(in crate::meta) async fn change(
        &self,
        session: &Session,
        caller: Caller,
        op: &NamespaceOp,
        terms: &Terms,
        deadline: Instant,
    ) -> Option<Result<NamespaceChange>> {
        let patience = Instant::now() + PAUSE_MAX;
        loop {
            match self.attempt(session, caller, op, terms) {
                Attempt::Done(outcome) => return Some(outcome),
                Attempt::NotHere => return None,
                Attempt::NeedsInodes(request, volume) => {
                    Box::pin(self.ask_for_inodes(session, request, volume, deadline)).await;
                }
                Attempt::Paused(mut resumed) => {
                    tokio::time::timeout_at(deadline.min(patience), resumed.changed())
                        .await
                        .ok()?
                        .ok()?;
                }
                Attempt::QueueFull(mut reported) => {
                    if tokio::time::timeout_at(deadline, reported.changed()).await.is_err() {
                        return Some(Err(Reason::Blocked(describe(op)).into()));
                    }
                }
            }
        }
    }
}
