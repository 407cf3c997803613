//! The one TOML configuration file: what a process needs to find and join its cluster. This module
//! has only the types. The caller reads the file and resolves its paths, which are relative to the
//! file's own directory.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::id::{ClusterId, MetaId, NodeName};

/// `cluster.toml` (for a client or admin tool) or `node.toml` (for a server: the same, with
/// `[node]`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterConfig {
    /// 32 hex digits.
    pub cluster: String,
    /// Directory with `ca.pem`, `cert.pem`, `key.pem`, and on metadata servers `meta.key`. Without
    /// a key service, clients have `files.key` there.
    pub credentials: PathBuf,
    /// The library that seals and opens files and metadata.
    #[serde(default, skip_serializing_if = "CipherLibrary::is_default")]
    pub cipher_library: CipherLibrary,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeSection>,
    /// Every metadata server.
    pub meta: Vec<MetaServer>,
    /// Every key server. Without any, all clients share the key in `files.key`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<MetaServer>,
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

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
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
    /// Its data directory.
    pub data: PathBuf,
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
    /// # Errors
    /// `InvalidArgument` when the id is malformed.
    pub fn cluster_id(&self) -> crate::Result<ClusterId> {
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
}

impl NodeSection {
    /// # Errors
    /// `InvalidArgument` when the name is not like `meta-1`.
    pub fn node_name(&self) -> crate::Result<NodeName> {
        self.name.parse()
    }

    #[must_use]
    pub fn advertised(&self) -> SocketAddr {
        self.advertise.unwrap_or(self.listen)
    }
}
