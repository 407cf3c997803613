//! Identifiers. Each is a newtype, so that a chain cannot be passed where an inode is expected.

use std::fmt;
use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::error::Error;

macro_rules! id {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, schemars::JsonSchema)]
        #[serde(transparent)]
        pub struct $name(pub $inner);

        impl $name {
            /// The bare number.
            #[must_use]
            pub const fn get(self) -> $inner {
                self.0
            }

            /// The id that follows this one (saturating: ids never wrap).
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0.saturating_add(1))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self.0)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}", self.0)
            }
        }
    };
}

id! {
    /// An inode. Never reused, so a late message about a deleted file cannot affect a new one.
    InodeId(u64)
}
id! {
    /// Position of a chunk in its file: byte offset / chunk size.
    ChunkIndex(u32)
}
id! {
    /// Position of a 4 KiB block in its chunk.
    BlockIndex(u32)
}
id! {
    /// A replication chain.
    ChainId(u32)
}
id! {
    /// An immutable list of chains over which files are striped.
    ChainTableId(u32)
}
id! {
    /// Number of one configuration of one chain. Every change of a member or its state raises it.
    Epoch(u64)
}
id! {
    /// Counts how often a session has given up everything it held, or lost it; see [`Hold`].
    HoldEpoch(u64)
}
id! {
    /// A storage node.
    StorageId(u32)
}
id! {
    /// A metadata server; also its Raft node id.
    MetaId(u64)
}
id! {
    /// Counts the machines that have used one server name. A replacement machine gets a certificate
    /// with a higher issue; from then on the group refuses lower ones.
    CertificateIssue(u32)
}
id! {
    /// The session of one mount or admin tool with the metadata group. 0 is the system itself.
    SessionId(u64)
}

/// Exclusive access of one session to an inode: no other session reads or changes it until it is
/// returned or the epoch ends. This is the simplest form of an NFSv4 delegation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Hold {
    pub session: SessionId,
    pub epoch: HoldEpoch,
}
id! {
    /// Position of a request within its session and channel.
    SequenceNumber(u64)
}
id! {
    /// Version of the whole routing table. Every change of a chain or node raises it.
    RoutingVersion(u64)
}
id! {
    /// One run of one process; distinguishes a restart from a short interruption. For a storage
    /// node it rises with every start.
    Incarnation(u64)
}
id! {
    /// A writer in a version vector: the session of a client.
    ActorId(u64)
}
id! {
    /// An open file or directory of one mount.
    FileHandleId(u64)
}
id! {
    /// One version of a volume's key-encryption key.
    KekVersion(u32)
}
id! {
    /// Counts how often the key service has told all mounts to fetch their keys again.
    KeyRevision(u64)
}

id! {
    /// A snapshot. Numbers rise over all volumes, begin at 1 and are never reused.
    SnapshotId(u32)
}

impl KekVersion {
    /// The key in `files.key`, which is the same for all volumes.
    pub const FILES_KEY: Self = Self(1);
}

impl InodeId {
    /// The root directory. FUSE uses the same number for it.
    pub const ROOT: Self = Self(1);
}

impl SessionId {
    /// Requests of the metadata group itself, such as removing the chunks of unlinked files.
    pub const SYSTEM: Self = Self(0);
}

/// The content of a regular file: chunks belong to it, and an inode points to it. Never reused.
///
/// A file's key is bound to it, so whoever creates a file must know the id beforehand. Each session
/// therefore has numbers of its own (docs/internals/chains.md).
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, schemars::JsonSchema, Display,
)]
#[display("{origin}.{number}")]
pub struct DataId {
    /// The session that chose the number. [`SessionId::SYSTEM`]: the metadata group did.
    pub origin: SessionId,
    pub number: u64,
}

impl DataId {
    /// An id whose number comes from the group's counter, which also numbers inodes and conflicts.
    #[must_use]
    pub const fn numbered(number: u64) -> Self {
        Self {
            origin: SessionId::SYSTEM,
            number,
        }
    }

    /// Spreads files over chains and replicas: files that are created in a row get consecutive
    /// values.
    #[must_use]
    pub const fn spread(self) -> u32 {
        self.origin.0.wrapping_add(self.number) as u32
    }

    /// Origin and number, little-endian, as checksums and associated data contain them.
    #[must_use]
    pub const fn to_bytes(self) -> [u8; 16] {
        ((self.number as u128) << 64 | self.origin.0 as u128).to_le_bytes()
    }

    #[must_use]
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        let both = u128::from_le_bytes(bytes);
        Self {
            origin: SessionId(both as u64),
            number: (both >> 64) as u64,
        }
    }
}

impl fmt::Debug for DataId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DataId({self})")
    }
}

/// One chunk of a file's data.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, Display, derive_more::Debug,
)]
#[display("{data}:{index}")]
#[debug("ChunkId({self})")]
pub struct ChunkId {
    pub data: DataId,
    pub index: ChunkIndex,
}

impl ChunkId {
    #[must_use]
    pub const fn new(data: DataId, index: ChunkIndex) -> Self {
        Self { data, index }
    }
}

