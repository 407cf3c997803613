//! Takes files through the steps of a move.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use dfs_common::erasure::{CODED_MIN_BYTES, SHARDS};
use dfs_common::inline::Placement;
use dfs_common::planted::{self, Bug};
use dfs_common::units::DEFAULT_CHUNK_SIZE_BYTES;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{
    Attributes, FileAttributes, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead,
};
use dfs_common::wire::storage::RunsWanted;
use dfs_common::wire::tiering::{MoveStep, TierAnswer, TierRequest, WRITERS_ASKED_MAX};
use dfs_common::{
    ChainTableId, ChunkIndex, ConflictPolicy, Epoch, Error, ErrorCode, InodeId, Level, MemberState, Result, Scheme,
    Tier,
};
use dfs_net::BoxFuture;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::copy::{FileCopy, MIB};
use super::pace::Pace;
use super::plan::{Extents, is_in};
use super::reason::Reason;
use crate::chunks::StoredData;
use crate::client::Client;
use crate::leader::mismatch;
use crate::meta::{Route, SYSTEM};

/// The bytes of files that are being copied. Each takes about five times its size in memory.
const IN_FLIGHT_BYTES: usize = 16 << 20;

/// A small file counts as this long, since its requests cost more than its bytes.
const PIECE_MIN_BYTES: u64 = 256 << 10;

const FILES_AT_A_TIME: usize = 32;

/// The leader waits for two reports of each session, and then for callbacks.
const WRITERS_PATIENCE: Duration = Duration::from_secs(15);

/// What has become of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MoveOutcome {
    Moved,
    /// It is in the tier already, has no chunks, or is gone.
    Needless,
    /// It is in use, or has changed. A later attempt may succeed.
    Busy(String),
    Failed(Error),
}

impl From<Error> for MoveOutcome {
    fn from(error: Error) -> Self {
        match error.code {
            ErrorCode::ConditionFailed => Self::Busy(error.detail),
            _ => Self::Failed(error),
        }
    }
}

/// Moves files. Clones of it share one limit and one count. Its client must be a host's or an
/// administrator's.
#[derive(Clone, derive_more::Debug)]
#[debug("Mover")]
pub struct Mover {
    client: Client,
    pace: Arc<Pace>,
    room: Arc<Semaphore>,
    copied_bytes: Arc<AtomicU64>,
}

/// A file that is marked as leaving. Its copy, or after the swap its old data, is purged when this
/// is dropped.
struct Begun {
    copy: Arc<FileCopy>,
    extents: Extents,
    scheme: Scheme,
    /// The file's `change` with the mark.
    change: u64,
    /// A swap was sent that may still take effect, and it must not find its copy purged. So the
    /// copy stays until the session ends, which also ends the swap.
    is_undecided: AtomicBool,
}

impl Drop for Begun {
    fn drop(&mut self) {
        if !self.is_undecided.load(Ordering::Relaxed) {
            self.copy.client.mount().session.let_go(self.copy.target.inode);
        }
    }
}

impl Mover {
    /// The most files in one call of [`Self::move_files`].
    pub const BATCH_MAX: usize = WRITERS_ASKED_MAX;

    pub fn new(client: Client) -> Self {
        Self {
            client,
            pace: Arc::new(Pace::new()),
            room: Arc::new(Semaphore::new(IN_FLIGHT_BYTES)),
            copied_bytes: Arc::default(),
        }
    }

    /// Bytes of files a second. 0: no limit.
    pub fn set_rate(&self, rate_bytes: u64) {
        self.pace.set_rate(rate_bytes);
    }

    pub fn copied_bytes(&self) -> u64 {
        self.copied_bytes.load(Ordering::Relaxed)
    }

