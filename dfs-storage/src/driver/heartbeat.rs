//! What a heartbeat tells the metadata group, and what the node does with the answer.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use std::sync::atomic::Ordering;

use dfs_common::MetaId;
use dfs_common::planted::{self, Bug};
use dfs_common::wire::meta::{Heartbeat, HeartbeatAnswer, Signs};
use dfs_replica::Reports;

use super::shell::Shell;
use super::state::Driver;

/// A heartbeat in flight.
#[derive(Clone, Copy, Debug)]
pub struct Beat {
    sent_ms: u64,
    unanswered_ms: u64,
}

/// The part of a heartbeat that only the shell knows.
#[derive(Debug)]
pub struct NodeReadings {
    pub address: SocketAddr,
    /// Addresses of the metadata servers in the node's configuration.
    pub configured: BTreeMap<MetaId, SocketAddr>,
    /// The driver fills in `unanswered_ms` and `stands_aside`.
    pub signs: Signs,
}

impl<C> Driver<C> {
    /// Everything that the metadata group should know about this node now. Pass the [`Beat`] to
    /// [`Self::obey`] with the answer.
    pub fn heartbeat(&self, shell: &impl Shell, observed: NodeReadings) -> (Beat, Heartbeat) {
        let sent_ms = shell.now_ms();
        let unanswered_ms = sent_ms.saturating_sub(self.answered_ms.load(Ordering::Acquire));
        let usage = self.store.usage();
        let table = self.routing();
        let resyncs = self.chains().iter().filter_map(|chain| chain.progress()).collect();
        let mut reports = Reports::default();
        for chain in self.chains() {
            if let Some(config) = table.chain(chain.id()) {
                chain.report(config, sent_ms, &mut reports);
            }
        }
        let signs = Signs {
            unanswered_ms: u32::try_from(unanswered_ms).unwrap_or(u32::MAX),
            stands_aside: self.lease.is_aside(),
            ..observed.signs
        };
        let heartbeat = Heartbeat {
            sessions: self.sessions.mark(),
            configured: observed.configured,
            node: self.id,
            incarnation: self.incarnation,
            store: self.store.id(),
            address: observed.address,
            routing: table.version,
            total_bytes: usage.total_bytes,
            used_bytes: usage.used_bytes,
            fault: self.current_fault(shell),
            resyncs,
            settled: reports.settled,
            rests: reports.rests,
            retired: reports.retired,
            signs,
        };
        (Beat { sent_ms, unanswered_ms }, heartbeat)
    }

    /// Does what the leader's answer to a heartbeat says, in this order.
    pub fn obey(&self, shell: &impl Shell<Caller = C>, beat: Beat, answer: HeartbeatAnswer) {
        self.answered_ms.fetch_max(beat.sent_ms, Ordering::AcqRel);
        // The table comes before the lease: a node that was cut off for the length of a lease has
        // been replaced, and must know that before it serves again. The answer contains the table
        // whenever the heartbeat's version is out of date.
        if let Some(update) = &answer.routing {
            self.update(shell, update);
        }
        *self.full.write() = answer.full;
        // The sessions come before the lease too: a node that serves must know whom to refuse.
        if let Some(list) = answer.sessions
            && self.sessions.learn(list)
        {
            // The metadata group may be waiting for this node to confirm an eviction.
            shell.beat_now();
        }
        for (chain, epoch) in answer.retire {
            if let Some(chain) = self.chain(chain) {
                chain.retire(epoch, shell.now_ms());
            }
        }
        if answer.lease {
            let late = planted::is(Bug::LeaseFromAnswer);
            self.lease
                .renew(if late { shell.now_ms() } else { beat.sent_ms }, answer.timing);
        } else if answer.stand_aside {
            if self.lease.stand_aside(shell.now_ms()) {
                tracing::warn!("asked to stand aside for a while; `dfs health` says why");
                shell.beat_now();
            }
        } else if beat.unanswered_ms > answer.timing.heard_within_ms() {
            // The leader grants no lease to a node that receives no answers. The next heartbeat
            // shows that this node does.
            shell.beat_now();
        }
    }
}
