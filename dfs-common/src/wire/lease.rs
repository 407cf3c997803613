//! Leases of mounts: what a mount may answer from its own cache, and which files it may write to
//! without sending each write, until the leader recalls it.
//!
//! The leader remembers which session it told of which inode. Before it changes an inode, it
//! recalls the leases of all other sessions and waits until they have confirmed the recall, or
//! until their leases have expired. A session renews all its leases at once, by asking for recalls.
//!
//! A write lease on a file is exclusive. Before anybody else reads or changes the file, its holder
//! writes back what it has buffered, and returns the lease.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::callback::Callback;
use super::change::{ChangeAnswer, ChangeRequest};
use super::namespace::{Attributes, NamespaceAnswer, NamespaceRead};
use super::snapshots::PauseId;
use crate::error::Error;
use crate::{HoldEpoch, InodeId, SessionId, VolumeId};

/// A session relies on its leases for this long after it sent the last request for recalls that the
/// leader answered.
pub const LEASE_MS: u64 = 1_000;

/// The leader ignores the leases of a session that it has not answered for this long. The gap to
/// [`LEASE_MS`] covers clocks that run at different speeds, and answers that a mount handed to its
/// kernel just before its leases expired.
pub const LEASE_OVER_MS: u64 = 1_200;

/// One run of leases between a session and a leader. Whatever a session cached in an earlier run is
/// void. No two sessions have the same run. The default value stands for no run at all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LeaseRun {
    pub term: u64,
    pub number: u64,
}

/// Leases that come with an answer: on every inode that the answer describes, except these.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    pub run: LeaseRun,
    /// Inodes that are being changed, or were a moment ago.
    pub except: Vec<InodeId>,
}

/// A session's request for recalls.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecallQuestion {
    pub session: SessionId,
    /// The run that its leases belong to.
    pub run: LeaseRun,
    /// The session has carried out all recalls up to this number.
    pub done: u64,
    /// The leader may wait this long for a recall before it answers.
    pub wait_ms: u32,
    /// Files that the session has buffered writes of. In its first request of a run, it asks to
    /// keep the write leases on them that it had in the run before.
    pub writing: Vec<InodeId>,
    /// The last write lease that it got. If two sessions ask to keep the lease on one file, the one
    /// with the earlier grant has lost it without knowing.
    pub last_grant: GrantOrder,
    /// The holds that it wants to renew. `None` after their recall: it changes nothing under them
    /// any more, and has reported what it had changed.
    pub holds: Option<HoldEpoch>,
}

/// Most files in [`RecallQuestion::writing`] and in one [`WriteLeaseRequest`].
pub const WRITE_LEASES_TOGETHER: usize = 1 << 12;

/// Inodes that the session may not cache any longer. If `run` is not the session's own, that is
/// every inode, and the session starts again in this run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Recalls {
    pub run: LeaseRun,
    pub inodes: Vec<InodeId>,
    /// Number of the last of these recalls, and of all the following.
    pub number: u64,
    /// Write leases that the session is to return, once it has written back what it has buffered.
    pub write_leases: Vec<WriteRecall>,
    pub callbacks: Vec<Callback>,
    /// Held inodes that the session is to return, once it has reported its changes of them.
    pub holds: Vec<HoldRecall>,
    /// Files whose locks are delegated to the session, and that others want to lock.
    pub locks: Vec<InodeId>,
    /// Whether this renews the holds that the session has named. If not, it must release them all.
    pub renews_holds: bool,
    /// Whether the session has the write leases on the files that it named when it began this run.
    pub kept: bool,
    /// No other mount is connected at present.
    pub alone: bool,
    /// The session must pause for a snapshot, until an answer no longer says so.
    pub pause: Option<PauseId>,
    /// The cluster is a standby, and the session may change nothing.
    pub is_read_only: bool,
}

/// Tells the grants of write leases apart, so that a late copy of a return ends no later lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GrantNumber(pub u64);

/// Orders the grants of all leaders. The default value comes before any grant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GrantOrder {
    pub term: u64,
    pub number: GrantNumber,
}

/// A recall of a write lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRecall {
    pub inode: InodeId,
    pub grant: GrantNumber,
    /// Another session wants to write to the file too. Otherwise it only reads or changes it.
    pub to_write: bool,
}

/// A recall of the hold on one inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldRecall {
    pub inode: InodeId,
    pub epoch: HoldEpoch,
    /// The other session only reads, and this one has got a caching lease instead. So its kernel
    /// may keep what it has.
    pub keeps_cache: bool,
}

/// A grant of write leases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteGrant {
    pub number: GrantNumber,
    /// Another mount has lost its leases without returning them. It may still have writes on their
    /// way to the chains, so the session begins a new truncation epoch of each file before it
    /// writes.
    pub after_silence: bool,
    /// Present attributes of the files, except those that cannot be read at once.
    pub present: Vec<Attributes>,
    /// Those of the files that other mounts may have open. Changes of them need callbacks.
    pub open_elsewhere: Vec<InodeId>,
}

/// Returns write leases, then asks for others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteLeaseRequest {
    pub session: SessionId,
    /// The run that the leases are to belong to, or belong to.
    pub run: LeaseRun,
    pub wanted: Vec<InodeId>,
    /// The session no longer has buffered writes to these files.
    pub returned: Vec<(InodeId, GrantNumber)>,
}

/// What a session may do with an inode without asking anybody.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LeaseKind {
    /// It answers from its cache.
    Cache,
    /// It buffers writes to the file.
    Write,
    /// It changes the inode, and reports that later.
    Hold,
    /// A program runs from the file, so nobody may write to it.
    Program,
}

/// A request whose answer the session wants to cache.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeasedRequest {
    /// As [`MetaRequest::Read`](super::meta::MetaRequest::Read).
    Read {
        session: SessionId,
        reads: Vec<NamespaceRead>,
    },
    /// As [`MetaRequest::Change`](super::meta::MetaRequest::Change).
    Change(ChangeRequest),
}

/// The answer to a [`LeasedRequest`]. Without a grant, nothing of it may be cached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(
    clippy::large_enum_variant,
    reason = "it is moved a few times; a box would cost each change more"
)]
pub enum LeasedAnswer {
    Read {
        answers: Vec<Result<NamespaceAnswer, Error>>,
        grant: Option<Grant>,
    },
    Change {
        answer: ChangeAnswer,
        grant: Option<Grant>,
        /// Every inode that the change affected: what the session had cached of them is out of
        /// date.
        touched: Vec<InodeId>,
    },
}

/// Among recalled inodes, this says that the volume is full. Mounts return its allowances, and
/// report their open files, so that removed ones can go. No inode has such a number, so a mount of
/// protocol 36 ignores it.
#[must_use]
pub const fn recall_of_room(volume: VolumeId) -> InodeId {
    InodeId(!(volume.0 as u64))
}

/// The reverse of [`recall_of_room`].
#[must_use]
pub fn recalled_room(inode: InodeId) -> Option<VolumeId> {
    u32::try_from(!inode.0).ok().map(VolumeId)
}

/// How long a call at a limit waits for recalled room, and how often it looks.
pub const ROOM_PATIENCE: Duration = Duration::from_millis(750);
pub const ROOM_PAUSE: Duration = Duration::from_millis(50);
