//! How a whole machine joins a cluster, with all its roles (docs/internals/access.md).

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use super::key_parts::{Confidential, Envelope, MemberKey, PublicKey};
use crate::config::HostPort;
use crate::id::{CertificateIssue, NodeName, Role, StorageId};

/// Most machines that one token admits.
pub const SEATS_MAX: usize = 1_000;

/// Most disks in one join.
pub const DISKS_MAX: usize = 96;

/// Where metadata and key servers are, by their host names if they have some.
pub type ServerAddresses = BTreeMap<NodeName, HostPort>;

/// Lets as many machines join as it has seats.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineInvitation {
    /// The BLAKE3 hash of the secret in the join token.
    pub hash: [u8; 32],
    pub seconds: u32,
    pub seats: Vec<Seat>,
}

/// A join token that can still be used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    pub hash: [u8; 32],
    pub by: NodeName,
    pub until: crate::Timestamp,
    pub uses_left: u32,
    /// For people.
    pub admits: String,
}

/// The store of an earlier node, on the disk for this port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundStore {
    pub port: u16,
    pub cluster: String,
    pub node: StorageId,
}

/// What one machine takes over when it joins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seat {
    /// Metadata and key servers.
    pub servers: BTreeSet<NodeName>,
    /// Also a server of each group that has two on one machine at the time of the join.
    pub spreads_groups: bool,
    /// Storage nodes that retire then.
    pub retires: BTreeSet<StorageId>,
    /// The machine that it replaces, whose name and address it may have.
    pub replaces: Option<String>,
}

/// A machine as it describes itself. To repeat a join, it sends the same again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    /// One for each role, so that a storage node's key is useless with an administrator's
    /// certificate.
    pub keys: BTreeMap<Role, MemberKey>,
    pub name: String,
    pub address: IpAddr,
    pub meta_port: u16,
    pub keys_port: u16,
    /// One for each disk.
    pub storage_ports: Vec<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineApplication {
    pub secret: Confidential,
    pub candidate: Candidate,
    /// The keys that its roles need are sealed to this.
    pub to: PublicKey,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineAdmission {
    /// In PEM.
    pub authority: String,
    /// Each with its certificate in PEM. Storage nodes are in the order of their ports.
    pub members: Vec<(NodeName, String)>,
    pub servers: ServerAddresses,
    /// The contents of key files, for the members of a role.
    pub keys: Vec<(KeyFile, Envelope)>,
    /// The metadata group is in Byzantine mode.
    pub byzantine: bool,
}

/// A file among a server's credentials that all servers of its role share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyFile {
    Authority,
    Metadata,
    Files,
}

impl KeyFile {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Authority => "ca.key",
            Self::Metadata => "meta.key",
            Self::Files => "files.key",
        }
    }
}

/// What the metadata leader knows of all servers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Census {
    pub servers: BTreeMap<NodeName, CountedServer>,
    /// The highest number that a storage node has or had.
    pub last_node: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedServer {
    pub address: SocketAddr,
    pub host: Option<String>,
    pub machine: Option<String>,
    pub issue: CertificateIssue,
    /// Its present machine takes part in its group.
    pub is_up: bool,
}

impl CountedServer {
    #[must_use]
    pub fn host_port(&self) -> HostPort {
        HostPort::new(self.address, self.host.clone())
    }
}

impl Census {
    /// For each group, a server that shares its machine with another of the group, and could move
    /// to `machine`.
    #[must_use]
    pub fn crowded(&self, machine: &str) -> BTreeSet<NodeName> {
        let first = |role| {
            let mut group: Vec<_> = self.servers.iter().filter(|(name, _)| name.role == role).collect();
            // Stand-ins have higher ports than the server that stays.
            group.sort_by_key(|(_, it)| it.address.port());
            let mut placed = group
                .into_iter()
                .filter_map(|(name, it)| Some((*name, it.machine.as_deref()?)));
            if placed.clone().any(|(_, on)| on == machine) {
                return None;
            }
            let mut seen = BTreeSet::new();
            placed.find(|(_, on)| !seen.insert(*on)).map(|(name, _)| name)
        };
        [Role::Meta, Role::Keys].into_iter().filter_map(first).collect()
    }
}