    /// Whether the attributes alone show that the file need not move.
    pub fn is_settled(&self, file: &Attributes, tier: Tier) -> bool {
        let is_small = file.length_bytes < CODED_MIN_BYTES;
        let tier = if is_small { Tier::replicas(tier.class) } else { tier };
        let routing = self.client.mount().chunks.routing().current();
        let is_there =
            |it: &FileAttributes| routing.tables.contains_key(&it.layout.table) && is_in(it, &routing.classes, tier);
        file.file
            .as_ref()
            .is_none_or(|it| it.key.bytes.is_empty() || is_there(it))
    }

    /// One outcome for each file. The files share one wait for the reports of all mounts, which
    /// takes about two seconds.
    pub fn move_files<'a>(&'a self, files: &'a [(InodeId, Tier)]) -> BoxFuture<'a, Vec<MoveOutcome>> {
        Box::pin(async move {
            let mut begun = Vec::new();
            for some in files.chunks(FILES_AT_A_TIME) {
                begun.extend(
                    join_all(
                        some.iter()
                            .map(|&(inode, tier)| self.begin(inode, tier))
                            .collect::<Vec<_>>(),
                    )
                    .await,
                );
            }
            let marked = begun.iter().flatten().flatten().map(|it| it.copy.source.inode);
            let writers = self.writers(marked.collect()).await;
            let finish = async |begun: Result<Option<Begun>>| match (begun, &writers) {
                (Ok(None), _) => MoveOutcome::Needless,
                (Err(error), _) => error.into(),
                (_, Err(error)) => error.clone().into(),
                (Ok(Some(begun)), Ok(writers)) => self.finish(begun, writers).await,
            };
            let finishing: Vec<_> = begun.into_iter().map(&finish).collect();
            stream::iter(finishing).buffered(FILES_AT_A_TIME).collect().await
        })
    }

    async fn step(&self, op: NamespaceOp) -> Result<NamespaceChange> {
        let mount = self.client.mount();
        mount
            .session
            .change_unleased((SYSTEM, None), op, mount.deadline())
            .await
    }

    /// A cached answer may be from before this mover's own mark.
    async fn attributes(&self, inode: InodeId) -> Result<Attributes> {
        match self
            .client
            .read_uncached(&[NamespaceRead::GetAttributes { inode }])
            .await?
            .pop()
            .transpose()?
        {
            Some(NamespaceAnswer::Attributes(found)) => Ok(found),
            _ => Err(mismatch()),
        }
    }

    /// The table of the tier, which the group makes if it has none.
    async fn table_for(&self, tier: Tier) -> Result<ChainTableId> {
        let (routing, deadline) = (self.client.mount().chunks.routing(), self.client.mount().deadline());
        if routing.current().table_for(tier).is_none() {
            self.client.use_tier(tier).await?;
        }
        while tokio::time::Instant::now() < deadline {
            let known = routing.current();
            match known.table_for(tier) {
                Some(table) => return Ok(table),
                None => routing.newer_than(known.version, Duration::from_millis(200)).await,
            }
        }
        Err(ErrorCode::Timeout.into())
    }

    /// Puts what is acknowledged on a second member, so that any read at QUORUM finds it.
    async fn settle(&self, source: &Attributes, file: &FileAttributes) -> Result<()> {
        let mount = self.client.mount();
        for chain in self.client.chains_of(file.layout, source.length_bytes).await? {
            let routing = mount.chunks.routing().current();
            let mut members = routing.chain(chain).into_iter().flat_map(|it| &it.members);
            let is_away = members.any(|it| it.state != MemberState::Serving && it.complete_until > Epoch(0));
            // A mount's options may choose ONE, and a policy may keep such writes as conflicts.
            let keeps_lone_writes =
                source.policy.write == Level::One || source.policy.conflict != ConflictPolicy::LastWriteWins;
            if is_away && keeps_lone_writes && routing.write_floor.is_none_or(|floor| floor == Level::One) {
                return Err(Reason::MemberAway(chain).into());
            }
            let (covers, whose) = ((Epoch(u64::MAX), Level::Quorum), (mount.session.id(), source.inode));
            mount
                .chunks
                .sync(chain, Level::Quorum, covers, whose, mount.deadline())
                .await?;
        }
        Ok(())
    }

