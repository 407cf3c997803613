//! fsync: sends everything to the chains, then syncs their disks and informs the metadata group at
//! the same time.
//!
//! The mount records its own writes that no sync covers (`unsynced`), and a sync guarantees those.
//! It has no record of what other mounts wrote to the file, so an fsync that finds the file changed
//! by another mount syncs all its chains.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dfs_common::planted::{self, Bug};
use dfs_common::{ChainId, ChunkId, Epoch, ErrorCode, Hold, Level, Result};
use dfs_file::dirty::{FLUSH_AGE_MS, Slab, SlabIndex};
use dfs_file::pending::CommitReason;
use dfs_file::unsynced::UnsyncedWrites;
use dfs_net::BoxFuture;
use dfs_tasks::trace;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::waiting::{finish_all, join_all};
use crate::chunks::Durability;
use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::mount::state::FileState;
use crate::options::SyncScope;

/// Most slabs that an fsync sends with the sync flag. For more, one Sync per chain is cheaper.
const MAX_SYNCED_SLABS: usize = 4;

/// For a sync that makes durable what the chain has, and does not fail because of earlier losses.
pub(super) const VOUCHES_FOR_NOTHING: (Epoch, Level) = (Epoch(u64::MAX), Level::All);

/// What an fsync tells the metadata group of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Report {
    /// Nothing: the group would find the length by itself (see `FileCore::promise`).
    Promised,
    /// Nothing: metadata did not change, or the caller does not need it.
    Nothing,
    Commit,
}

