//! Requests that a server must refuse: those of evicted sessions, of outsiders, and late ones.

use super::*;

pub(super) fn write_at(
    chain: &ChainInfo,
    chunk: ChunkId,
    session: u64,
    sequence: u64,
    cut: CutEpoch,
) -> (StorageRequest, Bytes) {
    let request = StorageRequest::Mutate(MutateRequest {
        chain: CHAIN,
        epoch: chain.epoch,
        chunk,
        id: RequestId {
            session: SessionId(session),
            channel: 0,
            sequence: SequenceNumber(sequence),
        },
        level: Level::All,
        sync: false,
        uncut_since: None,
        cut,
        mutation: write(0, 1, Vec::new()),
        volume: dfs_common::VolumeId::DEFAULT,
        warrant: None,
    });
    (request, Bytes::from(vec![7; SEAL_SIZE_BYTES + BLOCK_SIZE_BYTES]))
}

pub(super) fn remove_range(chain: &ChainInfo, chunk: ChunkId, session: SessionId, cut: CutEpoch) -> StorageRequest {
    StorageRequest::RemoveRange {
        chain: CHAIN,
        epoch: chain.epoch,
        data_ids: vec![chunk.data],
        from: ChunkIndex(0),
        cut,
        session,
        volume: dfs_common::VolumeId::DEFAULT,
        warrant: None,
    }
}

pub(super) fn read_at(chain: &ChainInfo, chunk: ChunkId, level: Level, session: u64) -> StorageRequest {
    StorageRequest::Read {
        chain: CHAIN,
        epoch: chain.epoch,
        chunk,
        first: BlockIndex(0),
        blocks: 8,
        level,
        not_before: ChunkVersion::NONE,
        session: SessionId(session),
        snapshot: None,
        only_digest: false,
    }
}

