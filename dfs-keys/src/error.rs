//! Why a key server does not start, or does not do something.

use std::io;
use std::path::PathBuf;

use dfs_common::{Cause, InodeId, MetaId, NodeName, VolumeId};

#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyError {
    #[error("{0} is not among the [[keys]] of its configuration")]
    NotMember(NodeName),
    #[error("the data directory {0} is in use by process {1}")]
    InUse(PathBuf, String),
    #[error("the data directory {0} belongs to {1} of cluster {2}")]
    Foreign(PathBuf, String, String),
    #[error("{0}: {1}")]
    File(PathBuf, Cause),
    #[error("{0} stops: {1}")]
    Stopped(NodeName, String),
    #[error("{0} may not {1}")]
    Forbidden(NodeName, &'static str),
    #[error("this key server does not lead")]
    NotLeader,
    #[error("the key servers have no quorum: {0}")]
    NoQuorum(Cause),
    #[error("the keys have changed in the meantime")]
    Changed,
    #[error("no key server has opened the master key; see: dfs keys status")]
    NoMaster,
    #[error("that is not the present master key")]
    OtherMaster,
    #[error("a new master key needs {needed} key servers with working wrappers: {why}")]
    TooFewWrappers { needed: usize, why: String },
    #[error("{0}: {1}")]
    Wrapper(String, Cause),
    #[error("the wrapper does not answer")]
    WrapperHangs,
    #[error("the key service has keys for 4,096 volumes; more can get some after: dfs upgrade finalize")]
    TooManyVolumes,
    #[error("volume {0} is removed, and so are its keys")]
    VolumeEnded(VolumeId),
    #[error("this works only after: dfs upgrade finalize")]
    NotFinalized,
    #[error("volume {0} has too many key versions; wait for its rotation to end")]
    TooManyVersions(VolumeId),
    #[error("inode {0} is not a regular file")]
    NotFile(InodeId),
    #[error("inode {0} is older than the key service; run dfs keys rotate first")]
    Unshreddable(InodeId),
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    BadInvitation(&'static str),
    #[error("{0}")]
    BadLogin(&'static str),
    #[error("the join token {0}; ask an administrator for a new one")]
    BadToken(&'static str),
    #[error("the user or the passphrase is wrong")]
    WrongLogin,
    #[error("too many attempts; try again in {0} s")]
    TooManyAttempts(u64),
    #[error("this cluster has no identity provider; log in with --user, or see: dfs user provider --help")]
    NoProvider,
    #[error("the identity provider {0}: {1}")]
    Provider(String, Cause),
    #[error("the identity provider {0} is not available: {1}")]
    ProviderAway(String, Cause),
    #[error("the ID token is not valid: {0}")]
    BadIdToken(Cause),
    #[error("the ID token has expired")]
    ExpiredIdToken,
    #[error("a backup of the new key; make one: dfs keys backup FILE")]
    NeedsBackup,
    #[error("the automatic backup; see: dfs health detail")]
    AwaitsBackup,
    #[error("{0}")]
    BadBackup(&'static str),
    #[error("keys-{0} cannot write a backup there: {1}")]
    NotWritten(MetaId, String),
    #[error("no backup is known at {0}; see: dfs keys backup --list")]
    NoSuchBackup(String),
    #[error("{0} is a backup of keys that this server lacks; restore it, or move it away")]
    BetterBackup(PathBuf),
    #[error("{0}: {1}; on its machine, create the directory for the server's account: install -d -o dfs DIR")]
    BackupFile(PathBuf, std::io::Error),
    #[error("no user is subject {0:?} of the provider; an administrator sets that: dfs user subject")]
    NoSubject(String),
    #[error(
        "the key servers have lost the keys of volume {0}; restore a backup (dfs keys restore), or give up its files: dfs keys rotate {0}"
    )]
    VolumeLost(VolumeId),
    #[error("the key of inode {0} is not from these key servers; just remove the file")]
    ForeignKey(InodeId),
    #[error("another answer was expected from a server")]
    Unexpected,
}

impl KeyError {
    pub(crate) fn file(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        |error| Self::File(path.into(), error.into())
    }
}

dfs_common::error_code!(KeyError {
    NotMember | Foreign | OtherMaster | NotFile | Unshreddable => InvalidArgument,
    InUse | NeedsBackup | AwaitsBackup | TooManyVersions => Busy,
    File | Stopped => Internal,
    BadInvitation | BadBackup | NotWritten | BetterBackup | BackupFile | BadLogin => InvalidArgument,
    NoSuchBackup | VolumeEnded => NotFound,
    ProviderAway => Timeout,
    BadIdToken => InvalidArgument,
    ExpiredIdToken => SessionExpired,
    NoProvider | NotFinalized => NotSupported,
    Forbidden | Invalid | BadToken | WrongLogin | TooManyAttempts | Provider | NoSubject => Unauthorized,
    NotLeader => NotLeader,
    NoQuorum | Changed | NoMaster | TooFewWrappers => Unreachable,
    Wrapper | WrapperHangs | VolumeLost | ForeignKey => NoKey,
    TooManyVolumes => NoSpace,
    Unexpected => BadMessage,
});
