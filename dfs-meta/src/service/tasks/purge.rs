//! Purges unlinked files that nobody holds open: removes their chunks, then their rows. An unlink
//! only records the inode as an orphan, and this task works that list off. Every step can be
//! repeated, so a leader that dies halfway leaves nothing behind.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::erasure::DATA_SHARDS;
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{
    ChainId, ChunkIndex, CutEpoch, DataId, Error, ErrorCode, InodeId, Result, RetryClass, SessionId, VolumeId,
};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::{debug, warn};

use crate::service::ask::Ask;
use crate::service::chore::Chore;
use crate::service::leader::Bystanders;
use crate::service::purges::File;
use crate::service::request_error::RequestError;
use crate::service::shared::{AppliedState, Shared};
use dfs_namespace::command::CommandKind;

/// Pause between two rounds. Space is free again after about two keep-alives and this pause.
const EVERY: Duration = Duration::from_millis(250);

/// Pause after a failure, to give time to chains that cannot remove chunks now.
const PAUSE: Duration = Duration::from_secs(2);

/// Unlinked inodes in one scan. A round examines the first ones by number, and those of [`Window`].
const SCAN_MAX: usize = 8192;

/// Inodes in one request, so that a storage node finishes it well before the deadline.
pub(super) const BATCH_MAX: usize = 512;

/// Chains that are called at the same time.
const CHAINS_AT_A_TIME: usize = 16;

/// Attempts at one chain before the whole round is postponed.
const ATTEMPTS: usize = 5;

/// Pause between two attempts, unless the routing table changes first.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

const CALL_DEADLINE: Duration = Duration::from_secs(10);

const PROPOSE_DEADLINE: Duration = Duration::from_secs(5);

/// Moves over the orphans that follow the first [`SCAN_MAX`], since those may stay open forever.
///
/// The owner forgets what it knows of an orphan that a round does not list. So the window stays
/// until each orphan that it had at first is ready or known to be open.
#[derive(Debug, Default)]
struct Window {
    /// It begins after this inode. `None`: right after the first scan.
    after: Option<InodeId>,
    /// The next value of `after`.
    next: Option<InodeId>,
    awaited: BTreeSet<InodeId>,
    /// The silent sessions of the last round.
    silent: BTreeSet<SessionId>,
    /// A call waits for this round. It cannot sit out the turn of a server that is down.
    is_awaited: bool,
}

impl Window {
    /// Takes the orphans that a round found in the window, and the owner's answer.
    fn examined(&mut self, listed: &[InodeId], undecided: &BTreeSet<InodeId>) {
        if self.awaited.is_empty() {
            self.awaited = listed.iter().copied().collect();
            self.next = listed.get(SCAN_MAX - 1).copied();
        }
        self.awaited.retain(|inode| undecided.contains(inode));
        if self.awaited.is_empty() {
            self.after = self.next;
        }
    }
}

