//! Makes snapshots at fixed heights, and fetches one when the others no longer have the decisions
//! that this server lacks. It takes only a snapshot whose digest two of them have named.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dfs_bft::Head;
use dfs_common::wire::byzantine::WITNESSES;
use dfs_common::{ErrorCode, MetaId, codec};
use dfs_tasks::inline::blocking;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};

use super::event::Event;
use super::greetings::{Greetings, Offer, Progress};
use super::journal::head_of;
use super::links::KIND_SNAPSHOT_READ;
use super::stopped;
use crate::error::{ConsensusError, LogError};
use crate::network::Transport;
use crate::snapshot::{Export, Snapshots, create_received};
use crate::state_machine::{MachineError, RowSink, StateMachine};

const LOOK_EVERY: Duration = Duration::from_millis(200);
const PART_BYTES: u64 = 512 << 10;
const PART_DEADLINE: Duration = Duration::from_secs(5);

/// An export that says when it has fixed its position.
struct SignallingExport<'a>(&'a dyn StateMachine, Mutex<Option<oneshot::Sender<()>>>);

impl Export for SignallingExport<'_> {
    fn export(&self, sink: &mut RowSink<'_>) -> Result<Vec<u8>, MachineError> {
        let mut begun = self.1.lock().take();
        StateMachine::export(self.0, &mut |key, value| {
            begun = None;
            sink(key, value)
        })
    }
}

pub(super) struct Transfer {
    snapshots: Arc<Snapshots>,
    transport: Arc<dyn Transport>,
    pub(super) machine: Arc<dyn StateMachine>,
    offer: Mutex<Option<(Offer, PathBuf)>>,
    building: Arc<Semaphore>,
}

impl Transfer {
    pub(super) fn new(
        snapshots: Arc<Snapshots>,
        transport: Arc<dyn Transport>,
        machine: Arc<dyn StateMachine>,
    ) -> Self {
        Self {
            snapshots,
            transport,
            machine,
            offer: Mutex::default(),
            building: Arc::new(Semaphore::new(1)),
        }
    }

    pub(super) fn offer(&self) -> Option<Offer> {
        self.offer.lock().as_ref().map(|(offer, _)| *offer)
    }

    /// Blocks on the disk.
    fn describe(&self, path: &Path) -> Result<Option<Offer>, LogError> {
        let head = self.snapshots.verify(path)?.last_log_id.map(head_of);
        let size_bytes = std::fs::metadata(path).map_err(LogError::io("examining", path))?.len();
        let digest = self.snapshots.digest(path)?;
        Ok(head.map(|Head { height, primary }| Offer {
            height,
            primary,
            digest,
            size_bytes,
        }))
    }

    fn offer_newest(&self) -> Result<(), LogError> {
        if let Some((_, path)) = self.snapshots.current() {
            let offer = self.describe(&path)?;
            *self.offer.lock() = offer.map(|offer| (offer, path));
        }
        Ok(())
    }

    /// Returns when further blocks may be applied. Does nothing while the last snapshot is being
    /// made.
    pub(super) async fn begin_snapshot(self: &Arc<Self>) {
        let Ok(turn) = Arc::clone(&self.building).try_acquire_owned() else {
            return;
        };
        let (this, (begun, has_begun)) = (Arc::clone(self), oneshot::channel());
        dfs_tasks::spawn_blocking(move || {
            let built = this
                .snapshots
                .build(&SignallingExport(&*this.machine, Mutex::new(Some(begun))));
            if let Err(error) = built.and_then(|_| Ok(this.offer_newest()?)) {
                tracing::warn!(%error, "no snapshot is made, so the journal grows until the next one");
            }
            drop(turn);
        });
        let _ = has_begun.await;
    }

    /// A part of the snapshot of this height, for another server.
    pub(super) async fn read(&self, (height, offset): (u64, u64)) -> dfs_common::Result<Vec<u8>> {
        let (offer, path) = self
            .offer
            .lock()
            .clone()
            .filter(|(it, _)| it.height == height)
            .ok_or(ErrorCode::NotFound)?;
        let mut part = vec![0; offer.size_bytes.saturating_sub(offset).min(PART_BYTES) as usize];
        let read = move || {
            std::fs::File::open(path)?
                .read_exact_at(&mut part, offset)
                .map(|()| part)
        };
        Ok(dfs_tasks::spawn_blocking(read)
            .await
            .ok()
            .and_then(Result::ok)
            .ok_or(ErrorCode::NotFound)?)
    }

    pub(super) async fn keep_up(
        self: Arc<Self>,
        greetings: Arc<Greetings>,
        progress: watch::Receiver<Progress>,
        events: mpsc::Sender<Event>,
    ) {
        let this = Arc::clone(&self);
        if let Ok(Err(error)) = dfs_tasks::spawn_blocking(move || this.offer_newest()).await {
            tracing::warn!(%error, "this server cannot offer its snapshot to others");
        }
        // Each attempt begins with another server, since a liar may be slow on purpose.
        let mut attempts = 0;
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let mut offers = greetings.offers_after(progress.borrow().height);
            let all = offers.clone();
            offers.retain(|(_, offer)| all.iter().filter(|(_, other)| other == offer).count() >= WITNESSES);
            let Some(&(from, offer)) = offers.get(attempts % offers.len().max(1)) else {
                continue;
            };
            attempts += 1;
            let path = self.snapshots.temporary_path("receive");
            match self.fetch(from, offer, &path).await {
                Ok(()) => {
                    let (reply, installed) = oneshot::channel();
                    let head = Head {
                        height: offer.height,
                        primary: offer.primary,
                    };
                    let _ = events.send(Event::Install(head, path.clone(), reply)).await;
                    let _ = installed.await;
                }
                Err(error) => tracing::warn!(%error, server = %from, "the snapshot of this server is not taken"),
            }
            let _ = tokio::fs::remove_file(path).await;
        }
    }

    async fn fetch(self: &Arc<Self>, from: MetaId, offer: Offer, path: &Path) -> Result<(), ConsensusError> {
        let mut file = tokio::fs::File::from_std(blocking(|| create_received(path))?);
        for offset in (0..offer.size_bytes).step_by(PART_BYTES as usize) {
            let request = codec::encode(&(offer.height, offset)).map_err(stopped)?;
            let part = self
                .transport
                .send(from, KIND_SNAPSHOT_READ, request, PART_DEADLINE)
                .await
                .map_err(stopped)?;
            file.write_all(&part[..part.len().min(PART_BYTES as usize)])
                .await
                .map_err(LogError::io("writing", path))?;
        }
        file.flush().await.map_err(LogError::io("writing", path))?;
        file.sync_all().await.map_err(LogError::io("syncing", path))?;
        let (this, path) = (Arc::clone(self), path.to_owned());
        let found = dfs_tasks::spawn_blocking(move || this.describe(&path))
            .await
            .map_err(stopped)??;
        if found != Some(offer) {
            return Err(stopped("it is not the one that two servers have named"));
        }
        Ok(())
    }

    /// Replaces the state by a snapshot that [`Self::fetch`] has checked.
    pub(super) async fn install(self: &Arc<Self>, path: PathBuf) -> Result<(), ConsensusError> {
        let this = Arc::clone(self);
        let install = move || {
            let meta = this.snapshots.verify(&path)?;
            let path = this.snapshots.adopt(&path, &meta)?;
            this.snapshots.import(&path, &meta, &*this.machine)?;
            Ok(this.offer_newest()?)
        };
        dfs_tasks::spawn_blocking(install).await.map_err(stopped)?
    }
}
