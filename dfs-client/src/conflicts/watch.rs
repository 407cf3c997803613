//! A mount's background task that looks for open conflicts in files whose policy is to keep both
//! versions, and resolves them.
//!
//! Every mount that may write runs it. The first one that completes the new file gives it its name.
//! If a conflict cannot be resolved, the task tries it again less and less often.

use std::collections::BTreeMap;
use std::time::Duration;

use dfs_common::conflict::ConflictEntry;
use dfs_common::{Backoff, ConflictId, ConflictPolicy, ConflictState};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::listing::{Cursor, PAGE, Paths, page};
use super::resolve::Choice;
use crate::client::{Client, WeakClient};

/// The interval between two searches, and a random addition so that the mounts do not all search at
/// once.
const EVERY: Duration = Duration::from_secs(5);
const JITTER_MS: u16 = 2_000;

/// Pages per search. The next search continues where this one ended.
const MAX_PAGES: u32 = 16;

/// Pauses after failures of one conflict.
const PAUSES: Backoff = Backoff::new(Duration::from_secs(15), Duration::from_mins(30));

/// Failed conflicts that are remembered.
const MAX_FAILED: usize = 1_024;

/// Runs until `stop`. Does nothing more once the client is dropped.
pub(crate) async fn keep_both(client: WeakClient, label: String, stop: CancellationToken) {
    let mut watch = Watch {
        by: format!("mount {label}"),
        after: None,
        failed: BTreeMap::new(),
    };
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = tokio::time::sleep(EVERY + jitter()) => {}
        }
        let Some(client) = client.upgrade() else {
            return stop.cancelled().await;
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = watch.look(&client) => {}
        }
    }
}

fn jitter() -> Duration {
    let mut random = [0; 2];
    // Without randomness all mounts search at once, which does no harm.
    let _ = getrandom::fill(&mut random);
    Duration::from_millis(u64::from(u16::from_le_bytes(random) % JITTER_MS))
}

struct Watch {
    by: String,
    after: Cursor,
    /// When to try again, and the pauses that follow.
    failed: BTreeMap<ConflictId, (Instant, Backoff)>,
}

impl Watch {
    async fn look(&mut self, client: &Client) {
        for _ in 0..MAX_PAGES {
            let found = page(
                client.leader(),
                self.after,
                (PAGE, Paths::Omitted),
                client.mount().deadline(),
            )
            .await;
            let (entries, next) = match found {
                Ok(found) => found,
                Err(error) => {
                    tracing::debug!(%error, "conflicts cannot be listed");
                    return;
                }
            };
            for entry in entries.iter().filter(|entry| is_wanted(entry)) {
                self.resolve(client, entry).await;
            }
            self.after = next;
            if next.is_none() {
                return;
            }
        }
    }

    async fn resolve(&mut self, client: &Client, entry: &ConflictEntry) {
        let id = entry.conflict.id;
        let last = self.failed.get(&id).copied();
        if last.is_some_and(|(again, _)| Instant::now() < again) {
            return;
        }
        let inode = entry.conflict.inode;
        let resolved = async {
            // Only now is the path needed, which costs the group a search.
            let entry = client.conflict(inode, id).await?;
            client.resolve(&entry, Choice::Both, &self.by).await
        };
        let error = match resolved.await {
            Ok(sibling) => {
                self.failed.remove(&id);
                let what = sibling.map_or_else(
                    || "both versions are the same".to_owned(),
                    |path| {
                        format!(
                            "both versions kept: {}",
                            String::from_utf8_lossy(&path).escape_default()
                        )
                    },
                );
                tracing::info!(conflict = id.0, "{what}");
                client.mount().session.all_forgotten_by_kernel().await;
                return;
            }
            Err(error) => error,
        };
        if self.failed.len() >= MAX_FAILED {
            self.failed.pop_first();
        }
        let mut pauses = last.map_or(PAUSES, |(_, pauses)| pauses);
        let pause = pauses.next_pause();
        self.failed.insert(id, (Instant::now() + pause, pauses));
        // If another mount was faster, or the file is gone, that is not a failure.
        let now = client.one(inode, id, Paths::Omitted).await;
        if now.is_ok_and(|now| now.conflict.state == ConflictState::Open) {
            tracing::warn!(conflict = id.0, %error, again_s = pause.as_secs(), "the other version could not be saved as a file yet");
        } else {
            tracing::debug!(conflict = id.0, %error, "another mount resolved it, or its file is gone");
        }
    }
}

fn is_wanted(entry: &ConflictEntry) -> bool {
    let conflict = &entry.conflict;
    conflict.state == ConflictState::Open && conflict.policy == ConflictPolicy::KeepBoth
}
