//! The old program's side of a [`Handover`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::keys::KeyClaim;
use dfs_common::wire::lease::LEASE_MS;
use dfs_common::{FileHandleId, Result};
use dfs_file::kernel_pages::Ticket;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Client;
use crate::handover::{COUNTER_GAP, FileHandover, Handover};
use crate::lock_table::known::Decider;
use crate::meta::Buffers;
use crate::mount::{Handle, Mount};

#[derive(Debug, thiserror::Error)]
enum NotReady {
    #[error("its writes could not be made durable, for reasons that its log has")]
    Unsynced,
    #[error("it is still changing locks at the metadata group")]
    Locking,
}

dfs_common::error_code!(NotReady => Busy);

/// While this exists, the kernel gets no answers that it may keep. It has dropped the mapped pages
/// that are older than the ticket.
#[derive(Debug)]
pub struct Leaving(Client, Mutex<Ticket>);

impl Drop for Leaving {
    fn drop(&mut self) {
        self.0.mount().session.stay();
    }
}

/// Programs wait while these are encoded. Only those of the last moments are needed.
const PAGES_PASSED_MAX: usize = 256;

/// Well below the time that the earlier program gives a rehearsal.
const KEYS_PATIENCE: Duration = Duration::from_secs(8);

impl Client {
    /// Tries on a session of its own what [`Client::resume`] needs of the cluster, and closes it.
    #[doc(hidden)]
    pub async fn rehearse(self) -> Result<()> {
        let (session, deadline) = (&self.mount().session, self.mount().deadline());
        let released = session.release_earlier_holds(&session.state(), deadline).await;
        released.and(self.check_key_service().await).and(self.close().await)
    }

    /// Checks that the next program can get keys. None is passed on.
    #[doc(hidden)]
    pub async fn check_key_service(&self) -> Result<()> {
        let (session, deadline) = (&self.mount().session, Instant::now() + KEYS_PATIENCE);
        let mut claims = session.keys.claims();
        claims.dedup_by_key(|claim| claim.volume);
        if claims.is_empty() {
            session.keys.note_volume(&self.attributes(session.root()).await?);
            claims.push(session.keys.claim(session.id(), session.root()));
        }
        for claim in claims {
            let claim = KeyClaim {
                session: session.id(),
                ..claim
            };
            session.keys.check_served(claim, deadline).await?;
        }
        Ok(())
    }

    /// Does what takes long while programs still work. The next program could not tell the kernel
    /// to drop answers of this one, so this waits until they have expired.
    #[doc(hidden)]
    pub async fn prepare_handover(&self) -> Leaving {
        self.mount().session.begin_leaving();
        let leaving = Leaving(self.clone(), self.mount().kernel_pages.ticket().into());
        tokio::time::sleep(Duration::from_millis(LEASE_MS)).await;
        leaving
    }
}

impl Leaving {
    /// Leaves as little as possible to [`Self::hand_over`], during which programs wait.
    pub async fn write_back(&self) {
        let mount = self.0.mount();
        let handles: Vec<FileHandleId> = mount.files.lock().handles.keys().copied().collect();
        for id in handles {
            // This carries the handles of an earlier session over.
            let _ = self.0.handle(id).await;
        }
        let files = mount.open_files();
        *self.1.lock() = mount.kernel_pages.ticket();
        if let Some(pages) = mount.pages.get() {
            for file in &files {
                pages.collect_stores(file, mount.deadline()).await;
            }
        }
        mount.settle(mount.deadline()).await;
    }

    /// Calls `replace` with the state, which stays true until that returns. No call of this client
    /// may be in progress. If `replace` returns, the client can go on.
    pub async fn hand_over<T>(&self, deadline: Instant, replace: impl AsyncFnOnce(Handover) -> T) -> Result<T> {
        let mount = Arc::clone(self.0.mount());
        let settled = dfs_tasks::spawn(async move {
            let files = mount.open_files();
            for file in &files {
                mount.publish(file).await;
            }
            let is_settled = mount.settle(mount.deadline()).await;
            // The first call finds them used, and the second unused.
            mount.return_allowances().await;
            mount.return_allowances().await;
            mount.session.report_all_opens().await;
            is_settled
        });
        if !matches!(tokio::time::timeout_at(deadline, settled).await, Ok(Ok(true))) {
            return Err(NotReady::Unsynced.into());
        }
        let mount = self.0.mount();
        let all_locks: Vec<_> = mount.locks.files.lock().values().cloned().collect();
        let mut exchanges = Vec::new();
        for locks in &all_locks {
            let exchange = tokio::time::timeout_at(deadline, locks.exchange.lock()).await;
            exchanges.push(exchange.map_err(|_| NotReady::Locking)?);
        }
        let is_unlocking = mount.files.lock().open.values().any(|file| file.lockers.is_unlocking());
        if is_unlocking || all_locks.iter().any(|locks| locks.is_uncertain()) {
            return Err(NotReady::Locking.into());
        }
        let since = *self.1.lock();
        Ok(replace(state_of(mount, since)).await)
    }
}

fn state_of(mount: &Mount, pages_since: Ticket) -> Handover {
    let session = mount.session.state();
    let (handles, next_handle) = {
        let files = mount.files.lock();
        (files.handles.clone(), files.next_handle)
    };
    let mut files = BTreeMap::new();
    for (&id, handle) in handles.iter().filter(|(_, it)| it.file.session == session.id) {
        let inode = handle.file.inode;
        let file = files.entry(inode).or_insert_with(|| {
            let locks = mount.locks.get(inode).filter(|locks| locks.session == session.id);
            let known = locks.as_ref().map(|locks| locks.known.lock());
            FileHandover {
                inode,
                handles: Vec::new(),
                pages: Vec::new(),
                has_error: false,
                locks: known.as_ref().map_or_default(|known| known.table.clone()),
                lockers: handle.file.lockers.holders(),
                decides_locks: known.is_some_and(|known| known.decider == Decider::Mount),
            }
        });
        file.handles.push((id, handle.mode));
        file.has_error |= has_error(mount, handle);
    }
    let is_mappable = |inode| {
        let mut handles = files.get(&inode).into_iter().flat_map(|file| &file.handles);
        handles.any(|(_, mode)| mode.read && mode.write)
    };
    for (inode, offset, content) in mount.kernel_pages.latest(pages_since, is_mappable, PAGES_PASSED_MAX) {
        files.entry(inode).and_modify(|file| file.pages.push((offset, content)));
    }
    Handover {
        session,
        next_mutation: mount.chunks.next_mutation() + COUNTER_GAP,
        next_data: mount.session.keys.next_data_number() + COUNTER_GAP,
        next_handle,
        last_program: mount.programs.lock().last(),
        last_wait: mount.locks.waits.lock().number().0,
        files: files.into_values().collect(),
        has_refusal: mount.session.has_unreported(),
        last_loss: mount.session.losses.last(),
        keys: mount.session.keys.claims(),
    }
}

fn has_error(mount: &Mount, handle: &Handle) -> bool {
    let synced = *handle.synced.lock();
    let has_failed_write = handle.file.inner.lock().errors().has_news(synced.late);
    has_failed_write || mount.session.is_refused(handle.file.inode, synced.refused)
}
