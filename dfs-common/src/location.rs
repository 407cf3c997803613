//! Where a server stands: the failure domains that it shares with others.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorCode, Result};
use crate::id::CertificateIssue;

/// Longest name of a machine, a rack or a site. Linux allows as much for a host name.
pub const DOMAIN_NAME_MAX_BYTES: usize = 64;

/// Longest name in the DNS.
pub const HOST_NAME_MAX_BYTES: usize = 253;

/// Most addresses that a server reports of its machine.
pub const ADDRESSES_MAX: usize = 32;

/// Between the name and the address of a machine that shares its host name with another.
pub const TWIN_SEPARATOR: char = '@';

/// A server without a rack counts as alone in one with its machine, and likewise for sites.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Location {
    pub machine: String,
    pub rack: Option<String>,
    pub site: Option<String>,
    /// The name that resolves to the server's address, if it has one.
    pub host: Option<String>,
}

/// What a server tells the metadata leader of its machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineReport {
    pub location: Location,
    /// The machine's addresses, if its name is only its host name. Other machines may have that
    /// too.
    pub addresses: Option<Vec<IpAddr>>,
    /// That of the server's certificate, so that a replaced machine's last report does not count.
    pub issue: CertificateIssue,
}

impl MachineReport {
    /// Whether it is small enough for the routing table.
    #[must_use]
    pub fn is_within_limits(&self) -> bool {
        let Location {
            machine,
            rack,
            site,
            host,
        } = &self.location;
        let mut names = [machine].into_iter().chain(rack).chain(site);
        names.all(|name| name.len() <= DOMAIN_NAME_MAX_BYTES)
            && host.as_ref().is_none_or(|host| host.len() <= HOST_NAME_MAX_BYTES)
    }
}

/// # Errors
/// `InvalidArgument` unless it can name a machine, a rack or a site.
pub fn check_domain_name(name: &str) -> Result<()> {
    let is_allowed = |c: char| c.is_alphanumeric() || "._-".contains(c);
    if (1..=DOMAIN_NAME_MAX_BYTES).contains(&name.len()) && name.chars().all(is_allowed) {
        return Ok(());
    }
    Err(Error::new(
        ErrorCode::InvalidArgument,
        format!("{name:?} is no name for a machine, rack or site: use up to 64 letters, digits, and any of . _ -"),
    ))
}
