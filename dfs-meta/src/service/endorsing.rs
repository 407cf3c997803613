//! Proposes the events of storage nodes and chains in Byzantine mode.
//!
//! Each server observes them by itself, so one list of all would rarely be equal on three. Most
//! events go alone. Nodes that come and go must be judged together, for one version of the table.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::{RoutingVersion, codec};
use dfs_namespace::command::{ClusterEvent, CommandKind};
use tokio::task::JoinHandle;

use super::clock::Moment;
use super::leader::Leases;
use super::shared::Shared;

const DEADLINE: Duration = Duration::from_secs(2);
/// Further events wait. They come again with the next heartbeat.
const PROPOSALS_MAX: usize = 256;
/// This server alone may miss a node. After this time each removal is proposed alone as well.
const ALONE_AFTER_MS: u64 = 300;
/// After this time it takes its removals back, and grants those nodes leases again.
const TAKE_BACK_MS: u64 = 1_500;

#[derive(Debug)]
struct Proposal {
    task: JoinHandle<()>,
    /// `None`: it does not depend on the version.
    version: Option<RoutingVersion>,
}

impl Drop for Proposal {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Debug, Default)]
pub(super) struct Endorsements {
    /// By their commands.
    proposals: BTreeMap<Vec<u8>, Proposal>,
    /// Since when nodes have come or gone without a pause.
    since: Option<Moment>,
    settling: Option<Proposal>,
}

impl Endorsements {
    pub(super) fn submit(
        &mut self,
        shared: &Arc<Shared>,
        (now, version): (Moment, RoutingVersion),
        events: Vec<ClusterEvent>,
        leases: &mut Leases,
    ) {
        let is_down = |event: &ClusterEvent| matches!(event, ClusterEvent::NodeDown { .. });
        let (nodes, others): (Vec<_>, Vec<_>) = events
            .into_iter()
            .partition(|event| is_down(event) || matches!(event, ClusterEvent::NodeUp { .. }));
        self.proposals
            .retain(|_, it| !it.task.is_finished() && it.version.is_none_or(|of| of == version));
        for event in others {
            if self.proposals.len() < PROPOSALS_MAX {
                self.propose(shared, None, vec![event], leases);
            }
        }

        if self.settling.take_if(|it| it.task.is_finished()).is_some() {
            return leases.take_back_removals();
        }
        self.since = self
            .since
            .or(Some(now))
            .filter(|_| !nodes.is_empty() && self.settling.is_none());
        let Some(waited_ms) = self.since.map(|since| now.since(since)) else {
            return;
        };
        if waited_ms >= TAKE_BACK_MS {
            self.proposals.retain(|_, it| it.version.is_none());
            let shared = Arc::clone(shared);
            self.settling = Some(Proposal {
                task: dfs_tasks::spawn(async move { shared.settle().await }),
                version: None,
            });
            return;
        }
        for event in nodes
            .iter()
            .filter(|event| waited_ms >= ALONE_AFTER_MS && is_down(event))
        {
            self.propose(shared, Some(version), vec![event.clone()], leases);
        }
        self.propose(shared, Some(version), nodes, leases);
    }

    fn propose(
        &mut self,
        shared: &Arc<Shared>,
        version: Option<RoutingVersion>,
        events: Vec<ClusterEvent>,
        leases: &Leases,
    ) {
        let Ok(key) = codec::encode(&(version, &events)) else {
            return;
        };
        self.proposals.entry(key).or_insert_with(|| {
            for event in &events {
                super::cluster::surveying::log(event, leases);
            }
            let shared = Arc::clone(shared);
            let command = match version {
                Some(version) => CommandKind::ClusterAt(version, events),
                None => CommandKind::Cluster(events),
            };
            Proposal {
                task: dfs_tasks::spawn(async move { drop(shared.propose(command, DEADLINE).await) }),
                version,
            }
        });
    }
}
