//! Messages about access lists.

use serde::{Deserialize, Serialize};

use crate::access::{ACCESS_TEXT_MAX_BYTES, AccessList, Permissions, Reason, Rights};
use crate::error::Error;
use crate::id::InodeId;

/// A change of the access list that governs an inode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetAccess {
    /// A list of its own. It also governs everything that inherits it.
    Own(AccessList),
    /// The one that governs this directory, if there is one.
    Inherit(InodeId),
    /// The same, if the one that governs it now is that of `before`. So a directory's new list
    /// reaches everything that inherited the old one, and nothing else.
    Adopt { from: InodeId, before: Option<InodeId> },
}

#[derive(Debug, thiserror::Error)]
enum Invalid {
    #[error("access list: it is too long")]
    TooLong,
    #[error("access list: it is not text")]
    NotText,
    #[error("access list: that is not the number of an inode")]
    Inode,
}

crate::error::error_code!(Invalid => InvalidArgument);

impl SetAccess {
    /// The change that setting the attribute [`ACCESS_ATTRIBUTE`](crate::access::ACCESS_ATTRIBUTE)
    /// requests: an access list, `inherit:DIRECTORY`, or `adopt:DIRECTORY:BEFORE`, with numbers of
    /// inodes or `none`.
    ///
    /// # Errors
    /// `InvalidArgument`: what is wrong with it.
    pub fn of_attribute(value: &[u8]) -> Result<Self, Error> {
        if value.len() > ACCESS_TEXT_MAX_BYTES {
            return Err(Invalid::TooLong.into());
        }
        let text = std::str::from_utf8(value).map_err(|_| Invalid::NotText)?;
        let inode = |number: &str| {
            let number = number.parse().map_err(|_| Invalid::Inode);
            number.map(InodeId)
        };
        let mut parts = text.split(':');
        match (parts.next(), parts.next(), parts.next()) {
            (Some("inherit"), Some(from), None) => Ok(Self::Inherit(inode(from)?)),
            (Some("adopt"), Some(from), Some(before)) => Ok(Self::Adopt {
                from: inode(from)?,
                before: (before != "none").then(|| inode(before)).transpose()?,
            }),
            _ => Ok(Self::Own(text.parse()?)),
        }
    }
}

/// The access list that governs an inode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessAnswer {
    /// The list, and the inode whose list it is.
    pub list: Option<(InodeId, AccessList)>,
    /// What a user may do, if the question named one.
    pub user: Option<AccessExplained>,
}

/// What a user may do with an inode, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessExplained {
    /// What the access list grants.
    pub granted: Permissions,
    pub reason: Reason,
    /// What permission bits and access control lists of POSIX allow.
    pub posix: Rights,
    /// What both allow together. Nothing if the user cannot reach the inode.
    pub rights: Rights,
    /// The nearest directory above that does not let the user through.
    pub barrier: Option<InodeId>,
    pub disabled: bool,
}