    async fn extents(&self, source: &Attributes) -> Result<Extents> {
        let mut found = Vec::new();
        self.client.find_data(source, |range| found.push(range)).await?;
        Ok(Extents::new(found, source.length_bytes))
    }

    /// `None`: the file need not move.
    async fn begin(&self, inode: InodeId, mut tier: Tier) -> Result<Option<Begun>> {
        let (mount, deadline) = (self.client.mount(), self.client.mount().deadline());
        mount.session.check_writable([inode])?;
        let source = match self.attributes(inode).await {
            Err(error) if matches!(error.code, ErrorCode::StaleInode | ErrorCode::NotFound) => return Ok(None),
            source => source?,
        };
        let Some(file) = source
            .file
            .clone()
            .filter(|_| source.nlink > 0 && !self.is_settled(&source, tier))
        else {
            return Ok(None);
        };
        if file.placement != Placement::Cold {
            self.settle(&source, &file).await?;
        }
        let mut extents = self.extents(&source).await?;
        match extents
            .coded(source.length_bytes)
            .filter(|_| tier.scheme == Scheme::Coded)
        {
            Some(coded) => extents = coded,
            None if self.is_settled(&source, Tier::replicas(tier.class)) => return Ok(None),
            None => tier.scheme = Scheme::Replicas,
        }
        let cipher = mount.session.cipher(&source, &file, deadline).await?;
        let (change, step) = (source.change, MoveStep::Begin(self.table_for(tier).await?));
        let op = NamespaceOp::Move { inode, change, step };
        let made = mount
            .session
            .create_unnamed(Route::Unleased(None), SYSTEM, op, mount.deadline())
            .await?;
        let target = made.file.as_ref().ok_or_else(mismatch)?;
        let copy = FileCopy {
            client: self.client.clone(),
            target: StoredData::own(made.inode, target.data, target.layout),
            session: mount.session.id(),
            source,
            cipher,
        };
        Ok(Some(Begun {
            copy: Arc::new(copy),
            extents,
            scheme: tier.scheme,
            change: change + 1,
            is_undecided: AtomicBool::new(false),
        }))
    }

    async fn writers(&self, files: Vec<InodeId>) -> Result<Vec<InodeId>> {
        if files.is_empty() || planted::is(Bug::WritersUnasked) {
            return Ok(Vec::new());
        }
        let request = MetaRequest::Tier(TierRequest::Writers(self.client.mount().session.id(), files));
        match self.client.ask_about_tiers(&request, WRITERS_PATIENCE).await? {
            MetaResponse::Tier(TierAnswer::Writers(writers)) => Ok(writers),
            _ => Err(mismatch()),
        }
    }

    async fn finish(&self, begun: Begun, writers: &[InodeId]) -> MoveOutcome {
        let inode = begun.copy.source.inode;
        let outcome = if writers.contains(&inode) {
            MoveOutcome::Busy(
                "it is open for writing, or a session that may have it open is silent; see: dfs session list"
                    .to_owned(),
            )
        } else {
            self.copy_and_swap(&begun)
                .await
                .map_or_else(MoveOutcome::from, |()| MoveOutcome::Moved)
        };
        if outcome == MoveOutcome::Moved {
            begun.is_undecided.store(false, Ordering::Relaxed);
            return outcome;
        }
        let now = self.attributes(inode).await;
        let is_over = match &now {
            Ok(now) if now.change == begun.change => {
                // A mark that stays only costs its readers some questions.
                let placement = Placement::Chains;
                self.step(NamespaceOp::Place { inode, placement }).await.is_ok()
            }
            Ok(_) => true,
            Err(error) => error.code == ErrorCode::StaleInode,
        };
        begun.is_undecided.fetch_and(!is_over, Ordering::Relaxed);
        match now {
            Ok(now) if now.change == begun.change => outcome,
            // A truncation or a removal makes the reads of the copy fail.
            Ok(now) if now.nlink > 0 && matches!(outcome, MoveOutcome::Failed(_)) => {
                MoveOutcome::Busy("it has changed".to_owned())
            }
            Ok(now) if now.nlink == 0 => MoveOutcome::Needless,
            Err(error) if error.code == ErrorCode::StaleInode => MoveOutcome::Needless,
            _ => outcome,
        }
    }

