//! A server without its history neither votes nor stands for election until it has caught up.
//!
//! Raft relies on voters that remember what they acknowledged. A server whose disk was lost or
//! damaged has forgotten it; its vote could elect a server that lacks entries committed with its
//! help. So a server that starts without a log is durably marked as joining. While it is marked, it
//! votes only for a candidate whose log reaches at least as far as that of every other server, and
//! each of them must confirm this. Whatever the joining server acknowledged and forgot is then in
//! the candidate's log, because another server holds it too. It stands for election on the same
//! condition. A new cluster begins this way, and so does one whose first leader stops before the
//! others have caught up.
//!
//! The mark is removed when this server is elected, or when it has applied everything that a leader
//! reports as committed in messages some time apart. One message is not enough: when the leader
//! sent it, it may still have counted an acknowledgement from before the loss.
//!
//! The others are asked after the candidate's request has arrived. By then, an entry that was
//! committed with the forgotten acknowledgement is in the log of the leader that sent it or in that
//! of the third server: if that leader has since restarted without the entry, it had counted the
//! third server's acknowledgement.
//!
//! A server that was put back to an earlier copy of its directory has forgotten too, and cannot see
//! that by itself. So the same rule holds for every candidate whose log ends before an entry that
//! a witness outside the group knows to be committed. The metadata group is that witness for the
//! key servers.
//!
//! The limits: a joining server cannot help to elect a leader while one of the two others is down,
//! so a new cluster begins when all its servers are up. If two of three servers lose their disks,
//! entries that only those two had acknowledged are lost, and the third server's history continues.
//! Without the third server, nobody is elected.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use dfs_common::wire::keys::LogMark;
use dfs_common::{MetaId, codec};
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::confirm::leader_id;
use super::directory::sync_directory;
use super::error::LogError;
use super::network::{ASK_DEADLINE, KIND_LOG_END, Transport};
use super::types::{LogId, Vote};

/// Shortest time between a leader's first message and the one that may end joining.
const CAUGHT_UP_FOR: Duration = Duration::from_millis(300);

#[derive(Debug)]
pub(super) struct JoinState {
    mark: PathBuf,
    active: AtomicBool,
    committed: Arc<Mutex<LogMark>>,
    first_seen: Mutex<Option<((u64, u64), Instant)>>,
}

pub(super) fn mark_path(directory: &Path) -> PathBuf {
    directory.join("joining")
}

pub(super) fn mark_of(entry: Option<LogId>) -> LogMark {
    entry.map_or_else(LogMark::default, |id| LogMark {
        term: id.leader_id.term,
        index: id.index,
    })
}

/// Writes the mark, durably.
pub(super) fn mark(directory: &Path) -> Result<(), LogError> {
    std::fs::create_dir_all(directory).map_err(LogError::io("creating", directory))?;
    let path = mark_path(directory);
    std::fs::write(
        &path,
        b"this server has not caught up yet; see joining in the documentation\n",
    )
    .and_then(|()| std::fs::File::open(&path)?.sync_all())
    .map_err(LogError::io("writing", &path))?;
    sync_directory(directory)
}

/// Where another server's log ends. `None`: it does not answer.
async fn where_its_log_ends(transport: &dyn Transport, member: MetaId) -> Option<Option<LogId>> {
    let answer = transport
        .send(member, KIND_LOG_END, Vec::new(), ASK_DEADLINE)
        .await
        .ok()?;
    codec::decode(&answer).ok()
}

impl JoinState {
    pub(super) fn open(directory: &Path, committed: Arc<Mutex<LogMark>>) -> Self {
        let mark = mark_path(directory);
        Self {
            active: AtomicBool::new(mark.exists()),
            mark,
            committed,
            first_seen: Mutex::new(None),
        }
    }

    pub(super) fn is_active(&self) -> bool {
        self.active.load(Ordering::Acquire)
    }

    /// Whether `candidate`, whose log ends at `last`, may have this server's vote. `members` is the
    /// whole group. A server that has its history votes without asking the others.
    pub(super) async fn may_vote_for(
        &self,
        candidate: MetaId,
        last: Option<LogId>,
        (me, members): (MetaId, &BTreeSet<MetaId>),
        transport: &Arc<dyn Transport>,
    ) -> bool {
        if !self.is_active() && mark_of(last) >= *self.committed.lock() {
            return true;
        }
        let mut asked = JoinSet::new();
        for &member in members.iter().filter(|&&member| member != me && member != candidate) {
            let transport = Arc::clone(transport);
            asked.spawn(async move {
                where_its_log_ends(&*transport, member)
                    .await
                    .is_some_and(|its| its <= last)
            });
        }
        asked.join_all().await.into_iter().all(|no_further| no_further)
    }

    /// Records that this server accepted a leader's message. Returns whether this ends joining.
    pub(super) fn heard(&self, vote: &Vote, committed: Option<u64>, applied: Option<u64>, now: Instant) -> bool {
        if !self.is_active() {
            return false;
        }
        let mut first = self.first_seen.lock();
        match *first {
            Some((leader, since)) if leader == leader_id(vote) => {
                committed.is_some() && applied >= committed && now.saturating_duration_since(since) >= CAUGHT_UP_FOR
            }
            _ => {
                *first = Some((leader_id(vote), now));
                false
            }
        }
    }

    /// Removes the mark. Blocks on the disk, once in a server's life.
    pub(super) fn end(&self) {
        if !self.active.swap(false, Ordering::AcqRel) {
            return;
        }
        let removed = std::fs::remove_file(&self.mark).map_err(LogError::io("removing", &self.mark));
        match removed.and_then(|()| self.mark.parent().map_or(Ok(()), sync_directory)) {
            Ok(()) => tracing::info!("caught up with the other servers of its group; voting from now on"),
            // The server joins again after a restart, which is harmless.
            Err(error) => tracing::warn!(%error, "the joining mark stays"),
        }
    }
}
