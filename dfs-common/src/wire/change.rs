//! A change of the namespace, and the answer to it.

use serde::{Deserialize, Serialize};

pub use super::attributes::InodeVersion;
use super::hold::ListGrant;
use super::namespace::{Attributes, Caller, NamespaceChange, NamespaceOp};
use crate::error::Error;
use crate::id::{HoldEpoch, InodeId, SequenceNumber, SessionId};
use crate::time::Timestamp;

/// One change with its position in the session, for exactly-once execution.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRequest {
    pub session: SessionId,
    pub sequence: SequenceNumber,
    /// Every sequence number below this has been answered; the server may forget those answers.
    pub answered_below: SequenceNumber,
    pub caller: Caller,
    pub op: NamespaceOp,
    /// If this is still the session's hold epoch, the session holds whatever the change creates
    /// from the moment of its creation.
    pub hold: Option<HoldEpoch>,
    /// Set if the change was shown to its caller before it was sent.
    pub shown: Option<Shown>,
}

/// The part of a change that a caller has already seen, and that must not differ later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shown {
    /// Time of the change, by the mount's clock.
    pub time: Timestamp,
    /// Inode number of what it created, from the session's reservation.
    pub inode: Option<InodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeAnswer {
    pub outcome: Result<NamespaceChange, Error>,
    /// Attributes of what the change affected, as they are after it: the inode itself, and the
    /// directories whose entries changed. A client would ask for them next.
    pub parents: Vec<Attributes>,
    /// For the new inode, if the session holds it.
    pub list: ListGrant,
}

/// A change that a mount has made under a hold, and reports afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldChange {
    pub request: ChangeRequest,
    pub premise: Premise,
}

impl From<ChangeRequest> for HeldChange {
    fn from(request: ChangeRequest) -> Self {
        let premise = Premise::Hold;
        Self { request, premise }
    }
}

/// What must still be true for a change to be accepted after its hold has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Premise {
    /// It is not accepted then.
    Hold,
    /// No other session has written to the file, or truncated it.
    SoleWriter,
    /// These inodes are as the mount found them, and the names in the change lead to no others.
    Unchanged(Vec<InodeVersion>),
}

impl Premise {
    /// The inodes that it names.
    pub fn versions(&self) -> &[InodeVersion] {
        match self {
            Self::Unchanged(versions) => versions,
            Self::Hold | Self::SoleWriter => &[],
        }
    }
}
