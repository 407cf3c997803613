//! Handles requests from the network: checks that the peer may send them, then passes them to the
//! chain that they name.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::units::{BLOCK_SIZE_BYTES, MAX_IO_SIZE_BYTES};
use dfs_common::wire::read_digest::digest_of_blocks;
use dfs_common::wire::storage::{FoundBy, MutateRequest, Mutation, NodeStatus, StorageRequest, StorageResponse};
use dfs_common::{
    BlockIndex, Capability, ChainId, ChunkId, CutEpoch, Epoch, Error, Level, MemberState, NodeName, Result, Role,
    RoutingTable, SessionId, StorageId, UserId, layout,
};
use dfs_replica::{EPOCH_WAIT_MS, Input, session_expired, target};

use super::blocking::{blocking, moved};
use super::node::{Chain, Node};
use super::prefetch::prefetch;
use super::request_error::RequestError;
use super::syncer::let_disk_catch_up;
use super::{proof, recheck, scrubber, snapshots};
use crate::driver::response;
use crate::reading::Read;
use crate::store::{DigestOf, Selection};

const EPOCH_WAIT: Duration = Duration::from_millis(EPOCH_WAIT_MS);

/// No request waits longer than this, whatever its sender allows.
const MAX_DEADLINE: Duration = Duration::from_secs(30);

/// Chunks in one listing. With their digests they fit well within a message header.
const MAX_LISTED_CHUNKS: u32 = 4_096;

/// Data ids in one removal.
const MAX_REMOVED_DATA_IDS: usize = 4_096;

const MAX_READ_BLOCKS: u32 = (MAX_IO_SIZE_BYTES / BLOCK_SIZE_BYTES) as u32 + 1;

/// The session that a client's request belongs to.
const fn session_of(request: &StorageRequest) -> Option<SessionId> {
    match request {
        StorageRequest::Mutate(request) => Some(request.id.session),
        StorageRequest::Read { session, .. }
        | StorageRequest::Sync { session, .. }
        | StorageRequest::RemoveRange { session, .. } => Some(*session),
        _ => None,
    }
}

/// Checks that the peer's role allows the request.
fn authorize(peer: NodeName, request: &StorageRequest) -> Result<()> {
    let in_nobodys_name = session_of(request) == Some(SessionId::SYSTEM);
    let allowed = match request {
        // A predecessor writes what a returning member brought back, and such writes belong to no
        // session; see `check_predecessor`.
        StorageRequest::Mutate(request) if peer.role == Role::Storage => {
            request.id.is_system() && matches!(request.mutation, Mutation::Write { .. })
        }
        StorageRequest::Mutate(_) | StorageRequest::Sync { .. } => {
            matches!(peer.role, Role::Client | Role::Admin) && !in_nobodys_name
        }
        // Reads may come without a session, as `dfs verify` sends them: they hold nothing open that
        // an eviction could hand to others.
        StorageRequest::Read { .. } => matches!(peer.role, Role::Client | Role::Admin),
        // Only the metadata group may declare a file removed.
        StorageRequest::RemoveRange { cut, .. } => match peer.role {
            Role::Meta => true,
            Role::Client | Role::Admin => !in_nobodys_name && *cut != CutEpoch::GONE,
            Role::Storage | Role::Keys => false,
        },
        StorageRequest::Forward(_)
        | StorageRequest::ForwardSync { .. }
        | StorageRequest::Stable { .. }
        | StorageRequest::Inventory { .. }
        | StorageRequest::InstallChunk { .. }
        | StorageRequest::DropChunks { .. }
        | StorageRequest::CopyBlocks { .. }
        | StorageRequest::Shards { .. }
        | StorageRequest::ChunkState { .. } => peer.role == Role::Storage,
        StorageRequest::Scrub { .. } | StorageRequest::Observe(_) | StorageRequest::SnapshotSpace => {
            peer.role == Role::Admin
        }
        StorageRequest::Snapshots(_) => peer.role == Role::Meta,
        StorageRequest::Recheck { chain, .. } if chain.is_shard() && peer.role == Role::Storage => true,
        StorageRequest::FileRuns { .. } | StorageRequest::Recheck { .. } | StorageRequest::Written(_) => {
            matches!(peer.role, Role::Client | Role::Admin)
        }
        StorageRequest::FileEnd { .. } => {
            matches!(peer.role, Role::Client | Role::Meta | Role::Admin)
        }
        StorageRequest::ListChunks { .. } => matches!(peer.role, Role::Client | Role::Admin | Role::Meta),
        StorageRequest::Present(_) => UserId::of(peer).is_some(),
        // Its writes are checked one by one, and none of them is a batch.
        StorageRequest::Writes(_) => false,
        // Every peer may ask this; neighbours use it to check that this node answers.
        StorageRequest::NodeStatus => true,
    };
    if allowed {
        return Ok(());
    }
    Err(RequestError::OtherRole(peer).into())
}

