//! Why a call on a file fails.

use dfs_common::{BlockIndex, ChainId, ChainTableId, ChunkIndex, FileHandleId, InodeId, RoutingVersion, SessionId};
use tokio::task::JoinError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Reason {
    // What the caller asks for is impossible.
    #[error("file handle {0} is not open")]
    NoHandle(FileHandleId),
    #[error("inode {0} is not open for reading")]
    NotForReading(InodeId),
    #[error("inode {0} is not open for writing")]
    NotForWriting(InodeId),
    #[error("inode {0} is not a regular file")]
    IsDirectory(InodeId),
    #[error("inode {0} is not a regular file")]
    NotRegular(InodeId),
    #[error("the user of this mount may neither read nor write inode {0}; see: dfs acl explain")]
    NoRights(InodeId),
    #[error("the user of this mount may not open inode {0} in this mode; see: dfs acl explain")]
    NotInThisMode(InodeId),
    #[error("a program runs from inode {0}; replace the file instead")]
    ProgramRuns(InodeId),
    #[error("a file is opened for reading or writing, and only writing may create or truncate it")]
    OpenOptions,
    #[error("fallocate of an empty range, or of one that ends beyond the largest offset")]
    NoRange,
    #[error("fallocate of {wanted} more bytes: only {free} are free")]
    NoSpace { wanted: u64, free: u64 },
    #[error("inode {inode}: its layout allows {max} bytes, not {end}")]
    BeyondLayout { inode: InodeId, end: u64, max: u64 },
    #[error("inode {inode} would be {end} bytes long, which its layout does not allow")]
    TooLong { inode: InodeId, end: u64 },

    // The session is over, or the mount is.
    #[error("inode {inode} was opened in session {session}, which expired: close it and open it again")]
    OpenedBefore { inode: InodeId, session: SessionId },
    #[error("the mount is closing")]
    Closing,

    // Other mounts use the file.
    #[error("inode {0}: another mount is truncating it")]
    Truncating(InodeId),
    #[error(
        "inode {inode} chunk {chunk} block {block}: another mount has written beyond the end of the file and not \
         committed the length yet"
    )]
    WrittenBeyondEnd {
        inode: InodeId,
        chunk: ChunkIndex,
        block: BlockIndex,
    },
    #[error("inode {0}: another mount is about to change its length")]
    LengthChanges(InodeId),
    #[error("inode {0} was truncated again during every attempt to read it")]
    CutWhileRead(InodeId),
    #[error("inode {0}: another mount does not finish truncating it")]
    TruncateEndless(InodeId),
    #[error("fallocate of inode {0}: the file keeps changing")]
    PunchOvertaken(InodeId),
    #[error("inode {0}: other mounts keep writing to the blocks that must be sent again")]
    RewriteOvertaken(InodeId),

    // Written data is lost.
    #[error("inode {0}: the last writes are lost, since another mount changed the file while this one did not answer")]
    WritesOvertaken(InodeId),
    #[error(
        "inode {inode} chunk {chunk} block {block}: written bytes are gone, and the file was cut too often since then \
         to tell why"
    )]
    LostInCuts {
        inode: InodeId,
        chunk: ChunkIndex,
        block: BlockIndex,
    },
    #[error("inode {inode}: written bytes from {start} to {end} were lost before or after a hole was punched there")]
    LostAroundHole { inode: InodeId, start: u64, end: u64 },
    #[error("inode {inode}: written bytes up to {end} are gone: {why}")]
    LostBeforeCut {
        inode: InodeId,
        end: u64,
        why: &'static str,
    },
    #[error(
        "inode {inode} chunk {chunk} block {block}: written bytes were lost before they were synced or committed, and \
         others have written to the block since"
    )]
    LostAndOverwritten {
        inode: InodeId,
        chunk: ChunkIndex,
        block: BlockIndex,
    },
    #[error(
        "inode {inode} chunk {chunk} block {block}: others have cut it or written to it before this mount committed \
         the length or synced, and the mount no longer keeps what it wrote"
    )]
    LostAndNotKept {
        inode: InodeId,
        chunk: ChunkIndex,
        block: BlockIndex,
    },
    #[error(
        "inode {inode} chunk {chunk}: this mount read what another one had written there, and chain {chain} lost it \
         before it was synced"
    )]
    ReadThenLost {
        inode: InodeId,
        chunk: ChunkIndex,
        chain: ChainId,
    },

    #[error("inode {0}: its write lease has expired, so others may have changed its end")]
    PlaceUnknown(InodeId),

    // The cluster does not work as it should.
    #[error("{0}; gave up at the deadline")]
    TimedOut(String),
    #[error("inode {inode}: chain table {table} is not in the routing table (version {version})")]
    NoChainTable {
        inode: InodeId,
        table: ChainTableId,
        version: RoutingVersion,
    },
    #[error("the change of inode {0} got an unexpected answer; do all programs have the same version?")]
    ChangeMismatch(InodeId),
    #[error("a request for attributes got an unexpected answer")]
    AttributesMismatch,
    #[error("the answer to a read is malformed")]
    Garbled,
    #[error("{whose} task died: {error}")]
    TaskDied { whose: &'static str, error: JoinError },
}

dfs_common::error_code!(Reason {
    NoHandle | NotForReading | NotForWriting => BadHandle,
    IsDirectory => IsDirectory,
    NotRegular | NoRange | OpenOptions => InvalidArgument,
    NoRights | NotInThisMode => AccessDenied,
    ProgramRuns => TextBusy,
    NoSpace => NoSpace,
    BeyondLayout | TooLong => FileTooBig,
    OpenedBefore => SessionExpired,
    PlaceUnknown => HoldLost,
    Closing => Cancelled,
    Truncating | WrittenBeyondEnd => StaleCut,
    LengthChanges | CutWhileRead | TruncateEndless | PunchOvertaken | RewriteOvertaken | TimedOut => Timeout,
    WritesOvertaken | LostInCuts | LostAroundHole | LostBeforeCut | LostAndOverwritten | LostAndNotKept
    | ReadThenLost => UnsyncedLost,
    NoChainTable => TooFewReplicas,
    ChangeMismatch | AttributesMismatch => BadMessage,
    Garbled => Corrupt,
    TaskDied => Internal,
});
