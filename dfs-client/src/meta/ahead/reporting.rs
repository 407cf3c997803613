//! Reports the queued changes to the metadata group, one batch at a time.

use std::time::Duration;

use dfs_common::wire::byzantine::CHANGES_TOGETHER_MAX;
use dfs_common::wire::meta::{ChangeRequest, HeldChange, MAX_CHANGES_TOGETHER, MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{NamespaceChange, NamespaceOp};
use dfs_common::{Error, ErrorCode, Result};
use dfs_tasks::contained;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{Ahead, Entry, PAUSE, REPORT_DEADLINE};
use crate::leader::unexpected;
use crate::meta::describe::describe;
use crate::meta::held;
use crate::meta::losses::Losses;
use crate::meta::reason::Reason;
use crate::meta::session::Session;

/// Bytes of links' targets in one batch. With the largest of all other parts it fits a command.
const TARGETS_MAX_BYTES: usize = 256 << 10;

/// One round of consensus costs about the same for one change as for many.
#[derive(Clone, Copy, Debug)]
pub(in crate::meta) struct Batching {
    /// How long a change that nobody waits for stays in the queue, so that later ones can join it.
    gather: Duration,
    pub(super) most: usize,
}

impl Batching {
    pub(in crate::meta) const RAFT: Self = Self {
        gather: Duration::from_millis(5),
        most: MAX_CHANGES_TOGETHER,
    };
    pub(in crate::meta) const BYZANTINE: Self = Self {
        gather: Duration::from_millis(30),
        most: CHANGES_TOGETHER_MAX,
    };

    /// How many of these changes go into the next batch.
    fn count<'a>(self, queue: impl Iterator<Item = &'a NamespaceOp>) -> usize {
        let mut bytes = 0;
        let fits = |op: &&NamespaceOp| {
            if let NamespaceOp::Symlink { target, .. } = op {
                bytes += target.len();
            }
            bytes <= TARGETS_MAX_BYTES
        };
        queue.take(self.most).take_while(fits).count()
    }
}

impl Ahead {
    /// Waits for more changes to join the batch, unless a caller waits for the queued ones or the
    /// batch is full.
    async fn gather(&self) {
        let end = Instant::now() + self.batching.gather;
        loop {
            let urgent = self.urgent.notified();
            let (is_wanted, length) = {
                let inner = self.inner.lock();
                (
                    inner.queue.front().is_some_and(|first| first.stamp <= inner.wanted),
                    inner.queue.len(),
                )
            };
            if length >= self.batching.most || is_wanted {
                return;
            }
            if tokio::time::timeout_at(end, urgent).await.is_err() {
                return;
            }
        }
    }

    fn fail(&self, losses: &Losses, entry: &Entry, error: &Error) {
        let waiter = entry.hold_lost.as_ref().filter(|_| error.code == ErrorCode::HoldLost);
        let mut inner = self.inner.lock();
        if let Some(waiter) = waiter {
            let _ = waiter.set(error.clone());
        } else {
            let error = held::lost(error, &describe(&entry.op));
            losses.note(&error);
            let about = entry.op.parents().chain(entry.foreseen.subject);
            inner.refusals.record(about, &error);
        }
        inner.mispredictions += 1;
        inner.has_stray_chunks |= matches!(entry.op, NamespaceOp::Create { .. });
        // A program may have removed a file only because it had made the copy that was refused.
        // And a link would publish that copy.
        for later in &mut inner.queue {
            let is_link = matches!(later.op, NamespaceOp::Link { inode, .. } if Some(inode) == entry.foreseen.subject);
            later.is_withheld |= is_link || later.op.removes_names();
        }
        // Later changes were computed from an outcome that did not happen.
        inner.held.clear();
        drop(inner);
        self.attention.notify_one();
    }

    fn answered(&self, losses: &Losses, entries: &[Entry], answers: Vec<Result<NamespaceChange>>) {
        for (entry, answer) in entries.iter().zip(answers) {
            match answer {
                Ok(change) if change.is_like(&entry.foreseen.change) => {}
                Ok(change) => {
                    tracing::warn!(
                        shown = ?entry.foreseen.change,
                        is = ?change,
                        "{}: the outcome at the metadata group differs from the one that this mount had shown",
                        describe(&entry.op)
                    );
                    let mut inner = self.inner.lock();
                    inner.held.clear();
                    inner.mispredictions += 1;
                    drop(inner);
                    self.attention.notify_one();
                }
                Err(error) if entry.foreseen.is_moot(&error) || entry.op.is_announcement() => {}
                Err(error) => self.fail(losses, entry, &error),
            }
        }
        if let Some(last) = entries.last() {
            self.reported.send_replace(last.stamp);
        }
    }
}

