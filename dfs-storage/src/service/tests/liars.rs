//! A member that lies to its successor. The tests play it with its credentials.

use dfs_common::wire::storage::{ChunkMemory, ForwardRequest, InstallPart};
use dfs_common::wire::warrant::{Deed, Warrant};
use dfs_common::{Generation, HybridClock};
use dfs_crypto::{Credentials, Signer};

use super::refusals::{remove_range, write_at};
use super::*;

const CHUNK: ChunkId = ChunkId {
    data: DataId::numbered(5),
    index: ChunkIndex(1),
};
const CUT: CutEpoch = CutEpoch(4);

impl Cluster {
    fn credentials_of(&self, name: &str) -> Credentials {
        Credentials::load(&self.directory.path().join(name)).unwrap()
    }

    fn signer(&self, name: &str) -> Signer {
        Signer::new(&self.credentials_of(name)).unwrap()
    }

    /// Writes a block to all members, and returns the request.
    async fn signed_write(&self) -> MutateRequest {
        let (StorageRequest::Mutate(mut request), payload) = write_at(&self.chain(), CHUNK, 1, 1, CUT) else {
            panic!("no write")
        };
        request.warrant = Some(self.signer("client-1").warrant(request.deed(&payload).unwrap()));
        self.ask(StorageId(1), &StorageRequest::Mutate(request.clone()), &[payload])
            .await
            .unwrap();
        request
    }

