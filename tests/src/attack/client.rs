//! A client with a valid certificate that takes as much as it can get.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use dfs_common::units::{BLOCK_SIZE_BYTES, MAX_PAYLOAD_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::Lane;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::NamespaceRead;
use dfs_common::wire::storage::{MutateRequest, Mutation, StorageRequest, StorageResponse};
use dfs_common::{
    BlockIndex, ChainId, ChunkId, ChunkIndex, CutEpoch, DataId, Epoch, InodeId, Level, NodeName, RequestId, Role,
    RoutingVersion, SequenceNumber, SessionId,
};
use dfs_crypto::CertificateAuthority;
use dfs_net::{Endpoint, NetError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Stop, Target};

/// Not the client whose mount is used meanwhile.
pub(super) const GREEDY: NodeName = NodeName::new(Role::Client, 66);

const DEADLINE: Duration = Duration::from_secs(30);

pub(super) fn wait_for_news(target: &Target, at_once: usize, stop: &Stop) -> anyhow::Result<String> {
    let request = MetaRequest::Routing {
        known: RoutingVersion(u64::MAX),
        wait_ms: 30_000,
    };
    ask_endlessly::<_, MetaResponse>(target, &target.servers("meta")?, at_once, (request, Bytes::new()), stop)
}

pub(super) fn look_up(target: &Target, at_once: usize, stop: &Stop) -> anyhow::Result<String> {
    let request = MetaRequest::Read {
        session: SessionId(0),
        reads: vec![NamespaceRead::GetAttributes { inode: InodeId::ROOT }],
    };
    ask_endlessly::<_, MetaResponse>(target, &target.servers("meta")?, at_once, (request, Bytes::new()), stop)
}

pub(super) fn send_payloads(target: &Target, at_once: usize, stop: &Stop) -> anyhow::Result<String> {
    const BLOCKS: usize = MAX_PAYLOAD_SIZE_BYTES / (BLOCK_SIZE_BYTES + SEAL_SIZE_BYTES);
    // A write in an epoch that is over.
    let request = StorageRequest::Mutate(MutateRequest {
        chain: ChainId(1),
        epoch: Epoch(0),
        chunk: ChunkId::new(DataId::numbered(1), ChunkIndex(0)),
        id: RequestId {
            session: SessionId(1),
            channel: 0,
            sequence: SequenceNumber(1),
        },
        level: Level::One,
        sync: false,
        uncut_since: None,
        cut: CutEpoch::NONE,
        mutation: Mutation::Write {
            first: BlockIndex(0),
            blocks: u32::try_from(BLOCKS)?,
            last_length_bytes: u32::try_from(BLOCK_SIZE_BYTES)?,
            conditions: Vec::new(),
        },
        volume: dfs_common::VolumeId::DEFAULT,
        warrant: None,
    });
    let payload = Bytes::from(vec![0; BLOCKS * (BLOCK_SIZE_BYTES + SEAL_SIZE_BYTES)]);
    ask_endlessly::<_, StorageResponse>(target, &target.servers("storage")?, at_once, (request, payload), stop)
}

/// Keeps `at_once` requests in flight at each server.
fn ask_endlessly<Q, R>(
    target: &Target,
    servers: &[(String, SocketAddr)],
    at_once: usize,
    (request, payload): (Q, Bytes),
    stop: &Stop,
) -> anyhow::Result<String>
where
    Q: Serialize + Send + Sync + 'static,
    R: DeserializeOwned + Send,
{
    let credentials = CertificateAuthority::load(&target.data.join("ca"))?.issue(GREEDY)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .on_thread_start(super::compute_elsewhere)
        .build()?;
    let answered = Arc::new(AtomicU64::new(0));
    let endpoint = runtime.block_on(Endpoint::client(&credentials))?;
    let request = Arc::new(request);
    for (name, address) in servers {
        let name: NodeName = name.parse().map_err(|_| anyhow::anyhow!("{name} is no server"))?;
        for _ in 0..at_once {
            let peer = endpoint.peer(name, *address);
            let (request, payload, answered) = (Arc::clone(&request), payload.clone(), Arc::clone(&answered));
            runtime.spawn(async move {
                let lane = if payload.is_empty() { Lane::Control } else { Lane::Bulk };
                loop {
                    let payload = std::slice::from_ref(&payload);
                    match peer.call::<_, R>(lane, &*request, payload, DEADLINE).await {
                        // A refusal is an answer too.
                        Ok(_) | Err(NetError::Remote(_)) => {
                            answered.fetch_add(1, Ordering::Relaxed);
                        }
                        Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
                    }
                }
            });
        }
    }
    stop.wait();
    runtime.shutdown_background();
    Ok(format!(
        "{} requests answered, {at_once} at a time at each server",
        answered.load(Ordering::Relaxed)
    ))
}
