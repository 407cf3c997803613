//! What the vault keeps of a token for machines.

use dfs_common::wire::machines::{Candidate, Seat};
use dfs_common::{CertificateIssue, NodeName, Timestamp};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MachineTicket {
    /// A revocation of this name ends the token.
    pub(crate) by: (NodeName, CertificateIssue),
    pub(crate) until: Timestamp,
    pub(crate) seats: Vec<Seat>,
    /// One for each seat that is taken.
    pub(crate) taken: Vec<Taken>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Taken {
    pub(crate) by: Candidate,
    pub(crate) at: Timestamp,
    pub(crate) members: Vec<(NodeName, CertificateIssue)>,
}
