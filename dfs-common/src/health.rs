//! What can be wrong with a cluster: one code for each kind of finding.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorCode};
use crate::time::Timestamp;

/// Declares the codes once, with their names. The metadata group stores the position of a code in
/// this list, so new ones come last.
macro_rules! codes {
    ($($code:ident = $name:literal,)*) => {
        /// The kind of a finding. `core/health` explains each.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum HealthCode {
            $(#[serde(rename = $name)] $code,)*
        }

        impl HealthCode {
            pub const ALL: &[Self] = &[$(Self::$code,)*];

            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$code => $name,)*
                }
            }
        }
    };
}

codes! {
    NoLeader = "NO_LEADER",
    NoChains = "NO_CHAINS",
    ChainFailed = "CHAIN_FAILED",
    DataLost = "DATA_LOST",
    DiskReplaced = "DISK_REPLACED",
    ChainDegraded = "CHAIN_DEGRADED",
    NodeDown = "NODE_DOWN",
    NodeMaintenance = "NODE_MAINTENANCE",
    NodeUnheard = "NODE_UNHEARD",
    MetaDown = "META_DOWN",
    DiskSlow = "DISK_SLOW",
    DiskCondemned = "DISK_CONDEMNED",
    DataDamaged = "DATA_DAMAGED",
    StorageFull = "STORAGE_FULL",
    MetaNearlyFull = "META_NEARLY_FULL",
    ResourcesShort = "RESOURCES_SHORT",
    ClockSkew = "CLOCK_SKEW",
    PortTaken = "PORT_TAKEN",
    ResyncsPaused = "RESYNCS_PAUSED",
    Panicked = "PANICKED",
    OldAddress = "OLD_ADDRESS",
    RemovedFilesOpen = "REMOVED_FILES_OPEN",
    KeysUnavailable = "KEYS_UNAVAILABLE",
    KeyServerDown = "KEY_SERVER_DOWN",
    KeyWrapperFailed = "KEY_WRAPPER_FAILED",
    KeyServiceSoft = "KEY_SERVICE_SOFT",
    NoCustodians = "NO_CUSTODIANS",
    CertExpires = "CERT_EXPIRES",
    KeysLost = "KEYS_LOST",
    KeyBackupStale = "KEY_BACKUP_STALE",
    NoKeyBackup = "NO_KEY_BACKUP",
    NodeLockedOut = "NODE_LOCKED_OUT",
    NotReported = "NOT_REPORTED",
    AuditShort = "AUDIT_SHORT",
    ChainsNotSpread = "CHAINS_NOT_SPREAD",
    FewMachines = "FEW_MACHINES",
    MachineDown = "MACHINE_DOWN",
    MachineNameShared = "MACHINE_NAME_SHARED",
    LinkSlow = "LINK_SLOW",
    FeedBehind = "FEED_BEHIND",
    SnapshotLate = "SNAPSHOT_LATE",
    BackupOld = "BACKUP_OLD",
    StandbyBehind = "STANDBY_BEHIND",
    GatewayDown = "GATEWAY_DOWN",
    MetaBanned = "META_BANNED",
    NodeOutvoted = "NODE_OUTVOTED",
    ChangesLost = "CHANGES_LOST",
    MachineEssential = "MACHINE_ESSENTIAL",
    StorageNearlyFull = "STORAGE_NEARLY_FULL",
    UpgradeOpen = "UPGRADE_OPEN",
    MetaFrozen = "META_FROZEN",
    LimitNear = "LIMIT_NEAR",
    ClassShort = "CLASS_SHORT",
    TieringStalled = "TIERING_STALLED",
}

impl fmt::Display for HealthCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for HealthCode {
    type Err = Error;

    /// Ignores case, since people type it.
    fn from_str(text: &str) -> Result<Self, Error> {
        let mut all = Self::ALL.iter().copied();
        all.find(|code| code.name().eq_ignore_ascii_case(text)).ok_or_else(|| {
            Error::new(
                ErrorCode::InvalidArgument,
                format!("{text:?} is not the code of a finding; see: dfs health list"),
            )
        })
    }
}

/// A finding, as the metadata group records it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    pub code: HealthCode,
    /// The server, mount or chain that has it. Empty: the cluster.
    pub subject: String,
    /// For people.
    pub detail: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum HealthChange {
    Raised,
    Cleared,
}

/// An entry of the cluster's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthEvent {
    /// Rises by one with each event.
    pub number: u64,
    pub at: Timestamp,
    pub change: HealthChange,
    /// As it was when it was raised.
    pub problem: Problem,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_read_as_they_are_written() {
        for &code in HealthCode::ALL {
            assert_eq!(code.to_string().parse(), Ok(code));
            assert_eq!(code.name().to_lowercase().parse(), Ok(code));
        }
        assert!("".parse::<HealthCode>().is_err());
    }
}
