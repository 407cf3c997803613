//! Writes, resyncs and repairs in a chain of real servers.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_chain_loses_a_member_and_gets_it_back() {
    let mut cluster = Cluster::start().await;

    // Write, repeat the request, write on a condition, and read from every member.
    let first = cluster.mutate(1, chunk(1), write(0, 2, vec![]), 1, true).await.unwrap();
    assert_eq!(
        cluster.mutate(1, chunk(1), write(0, 2, vec![]), 1, true).await.unwrap(),
        first
    );
    let condition = |version| {
        vec![BlockCondition {
            block: BlockIndex(1),
            version,
        }]
    };
    let second = cluster
        .mutate(2, chunk(1), write(1, 1, condition(first)), 2, false)
        .await
        .unwrap();
    let error = cluster
        .mutate(3, chunk(1), write(1, 1, condition(first)), 3, false)
        .await
        .unwrap_err();
    assert_eq!(error.code, ErrorCode::ConditionFailed);
    for node in 1..=3 {
        let (version, data) = cluster.read(StorageId(node), chunk(1), second).await;
        assert_eq!(version, second);
        assert_eq!(data.len(), 2 * (SEAL_SIZE_BYTES + BLOCK_SIZE_BYTES));
        assert_eq!((data[0], data[data.len() - 1]), (1, 2));
    }
    let start = Instant::now();
    let rounds: u32 = 200;
    for n in 0..u64::from(rounds) {
        cluster
            .mutate(1_000 + n, chunk(7), write(0, 1, vec![]), 1, false)
            .await
            .unwrap();
    }
    println!("4 KiB through three members: {:?} each", start.elapsed() / rounds);
    let start = Instant::now();
    for n in 0..u64::from(rounds) {
        cluster
            .mutate(2_000 + n, chunk(7), write(0, 1, vec![]), 1, true)
            .await
            .unwrap();
    }
    println!("the same, durable: {:?} each", start.elapsed() / rounds);

    // One member goes offline. The others continue, and truncate and remove chunks that it has.
    for (data, node) in [(2, 3), (3, 1)] {
        cluster
            .mutate(10 + data, chunk(data), write(0, 8, vec![]), 5, false)
            .await
            .unwrap();
        cluster.stop_node(node).await;
        cluster.meta.set(node, MemberState::Offline);
        cluster
            .mutate(20 + data, chunk(data), write(3, 2, vec![]), 6, true)
            .await
            .unwrap();
        cluster
            .mutate(30 + data, chunk(data), Mutation::truncate(5), 0, false)
            .await
            .unwrap();
        cluster
            .mutate(40 + data, chunk(1), Mutation::Remove, 0, false)
            .await
            .unwrap();
        for n in 0..40 {
            let id = 100 * data + n;
            cluster
                .mutate(id, chunk(100 + n), write(0, 8, vec![]), n as u8, false)
                .await
                .unwrap();
        }
        // The member returns while writes continue.
        cluster.start_node(node).await;
        let mut n = 0;
        while cluster.meta.state(node) != Some(MemberState::Serving) || n < 20 {
            let id = 10_000 * data + n;
            cluster
                .mutate(id, chunk(100 + n % 50), write((n % 7) as u32, 1, vec![]), 9, n % 5 == 0)
                .await
                .unwrap();
            n += 1;
            assert!(n < 20_000, "never in sync");
        }
        let expected = cluster.chunks(cluster.chain().head().unwrap().0).await;
        assert!(expected.len() > 40);
        for other in 1..=3 {
            // QUORUM does not wait for the third member.
            let start = Instant::now();
            while cluster.chunks(other).await != expected && start.elapsed() < Duration::from_secs(5) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            assert_eq!(cluster.chunks(other).await, expected, "storage-{other} differs");
        }
    }
    for node in 1..=3 {
        cluster.stop_node(node).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_write_ends_the_pauses_of_a_copy_that_holds_its_chunk() {
    let mut cluster = Cluster::start().await;
    cluster.stop_node(3).await;
    cluster.meta.set(3, MemberState::Offline);
    for n in 0..4_u32 {
        cluster
            .mutate(10 + u64::from(n), chunk(1), write(n * 254, 254, vec![]), 1, true)
            .await
            .unwrap();
    }
    let sender = cluster.nodes[&2].upgrade().unwrap();
    sender.budget.lock().starve();
    cluster.start_node(3).await;
    let start = Instant::now();
    while !sender.budget.lock().is_under_way() {
        assert!(start.elapsed() < Duration::from_secs(20), "no copy is begun");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(sender.budget.lock().is_under_way(), "no write waits for the chunk");
    assert_eq!(cluster.meta.state(3), Some(MemberState::Syncing));
    let start = Instant::now();
    let version = cluster
        .mutate(20, chunk(1), write(1, 1, vec![]), 2, false)
        .await
        .unwrap();
    assert!(start.elapsed() < Duration::from_secs(1), "{:?}", start.elapsed());
    cluster.until(|meta| meta.state(3) == Some(MemberState::Serving)).await;
    let (_, data) = cluster.read(StorageId(3), chunk(1), version).await;
    assert_eq!((data[0], data[data.len() - 1]), (1, 1), "the copy has the old data");
    assert!(data.contains(&2), "and the new write");
    drop(sender);
    for node in 1..=3 {
        cluster.stop_node(node).await;
    }
}

/// A hole has no version, so a condition on it cannot tell whether the block was cut off meanwhile.
/// The chunk's last cut can.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_write_may_depend_on_nothing_having_been_cut() {
    let cluster = Cluster::start().await;
    cluster.mutate(1, chunk(1), write(0, 1, vec![]), 1, true).await.unwrap();
    let conditional = async |uncut_since, sequence| {
        let request = StorageRequest::Mutate(MutateRequest {
            chain: CHAIN,
            epoch: cluster.chain().epoch,
            chunk: chunk(1),
            id: RequestId {
                session: SessionId(2),
                channel: 0,
                sequence: SequenceNumber(sequence),
            },
            level: Level::Quorum,
            sync: false,
            uncut_since: Some(uncut_since),
            cut: dfs_common::CutEpoch::NONE,
            mutation: write(
                5,
                1,
                vec![BlockCondition {
                    block: BlockIndex(5),
                    version: ChunkVersion::NONE,
                }],
            ),
            volume: dfs_common::VolumeId::DEFAULT,
            warrant: None,
        });
        let payload = Bytes::from(vec![7; SEAL_SIZE_BYTES + BLOCK_SIZE_BYTES]);
        let head = cluster.chain().head().unwrap();
        cluster.call(head, &request, std::slice::from_ref(&payload)).await
    };
    let cut = cluster
        .mutate(2, chunk(1), Mutation::truncate(1), 0, false)
        .await
        .unwrap();
    let refused = conditional(ChunkVersion::NONE, 1).await.unwrap_err();
    assert_eq!(refused.code, ErrorCode::ConditionFailed);
    let _ = conditional(cut, 2).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn rot_of_any_member_is_mended_from_the_others() {
    let mut cluster = Cluster::start().await;
    for data in 1..=4 {
        let value = 0x70 + data as u8;
        let version = cluster
            .mutate(data, chunk(data), write(0, 4, vec![]), value, true)
            .await
            .unwrap();
        // QUORUM does not wait for the third member.
        cluster.read(StorageId(3), chunk(data), version).await;
    }
    // Damage one member at a time.
    for node in 1..=3 {
        let value = 0x70 + node as u8;
        let of = chunk(u64::from(node));
        cluster.rot(node, value, 1);
        let error = cluster.try_read(node, of).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::Corrupt);
        cluster.until_mended(node, of, value).await;
    }
    // Damage all three, in different blocks of one chunk.
    for node in 1..=3 {
        cluster.rot(node, 0x74, node as usize - 1);
    }
    for node in 1..=3 {
        cluster.until_mended(node, chunk(4), 0x74).await;
    }
    // Damage the source of a resync while the returning member has the only other copy.
    cluster.stop_node(2).await;
    cluster.meta.set(2, MemberState::Offline);
    cluster
        .mutate(50, chunk(5), write(0, 4, vec![]), 0x75, true)
        .await
        .unwrap();
    cluster.stop_node(3).await;
    cluster.meta.set(3, MemberState::Offline);
    cluster.rot(1, 0x71, 2);
    cluster.rot(1, 0x73, 0);
    cluster.rot(3, 0x73, 1);
    for node in [3, 2] {
        cluster.start_node(node).await;
        cluster
            .until(|meta| meta.state(node) == Some(MemberState::Serving))
            .await;
    }
    for (data, value) in [(1, 0x71), (2, 0x72), (3, 0x73), (4, 0x74), (5, 0x75)] {
        for node in 1..=3 {
            cluster.until_mended(node, chunk(data), value).await;
        }
    }
    for node in 1..=3 {
        assert!(cluster.chunks(node).await.iter().all(|chunk| chunk.rotten.is_none()));
        cluster.stop_node(node).await;
    }
}