    async fn send_as(&self, name: &str, to: u32, request: &StorageRequest, payload: Bytes) -> Result<()> {
        let endpoint = Endpoint::client(&self.credentials_of(name)).await.unwrap();
        let peer = endpoint.peer(
            StorageId(to).into(),
            self.meta.table.borrow().address(StorageId(to)).unwrap(),
        );
        let (start, payload) = (Instant::now(), [payload]);
        loop {
            match peer
                .call(Lane::Bulk, request, &payload, Duration::from_secs(5))
                .await
                .map_err(Error::from)
            {
                Ok((StorageResponse::Failed(error), _)) | Err(error) => {
                    if error.retry_class() == RetryClass::Fatal || start.elapsed() > Duration::from_secs(15) {
                        return Err(error);
                    }
                }
                Ok(_) => return Ok(()),
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    async fn forward(&self, liar: u32, request: MutateRequest, payload: Bytes) -> Result<()> {
        let before = self.nodes[&(liar + 1)].upgrade().unwrap().store.version(CHUNK);
        let forward = StorageRequest::Forward(ForwardRequest {
            version: before.successor(request.epoch),
            before,
            request,
            stamp: HybridClock::default(),
            everywhere: true,
            generation: Generation::NONE,
        });
        self.send_as(&format!("storage-{liar}"), liar + 1, &forward, payload)
            .await
    }

    fn has_block(&self, node: u32) -> bool {
        let read = self.nodes[&node].upgrade().unwrap().store.read(CHUNK, BlockIndex(0), 1);
        read.is_ok_and(|read| read.payload.first() == Some(&7))
    }
}

fn removal(write: &MutateRequest) -> MutateRequest {
    MutateRequest {
        id: RequestId::SYSTEM,
        mutation: Mutation::Remove,
        warrant: None,
        ..write.clone()
    }
}

fn of_range(write: &MutateRequest, signer: &Signer, (data, from, cut): (DataId, u32, CutEpoch)) -> MutateRequest {
    let signed = signer.warrant(Deed::of_range(&[data], ChunkIndex(from), cut).unwrap());
    let warrant = Warrant {
        range: Some((vec![data], ChunkIndex(from))),
        signatures: signed.signatures.clone(),
    };
    MutateRequest {
        cut,
        warrant: Some(Arc::new(warrant)),
        ..removal(write)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_predecessor_destroys_copies_unless_writes_are_signed() {
    let cluster = Cluster::start().await;
    let write = cluster.signed_write().await;
    cluster.forward(1, removal(&write), Bytes::new()).await.unwrap();
    assert!(!cluster.has_block(2) && !cluster.has_block(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn members_apply_only_what_a_client_or_the_group_has_signed() {
    let cluster = Cluster::start_signing(true).await;
    let write = cluster.signed_write().await;
    let (client, garbage) = (
        cluster.signer("client-1"),
        Bytes::from(vec![9; SEAL_SIZE_BYTES + BLOCK_SIZE_BYTES]),
    );
    for liar in [1, 2] {
        let own = cluster.signer(&format!("storage-{liar}"));
        let unsigned = MutateRequest {
            warrant: None,
            ..write.clone()
        };
        let self_signed = Some(own.warrant(write.deed(&garbage).unwrap()));
        let lies = [
            removal(&write),
            MutateRequest {
                mutation: Mutation::truncate(0),
                ..unsigned.clone()
            },
            MutateRequest {
                mutation: Mutation::Remove,
                ..write.clone()
            },
            of_range(&write, &own, (CHUNK.data, 0, CUT)),
            of_range(&write, &client, (DataId::numbered(6), 0, CUT)),
            of_range(&write, &client, (CHUNK.data, 2, CUT)),
            of_range(&write, &client, (CHUNK.data, 0, CutEpoch(3))),
            of_range(&write, &client, (CHUNK.data, 0, CutEpoch::GONE)),
            write.clone(),
            MutateRequest {
                warrant: self_signed,
                ..write.clone()
            },
            MutateRequest {
                id: RequestId::SYSTEM,
                cut: CutEpoch::NONE,
                ..unsigned.clone()
            },
            unsigned,
        ];
        for (number, lie) in lies.into_iter().enumerate() {
            let payload = if lie.mutation == write.mutation {
                garbage.clone()
            } else {
                Bytes::new()
            };
            let refusal = cluster.forward(liar, lie, payload).await.err().map(|error| error.code);
            assert_eq!(refusal, Some(ErrorCode::Unauthorized), "lie {number} of storage-{liar}");
        }
    }
    assert!((1..=3).all(|node| cluster.has_block(node)));

    let mut purge = remove_range(&cluster.chain(), CHUNK, SessionId::SYSTEM, CutEpoch::GONE);
    assert!(cluster.send_as("meta-1", 1, &purge, Bytes::new()).await.is_err());
    if let StorageRequest::RemoveRange {
        data_ids,
        from,
        cut,
        warrant,
        ..
    } = &mut purge
    {
        *warrant = Some(
            cluster
                .signer("meta-1")
                .warrant(Deed::of_range(data_ids, *from, *cut).unwrap()),
        );
    }
    cluster.send_as("meta-1", 1, &purge, Bytes::new()).await.unwrap();
    assert!((1..=3).all(|node| !cluster.has_block(node)));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tail_cannot_take_a_good_copy_from_a_returning_member() {
    let mut cluster = Cluster::start_signing(true).await;
    cluster.signed_write().await;
    let version = cluster.nodes[&3].upgrade().unwrap().store.version(CHUNK);
    cluster.stop_node(2).await;
    cluster.meta.set(3, MemberState::Syncing);
    let (chain, epoch) = (CHAIN, cluster.chain().epoch);
    let part = InstallPart {
        attempt: 1,
        number: 0,
        done: true,
        pin: None,
        runs: Vec::new(),
        memory: ChunkMemory::default(),
    };
    let install = |version| StorageRequest::InstallChunk {
        chain,
        epoch,
        chunk: CHUNK,
        version,
        part: part.clone(),
    };
    for lie in [
        StorageRequest::DropChunks {
            chain,
            epoch,
            chunks: vec![CHUNK],
        },
        install(version),
        install(version.successor(epoch)),
    ] {
        let refusal = cluster.send_as("storage-2", 3, &lie, Bytes::new()).await.unwrap_err();
        assert!(refusal.detail.contains("storage-1 has the same version"), "{refusal}");
    }
    assert!(cluster.has_block(3));
}

impl Cluster {
    async fn recheck_all(&self) {
        for (&number, node) in &self.nodes {
            let recheck = StorageRequest::Recheck {
                chain: CHAIN,
                chunk: CHUNK,
            };
            self.send_as("client-1", number, &recheck, Bytes::new()).await.unwrap();
            while !node.upgrade().unwrap().rechecked.lock().is_empty() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outvoted_member_takes_the_copy_of_the_other_two_unless_it_is_the_head() {
    let after_loss = async |losers: &[u32]| {
        let cluster = Cluster::start().await;
        cluster.signed_write().await;
        for loser in losers {
            cluster.nodes[loser]
                .upgrade()
                .unwrap()
                .store
                .drop_chunk(CHAIN, CHUNK)
                .unwrap();
        }
        cluster.recheck_all().await;
        [1, 2, 3].map(|node| cluster.has_block(node))
    };
    let found = tokio::join!(
        after_loss(&[1]),
        after_loss(&[2]),
        after_loss(&[3]),
        after_loss(&[2, 3])
    );
    assert_eq!(found, ([false, true, true], [true; 3], [true; 3], [true, false, false]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repaired_tail_takes_the_next_write() {
    let cluster = Cluster::start().await;
    let write = cluster.signed_write().await;
    cluster.forward(2, removal(&write), Bytes::new()).await.unwrap();
    assert!(!cluster.has_block(3));
    cluster.recheck_all().await;
    let states = || [1, 3].map(|node| cluster.nodes[&node].upgrade().unwrap().store.state(CHUNK).unwrap());
    let [head, tail] = states();
    assert!(cluster.has_block(3) && head == tail);

    let (request, payload) = write_at(&cluster.chain(), CHUNK, 1, 2, CUT);
    cluster.ask(StorageId(1), &request, &[payload]).await.unwrap();
    let [next, tail] = states();
    assert!(next.version > head.version && next == tail);
}
