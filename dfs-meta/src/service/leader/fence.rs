//! Tracks whether every storage node knows which sessions have ended. Pure.
//!
//! An evicted mount may still reach storage nodes. So the files that it left open are purged, and
//! the files that it left growing are measured, only when every storage node refuses it. That is
//! certain of a node that has confirmed a list without that session, and of a node whose lease is
//! over, since it serves nobody. (The answer that grants its next lease contains the newest list.)
//!
//! Lists are numbered within a term. A heartbeat identifies the node's list by a mark, and the
//! leader remembers the numbers that belong to the marks of the latest lists.

use std::collections::{BTreeMap, VecDeque};

use dfs_common::wire::meta::{Heartbeat, LiveSessions};
use dfs_common::{Incarnation, InodeId, StorageId};

/// Lists whose marks are remembered. Every answer sends the node the newest list, so its mark is
/// unknown only if this many sessions opened or ended within two heartbeats. Its next heartbeat
/// will do then.
const LISTS_MAX: usize = 256;

/// Number of a list in this term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::service) struct Revision(u64);

#[derive(Debug, Default)]
pub(in crate::service) struct Fence {
    newest: LiveSessions,
    revision: Revision,
    /// The last list that lacks a session of the list before it. A node with an older list may
    /// still serve a session that has ended. Sessions opened since then do not matter.
    ended: Revision,
    /// Marks of the latest lists, oldest first.
    marks: VecDeque<(u64, Revision)>,
    known: BTreeMap<StorageId, (Incarnation, Revision)>,
    /// Unlinked inodes that no live session holds open, each with the list that storage nodes must
    /// know before its purge.
    ready: BTreeMap<InodeId, Revision>,
}

impl Fence {
    /// Takes over the present list of sessions from the replicated state.
    pub(in crate::service) fn learn(&mut self, list: LiveSessions) {
        if !self.marks.is_empty() && self.newest == list {
            return;
        }
        self.revision = Revision(self.revision.0 + 1);
        // A head that has not heard of a snapshot would keep nothing of a purged file.
        let has_other_snapshots = self.newest.snapshots.revision != list.snapshots.revision;
        if self.marks.is_empty() || has_other_snapshots || ends_somebody(&self.newest, &list) {
            self.ended = self.revision;
        }
        if self.marks.len() >= LISTS_MAX {
            self.marks.pop_front();
        }
        self.marks.push_back((list.mark(), self.revision));
        self.newest = list;
    }

    /// Records which list a node has, and returns the newest list if the node has another one.
    pub(in crate::service) fn heartbeat(&mut self, heartbeat: &Heartbeat) -> Option<LiveSessions> {
        let Heartbeat { node, incarnation, .. } = *heartbeat;
        let known = self.known.entry(node).or_insert((incarnation, Revision::default()));
        if known.0 < incarnation {
            *known = (incarnation, Revision::default());
        }
        let spoken_of = self.marks.iter().rev().find(|(mark, _)| *mark == heartbeat.sessions);
        if let Some(&(_, revision)) = spoken_of
            && known.0 == incarnation
        {
            // A process never forgets a list. An older mark means that heartbeats overtook each
            // other.
            known.1 = known.1.max(revision);
        }
        let is_newest = spoken_of.is_some_and(|&(_, revision)| revision == self.revision);
        (!is_newest).then(|| self.newest.clone())
    }

    /// The revision to pass to [`Self::is_known`] for all sessions that have ended by now.
    pub(in crate::service) const fn ended(&self) -> Revision {
        self.ended
    }

    /// Whether every node that may serve clients has this list or a newer one.
    pub(in crate::service) fn is_known(&self, revision: Revision, serving: &[StorageId]) -> bool {
        let has = |node| self.known.get(node).is_some_and(|&(_, known)| known >= revision);
        serving.iter().all(has)
    }

    /// Which of these nodes have a list or a newer one. `None` stands for the newest, which is
    /// returned.
    pub(in crate::service) fn confirmations(
        &self,
        list: Option<Revision>,
        nodes: &[StorageId],
    ) -> (Revision, Vec<(StorageId, bool)>) {
        let list = list.unwrap_or(self.revision);
        (
            list,
            nodes.iter().map(|&node| (node, self.is_known(list, &[node]))).collect(),
        )
    }

    /// Of the inodes that no live session holds open, returns those that no ended session can reach
    /// either. Each call must pass all such inodes.
    pub(in crate::service) fn purgeable(&mut self, unused: &[InodeId], serving: &[StorageId]) -> Vec<InodeId> {
        let ended = self.ended;
        self.ready = unused
            .iter()
            .map(|inode| (*inode, self.ready.get(inode).copied().unwrap_or(ended)))
            .collect();
        let known = self.ready.iter().filter(|&(_, &since)| self.is_known(since, serving));
        known.map(|(&inode, _)| inode).collect()
    }
}

