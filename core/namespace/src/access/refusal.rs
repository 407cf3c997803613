//! Why a user may not do something.

use dfs_common::{InodeId, Permissions, PrincipalName};

#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal<'a> {
    #[error("user {user} may not {what} inode {inode}: {lack} (see: dfs acl explain)")]
    Denied {
        user: &'a PrincipalName,
        what: &'a str,
        inode: InodeId,
        lack: Lack,
    },
    #[error("user {user}: {rule}")]
    NotPermitted { user: &'a PrincipalName, rule: Rule<'a> },
    #[error("inode {0} is not a directory, and a token needs one")]
    TokenForFile(InodeId),
}

/// A permission that the user does not have.
#[derive(Debug, thiserror::Error)]
pub(super) enum Lack {
    #[error("it is not in the directory of the token")]
    OutsideToken,
    #[error("it is not in the volume of the certificate")]
    OutsideVolume,
    #[error("it is not public")]
    NotPublic,
    #[error("directory {0} above does not let the user through")]
    Barrier(InodeId),
    #[error("its permission bits do not allow it")]
    Bits,
    #[error("its access list grants {granted}, and this needs {needed}")]
    Granted { granted: Permissions, needed: Permissions },
    #[error("it has no access list; give it one first: dfs acl set")]
    NoList,
    #[error("its permission bits and access list allow neither reading nor writing")]
    Data,
    #[error("its permission bits, access list, setuid bit or file capability forbid it")]
    Writing,
}

/// A rule that no permission overrides.
#[derive(Debug, thiserror::Error)]
pub(super) enum Rule<'a> {
    #[error("only hosts may create device nodes")]
    Devices,
    #[error("only hosts may set setuid and setgid")]
    SetId,
    #[error("only hosts may set attributes other than user.*")]
    Attributes,
    #[error("users restore only what they own or have removed")]
    Restore,
    #[error("only root on a host may change the owner of a file")]
    Owner,
    #[error("only its owner may {what} inode {inode}")]
    ForOwner { what: &'a str, inode: InodeId },
    #[error("the new group of a file must be a group of its owner")]
    ForeignGroup,
    #[error("a link to a file needs permission to read and write the file")]
    Link,
    #[error("in a sticky directory, only owners may remove and rename")]
    Sticky,
    #[error("users may not do this")]
    ForHosts,
}

dfs_common::error_code!(Refusal<'_> {
    Denied => AccessDenied,
    NotPermitted => NotPermitted,
    TokenForFile => NotDirectory,
});
