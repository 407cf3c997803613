//! An answer of the metadata group can arrive after that of a later request.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, IfExists, OpenMode, Reply, SyncScope, Transport};
use dfs_common::wire::lease::{LeasedAnswer, LeasedRequest};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::Caller;
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{InodeId, MetaId, StorageId, ValidName};

use crate::harness::cluster::{Cluster, Servers};
use crate::harness::run::options;
use crate::harness::wire::{End, Wire};

/// A connection on which every read reaches the leader at once, and is answered late.
struct LateReads(End);

impl Transport for LateReads {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        Box::pin(async move {
            let mut answer = self.0.meta(server, request).await;
            if let Ok(MetaResponse::Leased(LeasedAnswer::Read { grant, .. })) = &mut answer {
                // So the mount caches nothing, and asks each time.
                *grant = None;
            }
            if matches!(
                request,
                MetaRequest::Read { .. } | MetaRequest::Leased(LeasedRequest::Read { .. })
            ) {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            answer
        })
    }

    fn storage<'a>(
        &'a self,
        node: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        self.0.storage(node, request, payload)
    }
}

/// Reduced from seed 3,045 of the simulator of mounts.
#[tokio::test(start_paused = true)]
async fn a_write_is_seen_although_its_file_is_closed_while_the_answer_travels() {
    let mut lengths = Vec::new();
    let calls = ["stat", "lookup", "open"];
    for call in calls {
        let cluster = Cluster::start(1, Servers::NEW, false);
        let end = |seed| End(Wire::new(&cluster, seed));
        let maker = Client::connect_over(options("maker".to_owned()), Arc::new(end(1)));
        let writer = Client::connect_over(options("writer".to_owned()), Arc::new(LateReads(end(2))));
        let (maker, writer) = (maker.await.unwrap(), writer.await.unwrap());
        let (root, name) = (Caller { uid: 0, gid: 0 }, ValidName::new("log").unwrap());
        let made = maker.create(root, InodeId::ROOT, &name, 0o644, IfExists::Fail);
        let (file, handle) = made.await.unwrap();
        maker.fsync(handle, SyncScope::All).await.unwrap();
        maker.release(handle).unwrap();

        let mode = OpenMode {
            write: true,
            ..OpenMode::default()
        };
        let (_, handle, _) = writer.open(file.inode, mode).await.unwrap();
        writer.write(handle, 0, Bytes::from_static(b"record")).await.unwrap();
        let look = async {
            match call {
                "stat" => writer.attributes(file.inode).await.unwrap(),
                "lookup" => writer.lookup(InodeId::ROOT, &name).await.unwrap(),
                _ => writer.open(file.inode, mode).await.unwrap().0,
            }
        };
        let close = async {
            tokio::time::sleep(Duration::from_millis(20)).await;
            writer.flush(handle).await.unwrap();
            writer.release(handle).unwrap();
        };
        lengths.push((call, tokio::join!(look, close).0.length_bytes));
    }
    assert_eq!(lengths, calls.map(|call| (call, 6)));
}
