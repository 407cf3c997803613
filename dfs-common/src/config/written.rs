//! The configuration as its file has it, where an address may have a host name.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{CipherLibrary, ClusterConfig, NodeSection, is_default};
use crate::error::{Error, ErrorCode};
use crate::id::{NodeName, Role};
use crate::location::HOST_NAME_MAX_BYTES;

/// `10.0.0.1:7100`, `[fd00::1]:7100` or `m1.example:7100`. It is stored and sent as that text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct HostPort {
    /// Its IP address is 0.0.0.0 until `host` is resolved.
    pub address: SocketAddr,
    pub host: Option<String>,
}

impl HostPort {
    #[must_use]
    pub const fn new(address: SocketAddr, host: Option<String>) -> Self {
        Self { address, host }
    }

    #[must_use]
    pub fn with_port(&self, port: u16) -> Self {
        Self::new(SocketAddr::new(self.address.ip(), port), self.host.clone())
    }

    /// Where a server with this address listens.
    #[must_use]
    pub fn to_bind(&self) -> SocketAddr {
        let ip = match self.address.ip() {
            ip if self.host.is_none() => ip,
            IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        SocketAddr::new(ip, self.address.port())
    }
}

impl From<SocketAddr> for HostPort {
    fn from(address: SocketAddr) -> Self {
        Self::new(address, None)
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Some(host) => write!(f, "{host}:{}", self.address.port()),
            None => self.address.fmt(f),
        }
    }
}

impl FromStr for HostPort {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let named = || {
            let (host, port) = text.rsplit_once(':')?;
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
            // Otherwise a mistyped IP address would pass as a name.
            let has_letter = host.bytes().any(|byte| byte.is_ascii_alphabetic());
            let address = SocketAddr::from((Ipv4Addr::UNSPECIFIED, port.parse().ok()?));
            (has_letter && host.len() <= HOST_NAME_MAX_BYTES && host.bytes().all(is_allowed))
                .then(|| Self::new(address, Some(host.to_owned())))
        };
        let numeric = text.parse::<SocketAddr>().ok().map(Self::from);
        numeric.or_else(named).ok_or_else(|| {
            let detail = format!("{text:?} is not an address such as 10.0.0.1:7100, [fd00::1]:7100 or m1.example:7100");
            Error::new(ErrorCode::InvalidArgument, detail)
        })
    }
}

impl TryFrom<String> for HostPort {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map_err(|error: Error| error.detail)
    }
}

impl From<HostPort> for String {
    fn from(address: HostPort) -> Self {
        address.to_string()
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "the switches of a file")]
pub(super) struct WrittenConfig {
    cluster: String,
    credentials: PathBuf,
    #[serde(default, skip_serializing_if = "is_default")]
    cipher_library: CipherLibrary,
    #[serde(default, skip_serializing_if = "is_default")]
    follow_moves: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    byzantine: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    confirm_reads: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    sign_writes: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    node: Option<NodeSection>,
    meta: Vec<WrittenServer>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    keys: Vec<WrittenServer>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenServer {
    id: u64,
    address: HostPort,
}

impl From<WrittenConfig> for ClusterConfig {
    fn from(written: WrittenConfig) -> Self {
        let mut config = Self {
            cluster: written.cluster,
            credentials: written.credentials,
            cipher_library: written.cipher_library,
            node: written.node,
            meta: Vec::new(),
            keys: Vec::new(),
            names: BTreeMap::new(),
            follow_moves: written.follow_moves,
            byzantine: written.byzantine,
            confirm_reads: written.confirm_reads,
            sign_writes: written.sign_writes,
        };
        for (role, group) in [(Role::Meta, written.meta), (Role::Keys, written.keys)] {
            for server in group {
                config.add_server(NodeName::new(role, server.id), server.address);
            }
        }
        config
    }
}

impl From<ClusterConfig> for WrittenConfig {
    fn from(config: ClusterConfig) -> Self {
        let group = |role| {
            let servers = config.servers().filter(|(name, _)| name.role == role);
            servers
                .map(|(name, address)| WrittenServer {
                    id: name.number,
                    address,
                })
                .collect()
        };
        let (meta, keys) = (group(Role::Meta), group(Role::Keys));
        Self {
            cluster: config.cluster,
            credentials: config.credentials,
            cipher_library: config.cipher_library,
            follow_moves: config.follow_moves,
            byzantine: config.byzantine,
            confirm_reads: config.confirm_reads,
            sign_writes: config.sign_writes,
            node: config.node,
            meta,
            keys,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_written_as_it_was_read() {
        for text in ["10.0.0.1:7100", "[fd00::1]:7100", "m1:1", "meta.service.consul.:7100"] {
            assert_eq!(text.parse::<HostPort>().unwrap().to_string(), text);
        }
        for text in ["", "m1", "m1:", "10.0.0:7100", "fd00::1:7100", "a b:1", "m1:70000"] {
            assert!(text.parse::<HostPort>().is_err(), "{text}");
        }
    }
}
