//! Makes a file a clone: has the group keep the source's data as a base, makes that durable, and
//! appends it to the target.

use std::ops::Range;
use std::sync::Arc;

use dfs_common::clone::BaseId;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::clones::{BaseAge, BaseRequest, Share};
use dfs_common::wire::namespace::{Caller, NamespaceChange, NamespaceOp};
use dfs_common::wire::storage::RunsWanted;
use dfs_common::{BlockIndex, ChunkIndex, Layout, Level, Result};
use dfs_net::BoxFuture;
use futures_util::future::try_join_all;
use tokio::time::Instant;

use super::fsync::VOUCHES_FOR_NOTHING;
use super::waiting::exclude_writes;
use super::writer::unexpected_change;
use crate::mount::Mount;
use crate::mount::state::FileState;
use crate::options::SyncScope;

/// Below this, a copy is as quick as the two commands and the syncs of a clone.
const SHORTEST_BYTES: u64 = 1 << 20;
/// A clone keeps all of its source, so a shorter part of a file is copied.
const SHORTEST_PART_BYTES: u64 = 1 << 30;

/// Which ranges are worth sharing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sharing {
    /// Whole files of 1 MiB or more, parts of 1 GiB or more, and whatever continues a clone.
    IfLarge,
    Always,
}

/// Where the source of a clone may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SourceVolume {
    Same,
    Any,
}

/// Whether the range can be appended to the target, and should be.
fn is_shareable(source: &FileState, target: &FileState, range: &Range<u64>, how: (Sharing, SourceVolume)) -> bool {
    let (sharing, volume) = how;
    let (bytes, length) = (range.end.saturating_sub(range.start), source.length());
    let is_worth = sharing == Sharing::Always || bytes >= length.clamp(SHORTEST_BYTES, SHORTEST_PART_BYTES);
    let fits = match target.layers().top() {
        Some(top) => top.base.data == source.data(),
        None => is_worth,
    };
    let is_appended = range.start >= target.length() && range.start.is_multiple_of(BLOCK_SIZE_BYTES as u64);
    fits && !source.may_be_inline()
        && is_appended
        && bytes > 0
        && (source.volume == target.volume || volume == SourceVolume::Any)
        && source.inode != target.inode
}

impl Mount {
    /// A clone's data stays on the disks of its source, so a copy into another class is a real one.
    fn is_in_class_of(&self, source: &FileState, target: &FileState) -> bool {
        let (routing, layers) = (self.chunks.routing().current(), source.layers());
        let class = |layout: Layout| routing.classes.tier_of(layout.table).class;
        let mut layouts = layers.0.iter().map(|it| it.layout).chain([source.layout()]);
        class(target.layout()).is_none_or(|wanted| layouts.all(|it| class(it) == Some(wanted)))
    }

    /// Returns the end of what is shared. `None`: the range has to be copied.
    pub(crate) fn share<'a>(
        self: &'a Arc<Self>,
        caller: Caller,
        (source, target): (&'a Arc<FileState>, &'a Arc<FileState>),
        range: Range<u64>,
        how: (Sharing, SourceVolume),
    ) -> BoxFuture<'a, Result<Option<u64>>> {
        Box::pin(async move {
            source.follow();
            let within = || range.start..range.end.min(source.length());
            if !is_shareable(source, target, &within(), how) || !self.is_in_class_of(source, target) {
                return Ok(None);
            }
            let deadline = self.deadline();
            if source.inode.snapshot().is_none() {
                self.flush(source, deadline).await?;
                self.fsync(source, SyncScope::Data, deadline).await?;
            }
            let (range, cut) = (within(), source.cut());
            let base = match self.durable_base(source, target, BaseAge::Earlier, deadline).await? {
                None => self.durable_base(source, target, BaseAge::New, deadline).await?,
                earlier => earlier,
            };
            // A cut may have removed what the base is said to have.
            self.refresh(source, deadline).await?;
            let Some(base) = base.filter(|_| source.cut() == cut && !cut.is_cutting()) else {
                return Ok(None);
            };
            let share = Share {
                base,
                key: target.cipher.wrap_base_at(&source.cipher, base.data)?,
                range: range.clone(),
                cut,
                mtime: self.session.file_clock.now(),
            };
            // The group takes it from the allowance, and counts all that the clone keeps.
            let kept_bytes = source.layers().kept_bytes().max(source.length());
            let end = if target.layers().kept_bytes() < kept_bytes {
                kept_bytes
            } else {
                0
            };
            // Without room the caller copies, and that waits for more.
            let _drawn = self.draw_by(target, (Some(end), 0), Instant::now(), deadline).await?;
            let appended = self
                .between_callbacks(target, deadline, self.append_base(caller, target, share, deadline))
                .await;
            self.kernel_pages.forget(target.inode, range.end);
            appended.map(|()| Some(range.end))
        })
    }

    /// `None`: the group has named an earlier base, and the source was written to since.
    async fn durable_base(
        &self,
        source: &FileState,
        target: &FileState,
        age: BaseAge,
        deadline: Instant,
    ) -> Result<Option<BaseId>> {
        let request = BaseRequest {
            session: target.session,
            source: source.inode,
            target: target.inode,
            age,
        };
        let (base, age) = self.session.keep_base(request, deadline).await?;
        let is_current = async |chain| {
            let whose = (source.session, source.inode);
            self.chunks
                .sync(chain, Level::Quorum, VOUCHES_FOR_NOTHING, whose, deadline)
                .await?;
            if age == BaseAge::New {
                return Result::<bool>::Ok(true);
            }
            let start = (ChunkIndex(0), BlockIndex(0));
            let wanted = RunsWanted::ChangedSince(base.snapshot.slot());
            Ok(self
                .chunks
                .file_runs(chain, source.stored(), start, wanted, deadline)
                .await?
                .runs
                .is_empty())
        };
        let routing = self
            .chunks
            .routing()
            .with_table(source.layout().table, deadline)
            .await?;
        let last = source.layout().chunk_of(source.length());
        let chains = source
            .layout()
            .chains(&routing.tables[&source.layout().table])
            .take(last.0 as usize + 1);
        let answers = try_join_all(chains.map(is_current).collect::<Vec<_>>()).await?;
        Ok(answers.into_iter().all(|is_current| is_current).then_some(base))
    }

    async fn append_base(
        self: &Arc<Self>,
        caller: Caller,
        file: &Arc<FileState>,
        share: Share,
        deadline: Instant,
    ) -> Result<()> {
        let inode = file.inode;
        let _alone = exclude_writes(file, "clone into", deadline).await?;
        self.drain(file, deadline).await?;
        let _lease = self.lease(file, deadline).await?;
        let _turn = self.turn(file, "clone", deadline).await?;
        self.commit_lengths(file, deadline).await?;
        if !self.knows_end(file) {
            self.clear_end(file, deadline).await?;
        }
        let share = Share {
            cut: file.cut(),
            ..share
        };
        match self
            .session
            .change(caller, NamespaceOp::Share { inode, share }, deadline)
            .await?
        {
            NamespaceChange::Entry { attributes, .. } => file.inner.lock().base_appended(&attributes),
            _ => return Err(unexpected_change(inode)),
        }
        Ok(())
    }
}
