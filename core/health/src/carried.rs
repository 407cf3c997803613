//! A finding stays until a report disproves it. The leader's knowledge ends with its term, and a
//! server that is down reports nothing, so the findings that the group has recorded fill the gap.

use std::net::SocketAddr;

use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{HealthCode, MetaId, NodeName, Problem, Role, StorageId};

/// A mount that runs has reported to a new leader by then.
const MOUNTS_HEARD_MS: u64 = 5_000;

/// A leader needs this long to see for itself that a removed file stays open.
const KEEPERS_SEEN_MS: u64 = 11 * 60 * 1_000;

/// The servers that count as down, with their addresses.
pub fn silent_servers(status: &ClusterStatus) -> impl Iterator<Item = (NodeName, SocketAddr)> {
    let meta = status
        .meta
        .iter()
        .filter(|(_, it)| !it.alive)
        .map(|(&id, it)| (id.into(), it.address));
    let storage = status
        .storage
        .iter()
        .filter(|(_, it)| !it.alive)
        .map(|(&id, it)| (id.into(), it.address));
    let keys = status.key_servers.iter().filter(|(_, report)| report.is_none());
    let keys = keys.filter_map(|(name, _)| Some((*name, *status.key_addresses.get(&MetaId(name.number))?)));
    meta.chain(keys).chain(storage)
}

/// Those recorded problems whose source has not reported to the leader, which has led for `led_ms`.
pub fn unconfirmed(status: &ClusterStatus, recorded: impl Iterator<Item = Problem>, led_ms: u64) -> Vec<Problem> {
    recorded
        .filter(|problem| lacks_report(status, problem, led_ms))
        .collect()
}

fn lacks_report(status: &ClusterStatus, problem: &Problem, led_ms: u64) -> bool {
    use HealthCode as C;
    let server = problem.subject.parse::<NodeName>().ok();
    let server = server.filter(|name| matches!(name.role, Role::Meta | Role::Keys | Role::Storage));
    let is_unheard = server.map_or(led_ms < MOUNTS_HEARD_MS, |name| status.unheard.contains(&name));
    // A node that stands aside or has a fault is not alive, and reports all the same.
    let speaks = |name: NodeName| {
        let node = u32::try_from(name.number).ok().filter(|_| name.role == Role::Storage);
        let node = node.and_then(|id| status.storage.get(&StorageId(id)));
        node.is_some_and(|node| node.fault.is_some() || node.aside.is_some() || !node.replaced.is_empty())
    };
    let is_down = silent_servers(status).any(|(name, _)| Some(name) == server && !speaks(name));
    let mut reports = status.key_servers.iter().filter_map(|(_, report)| report.as_ref());
    match problem.code {
        C::DataLost
        | C::DataDamaged
        | C::DiskReplaced
        | C::DiskCondemned
        | C::StorageFull
        | C::StorageNearlyFull
        | C::MetaNearlyFull
        | C::KeyWrapperFailed => is_unheard || is_down,
        // These end with the process.
        C::ResourcesShort | C::ClockSkew | C::PortTaken | C::Panicked | C::OldAddress | C::KeyServerDown => is_unheard,
        C::CertExpires | C::LinkSlow | C::ChangesLost => led_ms < MOUNTS_HEARD_MS,
        C::NodeLockedOut => is_unheard || (is_down && led_ms < MOUNTS_HEARD_MS),
        C::RemovedFilesOpen => status.orphans > 0 && led_ms < KEEPERS_SEEN_MS,
        C::KeysLost => !reports.any(|report| report.serves && report.lost.is_some()),
        C::KeyBackupStale if server.is_some() => is_unheard || is_down,
        C::KeyServiceSoft => reports.count() < status.key_addresses.len(),
        C::KeysUnavailable | C::NoCustodians | C::KeyBackupStale | C::NoKeyBackup => {
            !reports.any(|report| report.serves)
        }
        // The leader knows these from the replicated state, or from its own decisions.
        C::NoLeader
        | C::NoChains
        | C::ChainFailed
        | C::ChainDegraded
        | C::NodeDown
        | C::NodeMaintenance
        | C::NodeUnheard
        | C::MetaDown
        | C::MetaBanned
        | C::NodeOutvoted
        | C::DiskSlow
        | C::ResyncsPaused
        | C::NotReported
        | C::ChainsNotSpread
        | C::FewMachines
        | C::MachineDown
        | C::MachineNameShared
        | C::FeedBehind
        | C::GatewayDown
        | C::MachineEssential
        | C::UpgradeOpen
        | C::MetaFrozen
        | C::LimitNear
        | C::ClassShort
        | C::TieringStalled
        | C::SnapshotLate
        | C::BackupOld
        | C::StandbyBehind
        | C::AuditShort => false,
    }
}
