//! Why the metadata group does not do what this mount asks for.

use dfs_common::{InodeId, SessionId};

use super::opens::MAX_OPEN_INODES;

/// `what` is the change or the request that fails.
#[derive(Debug, thiserror::Error)]
pub(super) enum Reason {
    #[error("it is not made, because a change before it was refused")]
    Withheld,
    #[error(
        "the metadata group has not answered this mount for {silent_s} s, so session {session} may have ended and what it \
         had open may be gone"
    )]
    Silent { silent_s: u64, session: SessionId },
    #[error("session {0} expired and no new one could be opened in time")]
    NotRenewed(SessionId),
    #[error("{what}: session {session} is over")]
    Expired { what: String, session: SessionId },
    #[error("the session is over")]
    SessionOver,
    #[error("the session that made it is over")]
    MadeBefore,
    #[error("the mount is closing")]
    Closing,

    #[error("{0}: the session that held it is over")]
    HoldOver(String),
    #[error("the leader has recalled the holds of this mount")]
    AlreadyWanted,
    #[error("the metadata group grants no leases to this mount at present")]
    NoLeases,
    #[error("other mounts have not given up inode {0} in time; `dfs lease list PATH` names them")]
    LeaseKept(InodeId),
    #[error("inode {0} cannot be opened: this mount has {MAX_OPEN_INODES} inodes open already")]
    TooManyOpen(InodeId),
    #[error("too many changes of this mount are unanswered; the metadata group is slow or unreachable")]
    TooManyUnanswered,
    #[error("{0}: the metadata group has not accepted the changes before it")]
    Blocked(String),
    #[error("the metadata group did not accept the last changes of this mount in time")]
    NotTaken,
}

dfs_common::error_code!(Reason {
    Silent | Expired | SessionOver | MadeBefore => SessionExpired,
    Closing => Cancelled,
    Withheld | HoldOver | AlreadyWanted => HoldLost,
    TooManyOpen => Overloaded,
    NotRenewed | NoLeases | LeaseKept | TooManyUnanswered | Blocked | NotTaken => Timeout,
});
