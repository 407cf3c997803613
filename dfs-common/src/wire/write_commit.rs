//! The report of written data, and its form in the log.

use serde::{Deserialize, Serialize};

use crate::cut::CutEpoch;
use crate::time::Timestamp;

/// What a writer reports to the metadata group after its data is on the chains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
#[serde(try_from = "StoredCommit", into = "StoredCommit")]
pub struct WriteCommit {
    /// The file is at least this long: the group keeps the greater of this and the recorded length.
    /// `None` if only the content changed.
    pub extend_to_bytes: Option<u64>,
    /// Time of the last write. `None`: the leader's clock, unless the commit [is
    /// bare](Self::is_bare).
    pub mtime: Option<Timestamp>,
    /// Clear setuid and setgid, as a write by an unprivileged user must.
    pub clear_suid: bool,
    /// The session holds the file and keeps extending it without reporting each new length.
    /// `extend_to_bytes` is then a lower bound until the next commit. If the hold ends before that,
    /// the group determines the length from the chunks. Ignored if the session does not hold the
    /// file.
    pub growing: bool,
    /// The truncation epoch in which the data was written. A commit with a length is refused with
    /// `StaleCut` if this is not the present epoch or if a cut is in progress: some of the data may
    /// have been cut, however long the file is now.
    pub cut: CutEpoch,
    /// The file was extended over blocks that were not written.
    pub sparse: bool,
    /// The writer has closed the file, which the audit trail records as a finished write.
    pub closes: bool,
}

impl WriteCommit {
    /// A commit that only announces a finished write. A close otherwise ends a growth, so this
    /// combination is free to mean that the growth stays as it is.
    #[must_use]
    pub const fn announcement(cut: CutEpoch) -> Self {
        Self {
            extend_to_bytes: None,
            mtime: None,
            clear_suid: false,
            growing: true,
            cut,
            sparse: false,
            closes: true,
        }
    }

    #[must_use]
    pub const fn is_announcement(&self) -> bool {
        self.closes && self.growing && self.is_bare()
    }

    /// Whether the commit only says that the file is growing, has stopped growing or was closed.
    /// Then none of the file's times change.
    #[must_use]
    pub const fn is_bare(&self) -> bool {
        self.extend_to_bytes.is_none() && self.mtime.is_none() && !self.clear_suid
    }
}

/// Up to metadata format 19, the last byte was `sparse` alone.
#[derive(Serialize, Deserialize)]
struct StoredCommit {
    extend_to_bytes: Option<u64>,
    mtime: Option<Timestamp>,
    clear_suid: bool,
    growing: bool,
    cut: CutEpoch,
    flags: u8,
}

const SPARSE: u8 = 1;
const CLOSES: u8 = 2;

impl From<WriteCommit> for StoredCommit {
    fn from(commit: WriteCommit) -> Self {
        Self {
            extend_to_bytes: commit.extend_to_bytes,
            mtime: commit.mtime,
            clear_suid: commit.clear_suid,
            growing: commit.growing,
            cut: commit.cut,
            flags: u8::from(commit.sparse) * SPARSE + u8::from(commit.closes) * CLOSES,
        }
    }
}

impl TryFrom<StoredCommit> for WriteCommit {
    type Error = &'static str;

    fn try_from(stored: StoredCommit) -> Result<Self, Self::Error> {
        if stored.flags & !(SPARSE | CLOSES) != 0 {
            return Err("a commit has unknown flags");
        }
        Ok(Self {
            extend_to_bytes: stored.extend_to_bytes,
            mtime: stored.mtime,
            clear_suid: stored.clear_suid,
            growing: stored.growing,
            cut: stored.cut,
            sparse: stored.flags & SPARSE != 0,
            closes: stored.flags & CLOSES != 0,
        })
    }
}
