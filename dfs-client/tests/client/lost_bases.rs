//! A user gets capabilities only for the bases that a file shows now. A read that was planned
//! before another mount cut the file is therefore refused, and must start again.

use std::sync::Arc;

use bytes::Bytes;
use dfs_client::{Client, IfExists, Reply, Seek, Sharing, SyncScope, Transport};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{Caller, SetAttributes};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ErrorCode, FileHandleId, InodeId, MetaId, StorageId, ValidName};
use tokio::sync::OnceCell;

use crate::harness::cluster::{Cluster, Servers};
use crate::harness::run::options;
use crate::harness::wire::{End, Wire};

const ROOT: Caller = Caller { uid: 0, gid: 0 };
const LENGTH: u64 = 1 << 20;

/// Has another mount truncate the file before the first read of a base, and refuses all such reads.
struct Overtaken {
    end: End,
    other: Client,
    inode: InodeId,
    cut: OnceCell<()>,
}

impl Transport for Overtaken {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        match request {
            MetaRequest::Capability { .. } => Box::pin(async { Ok(MetaResponse::Capabilities(Vec::new())) }),
            _ => self.end.meta(server, request),
        }
    }

    fn storage<'a>(
        &'a self,
        node: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        let truncate = async || {
            let set = SetAttributes::default();
            self.other
                .set_attributes(ROOT, self.inode, set, Some(0), None)
                .await
                .unwrap();
        };
        match request {
            StorageRequest::Read { snapshot: Some(_), .. }
            | StorageRequest::FileRuns { snapshot: Some(_), .. }
            | StorageRequest::Present(_) => Box::pin(async move {
                self.cut.get_or_init(truncate).await;
                Err(ErrorCode::NoCapability.into())
            }),
            _ => self.end.storage(node, request, payload),
        }
    }
}

/// Opens the clone of a sparse file on a mount whose first use of the base comes too late.
async fn open_clone() -> (Client, FileHandleId, Arc<Overtaken>) {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let end = Arc::new(End(Wire::new(&cluster, 1)));
    let other = Client::connect_over(options("other".to_owned()), end).await.unwrap();
    let create = async |name| {
        let name = ValidName::new(name).unwrap();
        other
            .create(ROOT, InodeId::ROOT, &name, 0o644, IfExists::Fail)
            .await
            .unwrap()
    };
    let (source, clone) = (create("source").await, create("clone").await);
    other.write(source.1, 0, vec![1; LENGTH as usize].into()).await.unwrap();
    other.punch(ROOT, source.1, (8_192, 8_192)).await.unwrap();
    let shared = other.share(ROOT, (source.1, clone.1), 0..LENGTH, Sharing::Always).await;
    assert_eq!(shared.unwrap(), Some(LENGTH));
    other.fsync(clone.1, SyncScope::All).await.unwrap();

    let link = Arc::new(Overtaken {
        end: End(Wire::new(&cluster, 2)),
        other,
        inode: clone.0.inode,
        cut: OnceCell::new(),
    });
    let reader = Client::connect_over(options("reader".to_owned()), Arc::clone(&link) as _);
    let reader = reader.await.unwrap();
    let mode = dfs_client::OpenMode {
        read: true,
        ..Default::default()
    };
    let (_, file, _) = reader.open(link.inode, mode).await.unwrap();
    (reader, file, link)
}

#[tokio::test(start_paused = true)]
async fn a_read_of_a_base_that_was_cut_meanwhile_is_not_denied() {
    let (reader, file, link) = Box::pin(open_clone()).await;
    assert_eq!(reader.read(file, 0, 4_096).await.unwrap(), Bytes::new());
    assert!(link.cut.initialized());
}

#[tokio::test(start_paused = true)]
async fn a_seek_in_a_base_that_was_cut_meanwhile_is_not_denied() {
    for (what, found) in [(Seek::Data, None), (Seek::Hole, Some(0))] {
        let (reader, file, link) = Box::pin(open_clone()).await;
        assert_eq!(reader.seek(file, 0, what).await.unwrap(), found);
        assert!(link.cut.initialized());
    }
}
