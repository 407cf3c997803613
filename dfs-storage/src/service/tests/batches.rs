//! Writes that travel together.

use dfs_common::wire::storage::{BATCH_WRITES_MAX, BatchedWrite, ForwardRequest, WriteAnswer};
use dfs_net::Urgency;
use futures_util::future::join_all;

use super::*;

const PAYLOAD_BYTES: usize = SEAL_SIZE_BYTES + BLOCK_SIZE_BYTES;

fn request(cluster: &Cluster, number: u64, conditions: Vec<BlockCondition>) -> MutateRequest {
    MutateRequest {
        chain: CHAIN,
        epoch: cluster.chain().epoch,
        chunk: chunk(number),
        id: RequestId {
            session: SessionId(1),
            channel: 0,
            sequence: SequenceNumber(number),
        },
        level: Level::Quorum,
        sync: false,
        uncut_since: None,
        cut: CutEpoch::NONE,
        mutation: write(0, 1, conditions),
        volume: dfs_common::VolumeId::DEFAULT,
        warrant: None,
    }
}

async fn ready_cluster() -> (Cluster, StorageId) {
    let cluster = Cluster::start().await;
    cluster
        .mutate(1_000, chunk(1_000), write(0, 1, vec![]), 1, true)
        .await
        .unwrap();
    let head = cluster.chain().head().unwrap();
    (cluster, head)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn each_of_many_writes_gets_its_own_answer_and_reaches_every_member() {
    let (cluster, head) = ready_cluster().await;
    let peer = cluster.peers.lock()[&head].clone();
    let is_refused = |number: u64| number.is_multiple_of(7);
    let send = async |number: u64| {
        let (block, version) = (BlockIndex(0), ChunkVersion::NONE.successor(Epoch(1)));
        let conditions = Vec::from_iter(is_refused(number).then_some(BlockCondition { block, version }));
        let request = StorageRequest::Mutate(request(&cluster, number, conditions));
        let payload = [Bytes::from(vec![number as u8; PAYLOAD_BYTES])];
        let answer = peer.call_storage(
            (Lane::Bulk, Urgency::Awaited),
            &request,
            &payload,
            Duration::from_secs(20),
        );
        answer.await.map_err(Error::from)
    };
    for (number, answer) in (1..).zip(join_all((1..=200).map(send)).await) {
        match answer {
            Err(error) if is_refused(number) => assert_eq!(error.code, ErrorCode::ConditionFailed),
            Ok((StorageResponse::Mutated { version }, _)) if !is_refused(number) => {
                for node in (1..=3).map(StorageId) {
                    assert!(cluster.read(node, chunk(number), version).await.1 == vec![number as u8; PAYLOAD_BYTES]);
                }
            }
            other => panic!("write {number}: {other:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_batch_allows_nothing_that_a_single_request_does_not() {
    let (cluster, head) = ready_cluster().await;
    let mutate = StorageRequest::Mutate(request(&cluster, 1, vec![]));
    let forward = StorageRequest::Forward(ForwardRequest {
        request: request(&cluster, 2, vec![]),
        before: ChunkVersion::NONE,
        version: ChunkVersion::NONE.successor(Epoch(1)),
        stamp: dfs_common::HybridClock::default(),
        everywhere: false,
        generation: dfs_common::Generation::NONE,
    });
    let send = async |requests: Vec<&StorageRequest>, payloads: usize| {
        let writes = requests
            .into_iter()
            .map(|request| BatchedWrite::of(request, PAYLOAD_BYTES).unwrap());
        let payload = [Bytes::from(vec![1; payloads * PAYLOAD_BYTES])];
        cluster
            .call(head, &StorageRequest::Writes(writes.collect()), &payload)
            .await
    };
    let too_many = BATCH_WRITES_MAX + 1;
    for (writes, payloads) in [(2, 1), (1, 2), (too_many, too_many)] {
        assert_eq!(
            send(vec![&mutate; writes], payloads).await.unwrap_err().code,
            ErrorCode::BadMessage
        );
    }
    assert_eq!(cluster.chunks(head.0).await.len(), 1);
    let StorageResponse::Writes(answers) = send(vec![&forward, &mutate], 2).await.unwrap().0 else {
        panic!("no answer to a batch");
    };
    assert_eq!(answers[0].as_ref().unwrap_err().code, ErrorCode::Unauthorized);
    assert!(matches!(answers[1], Ok(WriteAnswer::Mutated { .. })), "{answers:?}");
}
