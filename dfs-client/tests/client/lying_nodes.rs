//! With confirmed reads, a storage node that returns old blocks or holes is outvoted and named.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, IfExists, OpenMode, Reply, SyncScope, Transport};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::Caller;
use dfs_common::wire::read_digest::digest_of_blocks;
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ChainInfo, ChunkId, InodeId, MetaId, StorageId, ValidName};
use parking_lot::Mutex;

use crate::harness::cluster::{Cluster, Servers};
use crate::harness::run::options;
use crate::harness::wire::{End, Wire};

#[derive(Clone, Copy, Debug)]
enum Lie {
    OldBlocks,
    /// With the version that the chunk has now.
    OldBlocksAsNew,
    Holes,
    /// The second member returns old blocks, and has kept the new ones from the tail.
    Withholds,
}

#[derive(Default)]
struct Seen {
    first_answers: BTreeMap<ChunkId, (StorageResponse, Bytes)>,
    lies: u32,
    outvoted: BTreeSet<StorageId>,
    rechecked: BTreeSet<StorageId>,
}

struct Lying(End, Option<(StorageId, Lie)>, Arc<Mutex<Seen>>, Arc<Cluster>);

impl Transport for Lying {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        if let MetaRequest::Outvoted(what) = request {
            self.2.lock().outvoted.insert(what.node);
        }
        self.0.meta(server, request)
    }

    fn storage<'a>(
        &'a self,
        node: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        Box::pin(async move {
            if matches!(request, StorageRequest::Recheck { .. }) {
                self.2.lock().rechecked.insert(node);
                return Ok((StorageResponse::Rechecking, Bytes::new()));
            }
            let mut answer = self.0.storage(node, request, payload).await?;
            let (
                StorageRequest::Read {
                    chain,
                    chunk,
                    only_digest,
                    ..
                },
                &StorageResponse::Read { version, .. },
            ) = (request, &answer.0)
            else {
                return Ok(answer);
            };
            let mut seen = self.2.lock();
            let old = seen
                .first_answers
                .entry(*chunk)
                .or_insert_with(|| answer.clone())
                .clone();
            let is_head = self.3.state.routing().chain(*chain).and_then(ChainInfo::head) == Some(node);
            let lies = |&(liar, lie): &(StorageId, Lie)| {
                if matches!(lie, Lie::Withholds) {
                    !is_head
                } else {
                    liar == node
                }
            };
            if let Some((_, lie)) = self.1.filter(lies) {
                seen.lies += 1;
                answer = match (lie, old) {
                    (Lie::OldBlocksAsNew, (StorageResponse::Read { runs, .. }, bytes)) => {
                        (StorageResponse::Read { version, runs }, bytes)
                    }
                    (Lie::Holes, _) => (
                        StorageResponse::Read {
                            version,
                            runs: Vec::new(),
                        },
                        Bytes::new(),
                    ),
                    (_, old) => old,
                };
            }
            if let (true, StorageResponse::Read { runs, .. }) = (only_digest, &answer.0) {
                answer.1 = Bytes::copy_from_slice(&digest_of_blocks(runs, &answer.1));
            }
            Ok(answer)
        })
    }
}

/// Overwrites a few files, and returns how many of them a new mount reads wrongly.
async fn wrong_reads(liar: (StorageId, Lie), confirm_reads: bool, seen: &Arc<Mutex<Seen>>) -> usize {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let connect = async |seed, liar| {
        let mut options = options(format!("mount {seed}"));
        options.config.confirm_reads = confirm_reads;
        Client::connect_over(
            options,
            Arc::new(Lying(
                End(Wire::new(&cluster, seed)),
                liar,
                Arc::clone(seen),
                Arc::clone(&cluster),
            )),
        )
        .await
        .unwrap()
    };
    let (writer, early, late) = (
        connect(1, None).await,
        connect(2, None).await,
        connect(3, Some(liar)).await,
    );
    let read = async |client: &Client, inode| {
        let (_, handle, _) = client
            .open(
                inode,
                OpenMode {
                    read: true,
                    ..OpenMode::default()
                },
            )
            .await
            .unwrap();
        client.read(handle, 0, 8_192).await
    };

    let mut wrong = 0;
    for number in 0..12 {
        let (root, name) = (
            Caller { uid: 0, gid: 0 },
            ValidName::new(format!("file {number}")).unwrap(),
        );
        let (file, handle) = writer
            .create(root, InodeId::ROOT, &name, 0o644, IfExists::Fail)
            .await
            .unwrap();
        for (byte, reader) in [(1, &early), (2, &late)] {
            writer.write(handle, 0, vec![byte; 8_192].into()).await.unwrap();
            writer.fsync(handle, SyncScope::All).await.unwrap();
            match read(reader, file.inode).await {
                Ok(bytes) => wrong += usize::from(bytes[..] != [byte; 8_192]),
                Err(error) => assert!(matches!(liar.1, Lie::Withholds), "{error}"),
            }
        }
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    wrong
}

#[tokio::test(start_paused = true)]
async fn a_node_that_lies_is_outvoted_in_every_position() {
    for lie in [Lie::OldBlocks, Lie::OldBlocksAsNew, Lie::Holes] {
        let (mut told, mut unconfirmed) = (0, 0);
        for node in (1..=3).map(StorageId) {
            let seen = Arc::default();
            assert_eq!(wrong_reads((node, lie), true, &seen).await, 0, "{lie:?} of {node}");
            let Seen {
                lies,
                outvoted,
                rechecked,
                ..
            } = std::mem::take(&mut *seen.lock());
            assert_eq!(rechecked, outvoted);
            assert_eq!(outvoted, (lies > 0).then_some(node).into_iter().collect(), "{lie:?}");
            told += lies;
            if matches!(lie, Lie::OldBlocks) {
                unconfirmed += wrong_reads((node, lie), false, &Arc::default()).await;
            }
        }
        assert!(
            told > 0 && (unconfirmed > 0 || !matches!(lie, Lie::OldBlocks)),
            "{lie:?} does no harm anyway"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_member_that_withholds_a_write_does_not_outvote_the_head() {
    let seen = Arc::default();
    assert_eq!(wrong_reads((StorageId(0), Lie::Withholds), true, &seen).await, 0);
    let Seen { lies, outvoted, .. } = std::mem::take(&mut *seen.lock());
    assert!(lies > 0 && outvoted.is_empty(), "{outvoted:?}");
}