/// Returns the chain as soon as it has reached `epoch`, or in the epoch that it has after
/// [`EPOCH_WAIT`].
async fn chain_at(node: &Arc<Node>, id: ChainId, epoch: Epoch) -> Result<Arc<Chain>> {
    let ready = || node.driver.chain_at(id, epoch);
    if let Some(chain) = ready() {
        return Ok(chain);
    }
    let mut changes = node.reconfigured.subscribe();
    node.refresh.notify_one();
    let _ = tokio::time::timeout(EPOCH_WAIT, async {
        while ready().is_none() {
            if changes.changed().await.is_err() {
                return;
            }
        }
    })
    .await;
    node.driver.chain_after_wait(id)
}

/// Checks that `from` is bringing a member of the chain up to date: a storage node sends writes of
/// its own only then.
fn check_predecessor(node: &Node, from: StorageId, chain: ChainId) -> Result<()> {
    let table = node.routing();
    let copies = table.chain(chain).is_some_and(|info| {
        let syncs = info.members.iter().any(|member| member.state == MemberState::Syncing);
        syncs && info.serving().last() == Some(from)
    });
    if copies {
        return Ok(());
    }
    Err(RequestError::NotPredecessor { from, chain }.into())
}

/// Checks that a chunk is in the chain for which a client changes it. Otherwise the store would
/// later refuse changes that come through the right chain, which is a fault of this node.
fn check_chain(node: &Node, client: NodeName, request: &MutateRequest) -> Result<()> {
    let (chunk, chain) = (request.chunk, request.chain);
    let routing = node.routing();
    // Hosts are trusted to name the table of the file.
    let permitted = UserId::of(client).and_then(|user| node.capabilities.table_of(user, chunk.data));
    let is_other_table = permitted
        .zip(routing.table_of(chain))
        .is_some_and(|(permitted, table)| permitted != table.id);
    if is_other_table || layout::is_misplaced(&routing, chunk, chain) {
        return Err(RequestError::OtherChain {
            chunk,
            chain,
            from: client,
        }
        .into());
    }
    Ok(())
}

/// Checks that this node does not have the chunk for another chain.
fn check_holder(node: &Node, from: NodeName, chain: ChainId, chunk: ChunkId) -> Result<()> {
    if node.store.chain_of(chunk).is_none_or(|of| of == chain) {
        return Ok(());
    }
    Err(RequestError::OtherChain { chunk, chain, from }.into())
}

/// Checks that the chunk belongs to the chain and that `from` is a member of it. This node may not
/// know a new member yet, so it waits up to [`EPOCH_WAIT`] for a routing table that lists it.
async fn check_member(node: &Arc<Node>, from: StorageId, chain: ChainId, chunk: ChunkId) -> Result<()> {
    check_holder(node, from.into(), chain, chunk)?;
    check_peer(node, from, chain).await
}

/// The members of an erasure set count as members of all its chains.
async fn check_peer(node: &Arc<Node>, from: StorageId, chain: ChainId) -> Result<()> {
    let is_member = |table: &RoutingTable| match chain.shard() {
        Some((set, _)) => set.infos(table).any(|info| info.state_of(from).is_some()),
        None => table.chain(chain).is_some_and(|info| info.state_of(from).is_some()),
    };
    let mut changes = node.reconfigured.subscribe();
    if is_member(&node.routing()) {
        return Ok(());
    }
    node.refresh.notify_one();
    let heard = tokio::time::timeout(EPOCH_WAIT, changes.wait_for(|()| is_member(&node.routing()))).await;
    if matches!(heard, Ok(Ok(_))) {
        return Ok(());
    }
    Err(RequestError::NotMember { from, chain }.into())
}

