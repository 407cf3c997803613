//! Which sessions may read and write on this node, according to the metadata group.
//!
//! The metadata group evicts a mount that it cannot reach, and gives what the mount had open or
//! held to others. The mount may still reach this node, so this node has to refuse it. The answer
//! to a heartbeat contains the list of live sessions whenever the node's own list differs. So the
//! node has a list before it has its first lease, and its next heartbeat confirms the new one.

use std::sync::Arc;

use dfs_common::wire::meta::LiveSessions;
use dfs_common::{AccessKey, LiveSnapshots, SessionId};
use parking_lot::RwLock;

/// See the module. `None` until the first list arrives: no session is admitted.
#[derive(Debug, Default)]
pub(crate) struct Sessions(RwLock<Option<LiveSessions>>);

impl Sessions {
    /// Whether the session is live. Requests of the system have no session; `handler::authorize`
    /// decides who may send those.
    pub(crate) fn admits(&self, session: SessionId) -> bool {
        session == SessionId::SYSTEM || self.0.read().as_ref().is_some_and(|list| list.admits(session))
    }

    /// Merges a new list into the known one. Answers to heartbeats may overtake each other, but
    /// session numbers are never reused: a session that is missing from either list has ended for
    /// good. Returns whether the known list changed.
    pub(crate) fn learn(&self, list: LiveSessions) -> bool {
        let mut known = self.0.write();
        let before = known.take();
        let merged = match before.clone() {
            None => list,
            Some(old) => {
                let (newer, older) = if list.next >= old.next {
                    (list, old)
                } else {
                    (old, list)
                };
                let mut revoked = newer.revoked.clone();
                // A later list has all revocations, unless a recovery has lost them.
                for (&name, &issue) in older.revoked.iter().filter(|_| older.next == newer.next) {
                    revoked
                        .entry(name)
                        .and_modify(|known| *known = issue.max(*known))
                        .or_insert(issue);
                }
                LiveSessions {
                    revoked,
                    access: newest_key(newer.access, older.access),
                    next: newer.next,
                    key_servers: newer.key_servers,
                    live: newer.live.into_iter().filter(|&live| older.admits(live)).collect(),
                    snapshots: newest_snapshots(&newer.snapshots, &older.snapshots),
                }
            }
        };
        *known = Some(merged);
        *known != before
    }

    /// Takes a list of snapshots that the leader sends between two heartbeats. `false`: the node
    /// has not had its first heartbeat answered.
    pub(crate) fn learn_snapshots(&self, snapshots: &Arc<LiveSnapshots>) -> bool {
        let mut known = self.0.write();
        let Some(list) = known.as_mut() else { return false };
        list.snapshots = newest_snapshots(&list.snapshots, snapshots);
        true
    }

    pub(crate) fn snapshots(&self) -> Arc<LiveSnapshots> {
        self.0
            .read()
            .as_ref()
            .map_or_else(Arc::default, |list| Arc::clone(&list.snapshots))
    }

    /// The key of users' capabilities, if the cluster has users.
    pub(crate) fn access_key(&self) -> Option<AccessKey> {
        self.0.read().as_ref()?.access
    }

    /// The list's mark for the next heartbeat; 0 without a list.
    pub(crate) fn mark(&self) -> u64 {
        self.0.read().as_ref().map_or(0, LiveSessions::mark)
    }
}

/// Epochs only rise.
fn newest_key(one: Option<AccessKey>, other: Option<AccessKey>) -> Option<AccessKey> {
    [one, other].into_iter().flatten().max_by_key(|key| key.epoch)
}

fn newest_snapshots(one: &Arc<LiveSnapshots>, other: &Arc<LiveSnapshots>) -> Arc<LiveSnapshots> {
    Arc::clone(std::cmp::max_by_key(one, other, |list| list.revision))
}

#[cfg(test)]
mod tests {
    use super::*;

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

    fn admitted(sessions: &Sessions) -> Vec<u64> {
        (0..10).filter(|&number| sessions.admits(SessionId(number))).collect()
    }

    #[test]
    fn nobody_is_admitted_before_the_first_list_but_the_system() {
        let sessions = Sessions::default();
        assert_eq!((admitted(&sessions), sessions.mark()), (vec![0], 0));
        sessions.learn(list(5, &[2, 4]));
        assert_eq!(admitted(&sessions), [0, 2, 4, 5, 6, 7, 8, 9]);
        assert_eq!(sessions.mark(), list(5, &[2, 4]).mark());
    }

    #[test]
    fn a_list_that_was_overtaken_readmits_nobody() {
        for lists in [
            [list(5, &[2, 4]), list(7, &[4, 5]), list(7, &[4])],
            [list(7, &[4]), list(5, &[2, 4]), list(7, &[4, 5])],
            [list(7, &[4, 5]), list(7, &[4]), list(5, &[2, 4])],
        ] {
            let sessions = Sessions::default();
            for list in lists {
                sessions.learn(list);
            }
            assert!(!sessions.learn(list(5, &[2, 4])), "nothing new");
            assert_eq!(admitted(&sessions), [0, 4, 7, 8, 9]);
            assert_eq!(sessions.mark(), list(7, &[4]).mark(), "the leader is told so");
        }
    }
}
