//! Errors of consensus. Each tells the caller what to do: ask another server, wait, rebuild, or
//! stop.

use std::path::{Path, PathBuf};
use std::time::Duration;

use dfs_common::{Cause, ClusterId, ErrorCode, MetaId};
use tokio::sync::mpsc::error::TrySendError;

use super::state_machine::MachineError;
use super::types::MAX_COMMAND_SIZE_BYTES;

/// An error of the log, the votes or the snapshots on disk.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LogError {
    #[error("{doing} {}: {source}", path.display())]
    Io {
        doing: &'static str,
        path: PathBuf,
        /// An [`std::io::Error`], shared with the callers that the failure stops later.
        source: Cause,
    },
    /// Durable bytes have changed since they were written. Entries may be lost, so this server must
    /// be rebuilt from its peers.
    #[error(
        "{} is damaged at byte {offset}: {detail}; this server must be rebuilt from the others", path.display()
    )]
    Rot {
        path: PathBuf,
        offset: u64,
        #[source]
        detail: Cause,
    },
    #[error("{} has format version {found}, this program reads {known}: start the newer program", path.display())]
    Version { path: PathBuf, found: u32, known: u32 },
    #[error("{} belongs to cluster {found}, not to {expected}: check the data directory", path.display())]
    ForeignCluster {
        path: PathBuf,
        found: ClusterId,
        expected: ClusterId,
    },
    /// An earlier write or fsync failed. It is never retried, because the kernel may already have
    /// dropped the data that it could not write.
    #[error("the log stopped after an I/O error: {0}; restart this server, and rebuild it if its disk is failing")]
    Poisoned(#[source] Cause),
    #[error("sealing or opening at byte {offset} of {}: {source}", path.display())]
    Seal { path: PathBuf, offset: u64, source: Cause },
    #[error("log entry {index} is not here (the log holds {first} up to {next})")]
    NotHere { index: u64, first: u64, next: u64 },
    #[error("log entry {index} has term {term}, which is below the term {before} of the entry before it")]
    TermFalls { index: u64, term: u64, before: u64 },
    #[error("a log entry of {0} bytes is over the limit")]
    TooBig(usize),
}

impl LogError {
    pub(super) fn io(doing: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.to_path_buf();
        move |source| Self::Io {
            doing,
            path,
            source: source.into(),
        }
    }

    pub(crate) fn rot(path: &Path, offset: u64, detail: impl Into<Cause>) -> Self {
        let (path, detail) = (path.to_path_buf(), detail.into());
        Self::Rot { path, offset, detail }
    }

    pub(crate) fn seal(path: &Path, offset: u64, source: MachineError) -> Self {
        let (path, source) = (path.to_path_buf(), source.into());
        Self::Seal { path, offset, source }
    }

    pub(crate) fn check_version(path: &Path, found: u32, known: u32) -> Result<(), Self> {
        if found == known {
            return Ok(());
        }
        let path = path.to_path_buf();
        Err(Self::Version { path, found, known })
    }

    pub(crate) fn check_cluster(path: &Path, found: ClusterId, expected: ClusterId) -> Result<(), Self> {
        if found == expected {
            return Ok(());
        }
        let path = path.to_path_buf();
        Err(Self::ForeignCluster { path, found, expected })
    }
}

/// Why a server does not do what a message of another one asks, or sends none itself.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error(
        "meta-{0} has no history yet and votes only for a server whose log is at least as up to date as all others"
    )]
    NoHistory(MetaId),
    #[error("meta-{0} has just started and may have acknowledged a leader before: it does not vote yet")]
    JustStarted(MetaId),
    #[error("meta-{0} leads and a quorum follows it")]
    Leads(MetaId),
    #[error(
        "the leader lacks changes that this server has applied, so others were restored from older copies; stop all, and empty the data directories of those whose history is to be given up"
    )]
    Diverged,
    #[error("this server has resigned as leader and sends nothing for a while")]
    Resigned,
    #[error("this server's log disk has not answered for {} ms", .0.as_millis())]
    Stalled(Duration),
    #[error(transparent)]
    NotDurable(LogError),
    #[error("this server's disk: {0}")]
    NoRoom(#[source] std::io::Error),
    #[error("meta-{0} is banned, or is not in this group; see: dfs health detail")]
    Banned(MetaId),
    #[error(
        "meta-{from} sent a consensus message of unknown kind {kind}; `byzantine` must be the same in the configurations of all servers"
    )]
    UnknownKind { from: MetaId, kind: u8 },
}

