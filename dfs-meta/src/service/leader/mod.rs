//! Soft state of the leader: leases, open files, usage and the progress of resyncs. It is dropped
//! at the end of a term. The code is pure: time comes in as an argument, and decisions go out as
//! commands to propose.

mod fence;
mod leases;
mod moves;
mod sessions;
mod survey;
mod suspects;
mod trust;
mod turns;
mod weights;

pub(super) use fence::{Fence, Revision};
pub use leases::{Leases, Quorum};
pub use moves::Moves;
pub(super) use sessions::{AwaitedReports, Bystanders, SessionReport, Sessions, Turn};
pub use survey::Survey;
pub(super) use trust::TrustedStores;
pub(super) use turns::Turns;
pub use weights::Weights;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use dfs_common::wire::meta::{DamageCount, Panics, ResyncProgress, StorageStatus};
use dfs_common::{InodeId, MetaId, RoutingTable, SessionId, StorageId};

use super::clock::Moment;

/// Soft state of one term.
#[derive(Debug)]
pub(super) struct Leader {
    pub(super) term: u64,
    pub(super) began: Moment,
    pub(super) leases: Leases,
    pub(super) moves: Moves,
    pub(super) survey: Survey,
    pub(super) weights: Weights,
    pub(super) sessions: Sessions,
    pub(super) fence: Fence,
    pub(super) trusted: TrustedStores,
}

/// The leader's part of `dfs status`.
#[derive(Debug, Default)]
pub(super) struct SoftStatus {
    pub(super) storage: BTreeMap<StorageId, StorageStatus>,
    pub(super) resyncs: Vec<ResyncProgress>,
    pub(super) sessions: u64,
    /// For how long this server has led.
    pub(super) led_ms: u64,
    /// Storage nodes that count as alive, and whose process in the table does not report here.
    pub(super) unheard: Vec<StorageId>,
    /// Clients whose clocks are wrong, with the nanoseconds by which each is ahead.
    pub(super) wrong_clocks: BTreeMap<SessionId, i64>,
    pub(super) configured: Configurations,
    /// Sessions that prevent the purge of files removed long ago, with one such file each.
    pub(super) keepers: BTreeMap<SessionId, InodeId>,
    /// Storage nodes whose TCP port is taken by another program.
    pub(super) ports_taken: Vec<StorageId>,
    /// Storage nodes and mounts that recently hit bugs in dfs.
    pub(super) panicked_nodes: Vec<(StorageId, Panics)>,
    pub(super) panicked_sessions: BTreeMap<SessionId, Panics>,
    pub(super) slow_links: Vec<(dfs_common::NodeName, dfs_common::timing::Link)>,
}

/// Where the configurations of storage nodes and clients have the metadata servers.
#[derive(Clone, Debug, Default)]
pub(super) struct Configurations {
    pub(super) nodes: BTreeMap<StorageId, BTreeMap<MetaId, SocketAddr>>,
    pub(super) sessions: BTreeMap<SessionId, BTreeMap<MetaId, SocketAddr>>,
}

impl Leader {
    pub(super) fn tick(&mut self, now: Moment, routing: &RoutingTable) {
        self.leases.tick(now, routing);
        self.sessions.tick(now);
    }

    pub(super) fn status(&self, now: Moment, routing: &RoutingTable) -> SoftStatus {
        let mut status = SoftStatus {
            storage: routing
                .nodes
                .values()
                .map(|info| {
                    let status = StorageStatus {
                        address: info.address,
                        alive: info.alive,
                        total_bytes: 0,
                        used_bytes: 0,
                        fault: None,
                        aside: self.leases.why_aside(info.id),
                        short: None,
                        damage: DamageCount::default(),
                        replaced: self.leases.refused(now, routing, info.id),
                    };
                    (info.id, status)
                })
                .collect(),
            resyncs: Vec::new(),
            sessions: self.sessions.len() as u64,
            led_ms: now.since(self.began),
            unheard: self.leases.unheard(routing),
            wrong_clocks: self.sessions.wrong_clocks(),
            configured: Configurations {
                nodes: BTreeMap::new(),
                sessions: self.sessions.configured(),
            },
            keepers: self.sessions.keepers(now),
            ports_taken: Vec::new(),
            panicked_nodes: Vec::new(),
            panicked_sessions: self.sessions.panicked(),
            slow_links: self.survey.slow_links(),
        };
        for (node, report) in self.leases.reports() {
            if let Some(row) = status.storage.get_mut(&node) {
                row.total_bytes = report.total_bytes;
                row.used_bytes = report.used_bytes;
                row.fault.clone_from(&report.fault);
                row.damage = report.damage;
                row.short = report.short;
                if report.port_taken && row.alive {
                    status.ports_taken.push(node);
                }
                if let Some(panics) = &report.panics {
                    status.panicked_nodes.push((node, panics.clone()));
                }
                status.configured.nodes.insert(node, report.configured.clone());
            }
            // Skip the progress of resyncs whose epoch is over.
            let current = |resync: &&ResyncProgress| {
                routing
                    .chain(resync.chain)
                    .is_some_and(|chain| chain.epoch == resync.epoch)
                    && routing.nodes.get(&node).is_some_and(|info| info.alive)
            };
            status.resyncs.extend(report.resyncs.iter().filter(current).cloned());
        }
        status
    }
}
