//! The one TOML configuration file: what a process needs to find and join its cluster. This module
//! has only the types. The caller reads the file and resolves its paths, which are relative to the
//! file's own directory.

mod written;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

pub use self::written::HostPort;
use self::written::WrittenConfig;
use crate::id::{ClusterId, MetaId, NodeName, Role};

/// `cluster.toml` (for a client or admin tool) or `node.toml` (for a server: the same, with
/// `[node]`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WrittenConfig", into = "WrittenConfig")]
#[expect(clippy::struct_excessive_bools, reason = "the switches of a file")]
pub struct ClusterConfig {
    /// 32 hex digits.
    pub cluster: String,
    /// Directory with `ca.pem`, `cert.pem`, `key.pem`, and on metadata servers `meta.key`. Without
    /// a key service, clients have `files.key` there.
    pub credentials: PathBuf,
    /// The library that seals and opens files and metadata.
    pub cipher_library: CipherLibrary,

    pub node: Option<NodeSection>,
    /// Every metadata server.
    pub meta: Vec<MetaServer>,
    /// Every key server. Without any, all clients share the key in `files.key`.
    pub keys: Vec<MetaServer>,
    /// The servers whose address is written with a host name. Until that is resolved, their IP
    /// address is 0.0.0.0.
    pub names: BTreeMap<NodeName, String>,
    /// Servers and mounts write the addresses of servers that have moved into this file.
    pub follow_moves: bool,
    /// The metadata group has four servers, of which one may lie. Every process asks all of them.
    pub byzantine: bool,
    /// A second member of the chain confirms each read, as it always does in Byzantine mode.
    pub confirm_reads: bool,
    /// Mutations of chunks are signed and need a signature, as they always do in Byzantine mode.
    pub sign_writes: bool,
}

/// A library that computes AES-256-GCM. Both seal to the same bytes, so each process can have its
/// own choice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CipherLibrary {
    /// AWS-LC, in C and assembly. The faster one.
    #[default]
    AwsLc,
    /// RustCrypto's `aes-gcm`, in Rust.
    AesGcm,
}

impl CipherLibrary {
    pub const ALL: [Self; 2] = [Self::AwsLc, Self::AesGcm];
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MetaServer {
    pub id: u64,
    /// Host and port at which other processes reach it.
    pub address: SocketAddr,
}

/// Additional settings of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeSection {
    /// For example `meta-1` or `storage-2`.
    pub name: String,
    /// Local address to bind.
    pub listen: SocketAddr,
    /// The address at which others reach it, if that differs from `listen` (which may be 0.0.0.0).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advertise: Option<SocketAddr>,
    /// A name that resolves to the address at which others reach it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Default: the host name of the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// Its data directory.
    pub data: PathBuf,
    /// The server does not create that directory: if it is missing, so is the disk.
    #[serde(default, skip_serializing_if = "is_default")]
    pub data_must_exist: bool,
    /// The server keeps the place of one that has not joined yet, and removes itself afterwards.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stand_in: bool,
    /// Address at which it exports its metrics for Prometheus. By default it does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<SocketAddr>,
    /// Storage only: bytes that the node may use. Default: the size of the whole file system.
    #[serde(default, deserialize_with = "size", skip_serializing_if = "Option::is_none")]
    pub capacity_bytes: Option<u64>,
    /// Storage only: the most that a scrub reads per second. By default a round takes about two
    /// weeks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scrub_mib_per_s: Option<u64>,
    /// Metadata only: most entries in the log between two snapshots. Default: a million, but from
    /// 50,000 on, a snapshot is made when the log is as large as the last one. A lower number makes
    /// starts faster and writes more to the disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot_every: Option<u64>,
    /// Default: on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pacing: Option<Pacing>,
    /// Key servers only: what protects the master key. Default: files in `credentials/wrapping`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wrapper: Option<WrapperConfig>,
}

/// A number of bytes, or a text such as `"4 TiB"`.
fn size<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "a number of bytes, or a size such as \"4 TiB\"")]
    enum Size {
        Bytes(u64),
        Text(String),
    }
    match Size::deserialize(from)? {
        Size::Bytes(bytes) => Ok(Some(bytes)),
        Size::Text(text) => crate::quantity::read_size(&text)
            .map(Some)
            .ok_or_else(|| serde::de::Error::custom(format_args!("{text:?} is not a size such as \"4 TiB\""))),
    }
}

