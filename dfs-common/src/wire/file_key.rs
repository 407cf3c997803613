//! The key of a file, as messages carry it.

use serde::{Deserialize, Serialize};

use crate::id::{ChainTableId, DataId, InodeId, KekVersion, SessionId};
use crate::volume::VolumeId;

/// A file's data key, wrapped with the key-encryption key of this version (AES-256-GCM: nonce 12 B,
/// key 32 B, tag 16 B). Servers cannot unwrap it. It opens only with the file's volume and data id.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct WrappedKey {
    pub kek_version: u32,
    #[serde(with = "crate::codec::in_bulk")]
    pub bytes: Vec<u8>,
}

impl WrappedKey {
    #[must_use]
    pub const fn version(&self) -> KekVersion {
        KekVersion(self.kek_version)
    }
}

/// The key of a file that is being created, and what it is bound to.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NewKey {
    /// Must be the volume of the directory.
    pub volume: VolumeId,
    pub data: NewData,
    pub wrapped: WrappedKey,
}

/// Which data id a new file gets. A session cannot name an id of another session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum NewData {
    /// The one with the number of the new inode, for a session that has reserved that number.
    #[default]
    LikeInode,
    /// One of the session's own numbers, which begin at 1.
    OfSession(u64),
    /// Like `LikeInode`, from a mount that has laid the file out on this table already. The group
    /// may have a newer one by now.
    LikeInodeOn(ChainTableId),
}

impl NewData {
    /// The id, if this session creates this inode.
    #[must_use]
    pub const fn id(self, session: SessionId, inode: InodeId) -> DataId {
        match self {
            Self::LikeInode | Self::LikeInodeOn(_) => DataId::numbered(inode.0),
            Self::OfSession(number) => DataId {
                origin: session,
                number,
            },
        }
    }
}
