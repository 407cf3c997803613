//! The checkpoint of a clean stop. It does a part of the next start's work while the files are
//! still in the page cache, which a reboot empties. Nothing is lost if it is cut off.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tracing::{info, warn};

use super::data_directory::DataDirectory;
use crate::store::{SledStore, WriteBack};

/// A start reads a smaller database in about a second.
const WORTH_BYTES: u64 = 512 << 20;

/// Counted from the beginning of the stop. Supervisors kill a server that takes a minute.
const PATIENCE: Duration = Duration::from_secs(30);

pub(super) async fn checkpoint(store: Arc<WriteBack<SledStore>>, data: Arc<DataDirectory>, stopping_since: Instant) {
    let (began, (done, outcome)) = (Instant::now(), oneshot::channel());
    // A runtime would wait for a blocking task when it ends.
    let _ = std::thread::Builder::new()
        .name("meta-checkpoint".into())
        .spawn(move || {
            let is_worth_it = store.below().bytes_on_disk().is_ok_and(|bytes| bytes >= WORTH_BYTES);
            let outcome = is_worth_it.then(|| store.below().close_with_checkpoint());
            // Before the answer, so that the server closes a small database itself. The directory
            // stays locked while sled works in it, even if nobody waits for that any more.
            drop((store, data));
            let _ = done.send(outcome);
        });
    match tokio::time::timeout_at((stopping_since + PATIENCE).into(), outcome).await {
        Ok(Ok(None)) => {}
        Ok(Ok(Some(Ok(())))) => info!(ms = began.elapsed().as_millis() as u64, "a checkpoint is made"),
        Ok(Ok(Some(Err(error)))) => warn!(%error, "no checkpoint is made, so the next start takes longer"),
        _ => warn!("no checkpoint is made in time, so the next start takes longer"),
    }
}