/// A device or service that wraps a key server's master key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
pub enum WrapperConfig {
    Pkcs11 {
        /// The shared library of the HSM.
        module: PathBuf,
        /// The label of the token.
        token: String,
        /// A file with the user's PIN.
        pin_file: PathBuf,
    },
    /// The transit engine of OpenBao or Vault.
    OpenBao {
        /// Where the engine is mounted, such as `https://bao.example:8200/v1/transit`.
        url: String,
        token_file: PathBuf,
        /// The authorities that may have signed the server's certificate. Default: the system's.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ca_file: Option<PathBuf>,
    },
}

/// Whether a busy server delays heavy clients, so that light ones get quick answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pacing {
    #[default]
    On,
    /// For clusters where only the total throughput matters.
    Off,
}

impl ClusterConfig {
    /// A client's configuration, with its credentials beside it.
    #[must_use]
    pub fn new(cluster: ClusterId, servers: impl IntoIterator<Item = (NodeName, HostPort)>) -> Self {
        let mut config = Self {
            cluster: cluster.to_string(),
            credentials: "credentials".into(),
            cipher_library: CipherLibrary::default(),
            node: None,
            meta: Vec::new(),
            keys: Vec::new(),
            names: BTreeMap::new(),
            follow_moves: false,
            byzantine: false,
            confirm_reads: false,
            sign_writes: false,
        };
        for (name, at) in servers {
            config.add_server(name, at);
        }
        config
    }

    fn add_server(&mut self, name: NodeName, HostPort { address, host }: HostPort) {
        self.group(name.role).push(MetaServer {
            id: name.number,
            address,
        });
        self.names.extend(host.map(|host| (name, host)));
    }

    fn group(&mut self, role: Role) -> &mut Vec<MetaServer> {
        match role {
            Role::Keys => &mut self.keys,
            _ => &mut self.meta,
        }
    }

    /// The metadata servers, then the key servers.
    pub fn servers(&self) -> impl Iterator<Item = (NodeName, HostPort)> + '_ {
        let meta = self.meta.iter().map(|server| (Role::Meta, server));
        meta.chain(self.keys.iter().map(|server| (Role::Keys, server)))
            .map(|(role, server)| {
                let name = NodeName::new(role, server.id);
                (name, HostPort::new(server.address, self.names.get(&name).cloned()))
            })
    }

    /// Gives a server that is in the configuration another address.
    pub fn set_address(&mut self, name: NodeName, HostPort { address, host }: HostPort) {
        if let Some(server) = self.group(name.role).iter_mut().find(|server| server.id == name.number) {
            server.address = address;
            self.names.remove(&name);
            self.names.extend(host.map(|host| (name, host)));
        }
    }

    /// # Errors
    /// `InvalidArgument` when the id is malformed.
    pub fn cluster_id(&self) -> crate::error::Result<ClusterId> {
        self.cluster.parse()
    }

    #[must_use]
    pub fn pacing(&self) -> Pacing {
        self.node.as_ref().and_then(|node| node.pacing).unwrap_or_default()
    }

    /// The metadata servers with their ids.
    pub fn meta_addresses(&self) -> impl Iterator<Item = (MetaId, SocketAddr)> + '_ {
        self.meta.iter().map(|server| (MetaId(server.id), server.address))
    }

    /// The key servers with their ids.
    pub fn key_addresses(&self) -> impl Iterator<Item = (MetaId, SocketAddr)> + '_ {
        self.keys.iter().map(|server| (MetaId(server.id), server.address))
    }

    #[must_use]
    pub const fn signs_writes(&self) -> bool {
        self.byzantine || self.sign_writes
    }
}

impl NodeSection {
    /// A server that others reach at this address. One with a host name listens on all addresses of
    /// its family, because the name may come to mean another.
    #[must_use]
    pub fn new(name: NodeName, at: &HostPort, data: PathBuf) -> Self {
        Self {
            name: name.to_string(),
            listen: at.to_bind(),
            advertise: None,
            host: at.host.clone(),
            machine: None,
            rack: None,
            site: None,
            data,
            data_must_exist: false,
            stand_in: false,
            metrics: None,
            capacity_bytes: None,
            scrub_mib_per_s: None,
            snapshot_every: None,
            pacing: None,
            wrapper: None,
        }
    }

    /// # Errors
    /// `InvalidArgument` when the name is not like `meta-1`.
    pub fn node_name(&self) -> crate::error::Result<NodeName> {
        self.name.parse()
    }

    #[must_use]
    pub fn advertised(&self) -> SocketAddr {
        self.advertise.unwrap_or(self.listen)
    }
}
