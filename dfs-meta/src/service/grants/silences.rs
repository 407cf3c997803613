//! Users whose mounts do not answer recalls. A change of what such a mount has cached must wait
//! until its leases end. So after three such silences, the user's mounts may cache nothing for a
//! while. (A laptop that goes to sleep is silent once.)
//!
//! Their mappings still need callbacks, or one stalled mount would make the user's healthy ones
//! show old data. Only a mount that has itself ignored a callback gets none.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dfs_common::{SessionId, UserId};
use parking_lot::Mutex;
use tokio::time::Instant;

/// Silences after which a user's mounts cache nothing.
const MANY: u32 = 3;

/// Silences further apart than this are not added up.
const TOGETHER: Duration = Duration::from_mins(10);

/// How long the mounts may cache nothing.
const PENALTY: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub(crate) struct Silences {
    users: Mutex<BTreeMap<UserId, (u32, Instant)>>,
    /// When each last ignored a callback although it renewed its leases.
    ignoring: Mutex<BTreeMap<SessionId, Instant>>,
    /// Whether any user has reached that number, which is rare.
    any: AtomicBool,
}

impl Silences {
    /// A mount was silent. Hosts are trusted.
    pub(crate) fn note(&self, user: Option<UserId>) {
        let (Some(user), now) = (user, Instant::now()) else {
            return;
        };
        let mut users = self.users.lock();
        users.retain(|_, (_, last)| now < *last + TOGETHER);
        let (count, last) = users.entry(user).or_insert((0, now));
        (*count, *last) = (*count + 1, now);
        let any = users.values().any(|(count, _)| *count >= MANY);
        self.any.store(any, Ordering::Relaxed);
    }

    pub(crate) fn note_ignored_callback(&self, session: SessionId) {
        let (mut ignoring, now) = (self.ignoring.lock(), Instant::now());
        ignoring.retain(|_, last| now < *last + PENALTY);
        ignoring.insert(session, now);
    }

    pub(crate) fn ignores_callbacks(&self, session: SessionId) -> bool {
        let last = self.ignoring.lock().get(&session).copied();
        last.is_some_and(|last| Instant::now() < last + PENALTY)
    }

    pub(crate) fn are_many(&self) -> bool {
        self.any.load(Ordering::Relaxed)
    }

    /// Whether the mounts of this user may cache nothing now.
    pub(crate) fn distrust(&self, user: Option<UserId>) -> bool {
        let Some(user) = user else { return false };
        let users = self.users.lock();
        let found = users.get(&user);
        found.is_some_and(|(count, last)| *count >= MANY && Instant::now() < *last + PENALTY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn who_is_silent_again_and_again_caches_nothing_for_a_while() {
        let (silences, alice) = (Silences::default(), Some(UserId(1_000)));
        silences.note(None);
        silences.note(alice);
        silences.note(alice);
        assert!(!silences.are_many() && !silences.distrust(alice));
        silences.note(alice);
        assert!(silences.are_many() && silences.distrust(alice));
        assert!(!silences.distrust(Some(UserId(1_001))) && !silences.distrust(None));
        tokio::time::advance(PENALTY).await;
        assert!(!silences.distrust(alice));
        silences.note(alice);
        assert!(silences.distrust(alice), "it goes on");
        tokio::time::advance(TOGETHER).await;
        silences.note(alice);
        assert!(!silences.distrust(alice));
    }
}
