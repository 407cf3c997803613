//! What the vault keeps of a token for machines.

use dfs_common::wire::machines::{Candidate, Seat};
use dfs_common::{CertificateIssue, NodeName, Role, Timestamp};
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

/// The end of a revoked token. The release before takes it for expired.
pub(crate) const REVOKED: Timestamp = Timestamp::from_nanos(0);

/// For so long after its end, a token is still known, and a join can be repeated.
const KEPT_NS: i64 = 7 * 24 * 60 * 60 * 1_000_000_000;

impl Taken {
    /// The machine's administrator and host.
    pub(crate) fn tools(&self) -> impl Iterator<Item = (NodeName, CertificateIssue)> {
        let members = self.members.iter().copied();
        members.filter(|(name, _)| matches!(name.role, Role::Admin | Role::Client))
    }
}

impl MachineTicket {
    pub(crate) fn free_seats(&self, now: Timestamp) -> &[Seat] {
        let free = self.seats.get(self.taken.len()..);
        free.filter(|_| now < self.until).unwrap_or_default()
    }

    pub(crate) fn is_old(&self, now: Timestamp) -> bool {
        let last = self.taken.iter().map(|it| it.at).fold(self.until, Timestamp::max);
        !self.seats.is_empty() && last.nanos.saturating_add(KEPT_NS) < now.nanos
    }

    /// A ticket without seats admits nobody. It says which certificates end with which machine.
    pub(crate) fn archived(&self) -> Option<Self> {
        let tools = |it: &Taken| Taken {
            members: it.tools().collect(),
            ..it.clone()
        };
        let taken: Vec<_> = self
            .taken
            .iter()
            .map(tools)
            .filter(|it| !it.members.is_empty())
            .collect();
        (!taken.is_empty()).then(|| Self {
            by: self.by,
            until: self.until,
            seats: Vec::new(),
            taken,
        })
    }
}