/// The level at which a mutation is acknowledged. The write floor applies to clients only: what a
/// member brought back is written before that member serves again, so a floor of ALL would keep it
/// out for ever.
fn write_level(request: &MutateRequest, floor: Option<Level>) -> Level {
    match floor {
        Some(floor) if !request.id.is_system() => floor.max(request.level),
        _ => request.level,
    }
}

fn neighbour(peer: NodeName) -> StorageId {
    StorageId(u32::try_from(peer.number).unwrap_or(u32::MAX))
}

/// Remembers the capabilities that a user shows.
pub(super) fn present(node: &Node, peer: NodeName, mut shown: Vec<Capability>) -> Result<()> {
    let user = UserId::of(peer).ok_or(RequestError::OtherRole(peer))?;
    let key = node.driver.sessions.access_key();
    if let Some(quorum) = &node.network.quorum {
        shown = quorum.vouched(key, user, &shown)?;
    }
    node.capabilities.present(key, user, &shown)
}

/// Answers one request.
pub(crate) async fn handle(
    node: &Arc<Node>,
    peer: NodeName,
    mut request: StorageRequest,
    payload: Bytes,
    deadline: Duration,
) -> Result<(StorageResponse, Bytes)> {
    let note = |error: &Error| node.refusals.note(peer, error);
    authorize(peer, &request).inspect_err(note)?;

    proof::complete_order(node, peer, &mut request, deadline)
        .await
        .inspect_err(note)?;
    if let Some(user) = UserId::of(peer) {
        let key = node.driver.sessions.access_key();
        if let StorageRequest::Present(shown) = request {
            present(node, peer, shown).inspect_err(note)?;
            return Ok((StorageResponse::Presented, Bytes::new()));
        }
        node.capabilities.check(key, user, &request).inspect_err(note)?;
        node.capabilities.set_volume(user, &mut request);
    }
    let session = session_of(&request);
    let is_about_process = matches!(request, StorageRequest::NodeStatus | StorageRequest::Observe(_));
    let answer = answer(node, peer, request, payload, deadline).await;
    if !is_about_process {
        node.store.check_index()?;
    }
    // The replica core checked the session when it took the request. The check is repeated, as it
    // is for the lease: the session may have been evicted meanwhile, others may already rely on
    // that, and they must not see its requests acknowledged afterwards.
    match session {
        Some(session) if answer.is_ok() && !node.driver.sessions.admits(session) => Err(session_expired(session)),
        _ => answer,
    }
}