impl Refusal {
    /// A server in the wrong mode gets only these, and would wait in silence.
    pub(crate) fn unknown_kind(from: MetaId, kind: u8) -> Self {
        static LOGGED: std::sync::Once = std::sync::Once::new();
        let refusal = Self::UnknownKind { from, kind };
        LOGGED.call_once(|| tracing::error!("{refusal}"));
        refusal
    }
}

dfs_common::error_code!(Refusal {
    NoHistory | JustStarted | Leads | Resigned | Diverged => Unreachable,
    Stalled => Overloaded,
    Banned => Unauthorized,
    NotDurable => Poisoned,
    NoRoom => NoSpace,
    UnknownKind => BadMessage,
});

/// An error of consensus.
#[derive(Debug, thiserror::Error)]
pub enum ConsensusError {
    #[error("this metadata server does not lead{}", leader.map_or(String::new(), |id| format!("; meta-{id} does")))]
    NotLeader { leader: Option<MetaId> },
    #[error("no quorum of metadata servers answered within {0} ms")]
    Timeout(u64),
    #[error("the other metadata servers have not come to the same command; try again")]
    Unendorsed,
    #[error("too many commands wait for the log; try again")]
    Overloaded,
    #[error("a command of {0} bytes is over the limit of {max}", max = MAX_COMMAND_SIZE_BYTES)]
    TooBig(usize),
    #[error("consensus stopped on this server: {0}")]
    Stopped(#[source] Cause),
    /// The applied state is ahead of the log and the snapshots, so it cannot be trusted. Delete it,
    /// open it empty, and start again.
    #[error(
        "the applied state is at {position}, which the log does not know ({log}); delete the state and start again"
    )]
    StateAhead { position: String, log: String },
    /// The position of the applied state cannot be decoded. Delete the state, as for `StateAhead`.
    #[error("the applied state's position cannot be read: {0}; delete the state and start again")]
    StateUnreadable(#[source] dfs_common::Error),
    /// The log begins after the applied state, and no snapshot covers the gap.
    #[error("log entries {from} up to {to} are in no snapshot; this server must be rebuilt from the others")]
    Gap { from: u64, to: u64 },
    #[error(transparent)]
    Log(#[from] LogError),
    #[error("the state machine failed: {0}")]
    Machine(#[source] MachineError),
}

impl ConsensusError {
    /// Whether the state machine's store must be deleted and opened empty. After that, a new start
    /// succeeds.
    #[must_use]
    pub const fn wants_empty_state(&self) -> bool {
        matches!(self, Self::StateAhead { .. } | Self::StateUnreadable(_))
    }

    /// Whether the log or a snapshot is damaged. Call [`super::reset_for_rebuild`], empty the state
    /// and start again; the server then catches up from the others.
    #[must_use]
    pub const fn wants_rebuild(&self) -> bool {
        matches!(
            self,
            Self::Gap { .. } | Self::Log(LogError::Rot { .. } | LogError::Seal { .. })
        )
    }

    pub(crate) const fn code(&self) -> ErrorCode {
        match self {
            Self::NotLeader { .. } => ErrorCode::NotLeader,
            Self::Timeout(_) => ErrorCode::Timeout,
            Self::Overloaded | Self::Unendorsed => ErrorCode::Overloaded,
            Self::TooBig(_) => ErrorCode::ArgumentTooBig,
            Self::Stopped(_) => ErrorCode::Poisoned,
            Self::StateAhead { .. } | Self::StateUnreadable(_) | Self::Gap { .. } | Self::Log(_) => ErrorCode::Corrupt,
            Self::Machine(_) => ErrorCode::Internal,
        }
    }
}

pub(crate) fn stopped(cause: impl Into<Cause>) -> ConsensusError {
    ConsensusError::Stopped(cause.into())
}

impl<T> From<TrySendError<T>> for ConsensusError {
    fn from(error: TrySendError<T>) -> Self {
        match error {
            TrySendError::Full(_) => Self::Overloaded,
            TrySendError::Closed(_) => stopped("it was shut down"),
        }
    }
}

impl From<ConsensusError> for dfs_common::Error {
    #[expect(clippy::disallowed_methods, reason = "the text is that of a typed error")]
    fn from(error: ConsensusError) -> Self {
        Self::new(error.code(), error.to_string())
    }
}
