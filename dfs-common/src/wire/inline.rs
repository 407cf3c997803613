//! Reads of inline files. A cluster of protocol 36 answers each with `BadMessage`.

use serde::{Deserialize, Serialize};

use super::attributes::Attributes;
use super::transaction::Claim;
use crate::inline::SealedBlock;
use crate::{InodeId, Result, ValidName, VolumeId};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InlineRequest {
    /// The longest file that should be inline there now.
    Limit(VolumeId),
    Block(InodeId),
    /// Looks names up in their directories, without leases. With a claim, it first waits for the
    /// locks as that does.
    Files {
        claim: Option<Claim>,
        names: Vec<(InodeId, ValidName)>,
    },
    /// A leased lookup, answered with `LeasedAnswer::Read`. For a file that the session may read,
    /// the answer about this extended attribute follows. An inline file's block may come third, in
    /// the form of an attribute's value.
    Lookup {
        parent: InodeId,
        name: ValidName,
        xattr: Vec<u8>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InlineAnswer {
    Limit(u32),
    /// `None`: the file is on its chains.
    Block(Option<SealedBlock>),
    Files(Vec<Result<FoundFile>>),
    /// The claim is not granted yet.
    Waiting,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundFile {
    pub attributes: Attributes,
    /// `None`: a reader has to open the file.
    pub block: Option<SealedBlock>,
}
