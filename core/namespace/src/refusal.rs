//! Why an operation of the namespace is refused. A condition that errno describes completely has no
//! text of its own: there the operation answers with the [`dfs_common::ErrorCode`].

use dfs_common::units::{LINK_MAX, XATTR_LIST_MAX_BYTES};
use dfs_common::{CutEpoch, DataId, InodeId, SessionId, VolumeId};

use crate::store::keys::PROBES;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    // The inode is gone, or is of another kind.
    #[error("inode {0} is gone")]
    Gone(InodeId),
    #[error("directory {0} was removed")]
    DirectoryGone(InodeId),
    #[error("inode {0} no longer has a name")]
    Nameless(InodeId),
    #[error("inode {0} is no longer in the trash")]
    NotInTrash(InodeId),
    #[error("inode {0} is not a directory")]
    NotDirectory(InodeId),
    #[error("inode {0} is not a regular file")]
    NotRegular(InodeId),
    #[error("directory {inode} has {entries} entries")]
    NotEmpty { inode: InodeId, entries: u64 },
    #[error("a directory cannot be moved into itself")]
    IntoItself,

    // Only others may do this.
    #[error("only the owner of inode {0} may change its access list")]
    AccessOfOther(InodeId),
    #[error("only the owner of inode {0} may change its policy")]
    PolicyOfOther(InodeId),
    #[error("inode {0} is setuid or setgid, so only its owner may link to it")]
    PrivilegesOfOther(InodeId),
    #[error("only the owner of inode {0} may make it setuid or setgid")]
    SetIdOfOther(InodeId),
    #[error("only root may restore from the trash")]
    OnlyRootRestores,
    #[error("inode {0} is in a sticky directory, so only its owner may remove or rename it")]
    Sticky(InodeId),
    #[error("only those who may write to directory {0} may move it")]
    MoveOfOther(InodeId),

    // A limit is reached.
    #[error("directory {0} has {1} directories in it, the limit")]
    FullDirectory(InodeId, u32),
    #[error("inode {0} has {LINK_MAX} names, the limit")]
    TooManyNames(InodeId),
    #[error("{PROBES} names of directory {0} have the same hash; choose another name")]
    SameHash(InodeId),
    #[error(
        "directories {home} and {place} lie more than {levels} levels below the directory that holds both: move in \
         smaller steps"
    )]
    TooFarApart {
        home: InodeId,
        place: InodeId,
        levels: usize,
    },
    #[error("inode {inode} would be {length} bytes long; its layout reaches {limit}")]
    TooLong { inode: InodeId, length: u64, limit: u64 },
    #[error("no storage yet: too few storage nodes have joined to make chains (see dfs status)")]
    NoStorage,

    // Extended attributes.
    #[error("only a directory has a default list")]
    DefaultOfFile,
    #[error("attributes of inode {inode} would take {total} bytes; the limit is {XATTR_LIST_MAX_BYTES}")]
    AttributesTooLong { inode: InodeId, total: usize },
    #[error("only attributes named user.*, trusted.* and security.*, and access control lists, are kept")]
    OtherAttribute,

    // The client does not know the present state, or does not follow the protocol.
    #[error("inode {inode} has {length} bytes and truncation epoch {cut} now: somebody truncated or cut it meanwhile")]
    StaleCut { inode: InodeId, length: u64, cut: CutEpoch },
    #[error("inode {inode} is not a number that session {session} has reserved and may still use")]
    NotReserved { inode: InodeId, session: SessionId },
    #[error("a regular file needs a wrapped key")]
    NoKey,
    #[error("the wrapped key is too long")]
    KeyTooLong,
    #[error("the file's key is not wrapped for volume {0}")]
    KeyOfOtherVolume(VolumeId),
    #[error("the key is wrapped by a retired version; volume {0} needs version {1} or later")]
    KekRetired(VolumeId, dfs_common::KekVersion),
    #[error("data id {0} is not free")]
    DataInUse(DataId),
    #[error("inode {0} cannot share that data: {1}")]
    NotShared(InodeId, &'static str),
    #[error("inode {0} is a clone, and would show its base in more than {max} ranges", max = dfs_common::clone::RANGES_MAX)]
    Fragmented(InodeId),
    #[error("inode {0} is kept in the metadata, and changes only after an open for writing")]
    Inline(InodeId),
    #[error("a file of this length or write level is not kept in the metadata there")]
    NotInline,
    #[error("inode {0} is no directory, and only those name a class; to move a file: dfs tier move")]
    ClassOfFile(InodeId),
    #[error("inode {0} is not moved: {1}")]
    NotMoved(InodeId, &'static str),
    #[error("the state answers this itself")]
    NotFromRows,
    #[error("this does not work inside a snapshot; see: dfs inventory")]
    InSnapshot,
}

dfs_common::error_code!(Refusal {
    Gone => StaleInode,
    DirectoryGone | Nameless | NotInTrash => NotFound,
    NotDirectory => NotDirectory,
    NotRegular | IntoItself | NotReserved | NoKey => InvalidArgument,
    NotEmpty => NotEmpty,
    AccessOfOther | PolicyOfOther | PrivilegesOfOther | SetIdOfOther | Sticky | OnlyRootRestores => NotPermitted,
    FullDirectory | TooManyNames => TooManyLinks,
    SameHash | NoStorage | AttributesTooLong => NoSpace,
    TooFarApart => TooDeep,
    TooLong => FileTooBig,
    DefaultOfFile | MoveOfOther => AccessDenied,
    Inline | NotInline | NotShared | Fragmented | OtherAttribute | NotFromRows | InSnapshot => NotSupported,
    StaleCut => StaleCut,
    ClassOfFile => NotDirectory,
    NotMoved => ConditionFailed,
    KeyOfOtherVolume | DataInUse => KeyMisbound,
    KekRetired => NoKey,
    KeyTooLong => BadMessage,
});
