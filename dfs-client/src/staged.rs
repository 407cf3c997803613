//! The two phases of a transaction: data is made durable in files that nobody else uses, and one
//! command then gives them their names. [`crate::fs::Transaction`] and gateways are built on this.
//!
//! Nobody else reads or writes these bytes, so they need no lease, no buffer and no report.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::units::{BLOCK_SIZE_BYTES, MAX_IO_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::namespace::{Attributes, Caller, FileAttributes, NamespaceOp, NewKey, NewMode};
use dfs_common::wire::storage::Mutation;
use dfs_common::wire::transaction::Atomic;
use dfs_common::wire::visit::Purpose;
use dfs_common::{
    ChainId, ChunkId, DataId, Epoch, ErrorCode, FileHandleId, InodeId, Level, Result, RetryClass, SessionId,
};
use dfs_crypto::BlockCipher;
use dfs_tasks::{Span, trace};
use futures_util::future::try_join_all;
use tokio::task::JoinSet;

use crate::chunks::Durability;
use crate::client::{Client, detached};
use crate::data::share::Sharing;
use crate::meta::Route;
use crate::meta::room::with_recalled_room;
use crate::options::OpenMode;

/// Pieces of one file that are on their way at a time.
const PIECES_MAX: usize = 4;
/// The memory that one staged file takes at most, with the sealed copies of its pieces.
pub const STAGED_MEMORY_BYTES: u64 = (PIECES_MAX as u64 + 2) * MAX_IO_SIZE_BYTES as u64;
/// A commit without an answer may still be applied within this time.
const IN_DOUBT: Duration = Duration::from_mins(1);

/// A file that counts as open, so that it is not purged.
struct Target {
    client: Client,
    attributes: Attributes,
    file: FileAttributes,
    cipher: Arc<BlockCipher>,
    session: SessionId,
    level: Level,
    _opened: OpenGuard,
}

struct OpenGuard(Client, InodeId);

impl Drop for OpenGuard {
    fn drop(&mut self) {
        self.0.mount().session.let_go(self.1);
    }
}

impl Target {
    /// `offset` is at the start of a block, and the piece lies within one chunk.
    async fn send(&self, offset: u64, piece: Vec<u8>, durability: Durability) -> Result<(ChainId, Epoch)> {
        let (mount, layout) = (self.client.mount(), self.file.layout);
        let (deadline, index, first) = (mount.deadline(), layout.chunk_of(offset), layout.block_of(offset));
        let routing = mount.chunks.routing().with_table(layout.table, deadline).await?;
        let chain = routing
            .tables
            .get(&layout.table)
            .and_then(|table| layout.chain_of(table, index))
            .ok_or(ErrorCode::StaleEpoch)?;
        let blocks = piece.len().div_ceil(BLOCK_SIZE_BYTES);
        let last_length_bytes = (piece.len() - (blocks - 1) * BLOCK_SIZE_BYTES) as u32;
        let mutation = Mutation::Write {
            first,
            blocks: blocks as u32,
            last_length_bytes,
            conditions: Vec::new(),
        };
        let mut sealed = Vec::with_capacity(piece.len() + blocks * SEAL_SIZE_BYTES);
        self.cipher.seal(index, first, &piece, &mount.nonces, &mut sealed)?;
        drop(piece);
        let chunk = (self.attributes.inode, ChunkId::new(self.file.data, index));
        let whose = (self.session, self.file.cut, self.attributes.volume);
        let written = mount.chunks.mutate(
            chain,
            chunk,
            whose,
            (self.level, durability),
            &mutation,
            Bytes::from(sealed),
            deadline,
        );
        Ok((chain, written.await?.epoch))
    }
}

/// Content that is being written, from its first byte to its last. Its file is removed when this is
/// dropped, unless it has a name by then.
#[derive(derive_more::Debug)]
#[debug("Staged({})", self.inode())]
pub struct Staged {
    target: Arc<Target>,
    /// Where `piece` begins.
    offset: u64,
    piece: Vec<u8>,
    sending: JoinSet<Result<(ChainId, Epoch)>>,
    /// The chains with unsynced pieces, and the epoch of the first.
    unsynced: BTreeMap<ChainId, Epoch>,
    versions: u64,
}