impl Cluster {
    /// Retries until the answer is final, as a client does: on a busy machine a lease may lapse for
    /// a moment.
    pub(super) async fn ask(
        &self,
        to: StorageId,
        request: &StorageRequest,
        payload: &[Bytes],
    ) -> Result<StorageResponse> {
        let start = Instant::now();
        loop {
            match self.call(to, request, payload).await {
                Ok((StorageResponse::Failed(error), _)) | Err(error)
                    if error.retry_class() != RetryClass::Fatal && start.elapsed() < Duration::from_secs(15) =>
                {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                Ok((StorageResponse::Failed(error), _)) | Err(error) => return Err(error),
                Ok((response, _)) => return Ok(response),
            }
        }
    }

    async fn refusal(&self, to: StorageId, request: &StorageRequest, payload: &[Bytes]) -> Option<ErrorCode> {
        self.ask(to, request, payload).await.err().map(|error| error.code)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_evicted_session_is_refused() {
    let cluster = Cluster::start().await;
    let chunk = ChunkId::new(DataId::numbered(9), ChunkIndex(0));
    let chain = cluster.chain();
    let head = chain.head().unwrap();
    for session in [1, 2] {
        let (request, payload) = write_at(&chain, chunk, session, 1, CutEpoch::NONE);
        assert_eq!(cluster.refusal(head, &request, &[payload]).await, None);
    }
    let list = LiveSessions {
        next: SessionId(3),
        live: [SessionId(2)].into(),
        access: None,
        revoked: std::collections::BTreeMap::new(),
        key_servers: [].into(),
        snapshots: std::sync::Arc::default(),
    };
    *cluster.meta.sessions.lock() = list.clone();
    // Wait until every node has reported that it knows the list.
    cluster
        .until(|meta| meta.marks.lock().values().filter(|&&mark| mark == list.mark()).count() == 3)
        .await;
    let (again, payload) = write_at(&chain, chunk, 1, 1, CutEpoch::NONE);
    let (late, _) = write_at(&chain, chunk, 1, 2, CutEpoch::NONE);
    let sync = |session| StorageRequest::Sync {
        chain: CHAIN,
        epoch: chain.epoch,
        level: Level::Quorum,
        since: chain.epoch,
        written: Level::Quorum,
        session: SessionId(session),
    };
    let expired = Some(ErrorCode::SessionExpired);
    for request in [again, late] {
        assert_eq!(
            cluster.refusal(head, &request, std::slice::from_ref(&payload)).await,
            expired
        );
    }
    assert_eq!(cluster.refusal(head, &sync(1), &[]).await, expired);
    let remove = remove_range(&chain, chunk, SessionId(1), CutEpoch(1));
    assert_eq!(cluster.refusal(head, &remove, &[]).await, expired);
    for member in chain.serving() {
        let read = read_at(&chain, chunk, Level::One, 1);
        assert_eq!(cluster.refusal(member, &read, &[]).await, expired);
    }
    // Live sessions and those opened after the list was made are served. Without a session, reads
    // are served and changes are refused.
    for session in [0, 2, 3] {
        let read = read_at(&chain, chunk, Level::One, session);
        assert_eq!(cluster.refusal(head, &read, &[]).await, None);
        let wanted = (session == 0).then_some(ErrorCode::Unauthorized);
        let (request, payload) = write_at(&chain, chunk, session, 5, CutEpoch(1));
        assert_eq!(cluster.refusal(head, &request, &[payload]).await, wanted);
        assert_eq!(cluster.refusal(head, &sync(session), &[]).await, wanted);
        let remove = remove_range(&chain, chunk, SessionId(session), CutEpoch(1));
        assert_eq!(cluster.refusal(head, &remove, &[]).await, wanted);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_removal_takes_nothing_newer_and_a_removed_file_has_no_holes() {
    let cluster = Cluster::start().await;
    let chunk = ChunkId::new(DataId::numbered(9), ChunkIndex(0));
    let chain = cluster.chain();
    let head = chain.head().unwrap();
    let put = async |sequence, cut| {
        let (request, payload) = write_at(&chain, chunk, 1, sequence, cut);
        cluster.refusal(head, &request, &[payload]).await
    };
    let remove = async |cut| {
        cluster
            .refusal(head, &remove_range(&chain, chunk, SessionId(1), cut), &[])
            .await
    };
    let blocks = async |member| match cluster.ask(member, &read_at(&chain, chunk, Level::One, 1), &[]).await {
        Ok(StorageResponse::Read { runs, .. }) => runs.len(),
        other => panic!("{other:?}"),
    };
    assert_eq!(put(1, CutEpoch::NONE).await, None);
    assert_eq!(remove(CutEpoch(1)).await, None);
    assert_eq!(put(2, CutEpoch::NONE).await, Some(ErrorCode::StaleCut));
    assert_eq!(put(3, CutEpoch(2)).await, None);
    // A delayed duplicate of the removal, in the same epoch of the chain.
    assert_eq!(remove(CutEpoch(1)).await, None);
    for member in chain.serving() {
        assert_eq!(blocks(member).await, 1, "storage-{member}");
    }
    // Only the metadata group may declare a file removed.
    assert_eq!(remove(CutEpoch::GONE).await, Some(ErrorCode::Unauthorized));
    let address = cluster.meta.table.borrow().address(head).unwrap();
    let purge = remove_range(&chain, chunk, SessionId::SYSTEM, CutEpoch::GONE);
    let purged: (StorageResponse, Bytes) = cluster
        .meta_endpoint
        .peer(head.into(), address)
        .call(Lane::Bulk, &purge, &[], Duration::from_secs(2))
        .await
        .unwrap();
    assert!(
        matches!(purged.0, StorageResponse::RangeRemoved { chunks: 1 }),
        "{purged:?}"
    );
    for member in chain.serving() {
        // Members further down the chain apply the removal a moment later.
        let start = Instant::now();
        let read = read_at(&chain, chunk, Level::One, 1);
        while cluster.refusal(member, &read, &[]).await != Some(ErrorCode::StaleInode) {
            assert!(start.elapsed() < Duration::from_secs(2), "storage-{member}");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    let read = read_at(&chain, chunk, Level::Quorum, 1);
    assert_eq!(cluster.refusal(head, &read, &[]).await, Some(ErrorCode::StaleInode));
    assert_eq!(put(4, CutEpoch(2)).await, Some(ErrorCode::StaleInode));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_members_of_a_chain_get_copies_of_its_chunks() {
    let cluster = Cluster::start().await;
    let (chain, chunk) = (CHAIN, chunk(1));
    cluster.mutate(1, chunk, write(0, 1, vec![]), 1, true).await.unwrap();
    let head = cluster.chain().head().unwrap();
    let address = cluster.meta.table.borrow().address(head).unwrap();
    let copy = StorageRequest::CopyBlocks {
        chain,
        chunk,
        first: BlockIndex(0),
        blocks: 1,
        written_by: None,
    };
    let requests = [copy, StorageRequest::ChunkState { chain, chunk }];
    for (node, expected) in [(3, None), (OUTSIDER, Some(ErrorCode::Unauthorized))] {
        let at = cluster.directory.path().join(format!("storage-{node}"));
        let credentials = dfs_crypto::certificate::Credentials::load(&at).unwrap();
        let endpoint = Endpoint::client(&credentials).await.unwrap();
        let peer = endpoint.peer(head.into(), address);
        for request in &requests {
            let answer: Result<(StorageResponse, Bytes)> = peer
                .call(Lane::Bulk, request, &[], Duration::from_secs(10))
                .await
                .map_err(Error::from);
            let refusal = answer.err();
            assert_eq!(refusal.as_ref().map(|it| it.code), expected, "{request:?}: {refusal:?}");
            assert!(refusal.is_none_or(|it| it.detail.contains("not a member")));
        }
    }
}