/// Whether a session that `before` admits has ended in `after`, the later list.
fn ends_somebody(before: &LiveSessions, after: &LiveSessions) -> bool {
    let opened = after.next.0.saturating_sub(before.next.0);
    let opened_and_live = after.live.range(before.next..).count() as u64;
    opened != opened_and_live || !before.live.is_subset(&after.live)
}

#[cfg(test)]
mod tests {
    use dfs_common::{RoutingVersion, SessionId, StoreId};

    use super::*;

    const NODES: [StorageId; 2] = [StorageId(1), StorageId(2)];

    fn list(next: u64, live: &[u64]) -> LiveSessions {
        LiveSessions {
            next: SessionId(next),
            live: live.iter().copied().map(SessionId).collect(),
            access: None,
            revoked: std::collections::BTreeMap::new(),
            key_servers: [].into(),
            snapshots: std::sync::Arc::default(),
        }
    }

    fn beat(node: u32, incarnation: u64, sessions: u64) -> Heartbeat {
        Heartbeat {
            configured: std::collections::BTreeMap::new(),
            sessions,
            node: StorageId(node),
            incarnation: Incarnation(incarnation),
            store: StoreId::default(),
            address: std::net::SocketAddr::from(([127, 0, 0, 1], 1)),
            routing: RoutingVersion(0),
            total_bytes: 0,
            used_bytes: 0,
            fault: None,
            resyncs: Vec::new(),
            settled: Vec::new(),
            rests: Vec::new(),
            retired: Vec::new(),
            signs: dfs_common::wire::meta::Signs::default(),
        }
    }

    #[test]
    fn a_node_is_sent_the_list_until_it_says_that_it_has_it() {
        let mut fence = Fence::default();
        let first = list(3, &[1, 2]);
        fence.learn(first.clone());
        assert_eq!(fence.heartbeat(&beat(1, 1, 0)), Some(first.clone()));
        assert_eq!(fence.heartbeat(&beat(1, 1, 0)), Some(first.clone()), "it may be lost");
        assert_eq!(fence.heartbeat(&beat(1, 1, first.mark())), None);
        let second = list(3, &[2]);
        fence.learn(second.clone());
        fence.learn(second.clone());
        assert_eq!(fence.heartbeat(&beat(1, 1, first.mark())), Some(second.clone()));
        assert_eq!(fence.heartbeat(&beat(1, 1, second.mark())), None);
    }

    #[test]
    fn purges_wait_for_every_node_that_may_serve() {
        let mut fence = Fence::default();
        let lists = [list(3, &[1, 2]), list(3, &[2]), list(4, &[3])];
        let file = [InodeId(9)];
        fence.learn(lists[0].clone());
        for node in [1, 2] {
            fence.heartbeat(&beat(node, 1, lists[0].mark()));
        }
        fence.learn(lists[1].clone());
        assert_eq!(fence.purgeable(&file, &NODES), [], "nobody has heard");
        fence.heartbeat(&beat(1, 1, lists[1].mark()));
        assert_eq!(fence.purgeable(&file, &NODES), [], "one has not");
        assert_eq!(fence.purgeable(&file, &NODES[..1]), file, "the other's lease is over");
        // Sessions come and go meanwhile. The purge waits only for the list of its first call.
        fence.learn(lists[2].clone());
        fence.heartbeat(&beat(2, 1, lists[1].mark()));
        assert_eq!(fence.purgeable(&file, &NODES), file);
        assert_eq!(fence.purgeable(&[InodeId(10)], &NODES), []);
        assert_eq!(fence.purgeable(&file, &NODES), [], "asked anew");
    }

    #[test]
    fn openings_are_not_waited_for_and_ends_are() {
        let mut fence = Fence::default();
        let first = list(3, &[1, 2]);
        fence.learn(first.clone());
        fence.heartbeat(&beat(1, 1, first.mark()));
        let known = |fence: &Fence| fence.is_known(fence.ended(), &NODES[..1]);
        fence.learn(list(5, &[1, 2, 3, 4]));
        assert!(known(&fence));
        for later in [list(7, &[1, 2, 3, 4, 6]), list(7, &[1, 3, 4, 6])] {
            fence.learn(later.clone());
            assert!(!known(&fence), "one that was opened and ended since, or was known");
            fence.heartbeat(&beat(1, 1, later.mark()));
            assert!(known(&fence));
        }
    }

    #[test]
    fn a_new_process_has_heard_nothing_and_an_old_one_is_not_believed() {
        let mut fence = Fence::default();
        let one = list(3, &[1]);
        fence.learn(one.clone());
        let revision = fence.ended();
        fence.heartbeat(&beat(1, 5, one.mark()));
        assert!(fence.is_known(revision, &NODES[..1]));
        fence.heartbeat(&beat(1, 6, 0));
        assert!(!fence.is_known(revision, &NODES[..1]));
        fence.heartbeat(&beat(1, 5, one.mark()));
        assert!(!fence.is_known(revision, &NODES[..1]));
        fence.heartbeat(&beat(1, 6, one.mark()));
        assert!(fence.is_known(revision, &NODES[..1]));
    }
}
