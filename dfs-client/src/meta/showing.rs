//! How long the kernel may keep names and attributes, and how it is made to drop them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dfs_common::wire::namespace::{Attributes, NamespaceRead};
use dfs_common::{InodeId, Place, ValidName};
use dfs_lease::{Name, NamespaceCache, Outdated};
use parking_lot::RwLockReadGuard;

use super::ahead::Own;
use super::session::Session;
use crate::kernel::KernelCache;

/// How long the kernel may keep a brief answer. After that it asks this process again, which
/// usually needs no request to the leader.
const BRIEF_MS: u64 = 20;

/// The same for a lasting one. Another mount's change waits this long if it cannot be expired.
const LASTING_MS: u64 = 600;

/// The kernel counts in ticks of up to 10 ms, and rounds up.
const TICKS_MS: u64 = 20;

/// An answer that the kernel keeps.
#[derive(Debug)]
enum Answer {
    Brief(InodeId, Option<InodeId>),
    Lasting(InodeId, Option<Name>, u64),
}

/// Answers on their way to the kernel. They must be sent before this is dropped.
pub struct Showing<'a> {
    session: &'a Session,
    answers: Vec<Answer>,
    _replies: RwLockReadGuard<'a, ()>,
}

impl std::fmt::Debug for Showing<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Showing")
            .field("answers", &self.answers)
            .finish_non_exhaustive()
    }
}

impl Showing<'_> {
    /// How long the kernel may keep these attributes, and the name that led to them.
    pub fn may_keep(&mut self, name: Option<(InodeId, &ValidName)>, attributes: &Attributes) -> Duration {
        let (session, inode) = (self.session, attributes.inode);
        self.may(inode, name, |cache| {
            let is_current = match session.ahead.attributes(session.now_ms(), inode) {
                Some(held) => held.change == attributes.change,
                None => cache.vouches(attributes),
            };
            let child = |(parent, name)| {
                let held = session.ahead.child(session.now_ms(), parent, name);
                held.or_else(|| cache.child(parent, name))
            };
            is_current && name.is_none_or(|place| child(place) == Some(inode))
        })
    }

    /// How long the kernel may remember that a name does not exist. Beside other mounts it may not,
    /// since each name that they create in the directory would have to wait for that.
    pub fn may_keep_missing(&mut self, parent: InodeId, name: &ValidName) -> Duration {
        let session = self.session;
        if !session.is_alone() {
            return Duration::ZERO;
        }
        let lookup = NamespaceRead::Lookup {
            parent,
            name: name.clone(),
        };
        // Any change of the directory may have created the name.
        self.may(parent, Some((parent, name)), |cache| {
            match session.ahead.read(session.now_ms(), &lookup) {
                Some(own) => matches!(own, Own::Answer(Err(_))),
                None => cache.lacks(parent, name),
            }
        })
    }

    fn may(
        &mut self,
        inode: InodeId,
        place: Option<Place<'_>>,
        is_current: impl FnOnce(&NamespaceCache) -> bool,
    ) -> Duration {
        let (leases, ahead, now_ms) = (&self.session.leases, &self.session.ahead, self.session.now_ms());
        let parent = place.map(|(parent, _)| parent);
        let both = || parent.into_iter().chain([inode]);
        if both().any(|inode| ahead.is_returning(inode)) {
            return Duration::ZERO;
        }
        let mut until_ms = leases.until_ms();
        if both().any(|inode| ahead.is_held(inode)) {
            until_ms = until_ms.min(ahead.until_ms());
        }
        let left_ms = until_ms.saturating_sub(now_ms + TICKS_MS);
        let inner = leases.inner.lock();
        if left_ms < BRIEF_MS || !is_current(&inner.cache) {
            return Duration::ZERO;
        }
        let is_quiet = || {
            leases.kernel.get().is_some_and(|kernel| kernel.can_expire_names())
                && !both().any(|inode| inner.shown.is_busy(now_ms, inode))
        };
        if !leases.is_alone.load(Ordering::Acquire) && !is_quiet() {
            self.answers.push(Answer::Brief(inode, parent));
            return Duration::from_millis(BRIEF_MS);
        }
        let (name, keep_ms) = (
            place.map(|(parent, name)| (parent, name.clone())),
            LASTING_MS.min(left_ms),
        );
        self.answers.push(Answer::Lasting(inode, name, keep_ms));
        Duration::from_millis(keep_ms)
    }
}