    /// Whether the file was only opened for writing since it was encoded in this tier.
    async fn is_still_cold(&self, copy: &FileCopy) -> Result<bool> {
        let (source, routing) = (&copy.source, self.client.mount().chunks.routing().current());
        let (Some(file), mut is_written) = (&source.file, false) else {
            return Ok(false);
        };
        let [base, target] = [
            file.layers.cold().map_or(file.layout, |it| it.layout),
            copy.target.layout,
        ];
        if !file.layers.is_whole_cold(source.length_bytes)
            || routing.classes.tier_of(base.table) != routing.classes.tier_of(target.table)
        {
            return Ok(false);
        }
        let own = StoredData::own(source.inode, file.data, file.layout);
        self.client
            .find_runs(own, source.length_bytes, RunsWanted::First, |_| is_written = true)
            .await?;
        Ok(!is_written)
    }

    async fn copy_and_swap(&self, begun: &Begun) -> Result<()> {
        if self.is_still_cold(&begun.copy).await? {
            let (inode, change, step) = (begun.copy.source.inode, begun.change, MoveStep::Stay);
            return self.step(NamespaceOp::Move { inode, change, step }).await.map(drop);
        }
        let (mount, target) = (self.client.mount(), begun.copy.target);
        let (size, ranges) = match begun.scheme {
            Scheme::Replicas => (MIB, dfs_common::ranges::ByteRanges::default()),
            Scheme::Coded => (u64::from(DEFAULT_CHUNK_SIZE_BYTES), begun.extents.to_ranges()),
        };
        if begun.scheme == Scheme::Coded {
            let routing = mount
                .chunks
                .routing()
                .with_table(target.layout.table, mount.deadline())
                .await?;
            let chunks = begun.copy.source.length_bytes.div_ceil(size) as usize;
            let chains = routing
                .tables
                .get(&target.layout.table)
                .into_iter()
                .flat_map(|it| target.layout.chains(it));
            let is_stopped = |chain: &_| routing.chain(*chain).is_none_or(|it| it.head().is_none());
            if let Some(chain) = chains.take(chunks.saturating_mul(SHARDS)).find(is_stopped) {
                return Err(Reason::ShardAway(chain).into());
            }
        }
        let mut pieces = JoinSet::new();
        for (window, parts) in begun.extents.windows(size) {
            let bytes: u64 = parts.iter().map(|it| it.end - it.start).sum();
            self.pace.admit(bytes).await;
            let weight = begun.copy.source.length_bytes.clamp(PIECE_MIN_BYTES, size);
            let room = Arc::clone(&self.room)
                .acquire_many_owned(weight as u32)
                .await
                .map_err(|_| ErrorCode::Internal)?;
            while let Some(done) = pieces.try_join_next() {
                done.map_err(|_| ErrorCode::Internal)??;
            }
            let (copy, copied, scheme) = (Arc::clone(&begun.copy), Arc::clone(&self.copied_bytes), begun.scheme);
            pieces.spawn(async move {
                match scheme {
                    Scheme::Replicas => copy.replicate(window, parts).await?,
                    Scheme::Coded => copy.encode(ChunkIndex(window as u32)).await?,
                }
                copied.fetch_add(bytes, Ordering::Relaxed);
                drop(room);
                Result::<()>::Ok(())
            });
        }
        while let Some(done) = pieces.join_next().await {
            done.map_err(|_| ErrorCode::Internal)??;
        }
        let step = MoveStep::Swap {
            copy: target.inode,
            ranges,
        };
        let (inode, change) = (begun.copy.source.inode, begun.change);
        begun.is_undecided.store(true, Ordering::Relaxed);
        self.step(NamespaceOp::Move { inode, change, step }).await.map(drop)
    }
}