/// Identifies a request for exactly-once execution. A retry has the same id.
///
/// `channel` separates independent streams of one session (for example one per chain), so that each
/// can be pruned on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct RequestId {
    pub session: SessionId,
    pub channel: u32,
    pub sequence: SequenceNumber,
}

impl RequestId {
    /// A request of the system itself. Such requests are idempotent and are never remembered.
    pub const SYSTEM: Self = Self {
        session: SessionId::SYSTEM,
        channel: 0,
        sequence: SequenceNumber(0),
    };

    #[must_use]
    pub const fn is_system(&self) -> bool {
        self.session.0 == 0
    }
}

/// A cluster. `dfs init` draws the id at random; it is written as 32 hex digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display, derive_more::Debug)]
#[display("{:032x}", u128::from_be_bytes(self.0))]
#[debug("ClusterId({self})")]
pub struct ClusterId(pub [u8; 16]);

impl ClusterId {
    /// Ends the ids of clusters whose inodes have a generation. Release aee6836f made ids without
    /// it, and its NFS handles must stay valid.
    const MARK: [u8; 4] = *b"dfs2";

    /// The id of a new cluster.
    #[must_use]
    pub fn from_random(random: [u8; 12]) -> Self {
        let mut id = [0; 16];
        id[..12].copy_from_slice(&random);
        id[12..].copy_from_slice(&Self::MARK);
        Self(id)
    }

    /// The generation of all its inodes. The kernel puts it into NFS handles, and so refuses those
    /// of another cluster.
    #[must_use]
    pub fn generation(self) -> u32 {
        match self.0 {
            [a, b, c, d, ..] if self.0.ends_with(&Self::MARK) => u32::from_le_bytes([a, b, c, d]).max(1),
            _ => 0,
        }
    }
}

/// What a text should be, but is not.
#[derive(Debug, thiserror::Error)]
enum Unreadable<'a> {
    #[error("cluster id {0:?} is not 32 hex digits")]
    ClusterId(&'a str),
    #[error("role {0:?} is none of meta, storage, client, admin")]
    Role(&'a str),
    #[error("node name {0:?} is not like meta-1 or storage-2")]
    NodeName(&'a str),
}

crate::error::error_code!(Unreadable<'_> => InvalidArgument);

impl FromStr for ClusterId {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let bad = || Unreadable::ClusterId(text);
        if text.len() != 32 || !text.is_ascii() {
            return Err(bad().into());
        }
        let mut id = [0_u8; 16];
        for (byte, pair) in id.iter_mut().zip(text.as_bytes().as_chunks::<2>().0) {
            let pair = std::str::from_utf8(pair).map_err(|_| bad())?;
            *byte = u8::from_str_radix(pair, 16).map_err(|_| bad())?;
        }
        Ok(Self(id))
    }
}

/// The data on one storage node's disk. The id is drawn at random when the store is created. A
/// different id under the same node name means a different disk that has none of the node's data.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, Display, derive_more::Debug,
)]
#[display("{:032x}", u128::from_be_bytes(self.0))]
#[debug("StoreId({self})")]
pub struct StoreId(pub [u8; 16]);

/// The role that a certificate grants to its holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Meta,
    Storage,
    Client,
    Admin,
    Keys,
}

impl Role {
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Meta => "meta",
            Self::Storage => "storage",
            Self::Client => "client",
            Self::Admin => "admin",
            Self::Keys => "keys",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Role {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        [Self::Meta, Self::Storage, Self::Client, Self::Admin, Self::Keys]
            .into_iter()
            .find(|role| role.as_str() == text)
            .ok_or_else(|| Unreadable::Role(text).into())
    }
}

/// A member of the cluster by role and number: `meta-1`, `storage-3`, `client-7`. Its certificate
/// contains this name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display, derive_more::Debug)]
#[display("{role}-{number}")]
#[debug("{role}-{number}")]
pub struct NodeName {
    pub role: Role,
    pub number: u64,
}

impl NodeName {
    #[must_use]
    pub const fn new(role: Role, number: u64) -> Self {
        Self { role, number }
    }
}

impl From<StorageId> for NodeName {
    fn from(id: StorageId) -> Self {
        Self::new(Role::Storage, u64::from(id.0))
    }
}

impl From<MetaId> for NodeName {
    fn from(id: MetaId) -> Self {
        Self::new(Role::Meta, id.0)
    }
}

impl FromStr for NodeName {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let bad = || Unreadable::NodeName(text);
        let (role, number) = text.split_once('-').ok_or_else(bad)?;
        Ok(Self {
            role: role.parse()?,
            number: number.parse().map_err(|_| bad())?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_ids_round_trip_through_text() {
        for text in ["meta-1", "storage-42", "client-7", "admin-1"] {
            assert_eq!(
                text.parse::<NodeName>().map(|name| name.to_string()).ok().as_deref(),
                Some(text)
            );
        }
        for text in ["", "meta", "meta-", "meta-x", "tape-1", "-1"] {
            assert!(text.parse::<NodeName>().is_err(), "{text:?}");
        }
        let id = ClusterId([0xab; 16]);
        assert_eq!(id.to_string().parse::<ClusterId>().ok(), Some(id));
        assert!("ab".parse::<ClusterId>().is_err());
        assert!("é".repeat(16).parse::<ClusterId>().is_err());
    }
}
