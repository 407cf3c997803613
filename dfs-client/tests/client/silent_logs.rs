//! A mount falls silent just after it has committed the length of a log, and loses its hold. No
//! byte is lost by that, so no call may fail.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, IfExists, Reply, SyncScope, Transport};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::Caller;
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{InodeId, MetaId, StorageId, ValidName};

use crate::harness::cluster::{Cluster, Servers};
use crate::harness::run::options;
use crate::harness::wire::{Cable, End, Wire};

const RECORD: &[u8] = b"record";
const SILENCE_MS: u64 = 3_000;

/// A connection that is cut as soon as the mount hears that another one wants what it holds.
struct CutWhenWanted(End);

impl Transport for CutWhenWanted {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        Box::pin(async move {
            let answer = self.0.meta(server, request).await;
            if matches!(&answer, Ok(MetaResponse::Recalls(recalls)) if !recalls.holds.is_empty()) {
                self.0.0.cut(Cable::Group, SILENCE_MS);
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

/// What makes the mount commit the length.
#[derive(Clone, Copy, Debug)]
enum Cause {
    /// Another mount looks at the file.
    Recall,
    /// A child process closes its copy of the descriptor.
    Close,
}

async fn go_on_after_a_silence(cause: Cause, synced: u64) {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let wire = Wire::new(&cluster, 1);
    let cable = Arc::new(CutWhenWanted(End(Arc::clone(&wire))));
    let writer = Client::connect_over(options("writer".to_owned()), cable);
    let reader = Client::connect_over(options("reader".to_owned()), Arc::new(End(Wire::new(&cluster, 2))));
    let (writer, reader) = (writer.await.unwrap(), reader.await.unwrap());
    tokio::time::sleep(Duration::from_secs(1)).await;
    let (root, name) = (Caller { uid: 0, gid: 0 }, ValidName::new("log").unwrap());
    let made = writer.create(root, InodeId::ROOT, &name, 0o644, IfExists::Fail);
    let (file, handle) = made.await.unwrap();
    let append = |number: u64| writer.write(handle, number * RECORD.len() as u64, Bytes::from_static(RECORD));
    for number in 0..synced {
        append(number).await.unwrap();
        writer.fsync(handle, SyncScope::Data).await.unwrap();
    }
    append(synced).await.unwrap();

    let look = reader.attributes(file.inode);
    let seen = match cause {
        Cause::Recall => look.await,
        Cause::Close => {
            wire.cut(Cable::Group, SILENCE_MS);
            let (closed, seen) = tokio::join!(writer.flush(handle), look);
            closed.unwrap();
            seen
        }
    };
    assert!(seen.unwrap().length_bytes >= synced * RECORD.len() as u64);
    tokio::time::sleep(Duration::from_millis(3 * SILENCE_MS)).await;
    writer.fsync(handle, SyncScope::Data).await.unwrap();
    let length_bytes = reader.attributes(file.inode).await.unwrap().length_bytes;
    assert_eq!(length_bytes, (synced + 1) * RECORD.len() as u64);
}

#[tokio::test(start_paused = true)]
async fn after_a_recall() {
    go_on_after_a_silence(Cause::Recall, 4).await;
}

#[tokio::test(start_paused = true)]
async fn after_a_close() {
    go_on_after_a_silence(Cause::Close, 4).await;
}

#[tokio::test(start_paused = true)]
async fn after_a_close_that_follows_the_first_fsync() {
    go_on_after_a_silence(Cause::Close, 1).await;
}
