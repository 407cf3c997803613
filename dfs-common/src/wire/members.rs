//! How machines and people get certificates from the key service, and lose them
//! (docs/internals/access.md).

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::key_parts::LogMark;
pub use super::key_parts::{Confidential, MemberKey};
use super::machines::{MachineAdmission, MachineApplication};
use crate::access::PrincipalName;
use crate::error::Error;
use crate::id::{CertificateIssue, MetaId, NodeName, Role};
use crate::time::Timestamp;

/// Most names that can have revoked certificates. Every storage node gets the whole list.
pub const REVOKED_MAX: usize = 4_096;

/// For each name with revoked certificates, the lowest issue that is valid.
pub type Revoked = BTreeMap<NodeName, CertificateIssue>;

/// Where the servers of one group are.
pub type Addresses = BTreeMap<MetaId, SocketAddr>;

/// What a key server must know of the cluster: which certificates are valid, where the
/// servers are, and how far its own group has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Validity {
    /// The time of the metadata group.
    pub time: Timestamp,
    /// With the metadata servers that were replaced.
    pub revoked: Revoked,
    pub meta: Addresses,
    /// Only those that have moved.
    pub key_servers: Addresses,
    /// What the last leader of the key servers has reported as committed.
    pub committed: LogMark,
    /// The host names that metadata and key servers have reported.
    pub names: BTreeMap<NodeName, String>,
}

/// Lets one machine join, once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    pub role: Role,
    /// `None`: the first one that no member has had.
    pub number: Option<u64>,
    /// Where the others reach a storage node.
    pub address: Option<SocketAddr>,
    /// The BLAKE3 hash of the secret in the join token.
    pub hash: [u8; 32],
    pub seconds: u32,
}

/// An OpenID Connect provider that vouches for users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provider {
    pub issuer: String,
    /// The cluster's name there. It is a client that may use the device grant.
    pub client_id: String,
    /// In PEM. `None`: the authorities that a key server's system trusts.
    pub authorities: Option<String>,
}

/// What some providers need besides.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderOptions {
    /// `None`: the cluster is a public client.
    pub client_secret: Option<Confidential>,
    /// An HTTP proxy; its URL may have a password. `None`: what a key server's environment names.
    pub proxy: Option<Confidential>,
}

/// Changes how a user may log in. `None` removes that way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoginChange {
    Passphrase(Option<Confidential>),
    /// The claim `sub` that the provider has for the user.
    Subject(Option<String>),
}

/// What a caller without a certificate may ask of a key server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GuestRequest {
    Join {
        secret: Confidential,
        key: MemberKey,
    },
    LogIn {
        user: PrincipalName,
        passphrase: Confidential,
        key: MemberKey,
    },
    /// Begins a log-in at the provider (RFC 8628).
    BeginAtProvider,
    LogInByProvider {
        device_code: Confidential,
        key: MemberKey,
    },
    JoinMachine(Box<MachineApplication>),
    /// The same for a machine with the disks of the one that it replaces. From protocol 37 on.
    JoinWithStores(Box<MachineApplication>, Vec<super::machines::FoundStore>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GuestResponse {
    Admitted(Box<Admission>),
    Prompt(Prompt),
    /// The user has not finished at the provider yet.
    Pending,
    Failed(Error),
    /// Like `Pending`, and the provider wants longer pauses.
    SlowDown,
    MachineAdmitted(Box<MachineAdmission>),
    /// This server does not lead, and the key servers are there now.
    Elsewhere(Addresses),
}

/// Everything that a new member needs besides its private key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    /// Both in PEM.
    pub certificate: String,
    pub authority: String,
    pub meta: Vec<(MetaId, SocketAddr)>,
    /// See [`Invitation::address`].
    pub address: Option<SocketAddr>,
    pub user: Option<PrincipalName>,
    pub key_servers: Addresses,
    /// The host names of metadata and key servers.
    pub names: BTreeMap<NodeName, String>,
    /// The metadata group is in Byzantine mode.
    pub byzantine: bool,
}

/// Where a user confirms a log-in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prompt {
    pub url: String,
    pub user_code: String,
    pub device_code: Confidential,
    /// The pause between two questions whether the user has finished.
    pub interval_s: u32,
    /// For how long the code is valid.
    pub expires_s: u32,
}

/// What the audit trail records about certificates and log-ins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberEvent {
    Renew,
    Invite(NodeName),
    /// Both say how, and from where.
    Join(String),
    LogIn(String),
    /// Says what has changed.
    SetLogin(String),
    /// Says how many machines, and whose place they take.
    InviteMachines(String),
}

/// Whom the HTTP API or the console wants to act for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delegation {
    pub name: NodeName,
    /// That of the member's own certificate, so that both are revoked together.
    pub issue: CertificateIssue,
    pub key: MemberKey,
}