impl Ahead {
    /// Sends the queued changes until `stop`. The changes that are still queued then are dropped,
    /// each with a line in the log. An orderly unmount has waited for them before.
    pub(in crate::meta) async fn send_reports(session: &Session, stop: &CancellationToken) {
        let ahead = &session.ahead;
        loop {
            if ahead.inner.lock().queue.is_empty() {
                tokio::select! {
                    biased;
                    () = stop.cancelled() => return,
                    () = ahead.work.notified() => {}
                }
                continue;
            }
            ahead.gather().await;
            let entries: Vec<Entry> = {
                let mut inner = ahead.inner.lock();
                let sent = inner.queue.iter().take_while(|entry| !entry.is_withheld);
                let count = ahead.batching.count(sent.map(|entry| &entry.op));
                inner.queue.drain(..count.max(1)).collect()
            };
            let answers = tokio::select! {
                biased;
                // Callers have seen these changes, so each must get an outcome, even if sending
                // panics.
                answers = contained(async { Ok(send(session, &entries).await) }) => {
                    answers.unwrap_or_else(|error| entries.iter().map(|_| Err(error.clone())).collect())
                }
                // The mount is closing, and nobody waits for these changes any more.
                () = stop.cancelled() => {
                    let over = Error::from(Reason::Closing);
                    entries.iter().map(|_| Err(over.clone())).collect()
                }
            };
            ahead.answered(&session.losses, &entries, answers);
        }
    }
}

/// Sends one batch, exactly once. Returns an answer for each change, whatever happens.
async fn send(session: &Session, entries: &[Entry]) -> Vec<Result<NamespaceChange>> {
    let all = |error: Error| entries.iter().map(|_| Err(error.clone())).collect();
    if entries.iter().any(|entry| entry.is_withheld) {
        return all(Reason::Withheld.into());
    }
    let mut turns = Vec::with_capacity(entries.len());
    for _ in entries {
        let turn = loop {
            match session.turn(Instant::now() + REPORT_DEADLINE).await {
                Ok(turn) => break turn,
                Err(error) => tracing::warn!("{error}"),
            }
        };
        turns.push(turn);
    }
    let Some(first) = turns.first() else {
        return Vec::new();
    };
    let id = first.session();
    if turns.iter().any(|turn| turn.session() != id) || entries.iter().any(|entry| entry.session != id) {
        return all(Reason::MadeBefore.into());
    }
    let changes = turns
        .iter()
        .zip(entries)
        .map(|(turn, entry)| HeldChange {
            request: ChangeRequest {
                session: id,
                sequence: turn.number(),
                answered_below: first.answered_below(),
                caller: entry.caller,
                op: entry.op.clone(),
                hold: Some(entry.hold),
                shown: Some(entry.foreseen.shown),
            },
            premise: entry.premise.clone(),
        })
        .collect();
    let request = MetaRequest::Changes(changes);
    let what = || format!("{} changes, the first {}", entries.len(), describe(&entries[0].op));
    loop {
        let deadline = Instant::now() + REPORT_DEADLINE;
        match session.leader.ask(&request, deadline, Duration::ZERO, &what).await {
            Ok(MetaResponse::Changes(answers)) if answers.len() == entries.len() => return answers,
            Ok(_) => return all(unexpected("changes")),
            Err(error) if session.id() != id || is_final(error.code) => return all(error),
            // There is no leader, or a server has a problem. Callers have seen these changes, so
            // they must still be made.
            Err(error) => {
                tracing::debug!(%error, "changes are sent again");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// Whether no server would ever accept the same request.
const fn is_final(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::SessionExpired
            | ErrorCode::BadMessage
            | ErrorCode::Unauthorized
            | ErrorCode::Incompatible
            | ErrorCode::AccessDenied
            | ErrorCode::ReadOnly
            | ErrorCode::NoSpace
    )
}

#[cfg(test)]
mod tests {
    use dfs_common::{InodeId, ValidName};

    use super::*;

    #[test]
    fn long_links_make_a_batch_shorter() {
        let count = |batching: Batching, bytes| {
            let (parent, name) = (InodeId::ROOT, ValidName::new("link").unwrap());
            let link = NamespaceOp::Symlink {
                parent,
                name,
                target: vec![b'x'; bytes],
            };
            batching.count(std::iter::repeat_n(&link, 300))
        };
        assert_eq!([10, 4_096].map(|bytes| count(Batching::BYZANTINE, bytes)), [256, 64]);
        assert_eq!([10, 4_096].map(|bytes| count(Batching::RAFT, bytes)), [64, 64]);
    }
}