impl Staged {
    async fn new(opened: OpenGuard, attributes: Attributes, offset: u64) -> Result<Self> {
        let client = opened.0.clone();
        let (mount, file) = (client.mount(), attributes.file.clone().ok_or(ErrorCode::IsDirectory)?);
        file.layout.check()?;
        if file.placement.is_read_only() {
            return Err(ErrorCode::NotSupported.into());
        }
        let (session, versions) = (mount.session.id(), file.versions.sum());
        let cipher = mount.session.cipher(&attributes, &file, mount.deadline()).await?;
        // At ONE, a commit could outlive its data.
        let level = match mount.bounds.write_level.unwrap_or(attributes.policy.write) {
            Level::One | Level::Quorum => Level::Quorum,
            Level::All => Level::All,
        };
        let target = Arc::new(Target {
            client,
            attributes,
            file,
            cipher,
            session,
            level,
            _opened: opened,
        });
        Ok(Self {
            target,
            offset,
            piece: Vec::new(),
            sending: JoinSet::new(),
            unsynced: BTreeMap::new(),
            versions,
        })
    }

    pub fn inode(&self) -> InodeId {
        self.target.attributes.inode
    }

    pub fn end(&self) -> u64 {
        self.offset + self.piece.len() as u64
    }

    /// Its data id and the sum of its versions, as they will be once a commit has put it in place.
    pub fn stamp(&self) -> (DataId, u64) {
        (self.target.file.data, self.versions + 1)
    }

    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<()> {
        let layout = self.target.file.layout;
        if self.end().saturating_add(bytes.len() as u64) > layout.max_length_bytes() {
            return Err(ErrorCode::FileTooBig.into());
        }
        while !bytes.is_empty() {
            let to_next_chunk = layout.chunk_start(layout.chunk_of(self.offset).next()) - self.offset;
            let full = MAX_IO_SIZE_BYTES.min(to_next_chunk as usize);
            if self.piece.len() == full {
                self.send().await?;
                self.piece.reserve_exact(MAX_IO_SIZE_BYTES);
                continue;
            }
            let (now, later) = bytes.split_at(bytes.len().min(full - self.piece.len()));
            self.piece.extend_from_slice(now);
            bytes = later;
        }
        Ok(())
    }

    /// Sends the whole blocks that it has, and waits for them. Then it takes almost no memory.
    pub async fn drain(&mut self) -> Result<()> {
        let rest = self
            .piece
            .split_off(self.piece.len() - self.piece.len() % BLOCK_SIZE_BYTES);
        if !self.piece.is_empty() {
            self.send().await?;
        }
        self.piece = rest;
        self.wait_for(0).await
    }

    async fn send(&mut self) -> Result<()> {
        self.wait_for(PIECES_MAX - 1).await?;
        let (target, offset, piece) = (Arc::clone(&self.target), self.offset, std::mem::take(&mut self.piece));
        self.offset += piece.len() as u64;
        self.sending.spawn(trace::follow(async move {
            target.send(offset, piece, Durability::Later).await
        }));
        Ok(())
    }

    /// Waits until at most so many pieces are on their way.
    async fn wait_for(&mut self, pieces: usize) -> Result<()> {
        while self.sending.len() > pieces
            && let Some(sent) = self.sending.join_next().await
        {
            let (chain, epoch) = sent.map_err(|_| ErrorCode::Internal)??;
            let first = self.unsynced.entry(chain).or_insert(epoch);
            *first = epoch.min(*first);
        }
        Ok(())
    }

    /// The first phase: returns when all bytes are on the disks of a quorum. No write may follow.
    pub async fn prepare(&mut self) -> Result<()> {
        if self.sending.is_empty() && self.unsynced.is_empty() && !self.piece.is_empty() {
            let (offset, piece) = (self.offset, std::mem::take(&mut self.piece));
            self.offset += piece.len() as u64;
            self.target.send(offset, piece, Durability::Now).await?;
        } else if !self.piece.is_empty() {
            self.send().await?;
        }
        self.wait_for(0).await?;
        let mount = self.target.client.mount();
        let level = self.target.level;
        let whose = (self.target.session, self.inode());
        let unsynced = std::mem::take(&mut self.unsynced).into_iter();
        let syncs: Vec<_> = unsynced
            .map(|(chain, since)| mount.chunks.sync(chain, level, (since, level), whose, mount.deadline()))
            .collect();
        try_join_all(syncs).await.map(drop)
    }

