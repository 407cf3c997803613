//! Reads what the index has about a request before the chain's member gets it. The member is locked
//! while it asks, so a seek there would delay every other request of the chain.

use dfs_common::wire::storage::StorageRequest;

use crate::store::ChunkStore;

pub(super) fn prefetch(store: &ChunkStore, request: &StorageRequest) {
    if !store.has_shards() {
        return;
    }
    match request {
        StorageRequest::Forward(forward) => _ = store.version(forward.request.chunk),
        StorageRequest::Mutate(request) => _ = store.version(request.chunk),
        StorageRequest::Read { chunk, .. } | StorageRequest::InstallChunk { chunk, .. } => _ = store.version(*chunk),
        StorageRequest::FileEnd { chain, data, from, .. }
        | StorageRequest::FileRuns {
            chain,
            data,
            from: (from, _),
            ..
        } => _ = store.chunks_of(*chain, *data, *from),
        StorageRequest::RemoveRange {
            chain, data_ids, from, ..
        } => data_ids
            .iter()
            .for_each(|&data| _ = store.chunks_of(*chain, data, *from)),
        _ => {}
    }
}
