//! Changes of held inodes: answered at once, and reported to the metadata group in order and in
//! batches.
//!
//! One lock makes computing a change and queueing it a single step, so the queue has the order in
//! which callers saw the changes. One task sends the queue, one batch at a time. Changes that
//! arrive during a round trip go with the next batch, so no change waits for more than two. Another
//! task begins and ends the epochs of holds (`holding`), and `returning` answers recalls.
//!
//! A change that was answered here is not durable until `wait_reported` returns, and fsync waits
//! for that. If the mount dies earlier, the last milliseconds of creations and attributes are lost
//! with it, as its unwritten data are. A change that is not computed here is sent after the queue
//! is empty, so nobody ever sees changes out of order.

mod changing;
mod overtaking;
mod recalls;
mod reporting;

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use dfs_common::wire::byzantine::CHANGES_TOGETHER_MAX;
use dfs_common::wire::hold::{HeldDirectory, ListGrant};
use dfs_common::wire::lease::LEASE_MS;
use dfs_common::wire::meta::{Premise, Reservation, UNREPORTED_MAX};
use dfs_common::wire::namespace::{
    Attributes, Caller, ListedName, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead,
};
use dfs_common::{Error, Hold, HoldEpoch, InodeId, Result, SessionId, ValidName};
use dfs_lease::{EventLog, Sequence, Stamp};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

pub(super) use self::reporting::Batching;
use super::held::{Departure, Foreseen, HoldTable, KnownTargets};
use super::reason::Reason;
use super::refusals::{Refusals, ReportedUpTo};
use super::requests::Requests;

/// Changes that may wait to be reported. Callers with further changes wait for room.
const MAX_QUEUED: usize = UNREPORTED_MAX as usize - CHANGES_TOGETHER_MAX;

/// New inode numbers are requested when no more than this are left.
pub(super) const LOW_NUMBERS: u64 = 512;

/// Pause after the leader did not answer.
pub(super) const PAUSE: Duration = Duration::from_millis(100);

/// Deadline of one attempt to report a batch. Attempts are repeated until the batch is answered or
/// the session is over.
pub(super) const REPORT_DEADLINE: Duration = Duration::from_secs(30);

/// Cookies below it stand for `.`, `..` and the start of a listing.
const FIRST_COOKIE: u64 = 3;

/// Why an epoch must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The leader has recalled or taken it, or the user has lost permissions on which it depends.
    Recalled,
    /// Too much is held, the mount has a new session, or its holds are of no use any more.
    Renewed,
    /// The leader did not answer in time, or a change had another outcome than this mount had
    /// shown.
    Trouble,
}

/// What this mount knows because of its holds.
#[allow(
    clippy::large_enum_variant,
    reason = "it is nearly always an answer, which is used at once"
)]
pub(super) enum HeldAnswer {
    Answer(Result<NamespaceAnswer>),
    /// The name leads to this inode, which is not held.
    Inode(InodeId),
}

/// One change that its caller has seen and the group has not.
#[derive(Debug)]
struct Entry {
    stamp: Stamp,
    caller: Caller,
    op: NamespaceOp,
    foreseen: Foreseen,
    premise: Premise,
    /// It may depend on a change that was refused, so it is not sent.
    is_withheld: bool,
    session: SessionId,
    hold: HoldEpoch,
    /// See [`Terms::hold_lost`].
    hold_lost: Option<Arc<OnceLock<Error>>>,
}

/// What a caller demands of a change.
#[derive(Debug, Default)]
pub(super) struct Terms {
    /// It is made only while this hold lasts.
    pub(super) within: Option<Hold>,
    /// Gets the error if the hold ends before the change is reported. The caller has then shown the
    /// outcome to nobody, even if it has stopped waiting, so nothing is lost.
    pub(super) hold_lost: Option<Arc<OnceLock<Error>>>,
}

#[derive(Debug, Default)]
pub(super) struct Inner {
    pub(super) held: HoldTable,
    pub(super) requests: Requests,
    queue: VecDeque<Entry>,
    /// The last change that was queued.
    queued: Stamp,
    /// A caller waits for the changes up to this one.
    wanted: Stamp,
    /// The inodes that changes made here were about.
    changed: EventLog<InodeId>,
    /// Number of changes made here so far to inodes that this mount did not create.
    changes_of_existing: u64,
    /// Inode numbers have been requested: changes of held inodes wait.
    paused: bool,
    /// The epoch is being given up: the table is not used, and changes are sent.
    ending: Option<End>,
    /// Recalled inodes, until the group has them back. Writes to them need a write lease.
    returning: BTreeSet<InodeId>,
    /// Recalls since the last change that was made here.
    idle_recalls: u32,
    /// The hold is about to be given up: from now on every growth of a file must be reported.
    pub(super) yielding: bool,
    pub(super) refusals: Refusals,
    /// The creation of a file was refused, and the group has not been told to remove its chunks.
    pub(super) has_stray_chunks: bool,
    /// Number of changes whose outcome at the group was not the one that this mount had shown.
    mispredictions: u64,
}

