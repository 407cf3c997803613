//! Why this server refuses a request, or cannot carry it out.

use std::fmt::Debug;

use dfs_common::wire::lease::WRITE_LEASES_TOGETHER;
use dfs_common::{ChainId, ChunkId, InodeId, MetaId, NodeName, SessionId, StorageId, TokenId};
use dfs_namespace::command::Outcome;
use tokio::task::JoinError;

#[derive(Debug, thiserror::Error)]
pub(super) enum RequestError<'a> {
    // The sender may not ask this.
    #[error("{peer} is a user and may not {what}: hosts and administrators may")]
    ForHosts { peer: NodeName, what: &'static str },
    #[error("{peer} may not {what}: only {who} may; check which credentials it was started with")]
    ForOthers {
        peer: NodeName,
        what: &'static str,
        who: &'static str,
    },
    #[error("{peer} reports about chunk {chunk}, which is not in chain {chain}")]
    OtherChain {
        peer: NodeName,
        chunk: ChunkId,
        chain: ChainId,
    },
    #[error("{peer} does not bring storage-{member} up to date in chain {chain} now")]
    NotPredecessor {
        peer: NodeName,
        member: StorageId,
        chain: ChainId,
    },
    #[error("token {token} was revoked; ask {giver} for a new one")]
    Revoked { token: TokenId, giver: &'a str },
    #[error("session {0} has ended; mount again")]
    Ended(SessionId),

    // The request is too large.
    #[error("{count} {what} in one request; {limit} are allowed")]
    TooMany {
        count: usize,
        what: &'static str,
        limit: usize,
    },
    #[error("write leases on {0} files in one request; {WRITE_LEASES_TOGETHER} are allowed")]
    TooManyLeases(usize),
    #[error("{what} of {bytes} bytes is over {limit}")]
    TooLong {
        what: &'static str,
        bytes: usize,
        limit: usize,
    },
    #[error("the report about chunk {0} has more parts than a chunk can have")]
    Shapeless(ChunkId),

    // Others must act first.
    #[error("other mounts use what this request is about and have not answered yet: try again")]
    InUse,
    #[error("the metadata keeps small files only after: dfs upgrade finalize")]
    EarlyInline,
    #[error("this works only after: dfs upgrade finalize")]
    NoIndexes,
    #[error("the disk of meta-{0} is nearly full, so nothing new is made; make room there, or remove files")]
    DiskFull(dfs_common::MetaId),
    #[error("session {0} holds it and has not given it up yet")]
    Held(SessionId),
    #[error(
        "the mount of session {session} decides about the locks of inode {inode} and does not answer; its locks are \
         free when it does, or a minute after it was last heard of"
    )]
    LocksUnknown { session: SessionId, inode: InodeId },
    #[error("{0} does not report a fault of its store, so there is nothing to trust; if it is down, start it first")]
    NoFault(NodeName),
    #[error("meta-{me} is behind: its last checkpoint has {last} records")]
    Behind { me: MetaId, last: u64 },

    // The metadata group or a storage node does not answer as it should.
    #[error("this metadata server does not lead")]
    NotLeader,
    #[error("the metadata group is being converted, and changes nothing until its servers have restarted")]
    Frozen,
    #[error(
        "the metadata group is {0}: {1} in this process's configuration, and start it again. After `dfs meta convert`, restart the servers instead"
    )]
    OtherMode(&'static str, &'static str),
    #[error("no quorum has confirmed this leader recently; ask again")]
    Unconfirmed,
    #[error("too many requests wait for the metadata leader; try again")]
    TooManyWait,
    #[error("chain {0} has no serving member")]
    NoMember(ChainId),
    #[error("{peer} answered with {answer:?}; do all programs have the same version?")]
    OtherAnswer { peer: NodeName, answer: &'a dyn Debug },
    #[error("{0} does not sign: its audit trail does not continue what it has signed before")]
    OtherTrail(&'a str),
    #[error("a command returned the outcome of another kind: {0:?}")]
    OtherOutcome(&'a Outcome),
    #[error("a task of the request was cut off: {0}")]
    CutOff(JoinError),
}

dfs_common::error_code!(RequestError<'_> {
    EarlyInline | NoIndexes => BadMessage,
    ForHosts | ForOthers | OtherChain | Revoked => Unauthorized,
    NotPredecessor => StaleEpoch,
    Ended => SessionExpired,
    TooMany | TooLong => InvalidArgument,
    TooManyLeases | Shapeless | OtherAnswer => BadMessage,
    DiskFull => NoSpace,
    InUse | Held | Unconfirmed | TooManyWait => Overloaded,
    LocksUnknown => LocksUnknown,
    NoFault => Busy,
    Frozen => Unreachable,
    OtherMode => Incompatible,
    Behind => Timeout,
    NotLeader => NotLeader,
    OtherTrail => Corrupt,
    NoMember => TooFewReplicas,
    OtherOutcome | CutOff => Internal,
});

pub(super) fn check_items(what: &'static str, count: usize, limit: usize) -> dfs_common::Result<()> {
    if count > limit {
        return Err(RequestError::TooMany { count, what, limit }.into());
    }
    Ok(())
}

pub(super) fn check_length(what: &'static str, bytes: usize, limit: usize) -> dfs_common::Result<()> {
    if bytes > limit {
        return Err(RequestError::TooLong { what, bytes, limit }.into());
    }
    Ok(())
}