    /// Makes an empty file a clone of a whole open file. `false`: it has to be copied.
    pub async fn share(&mut self, caller: Caller, source: FileHandleId, length: u64) -> Result<bool> {
        let (client, inode) = (self.target.client.clone(), self.inode());
        if client.visitor.is_some() {
            return Ok(false);
        }
        let mode = OpenMode {
            write: true,
            ..OpenMode::default()
        };
        let (_, handle, _) = client.open(inode, mode).await?;
        let shared = detached({
            let client = client.clone();
            async move {
                let shared = client
                    .share(caller, (source, handle), 0..length, Sharing::IfLarge)
                    .await;
                let flushed = client.flush(handle).await;
                client.release(handle).and(flushed).and(shared)
            }
        });
        let is_shared = shared.await? == Some(length);
        self.versions = client
            .attributes(inode)
            .await?
            .file
            .map_or(0, |file| file.versions.sum());
        self.offset = if is_shared { length } else { 0 };
        Ok(is_shared)
    }
}

#[doc(hidden)]
impl Client {
    /// A new file without a name, in the volume and with the write level of this directory.
    pub async fn stage(&self, caller: Caller, directory: InodeId) -> Result<Staged> {
        let client = self.clone();
        detached(async move {
            let op = NamespaceOp::CreateUnnamed {
                parent: directory,
                mode: NewMode::from(0o600),
                key: NewKey::default(),
            };
            let (session, deadline) = (&client.mount().session, client.mount().deadline());
            session.check_writable([directory])?;
            let attributes = session
                .create_unnamed(Route::Unleased(client.visitor), caller, op, deadline)
                .await?;
            Staged::new(OpenGuard(client.clone(), attributes.inode), attributes, 0).await
        })
        .await
    }

    /// A prepared file with this content.
    pub(crate) async fn stage_whole(&self, caller: Caller, directory: InodeId, content: &[u8]) -> Result<Staged> {
        let mut staged = self.stage(caller, directory).await?;
        staged.write(content).await?;
        staged.prepare().await?;
        Ok(staged)
    }

    /// Writes into an existing file from the start of a block on. The caller must know that nobody
    /// else ever writes these blocks.
    pub async fn stage_into(&self, inode: InodeId, offset: u64) -> Result<Staged> {
        let mount = self.mount();
        let mode = OpenMode {
            write: true,
            ..OpenMode::default()
        };
        if !offset.is_multiple_of(BLOCK_SIZE_BYTES as u64) {
            return Err(ErrorCode::InvalidArgument.into());
        }
        mount.session.hold(inode)?;
        let opened = OpenGuard(self.clone(), inode);
        mount.session.unreported(mount.deadline()).await;
        let attributes = match self.visitor {
            Some(_) => self.check_open(inode, Purpose::Write).await?,
            None => mount.fetch_attributes(inode, mount.deadline()).await?,
        };
        mount.check_rights(&attributes, mode).await?;
        Staged::new(opened, attributes, offset).await
    }

    /// The second phase. `staged` are the prepared files that it names. It goes on if the caller
    /// stops waiting. `ConditionFailed`: a guard does not hold, and nothing is changed.
    pub fn commit(
        &self,
        caller: Caller,
        atomic: Atomic,
        staged: &[&Staged],
    ) -> impl Future<Output = Result<()>> + use<> {
        let client = self.clone();
        let targets = staged.iter().map(|it| Arc::clone(&it.target)).collect::<Vec<_>>();
        detached(async move {
            let (session, span) = (&client.mount().session, Span::step("commit"));
            if !atomic.steps.is_empty() {
                session.check_writable([atomic.root])?;
            }
            let send = |atomic| {
                Box::pin(async {
                    let _unpaused = session.unpaused().await;
                    let op = NamespaceOp::Atomic(Box::new(atomic));
                    session
                        .change_unleased((caller, client.visitor), op, client.mount().deadline())
                        .await
                })
            };
            // Replaced files count until their purge. Refused inline content comes again, staged.
            let outcome = if atomic.has_inline_content() {
                span.around(send(atomic)).await
            } else {
                span.around(with_recalled_room(|| send(atomic.clone()))).await
            };
            span.end(outcome.as_ref().err());
            outcome.map(drop).map_err(|error| {
                if error.retry_class() == RetryClass::Fatal {
                    return error;
                }
                dfs_tasks::spawn(async move {
                    tokio::time::sleep(IN_DOUBT).await;
                    drop(targets);
                });
                error.context("the transaction may or may not have been committed")
            })
        })
    }
}