impl Inner {
    pub(super) fn is_returning(&self, inode: InodeId) -> bool {
        self.returning.contains(&inode)
    }

    /// Whether the table must not be used at present.
    pub(super) const fn is_stopped(&self) -> bool {
        self.paused || self.ending.is_some()
    }
}

/// The queue of local changes; see the module.
#[derive(Debug)]
pub(super) struct Ahead {
    pub(super) inner: Mutex<Inner>,
    batching: Batching,
    work: Notify,
    urgent: Notify,
    /// The last change that was answered, successfully or not.
    reported: watch::Sender<Stamp>,
    /// Ticks when changes that wait for the end of a pause, for the lease or for a hold can be
    /// tried again.
    pub(super) resumed: watch::Sender<u64>,
    /// Wakes the task in `holding`: inode numbers are running low, or the epoch must end.
    pub(super) attention: Notify,
    /// Allows one request for an allowance of inodes at a time.
    asking_for_inodes: tokio::sync::Mutex<()>,
    /// When the last answered request for the lease was sent, in milliseconds of the session's
    /// clock; 0 if there was none.
    contact_ms: AtomicU64,
}

/// A request in flight whose answer may grant holds.
pub(super) struct RequestGuard<'a> {
    ahead: &'a Ahead,
    pub(super) epoch: HoldEpoch,
    sent: Stamp,
}

impl RequestGuard<'_> {
    pub(super) fn answered(self, op: &NamespaceOp, change: &NamespaceChange, list: ListGrant) {
        if let (
            Some(place),
            NamespaceChange::Entry {
                attributes, held: true, ..
            },
        ) = (op.names().next(), change)
        {
            let held = &mut self.ahead.inner.lock().held;
            held.hold_created((self.epoch, self.sent), place, attributes, list);
        }
    }

    /// The answer to a request for existing inodes. Returns whether more is held now.
    pub(super) fn holds(self, found: HeldDirectory) -> bool {
        let mut inner = self.ahead.inner.lock();
        inner.held.hold_existing((self.epoch, self.sent), found)
    }
}

/// Inodes that left the table for a change that is sent.
pub(super) struct DepartureGuard<'a> {
    ahead: &'a Ahead,
    departed: Option<Departure>,
    is_sent: bool,
}

impl DepartureGuard<'_> {
    /// From now on the change may take effect.
    pub(super) const fn sent(&mut self) {
        self.is_sent = true;
    }

    /// The change was made, and left the inodes like this.
    pub(super) fn answered(self, op: &NamespaceOp, change: &NamespaceChange, present: &[Attributes]) {
        self.end(|inner, departed| inner.held.back(departed, op, change, present));
    }

    /// The group refused the change.
    pub(super) fn refused(self) {
        self.end(|inner, departed| inner.held.lost(departed));
    }

    fn end(mut self, how: impl FnOnce(&mut Inner, &Departure)) {
        if let Some(departed) = self.departed.take() {
            self.ahead.end(|inner| how(inner, &departed));
        }
    }
}

impl Drop for DepartureGuard<'_> {
    fn drop(&mut self) {
        if let Some(departed) = &self.departed {
            self.ahead.end(|inner| {
                inner.held.lost(departed);
                if self.is_sent {
                    inner.requests.doubt();
                }
            });
        }
    }
}

impl Ahead {
    pub(super) fn new(sequence: &Sequence, batching: Batching) -> Self {
        Self {
            inner: Mutex::new(Inner {
                held: HoldTable::new(sequence.clone()),
                changed: EventLog::new(sequence.clone()),
                ..Inner::default()
            }),
            batching,
            work: Notify::new(),

            urgent: Notify::new(),
            reported: watch::Sender::default(),
            resumed: watch::Sender::new(0),
            attention: Notify::new(),
            asking_for_inodes: tokio::sync::Mutex::default(),
            contact_ms: AtomicU64::new(0),
        }
    }

    /// Ends a change that was sent.
    fn end(&self, how: impl FnOnce(&mut Inner)) {
        let mut inner = self.inner.lock();
        how(&mut inner);
        let is_awaited = inner.requests.is_any_arriving();
        drop(inner);
        if is_awaited {
            self.tick();
        }
    }