impl Drop for Showing<'_> {
    fn drop(&mut self) {
        if self.answers.is_empty() {
            return;
        }
        let now_ms = self.session.now_ms();
        let shown = &mut self.session.leases.inner.lock().shown;
        for answer in self.answers.drain(..) {
            match answer {
                Answer::Brief(inode, parent) => shown.note_brief(now_ms, now_ms + BRIEF_MS + TICKS_MS, inode, parent),
                Answer::Lasting(inode, name, keep_ms) => {
                    shown.note_lasting(now_ms, now_ms + keep_ms + TICKS_MS, inode, name);
                }
            }
        }
    }
}

impl Session {
    /// From now on, this mount can make the kernel drop names, attributes and pages.
    pub(crate) fn connect_kernel(&self, kernel: Arc<dyn KernelCache>) {
        let _ = self.leases.kernel.set(kernel);
    }

    /// The kernel that has cached answers of this mount.
    pub(crate) fn kernel(&self) -> Option<Arc<dyn KernelCache>> {
        self.leases.kernel.get().cloned()
    }

    /// To be called before an answer is sent that the kernel may keep.
    pub(crate) fn showing(&self) -> Showing<'_> {
        Showing {
            session: self,
            answers: Vec::new(),
            _replies: self.leases.replies.read(),
        }
    }

    /// Waits until the kernel has dropped what it has of inodes that changed without its knowledge.
    pub(crate) async fn forgotten_by_kernel(&self, inodes: &[InodeId]) {
        self.outwait(self.leases.outdated(self.now_ms(), inodes)).await;
    }

    /// Waits until the kernel has forgotten everything.
    pub(crate) async fn all_forgotten_by_kernel(&self) {
        self.outwait(self.leases.all_shown(self.now_ms())).await;
    }

    async fn outwait(&self, outdated: Outdated) {
        let (brief_until_ms, until_ms) = (outdated.brief_until_ms, forgotten_ms(&outdated));
        match self.kernel().filter(|_| self.now_ms() < until_ms) {
            // If the kernel takes longer than that, it has forgotten them by itself.
            Some(kernel) => tokio::select! {
                () = self.drop_outdated(&kernel, outdated) => {}
                () = self.sleep_until_ms(until_ms) => {}
            },
            None => self.sleep_until_ms(until_ms).await,
        }
        self.sleep_until_ms(brief_until_ms).await;
    }

    async fn drop_outdated(&self, kernel: &Arc<dyn KernelCache>, mut left: Outdated) {
        left.attributes = drop_attributes(kernel, left.attributes).await;
        if left.attributes.is_empty() && left.names.is_empty() {
            return;
        }
        // A thread that has not taken in its answer yet would cache it afterwards.
        let arrived_ms = left.last_ms + BRIEF_MS + TICKS_MS;
        if !kernel.can_expire_names() || forgotten_ms(&left) <= arrived_ms {
            return self.sleep_until_ms(forgotten_ms(&left)).await;
        }
        self.sleep_until_ms(arrived_ms).await;
        // Expiring a name waits for the call that is making its inode known to the kernel.
        let mut names = left.names;
        names.extend(self.leases.inner.lock().shown.names_of(&left.attributes));
        let mut expired = BTreeSet::new();
        loop {
            // A rename that was under way has ended by now, and may have moved one of them.
            names = self.leases.inner.lock().shown.with_moves(names);
            let next: Vec<_> = names.difference(&expired).cloned().collect();
            if next.is_empty() {
                break;
            }
            expired.clone_from(&names);
            if !Arc::clone(kernel).expire_names(next).await {
                return std::future::pending().await;
            }
        }
        drop_attributes(kernel, left.attributes).await;
    }

    async fn sleep_until_ms(&self, until_ms: u64) {
        let left_ms = until_ms.saturating_sub(self.now_ms());
        if left_ms > 0 {
            tokio::time::sleep(Duration::from_millis(left_ms)).await;
        }
    }
}

/// When the kernel has forgotten the attributes and the lasting names by itself.
fn forgotten_ms(outdated: &Outdated) -> u64 {
    outdated
        .attributes
        .values()
        .copied()
        .fold(outdated.names_until_ms, u64::max)
}

/// Returns the inodes that the kernel does not know: no longer, or not yet.
async fn drop_attributes(kernel: &Arc<dyn KernelCache>, inodes: BTreeMap<InodeId, u64>) -> BTreeMap<InodeId, u64> {
    if inodes.is_empty() {
        return inodes;
    }
    let (kernel, mut unknown) = (Arc::clone(kernel), inodes.clone());
    let drop = move || {
        unknown.retain(|&inode, _| !kernel.drop_attributes(inode));
        unknown
    };
    tokio::task::spawn_blocking(drop).await.unwrap_or(inodes)
}
