//! Sends a replica's messages. They may get lost: the replica repeats what matters.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_bft::Message;
use dfs_common::{MetaId, codec};
use dfs_net::CancellationToken;
use tokio::sync::{Semaphore, mpsc};

use super::journal::{BATCH_BYTES, read_decisions};
use crate::log::Log;
use crate::network::Transport;

/// Raft's kinds are lower.
pub(super) const KIND_MESSAGES: u8 = 16;
pub(super) const KIND_GREETING: u8 = 17;
pub(super) const KIND_SNAPSHOT_READ: u8 = 18;

const QUEUED_MAX: usize = 4_096;
const DEADLINE: Duration = Duration::from_secs(1);
const BACKOFF: Duration = Duration::from_millis(50);

struct Link {
    queue: mpsc::Sender<Message>,
    /// One server gets old decisions from one task at a time.
    catching_up: Arc<Semaphore>,
}

pub(super) struct Links {
    transport: Arc<dyn Transport>,
    links: BTreeMap<MetaId, Link>,
}

async fn keep_sending(transport: Arc<dyn Transport>, to: MetaId, mut queue: mpsc::Receiver<Message>) {
    while let Some(first) = queue.recv().await {
        let (mut bytes, mut batch) = (first.size_bytes(), vec![first]);
        while bytes < BATCH_BYTES
            && let Ok(next) = queue.try_recv()
        {
            bytes += next.size_bytes();
            batch.push(next);
        }
        if let Ok(body) = codec::encode(&batch)
            && transport.post(to, KIND_MESSAGES, body, DEADLINE).await.is_err()
        {
            // What has piled up is out of date when the server is back.
            while queue.try_recv().is_ok() {}
            tokio::time::sleep(BACKOFF).await;
        }
    }
}

impl Links {
    pub(super) fn start(
        others: impl Iterator<Item = MetaId>,
        transport: &Arc<dyn Transport>,
        stop: &CancellationToken,
    ) -> Self {
        let link = |to| {
            let (queue, queued) = mpsc::channel(QUEUED_MAX);
            dfs_tasks::spawn(
                stop.clone()
                    .run_until_cancelled_owned(keep_sending(Arc::clone(transport), to, queued)),
            );
            let catching_up = Arc::new(Semaphore::new(1));
            (to, Link { queue, catching_up })
        };
        Self {
            transport: Arc::clone(transport),
            links: others.map(link).collect(),
        }
    }

    /// `None`: to all.
    pub(super) fn send(&self, to: Option<MetaId>, message: &Message) {
        for (_, link) in self
            .links
            .iter()
            .filter(|(server, _)| to.is_none_or(|to| to == **server))
        {
            let _ = link.queue.try_send(message.clone());
        }
    }

    /// Sends the decisions in these entries, and then `status`.
    pub(super) fn catch_up(&self, to: MetaId, log: &Log, (from, indexes): (u64, Vec<u64>), status: Message) {
        let place = self
            .links
            .get(&to)
            .and_then(|link| Arc::clone(&link.catching_up).try_acquire_owned().ok());
        let Some(place) = place.filter(|_| !indexes.is_empty()) else {
            return;
        };
        let (log, transport) = (log.clone(), Arc::clone(&self.transport));
        dfs_tasks::spawn(async move {
            match dfs_tasks::spawn_blocking(move || read_decisions(&log, from, &indexes)).await {
                Ok(Ok(decisions)) => {
                    let messages: Vec<_> = decisions.into_iter().map(Message::Decided).chain([status]).collect();
                    if let Ok(body) = codec::encode(&messages) {
                        let _ = transport.send(to, KIND_MESSAGES, body, DEADLINE).await;
                    }
                }
                Ok(Err(error)) => {
                    tracing::warn!(%error, server = %to, "a server that lags cannot be sent its decisions");
                }
                Err(_) => {}
            }
            drop(place);
        });
    }
}

#[cfg(test)]
#[test]
fn messages_of_releases_keep_their_bytes() {
    dfs_fuzz::golden::<Message>("byzantine-message");
}