impl Mount {
    /// Sends data to every replica, then syncs the chains' disks and informs the metadata group at
    /// the same time. Writes that metadata need not know of carry the sync flag where that saves a
    /// round trip.
    pub(crate) fn fsync<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        what: SyncScope,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            // If metadata must be informed too, that happens while the disks sync. Otherwise the
            // write carries the sync flag.
            let grows = self.session.may_grow(file.inode);
            let durability = self.durability_for(file, what, grows);
            let (target, last) = self.send_all(file, durability);
            match last {
                // The usual small append is sent from here, without a task of its own.
                Some((index, slab)) => self.dispatch(file, index, slab, durability).await,
                None => self.kick(file, FLUSH_AGE_MS),
            }
            if !planted::is(Bug::ArrivalUnwaited) {
                self.arrived(file, target, deadline).await?;
            }
            // Checked only now, because the group does not find data that arrives after a hold was
            // taken away.
            let grows = self.session.may_grow(file.inode);
            let (unsynced, promised, longer, others, (rewrites, errors)) = {
                let mut inner = file.inner.lock();
                let promised = inner.promise(grows);
                let longer = inner.kept().uncommitted_end() > 0;
                let others = inner.foreign_unsynced();
                let before = (inner.rewrites(), inner.errors().total());
                (inner.unsynced().all(), promised, longer, others, before)
            };
            let report = if promised {
                Report::Promised
            } else if what == SyncScope::All || longer {
                Report::Commit
            } else {
                Report::Nothing
            };
            let known: BTreeSet<ChainId> = unsynced.iter().map(|(chain, _)| *chain).collect();
            let of_others = async {
                match others {
                    Some(_) => self.sync_others(file, &known, deadline).await,
                    None => Ok(()),
                }
            };
            // The data is on every replica, so metadata may be informed while the disks sync.
            let (synced, of_others, reported) = tokio::join!(
                self.sync_chains(file, unsynced, deadline),
                of_others,
                self.inform_group(file, report, grows, deadline)
            );
            self.forget_foreseen();
            synced.and(of_others).and(reported)?;
            let (missed, rewrites_now) = {
                let mut inner = file.inner.lock();
                if let Some(changes) = others
                    && inner.errors().total() == errors
                {
                    inner.foreign_synced(changes);
                }
                (inner.foreign_unsynced(), inner.rewrites())
            };
            if what == SyncScope::All && rewrites_now != rewrites {
                // Mounts that read the file while it lacked the lost data must notice that it has
                // changed.
                self.commit(file, CommitReason::Passing, None, deadline).await?;
            }
            if let Some(changes) = missed {
                self.sync_others(file, &BTreeSet::new(), deadline).await?;
                file.inner.lock().foreign_synced(changes);
            }
            Ok(())
        })
    }

    /// Whether the writes of an fsync may carry the sync flag. `grows` is this mount's hold of the
    /// file, if it has one.
    fn durability_for(&self, file: &FileState, what: SyncScope, grows: Option<Hold>) -> Durability {
        let mut inner = file.inner.lock();
        self.drop_synced(file, &mut inner);
        let within = inner.length() <= inner.attributes().length_bytes;
        if (what == SyncScope::Data && within) || inner.may_promise(grows) {
            Durability::Now
        } else {
            Durability::Later
        }
    }

    /// Informs the metadata group of what the file became. `grows` is this mount's hold of the
    /// file, if it has one.
    async fn inform_group(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        report: Report,
        grows: Option<Hold>,
        deadline: Instant,
    ) -> Result<()> {
        let mut growing = None;
        let is_known = match report {
            Report::Promised => true,
            Report::Nothing => false,
            Report::Commit => {
                let committed = self.commit(file, CommitReason::Synced, None, deadline).await?.is_some();
                growing = file.inner.lock().growing().filter(|_| committed);
                committed
            }
        };
        if !is_known && grows.is_none() {
            // Others may have closed the file since, and what they wrote must become durable as
            // well.
            self.refresh(file, deadline).await?;
        }
        self.session.wait_reported(deadline).await?;
        file.inner.lock().confirm_growing(growing);
        Ok(())
    }

    /// Starts to send everything that is dirty. With `Durability::Now`, a slab carries the sync
    /// flag if it is the only one for its chain and the chain has no unsynced writes. If there is
    /// one such slab and nothing else, it is returned for the caller to send.
    fn send_all(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        durability: Durability,
    ) -> (u64, Option<(SlabIndex, Arc<Slab>)>) {
        let table = self.chunks.routing().current();
        let mut inner = file.inner.lock();
        let (target, now_ms) = (inner.begin_drain(), self.now_ms());
        if inner.ready(now_ms, FLUSH_AGE_MS).len() > MAX_SYNCED_SLABS {
            return (target, None);
        }
        let taken: Vec<_> = inner
            .take_ready(now_ms, FLUSH_AGE_MS)
            .into_iter()
            .map(|(index, slab)| {
                let offset = slab.offset();
                let chain = file.chain_of(&table, file.layout().chunk_of(offset)).ok();
                (index, slab, chain)
            })
            .collect();
        let mut slabs_of: BTreeMap<Option<ChainId>, usize> = BTreeMap::new();
        for (_, _, chain) in &taken {
            *slabs_of.entry(*chain).or_default() += 1;
        }
        let mut jobs: Vec<_> = taken
            .into_iter()
            .map(|(index, slab, chain)| {
                let alone = slabs_of.get(&chain) == Some(&1) && slab.extents.len() == 1;
                let clean = chain.is_some_and(|chain| !inner.unsynced().contains(chain));
                (index, slab, alone && clean)
            })
            .collect();
        drop(inner);
        if let [(_, _, true)] = jobs.as_slice() {
            return (target, jobs.pop().map(|(index, slab, _)| (index, slab)));
        }
        for (index, slab, fit) in jobs {
            self.start(file, index, slab, if fit { durability } else { Durability::Later });
        }
        (target, None)
    }

    pub(super) async fn sync_chains(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        chains: Vec<(ChainId, UnsyncedWrites)>,
        deadline: Instant,
    ) -> Result<()> {
        if let [(chain, writes)] = chains.as_slice() {
            return self.sync_chain(file, *chain, writes, deadline).await;
        }
        let mut tasks = JoinSet::new();
        for (chain, writes) in chains {
            let (mount, file) = (Arc::clone(self), Arc::clone(file));
            tasks.spawn(dfs_tasks::erased(trace::follow(async move {
                mount.sync_chain(&file, chain, &writes, deadline).await
            })));
        }
        join_all(tasks).await.map(|_| ())
    }

    async fn sync_chain(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        chain: ChainId,
        writes: &UnsyncedWrites,
        deadline: Instant,
    ) -> Result<()> {
        let (level, whose) = (file.write_level, (file.session, file.inode));
        let synced = if planted::is(Bug::SyncSkipped) {
            Ok(())
        } else {
            self.chunks.sync(chain, level, writes.since(), whose, deadline).await
        };
        let synced = match synced {
            Err(error) if error.code == ErrorCode::UnsyncedLost => self.write_again(file, chain, error, deadline).await,
            synced => synced,
        };
        if let Err(error) = synced {
            if error.code != ErrorCode::UnsyncedLost {
                return Err(error);
            }
            self.session
                .losses
                .note(&error.clone().context(format_args!("inode {}", file.inode)));
            // Every handle reports it once, like a late write error.
            file.inner.lock().lose_unsynced(chain, error);
            // A refused sync makes nothing durable, and some of the unsynced data may have been
            // written after the loss.
            self.chunks
                .sync(chain, level, VOUCHES_FOR_NOTHING, whose, deadline)
                .await?;
        }
        file.inner.lock().chain_synced(chain, writes);
        Ok(())
    }

    /// Makes durable what others wrote to the file, on all its chains except those in `known`,
    /// which are synced anyway.
    async fn sync_others(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        known: &BTreeSet<ChainId>,
        deadline: Instant,
    ) -> Result<()> {
        if planted::is(Bug::ForeignSyncSkipped) {
            return Ok(());
        }
        let table = self.chunks.routing().with_table(file.layout().table, deadline).await?;
        let last = file.layout().chunk_of(file.committed_length()).0;
        let chains = file.layout().chains(&table.tables[&file.layout().table]);
        let chains: BTreeSet<ChainId> = chains.take(last as usize + 1).collect();
        let mut tasks = JoinSet::new();
        for &chain in chains.difference(known) {
            let (mount, file) = (Arc::clone(self), Arc::clone(file));
            tasks.spawn(dfs_tasks::erased(trace::follow(async move {
                mount.sync_seen(&file, chain, deadline).await
            })));
        }
        join_all(tasks).await.map(|_| ())
    }

    /// Makes durable what a chain has of the file. Fails if the chain has lost data that this mount
    /// has read.
    async fn sync_seen(&self, file: &FileState, chain: ChainId, deadline: Instant) -> Result<()> {
        let (level, whose) = (file.write_level, (file.session, file.inode));
        self.chunks
            .sync(chain, level, VOUCHES_FOR_NOTHING, whose, deadline)
            .await?;
        let table = self.chunks.routing().current();
        let revived = table.chain(chain).map_or(Epoch(0), |info| info.revived);
        let mut checks: Vec<BoxFuture<'_, Result<()>>> = Vec::new();
        for (index, version) in self.chunks.seen_of(file.data()) {
            if version.epoch >= revived || file.chain_of(&table, index)? != chain {
                continue;
            }
            checks.push(Box::pin(async move {
                let chunk = (file.inode, ChunkId::new(file.data(), index));
                if self
                    .chunks
                    .lost_since(chain, chunk, version, file.session, deadline)
                    .await?
                {
                    return Err(Reason::ReadThenLost {
                        inode: file.inode,
                        chunk: index,
                        chain,
                    }
                    .into());
                }
                Ok(())
            }));
        }
        finish_all(checks).await
    }
}