pub(in crate::service) async fn run(shared: Arc<Shared>) {
    let mut window = Window::default();
    loop {
        let due = dfs_tasks::beat::end(Instant::now(), EVERY);
        window.is_awaited = tokio::time::timeout_at(due, shared.purge_now.notified()).await.is_ok();
        if let Err(e) = once(&shared, &mut window).await {
            if e.code != ErrorCode::NotLeader {
                warn!(error = %e, "chunks of unlinked files could not be removed; tried again");
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Finds the orphans in volumes that none of these sessions has used. Otherwise one laptop that
/// sleeps would keep everybody's quota occupied until its session ends.
async fn find_bystanders(shared: &Shared, sessions: BTreeSet<SessionId>, orphans: &[InodeId]) -> Result<Bystanders> {
    if sessions.is_empty() || orphans.is_empty() {
        return Ok(Bystanders::default());
    }
    let all = orphans.to_vec();
    let find = move |state: &AppliedState| {
        all.iter()
            .map(|&inode| Ok(state.volume_of(inode)?))
            .collect::<Result<Vec<_>>>()
    };
    let volumes = shared.blocking(find).await?;
    // Mounts create files in the default volume without asking.
    let mut unused: BTreeSet<VolumeId> = volumes.iter().flatten().copied().collect();
    unused.remove(&VolumeId::DEFAULT);
    shared.leases(|table, _| unused.retain(|&volume| !sessions.iter().any(|&it| table.has_used(it, volume))))?;
    let files = orphans.iter().zip(volumes);
    let files = files.filter(|(_, volume)| volume.is_some_and(|volume| unused.contains(&volume)));
    let files = files.map(|(&inode, _)| inode).collect();
    Ok(Bystanders { sessions, files })
}

/// Up to [`SCAN_MAX`] orphans.
fn scan(state: &AppliedState, after: Option<InodeId>) -> Result<Vec<InodeId>> {
    // Commits wait while a page is read, and readers wait behind them.
    const PAGE: usize = 256;
    let mut inodes = Vec::new();
    loop {
        let page = state.orphan_numbers(inodes.last().copied().or(after), PAGE.min(SCAN_MAX - inodes.len()))?;
        inodes.extend(&page);
        if page.len() < PAGE {
            return Ok(inodes);
        }
    }
}

/// The orphans that this round can purge.
async fn find_ready(shared: &Shared, window: &mut Window) -> Result<Vec<InodeId>> {
    let mut orphans = shared.blocking(|state| scan(state, None)).await?;
    let mut later = Vec::new();
    if let Some(&last) = orphans.get(SCAN_MAX - 1) {
        let after = window.after.max(Some(last));
        later = shared.blocking(move |state| scan(state, after)).await?;
        orphans.extend(&later);
    }
    let bystanders = find_bystanders(shared, std::mem::take(&mut window.silent), &orphans).await?;
    // An empty list is sent too, so that the owner forgets earlier orphans.
    let asked = shared.ask(|reply| Ask::Purgeable(orphans, bystanders, reply));
    let purgeable = asked.await?;
    window.silent = purgeable.silent;
    window.examined(&later, &purgeable.undecided);
    Ok(purgeable.ready)
}

async fn once(shared: &Arc<Shared>, window: &mut Window) -> Result<()> {
    if !shared.leads() {
        return Ok(());
    }
    let ready = find_ready(shared, window).await?;
    shared.purges.lock().ready.clone_from(&ready);
    for inodes in ready
        .chunks(BATCH_MAX)
        .take_while(|_| window.is_awaited || shared.has_turn())
    {
        shared.suggest(|| Chore::Purge(inodes.to_vec()));
        purge(shared, inodes).await?;
    }

    // One batch a round, because new orphans take up more space.
    let due = shared.purges.lock().due(Instant::now()).map(<[File]>::to_vec);
    if let Some(data_ids) = due {
        if shared.byzantine.is_some() {
            // A storage node waits for three servers, and the others may have forgotten the batch.
            let shared = Arc::clone(shared);
            dfs_tasks::spawn(async move { remove_everywhere(&shared, &data_ids).await });
        } else {
            remove_everywhere(shared, &data_ids).await?;
        }
        shared.purges.lock().done.pop_front();
    }
    Ok(())
}

pub(super) async fn purge(shared: &Arc<Shared>, inodes: &[InodeId]) -> Result<()> {
    let files = inodes.to_vec();
    let data_ids = shared.blocking(move |state| state.layouts_of(&files)).await?;
    remove_everywhere(shared, &data_ids).await?;
    debug!(inodes = inodes.len(), "unlinked files are purged");
    let command = CommandKind::Purged {
        inodes: inodes.to_vec(),
    };
    shared.propose(command, PROPOSE_DEADLINE).await?;
    if shared.state.has_capabilities()? && !data_ids.is_empty() {
        shared.purges.lock().note(Instant::now(), &data_ids);
    }
    Ok(())
}

/// Removes the chunks on every chain that may have some, whatever the file's length was.
pub(super) async fn remove_everywhere(shared: &Arc<Shared>, data_ids: &[File]) -> Result<()> {
    let routing = Arc::clone(&shared.routing.borrow());
    let mut chains: BTreeMap<(ChainId, VolumeId), Vec<DataId>> = BTreeMap::new();
    for (data, layout, volume) in data_ids {
        // The files were read from a state that may be newer than this copy of its table.
        let table = routing.tables.get(&layout.table).ok_or(ErrorCode::StaleEpoch)?;
        layout
            .chains(table)
            .for_each(|chain| chains.entry((chain, *volume)).or_default().push(*data));
    }
    let mut calls = JoinSet::new();
    let mut chains = chains.into_iter();
    loop {
        while calls.len() < CHAINS_AT_A_TIME
            && let Some((chain, data_ids)) = chains.next()
        {
            let shared = Arc::clone(shared);
            calls.spawn(async move { remove_on(&shared, chain, data_ids).await });
        }
        match calls.join_next().await {
            None => return Ok(()),
            Some(joined) => joined.map_err(RequestError::CutOff)??,
        }
    }
}

async fn remove_on(shared: &Shared, (chain, volume): (ChainId, VolumeId), data_ids: Vec<DataId>) -> Result<()> {
    let mut routing = shared.routing.clone();
    let mut last: Error = RequestError::NoMember(chain).into();
    for attempt in 0..ATTEMPTS {
        if attempt > 0 {
            let _ = tokio::time::timeout(RETRY_PAUSE, routing.changed()).await;
        }
        let table = Arc::clone(&routing.borrow_and_update());
        let Some(info) = table.chain(chain) else {
            return Ok(());
        };
        // The chain's next member finds these shards gone from the rest of the set, and drops them.
        if info.head().is_none() && chain.shard().is_some_and(|(set, _)| set.serving(&table) >= DATA_SHARDS) {
            return Ok(());
        }
        let Some((head, address)) = info.head().and_then(|head| Some((head, table.address(head)?))) else {
            continue;
        };
        let request = StorageRequest::RemoveRange {
            chain,
            epoch: info.epoch,
            data_ids: data_ids.clone(),
            from: ChunkIndex(0),
            cut: CutEpoch::GONE,
            session: SessionId::SYSTEM,
            volume,
            warrant: None,
        };
        // Where the head waits for three servers, one that the others do not follow must go on
        // soon.
        let time = if shared.byzantine.is_some() {
            CALL_DEADLINE / 4
        } else {
            CALL_DEADLINE
        };
        last = match shared.storage.call(head, address, &request, time).await {
            Ok(StorageResponse::RangeRemoved { .. }) => return Ok(()),
            Ok(StorageResponse::Failed(e)) | Err(e) => e,
            Ok(other) => RequestError::OtherAnswer {
                peer: head.into(),
                answer: &other,
            }
            .into(),
        };
        if last.retry_class() == RetryClass::Fatal {
            break;
        }
    }
    Err(last.context(format_args!("removing unlinked files from chain {chain}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_waits_only_for_the_orphans_that_it_had_at_first() {
        let full: Vec<InodeId> = (0..SCAN_MAX as u64).map(|number| InodeId(2 * number)).collect();
        let mut window = Window::default();
        window.examined(&full, &[InodeId(4)].into());
        assert_eq!(window.after, None);
        window.examined(&[InodeId(3), InodeId(4)], &[InodeId(3), InodeId(4)].into());
        assert_eq!(window.after, None);
        window.examined(&[InodeId(3), InodeId(4)], &[InodeId(3)].into());
        assert_eq!(window.after, full.last().copied());
        window.examined(&[InodeId(1 << 20)], &BTreeSet::new());
        assert_eq!(window.after, None, "it begins again after the last orphan");
    }
}
