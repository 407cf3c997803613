//! Requests that a gateway makes for its callers in one session. From protocol 37 on.
//!
//! The group checks each of them as the user whose token it names, and grants no lease for it.

use serde::{Deserialize, Serialize};

use super::change::ChangeRequest;
use super::namespace::NamespaceRead;
use crate::{InodeId, SessionId, TokenId, ValidName};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Visit {
    pub session: SessionId,
    /// An S3 key or a bearer token. The gateway has checked the caller's proof.
    pub token: TokenId,
    pub request: VisitRequest,
}

/// Each is answered like the request of a session that it resembles.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VisitRequest {
    Read(Vec<NamespaceRead>),
    /// Like [`InlineRequest::Lookup`](super::inline::InlineRequest::Lookup), after lookups of the
    /// directories `above`. Their answers come first, and one that fails is the last.
    Lookup {
        parent: InodeId,
        above: Vec<ValidName>,
        name: ValidName,
        xattr: Vec<u8>,
        /// If the name leads to a file that the user may read, this also counts as [`Self::Open`]
        /// for reading.
        opens: bool,
    },
    /// Only a commit, or the creation of a file without a name.
    Change(ChangeRequest),
    /// Succeeds if the user may use the file in this way. The audit trail records a refusal, and a
    /// read in a volume that asks for that.
    Open(InodeId, Purpose),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    Read,
    Write,
}