    /// Wakes the callers that wait, so that they try again.
    pub(super) fn tick(&self) {
        self.resumed.send_modify(|count| *count += 1);
    }

    /// Whether the lease is valid, so that nobody can have taken the held inodes.
    fn is_leased(&self, now_ms: u64) -> bool {
        now_ms < self.until_ms()
    }

    pub(super) fn renew(&self, sent_ms: u64) {
        self.contact_ms.fetch_max(sent_ms.max(1), Ordering::AcqRel);
        self.tick();
    }

    /// The held inodes, if nobody can have taken them and they are not being given up.
    pub(super) fn valid(&self, now_ms: u64) -> Option<MutexGuard<'_, Inner>> {
        if !self.is_leased(now_ms) {
            return None;
        }
        let inner = self.inner.lock();
        (!inner.is_stopped()).then_some(inner)
    }

    /// Answers a read locally, if that is possible.
    pub(super) fn read(&self, now_ms: u64, read: &NamespaceRead) -> Option<HeldAnswer> {
        let inner = self.valid(now_ms)?;
        if let Some(answer) = inner.held.read(read) {
            return Some(HeldAnswer::Answer(answer));
        }
        match read {
            NamespaceRead::Lookup { parent, name } => inner.held.target(*parent, name).map(HeldAnswer::Inode),
            _ => None,
        }
    }

    /// All names in a directory that was created here. Their cookies are the places in this list.
    pub(super) fn names(&self, now_ms: u64, directory: InodeId) -> Option<Vec<ListedName>> {
        let inner = self.valid(now_ms)?;
        let entries = inner.held.entries(directory)?.into_iter();
        let name = |(cookie, (name, attributes)): (u64, (&ValidName, &Attributes))| ListedName {
            cookie,
            name: name.clone(),
            inode: attributes.inode,
            kind: attributes.kind,
        };
        Some((FIRST_COOKIE..).zip(entries).map(name).collect())
    }

    /// Whether the answers to all these questions depend on nothing that is still to be reported.
    pub(super) fn are_unknown(&self, reads: &[NamespaceRead]) -> bool {
        let inner = self.inner.lock();
        !inner.is_stopped() && reads.iter().all(|read| inner.held.is_unknown(read))
    }

    pub(super) fn learn(&self, asked: Stamp, reads: &[NamespaceRead], answers: &[Result<NamespaceAnswer>]) {
        let mut inner = self.inner.lock();
        for (read, answer) in reads.iter().zip(answers) {
            inner.held.learn(asked, read, answer);
        }
    }

    /// The inode that has this name, if one of the two is held.
    pub(super) fn child(&self, now_ms: u64, parent: InodeId, name: &ValidName) -> Option<InodeId> {
        let inner = self.valid(now_ms)?;
        inner
            .held
            .child(parent, name)
            .or_else(|| inner.held.target(parent, name))
    }

    /// The change counter of a held inode.
    pub(super) fn change_of(&self, now_ms: u64, inode: InodeId) -> Option<u64> {
        Some(self.valid(now_ms)?.held.attributes(inode)?.change)
    }

    /// Whether this inode is changed here, even if that is not possible at the moment.
    pub(super) fn is_held(&self, inode: InodeId) -> bool {
        self.inner.lock().held.attributes(inode).is_some()
    }

    /// See [`HoldTable::holds_data`].
    pub(super) fn holds_data(&self, inode: InodeId) -> bool {
        self.inner.lock().held.holds_data(inode)
    }

    /// Whether changes of held inodes wait at the moment.
    pub(super) fn is_paused(&self) -> bool {
        self.inner.lock().is_stopped()
    }

    /// When the lease on the held inodes expires.
    pub(super) fn until_ms(&self) -> u64 {
        match self.contact_ms.load(Ordering::Acquire) {
            0 => 0,
            contact_ms => contact_ms + LEASE_MS,
        }
    }

    /// From now on every growth of a file is reported.
    pub(super) fn start_yielding(&self) {
        self.inner.lock().yielding = true;
    }

    /// Must be called before a change is sent that was not made locally. `known` says where a name
    /// leads to, if the mount knows it from elsewhere.
    pub(super) fn leave(&self, op: &NamespaceOp, known: &KnownTargets<'_>) -> DepartureGuard<'_> {
        DepartureGuard {
            ahead: self,
            departed: Some(self.inner.lock().held.leave(op, known)),
            is_sent: false,
        }
    }

    /// Begins to send a creation, and returns the hold to request with it. `None` if this change,
    /// or this mount at present, cannot get one.
    pub(super) fn sending(&self, op: &NamespaceOp) -> Option<RequestGuard<'_>> {
        let holdable = matches!(
            op,
            NamespaceOp::Create { .. } | NamespaceOp::Mkdir { .. } | NamespaceOp::Symlink { .. }
        );
        if holdable { self.sending_any() } else { None }
    }

    /// Begins a request whose answer may grant holds.
    pub(super) fn sending_any(&self) -> Option<RequestGuard<'_>> {
        let inner = self.inner.lock();
        Some(RequestGuard {
            ahead: self,
            epoch: inner.held.epoch().filter(|_| !inner.is_stopped())?,
            sent: inner.held.now(),
        })
    }

    /// Waits until the group has answered every change that was made locally before this call.
    pub(super) async fn wait_reported(&self, deadline: Instant) -> Result<()> {
        let target = {
            let mut inner = self.inner.lock();
            inner.wanted = inner.queued;
            inner.queued
        };
        if *self.reported.borrow() >= target {
            return Ok(());
        }

        self.urgent.notify_one();
        let mut reported = self.reported.subscribe();
        match tokio::time::timeout_at(deadline, reported.wait_for(|reported| *reported >= target)).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(Reason::NotTaken.into()),
        }
    }

    /// The starting point for [`Ahead::refused`] of a handle that is opened now.
    pub(super) fn open(&self, inode: InodeId) -> ReportedUpTo {
        self.inner.lock().refusals.open(inode)
    }

    /// Returns the newest refused change of this inode that the handle has not reported yet, as an
    /// error.
    pub(super) fn refused(&self, inode: InodeId, handle: &mut ReportedUpTo) -> Result<()> {
        self.inner.lock().refusals.check(inode, handle)
    }

    /// See [`Refusals::stop`].
    pub(super) fn stopped(&self, now_ms: u64, op: &NamespaceOp) -> Result<()> {
        if !op.removes_names() {
            return Ok(());
        }
        let refusals = &mut self.inner.lock().refusals;
        let anywhere = refusals.stop_anywhere(now_ms);
        op.parents()
            .try_for_each(|directory| refusals.stop(directory))
            .and(anywhere)
    }

    /// The newest refused change that no handle has reported.
    pub(super) fn unreported(&self) -> Option<Error> {
        self.inner.lock().refusals.unreported()
    }

    /// Like [`Ahead::unreported`], but only what was refused since the last sync of the whole
    /// mount.
    pub(super) fn unreported_since_sync(&self) -> Option<Error> {
        self.inner.lock().refusals.unreported_since_sync()
    }

    /// How many changes had another outcome at the group than this mount had shown.
    pub(super) fn mispredictions(&self) -> u64 {
        self.inner.lock().mispredictions
    }

    /// Drops what is held, since its epoch is over.
    pub(super) fn clear(&self) {
        self.inner.lock().held.clear();
    }

    /// See [`HoldTable::end_epoch`].
    pub(super) fn end_epoch(&self) {
        let mut inner = self.inner.lock();
        inner.held.end_epoch();
        inner.ending = None;
    }

    /// Must be called after the last close of a file.
    pub(super) fn closed(&self, inode: InodeId) {
        self.inner.lock().held.closed(inode);
    }

    /// Drops an inode that a change sent to the group has removed.
    pub(super) fn gone(&self, inode: InodeId) {
        self.inner.lock().held.gone(inode);
    }

    /// How many changes of existing inodes were made here, if some may be held.
    pub(super) fn changes_of_existing(&self) -> Option<u64> {
        let inner = self.inner.lock();
        inner.held.has_existing().then_some(inner.changes_of_existing)
    }

    /// Stops using holds on existing inodes.
    pub(super) fn drop_existing(&self) {
        self.inner.lock().held.drop_existing();
    }

    /// The epoch, whether too much is held in it, and how many inode numbers are left.
    pub(super) fn state(&self) -> (Option<HoldEpoch>, bool, u64) {
        let held = &self.inner.lock().held;
        (held.epoch(), held.is_full(), held.numbers_left())
    }

    /// Adds inode numbers within the same epoch. Returns `false` if the epoch is over.
    pub(super) fn more(&self, epoch: HoldEpoch, reservation: Reservation) -> bool {
        let mut inner = self.inner.lock();
        let same = inner.held.epoch() == Some(epoch) && reservation.epoch == epoch;
        if same {
            inner.held.begin(reservation);
        }
        same
    }

    pub(super) fn known_end(&self) -> InodeId {
        self.inner.lock().held.known_end()
    }

    pub(super) fn pause(&self) {
        self.inner.lock().paused = true;
    }

    pub(super) fn resume(&self) {
        self.inner.lock().paused = false;
        self.tick();
    }
}
