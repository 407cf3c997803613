//! Brings the reports of metadata and key servers to the leader's [`Survey`], and logs its
//! decisions.

use std::sync::Arc;

use dfs_common::{MetaId, RoutingTable};
use dfs_namespace::command::ClusterEvent;
use tracing::{debug, info, warn};

use super::status::is_in_touch;
use crate::service::leader::{Leases, Survey};
use crate::service::shared::Shared;

pub(crate) fn gather(shared: &Shared, survey: &mut Survey, routing: &RoutingTable) {
    let (now, engine) = (shared.clock.now(), shared.consensus.status());
    let keys = shared.key_reports.lock().status(engine.leadership.term, now).recent;
    let (Ok(mut issues), Ok(key_addresses)) = (shared.state.revoked(), shared.key_addresses()) else {
        return;
    };
    issues.extend(routing.moved_issues());
    let answers = |id| is_in_touch(shared, &engine, id);
    let meta = engine.self_reports.iter().filter(|(id, _)| answers(**id));
    let meta = meta.map(|(&id, it)| {
        (
            id.into(),
            routing.meta.get(&id),
            it.service.machine.as_ref(),
            it.farthest,
        )
    });
    let keys = keys.iter().map(|(name, last)| {
        let address = key_addresses.get(&MetaId(name.number));
        (*name, address, Some(&last.check_in.machine), last.check_in.farthest)
    });
    survey.forget_replaced(&issues);
    for (name, address, machine, farthest) in meta.chain(keys) {
        survey.note_link(now, name, farthest);
        let machine = machine.filter(|report| Some(&report.issue) >= issues.get(&name));
        if let Some((address, machine)) = address.zip(machine) {
            survey.note_machine(name, address.ip(), &Arc::new(machine.clone()));
            if !routing.locations.contains_key(&name) {
                survey.reopen();
            }
        }
    }
}

pub(crate) fn log(event: &ClusterEvent, leases: &Leases) {
    match event {
        ClusterEvent::NodeDown { node, .. } => {
            let reason = leases
                .aside(*node)
                .unwrap_or("its process died, its lease ended, or it is faulty");
            warn!(%node, reason, "storage node is away");
        }
        ClusterEvent::NodeUp { node, address, .. } => info!(%node, %address, "storage node is there"),
        ClusterEvent::Resynced { chain, node, .. } => info!(%node, %chain, "storage node is in sync again"),
        ClusterEvent::Settled { chain, epoch } => debug!(%chain, %epoch, "the chain's second member has caught up"),
        ClusterEvent::Rest { chain, rest, .. } => {
            debug!(%chain, rests = rest.is_resting(), "the chain has come to rest, or has left it");
        }
        ClusterEvent::Join { chain, node, .. } => info!(%node, %chain, "storage node joins a chain"),
        ClusterEvent::Leave { chain, node, .. } => info!(%node, %chain, "storage node leaves a chain"),
        ClusterEvent::Rotate { chain, .. } => {
            info!(%chain, "the chain's head becomes its tail, so that all nodes head their share of the chains");
        }
        ClusterEvent::GiveWay { chain, .. } => info!(%chain, "a full storage node lets another one sync first"),
        ClusterEvent::Renew { chain, .. } => info!(%chain, "nobody leaves the chain after all"),
        ClusterEvent::Located { server, location } => debug!(%server, ?location, "a server has reported its location"),
        ClusterEvent::Weighted { node, weight } => debug!(%node, weight, "a storage node has a new weight"),
        ClusterEvent::Timed { to, .. } => {
            info!(
                round_trip_ms = to.granted_ms,
                "the leases of storage nodes allow for another round trip"
            );
        }
        ClusterEvent::NewTable { .. } | ClusterEvent::NewTierTable { .. } => {}
    }
}
