//! The calls of release af4d57e whose form differs from that of later releases.

use std::time::Duration;

use dfs_client::admin::ChainReport;
use dfs_client::retry::{self, Step};
use dfs_client::verify::FileReport;
use dfs_client::{AdminClient, Client, ClientOptions};
use dfs_common::config::ClusterConfig;
use dfs_common::conflict::MAX_SETTLED;
use dfs_common::wire::namespace::{Attributes, Caller};
use dfs_common::wire::storage::{ChunkSummary, ScrubReport};
use dfs_common::{
    ChainId, ChunkId, ConflictId, ConflictState, ErrorCode, FileHandleId, InodeId, Result, Settlement, StorageId,
    ValidName,
};
use dfs_crypto::{Credentials, RootKey};

async fn keys(config: ClusterConfig, credentials: Credentials, root: RootKey, admin: &AdminClient, file: &Attributes) {
    let _: Result<FileReport> = admin.verify_file(file, &root).await;
    let _: Result<Client> = Client::connect(ClientOptions::new(config, credentials, root, "label")).await;
}

fn retries(code: ErrorCode, attempt: u32, untried: usize) {
    let _: Duration = retry::pause(attempt);
    let step: Step = retry::after_replica(code, attempt, untried);
    match step {
        Step::Fail | Step::NextMember => {}
        Step::Refresh(pause) | Step::Again(pause) => {
            let _: Duration = pause;
        }
    }
}

fn directories(client: &Client, inode: InodeId) {
    let _: Option<(Attributes, Duration)> = client.recent_directory(inode);
}

async fn conflicts(client: &Client, inode: InodeId, id: ConflictId, how: Settlement, by: &str, state: &ConflictState) {
    let _: Result<()> = client.settle(inode, id, how, by).await;
    let _: bool = state.is_settled();
    let _: usize = MAX_SETTLED;
    let _: dfs_common::conflict::Settlement = how;
    match how {
        Settlement::Current | Settlement::Other | Settlement::Both | Settlement::Application => {}
    }
}

async fn chunks(admin: &AdminClient, node: StorageId, chain: ChainId, after: Option<ChunkId>, limit: u32, flag: bool) {
    let _: Result<ScrubReport> = admin.scrub(node, flag).await;
    let _: Result<(Vec<ChunkSummary>, bool)> = admin.list_chunks(node, chain, after, limit, flag).await;
}

/// A `bool` in place of an enum.
async fn flags(client: &Client, admin: &AdminClient, caller: Caller, name: &ValidName, mode: u32, flag: bool) {
    let (parent, handle, chain): (InodeId, FileHandleId, ChainId) = (InodeId::ROOT, FileHandleId(1), ChainId(1));
    let _: Result<(Attributes, FileHandleId)> = client.create(caller, parent, name, mode, flag).await;
    let _: Result<(Attributes, FileHandleId)> = client.create(caller, parent, name, 0o644, true).await;
    let _: Result<()> = client.fsync(handle, flag).await;
    let _: Result<ChainReport> = admin.verify_chain(chain, flag).await;
}
