//! Messages that make a clone. The first keeps the source's data, and the second shows it in the
//! target.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::file_key::WrappedKey;
use crate::clone::BaseId;
use crate::{CutEpoch, InodeId, SessionId, Timestamp};

/// Asks for a base with the present data of `source`, which `target` may show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BaseRequest {
    pub session: SessionId,
    pub source: InodeId,
    pub target: InodeId,
    pub age: BaseAge,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BaseAge {
    New,
    /// An earlier base will do, if the group knows of no change since. Only the chains know of a
    /// dead mount's last writes, so the client must ask them.
    Earlier,
}

/// Appends bytes of a base to a file, at the offsets that they have in the base.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    pub base: BaseId,
    pub key: WrappedKey,
    /// It begins with a block, and not before the file's end.
    pub range: Range<u64>,
    /// The truncation epoch in which the client has found nothing beyond that end.
    pub cut: CutEpoch,
    pub mtime: Timestamp,
}