async fn answer(
    node: &Arc<Node>,
    peer: NodeName,
    mut request: StorageRequest,
    payload: Bytes,
    deadline: Duration,
) -> Result<(StorageResponse, Bytes)> {
    if node.stopping.is_cancelled() {
        return Err(RequestError::Stopping(node.id).into());
    }
    let deadline = deadline.min(MAX_DEADLINE);
    let from = neighbour(peer);
    if let StorageRequest::Mutate(request) = &request
        && peer.role == Role::Storage
    {
        check_predecessor(node, from, request.chain)?;
    }
    let Some((chain, epoch)) = target(&request) else {
        return answer_itself(node, from, request).await;
    };
    let at = chain_at(node, chain, epoch).await?;
    if let StorageRequest::Mutate(request) = &request {
        check_holder(node, peer, request.chain, request.chunk)?;
        if peer.role != Role::Storage {
            check_chain(node, peer, request)?;
        }
    }
    if let Some(read) = Read::of(&request) {
        check_read(read.ask.blocks)?;
        prefetch(&node.store, &request);
        let only_digest = matches!(request, StorageRequest::Read { only_digest: true, .. });
        node.ask_member(&at, deadline, |waiter| Input::of(request, from, waiter, payload))
            .await?;
        let (response, mut payload) = finish_read(node, &at, read, deadline).await?;
        if let (true, StorageResponse::Read { runs, .. }) = (only_digest, &response) {
            payload = Bytes::copy_from_slice(&digest_of_blocks(runs, &payload));
        }
        return Ok((response, payload));
    }
    proof::check(node, from, &request, &payload)
        .await
        .inspect_err(|error| node.refusals.note(peer, error))?;
    let floor = node.routing().write_floor;
    match &mut request {
        StorageRequest::Mutate(request) => request.level = write_level(request, floor),
        StorageRequest::Sync { level, .. } => *level = floor.map_or(*level, |floor| floor.max(*level)),
        StorageRequest::RemoveRange { data_ids, .. } if data_ids.len() > MAX_REMOVED_DATA_IDS => {
            let (data_ids, limit) = (data_ids.len(), MAX_REMOVED_DATA_IDS);
            return Err(RequestError::TooManyDataIds { data_ids, limit }.into());
        }
        StorageRequest::InstallChunk { .. } => let_disk_catch_up(&node.store, deadline).await,
        _ => {}
    }
    prefetch(&node.store, &request);
    let input = |waiter| Input::of(request, from, waiter, payload);
    let answer = node.ask_member(&at, deadline, input).await?;
    Ok((response(answer)?, Bytes::new()))
}

/// Answers requests to the node itself rather than to its member of a chain.
async fn answer_itself(node: &Arc<Node>, from: StorageId, request: StorageRequest) -> Result<(StorageResponse, Bytes)> {
    let response = match request {
        StorageRequest::ListChunks {
            chain,
            after,
            limit,
            deep,
        } => {
            let digest = if deep { DigestOf::Data } else { DigestOf::Seals };
            return list_chunks(node, chain, after, limit, digest);
        }
        StorageRequest::CopyBlocks {
            chain,
            chunk,
            first,
            blocks,
            written_by,
        } => {
            check_member(node, from, chain, chunk).await?;
            let selection = written_by.map_or(Selection::Present, Selection::WrittenBy);
            return copy_blocks(node, chunk, selection, first, blocks);
        }
        StorageRequest::ChunkState { chain, chunk } => {
            check_member(node, from, chain, chunk).await?;
            StorageResponse::ChunkState(node.store.state(chunk).map(Box::new))
        }
        StorageRequest::Scrub { start: true } => StorageResponse::Scrub(scrubber::request(node)),
        StorageRequest::Scrub { start: false } => StorageResponse::Scrub(scrubber::progress(node)),
        StorageRequest::Observe(question) => StorageResponse::Observed(dfs_tasks::observe(question)),
        StorageRequest::NodeStatus => status(node),
        StorageRequest::Shards { chain, after } => {
            check_peer(node, from, chain).await?;
            let listing = moved(usize::MAX, || {
                node.driver.list_served_shards(chain, after, node.clock.now_ms())
            })?;
            StorageResponse::Shards {
                chunks: listing.chunks,
                more_after: listing.more_after,
            }
        }
        StorageRequest::Recheck { chain, chunk } if chain.is_shard() => super::erasure::recheck(node, chain, chunk),
        StorageRequest::Recheck { chain, chunk } => recheck::begin(node, chain, chunk).await?,
        StorageRequest::Snapshots(list) => snapshots::learn(node, &list).await?,
        StorageRequest::SnapshotSpace => snapshots::space(node).await?,
        StorageRequest::Written(query) => snapshots::written(node, query).await?,
        _ => return Err(RequestError::NotForNode.into()),
    };
    Ok((response, Bytes::new()))
}

/// Completes a read that the member has admitted.
async fn finish_read(
    node: &Arc<Node>,
    chain: &Arc<Chain>,
    read: Read,
    deadline: Duration,
) -> Result<(StorageResponse, Bytes)> {
    let fetched = moved(read.ask.blocks as usize * BLOCK_SIZE_BYTES, || {
        node.driver.fetch(node, read)
    })?;
    node.ask_member(chain, deadline, fetched.confirmation()).await?;
    Ok(fetched.into_reply())
}

