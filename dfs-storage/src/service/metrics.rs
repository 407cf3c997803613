//! The metrics of a storage node.

use dfs_common::MemberState;
use dfs_common::wire::storage::StorageRequest;
use dfs_metrics::{ChainRequest, Reading, Readings};

use super::node::Node;

/// The class in which a request is measured.
pub(super) const fn class(request: &StorageRequest) -> ChainRequest {
    match request {
        StorageRequest::Mutate(_) => ChainRequest::Mutate,
        StorageRequest::Forward(_) => ChainRequest::Forward,
        StorageRequest::Read { .. } => ChainRequest::Read,
        StorageRequest::Sync { .. } => ChainRequest::Sync,
        StorageRequest::ForwardSync { .. } => ChainRequest::ForwardSync,
        StorageRequest::Inventory { .. }
        | StorageRequest::InstallChunk { .. }
        | StorageRequest::DropChunks { .. }
        | StorageRequest::CopyBlocks { .. }
        | StorageRequest::ChunkState { .. } => ChainRequest::Copy,
        _ => ChainRequest::Other,
    }
}

pub(super) fn read(node: &Node, readings: &mut Readings) {
    let now_ms = node.clock.now_ms();
    let usage = node.store.usage();
    readings.set(Reading::StorageDiskBytes, usage.total_bytes as f64);
    readings.set(Reading::StorageDiskUsedBytes, usage.used_bytes as f64);
    readings.set(Reading::Chunks, usage.chunks as f64);
    readings.set(Reading::UnsyncedBytes, node.store.unsynced_bytes() as f64);
    readings.set(Reading::HasLease, f64::from(u8::from(node.driver.has_lease(now_ms))));
    readings.set(Reading::HasFault, f64::from(u8::from(node.driver.has_fault())));

    let table = node.routing();
    let states: Vec<_> = table
        .chains
        .values()
        .filter_map(|chain| chain.state_of(node.id))
        .collect();
    let serving = states.iter().filter(|&&state| state == MemberState::Serving).count();
    let is_ready = node.driver.has_lease(now_ms) && serving == states.len();
    readings.set(Reading::Ready, f64::from(u8::from(is_ready)));
    readings.set(Reading::MemberChains, states.len() as f64);
    readings.set(Reading::ServingChains, serving as f64);
    let chains = node.driver.chains();
    let resyncs = chains.iter().filter_map(|chain| chain.progress());
    let left_bytes = resyncs.map(|resync| resync.bytes_total.saturating_sub(resync.bytes_done));
    readings.set(Reading::ResyncLeftBytes, left_bytes.sum::<u64>() as f64);
    readings.set(
        Reading::SilentNeighbours,
        node.neighbours.lock().unheard(now_ms).len() as f64,
    );

    let damage = node.damage.counts();
    readings.set(Reading::DamageFound, damage.found as f64);
    readings.set(Reading::DamageMended, damage.mended as f64);
    readings.set(Reading::DamageLost, damage.lost as f64);
    let scrub = node.scrub.report();
    readings.set(Reading::ScrubbedBytes, scrub.checked_bytes as f64);
    readings.set(Reading::ScrubRounds, scrub.rounds as f64);
}
