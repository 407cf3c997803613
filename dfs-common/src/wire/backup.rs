//! Backups of the key service (docs/guides/keys.md).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::key_parts::{Envelope, PublicKey};
use crate::id::KekVersion;
use crate::time::Timestamp;
use crate::volume::VolumeId;

/// Who can open a backup. Key servers need only this to make one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupLock {
    pub to: PublicKey,
    /// With it, a passphrase gives the private key. `None`: the custodians have that.
    pub salt: Option<[u8; 16]>,
    /// The root key, which no key server may know, sealed to `to`.
    pub root: Option<Envelope>,
}

/// Each key server keeps a current backup in this directory of its machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPlan {
    pub directory: String,
    pub lock: BackupLock,
}

/// The highest version of each volume's KEK in a backup.
pub type Coverage = BTreeMap<VolumeId, KekVersion>;

/// A backup that exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRecord {
    /// Machine and path. A later backup at the same place replaces it.
    pub place: String,
    pub at: Timestamp,
    pub covers: Coverage,
}

impl BackupRecord {
    /// Records of the same backup that each fit into a command, and together cover what this one
    /// does. There is at least one.
    #[must_use]
    pub fn into_pieces(mut self) -> Vec<Self> {
        const COVERED_MAX: usize = 16_384;
        let mut pieces = Vec::new();
        while let Some(&first) = self.covers.keys().nth(COVERED_MAX) {
            let rest = self.covers.split_off(&first);
            pieces.push(self.clone());
            self.covers = rest;
        }
        pieces.push(self);
        pieces
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownBackups {
    /// Those that administrators have made. Each covers only the volume that was asked about.
    pub files: Vec<BackupRecord>,
    /// The directory of the automatic ones.
    pub automatic: Option<String>,
}

/// How well backups cover the keys, for `dfs health`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupState {
    /// When the last one was made. `None`: there is none.
    pub last: Option<Timestamp>,
    pub is_automatic: bool,
    /// Volumes whose current version is in no backup.
    pub uncovered: BTreeSet<VolumeId>,
    /// Why this server cannot write its automatic backup.
    pub fault: Option<String>,
}