/// Reads blocks for another member of the chain, which needs them to mend its copy or to compare
/// histories.
fn copy_blocks(
    node: &Node,
    chunk: ChunkId,
    selection: Selection,
    first: BlockIndex,
    blocks: u32,
) -> Result<(StorageResponse, Bytes)> {
    check_read(blocks)?;
    let data = blocking(usize::MAX, || node.store.read_selected(chunk, selection, first, blocks))
        .inspect_err(|error| node.note_damage(chunk, FoundBy::Read, error))?;
    let (version, runs) = (data.version, data.runs);
    Ok((StorageResponse::Read { version, runs }, data.payload))
}

fn check_read(blocks: u32) -> Result<()> {
    if blocks <= MAX_READ_BLOCKS {
        return Ok(());
    }
    let limit = MAX_READ_BLOCKS;
    Err(RequestError::TooManyBlocks { blocks, limit }.into())
}

fn list_chunks(
    node: &Node,
    chain: ChainId,
    after: Option<ChunkId>,
    limit: u32,
    digest: DigestOf,
) -> Result<(StorageResponse, Bytes)> {
    let limit = limit.clamp(1, MAX_LISTED_CHUNKS) as usize;
    let listed = node.store.list_kept(chain, after, limit);
    let end = listed.len() < limit;
    let chunks = blocking(usize::MAX, || {
        listed
            .iter()
            .map(|&chunk| node.store.summarize(chunk, digest))
            .collect()
    })?;
    Ok((StorageResponse::Chunks { chunks, end }, Bytes::new()))
}

fn status(node: &Arc<Node>) -> StorageResponse {
    let usage = node.store.usage();
    StorageResponse::NodeStatus(NodeStatus {
        node: node.id,
        lease: node.has_lease(),
        chunks: usage.chunks,
        total_bytes: usage.total_bytes,
        used_bytes: usage.used_bytes,
        fault: node.current_fault(),
    })
}

#[cfg(test)]
mod tests {
    use dfs_common::RequestId;

    use super::*;

    #[test]
    fn only_neighbours_forward_and_only_clients_write() {
        let forward = StorageRequest::ForwardSync {
            chain: ChainId(1),
            epoch: Epoch(1),
            level: dfs_common::Level::Quorum,
            forget: Vec::new(),
        };
        let read = StorageRequest::Read {
            chain: ChainId(1),
            epoch: Epoch(1),
            chunk: ChunkId::default(),
            first: BlockIndex(0),
            blocks: 1,
            level: dfs_common::Level::Quorum,
            not_before: dfs_common::ChunkVersion::NONE,
            session: dfs_common::SessionId::SYSTEM,
            snapshot: None,
            only_digest: false,
        };
        for (role, forwards, reads) in [
            (Role::Storage, true, false),
            (Role::Client, false, true),
            (Role::Meta, false, false),
            (Role::Admin, false, true),
        ] {
            let peer = NodeName::new(role, 1);
            assert_eq!(authorize(peer, &forward).is_ok(), forwards, "{role}");
            assert_eq!(authorize(peer, &read).is_ok(), reads, "{role}");
        }
    }

    #[test]
    fn a_floor_raises_what_clients_write_and_lets_a_member_come_back() {
        let level = |session, asked, floor| {
            let request = MutateRequest {
                chain: ChainId(1),
                epoch: Epoch(1),
                chunk: ChunkId::default(),
                id: RequestId {
                    session,
                    ..RequestId::SYSTEM
                },
                level: asked,
                sync: false,
                uncut_since: None,
                cut: CutEpoch::NONE,
                mutation: Mutation::Remove,
                volume: dfs_common::VolumeId::DEFAULT,
                warrant: None,
            };
            write_level(&request, floor)
        };
        let client = SessionId(7);
        assert_eq!(level(client, Level::One, Some(Level::Quorum)), Level::Quorum);
        assert_eq!(level(client, Level::All, Some(Level::Quorum)), Level::All);
        assert_eq!(level(client, Level::One, None), Level::One);
        assert_eq!(level(SessionId::SYSTEM, Level::One, Some(Level::All)), Level::One);
    }
}
