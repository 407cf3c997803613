//! How long the kernel may keep names and attributes, and how it is made to drop them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::namespace::{Attributes, NamespaceOp};
use dfs_common::{InodeId, Place, ValidName};
use dfs_lease::{Invalidations, KernelAnswers, Name};
use dfs_net::BoxFuture;
use parking_lot::{MutexGuard, RwLockReadGuard};

use super::cache::KernelCache;
use super::state::Kernel;
use crate::meta::{NameCache, Session};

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
    kernel: &'a Kernel,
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
        self.may(attributes.inode, name, self.session.vouches_for_ms(name, attributes))
    }

    /// How long the kernel may remember that a name does not exist. Beside other mounts it may not,
    /// since each name that they create in the directory would have to wait for that.
    pub fn may_keep_missing(&mut self, parent: InodeId, name: &ValidName) -> Duration {
        if !self.session.is_alone() {
            return Duration::ZERO;
        }
        // Any change of the directory may have created the name.
        self.may(
            parent,
            Some((parent, name)),
            self.session.vouches_for_absence_ms((parent, name)),
        )
    }

    fn may(&mut self, inode: InodeId, place: Option<Place<'_>>, vouched_ms: u64) -> Duration {
        let left_ms = vouched_ms.saturating_sub(TICKS_MS);
        if left_ms < BRIEF_MS {
            return Duration::ZERO;
        }
        let parent = place.map(|(parent, _)| parent);
        let is_quiet = || {
            let (now_ms, shown) = (self.kernel.now_ms(), self.kernel.shown.lock());
            self.kernel.cache.get().is_some_and(|cache| cache.can_expire_names())
                && !parent
                    .into_iter()
                    .chain([inode])
                    .any(|inode| shown.is_busy(now_ms, inode))
        };
        if !self.session.is_alone() && !is_quiet() {
            self.answers.push(Answer::Brief(inode, parent));
            return Duration::from_millis(BRIEF_MS);
        }
        let name = place.map(|(parent, name)| (parent, name.clone()));
        let keep_ms = LASTING_MS.min(left_ms);
        self.answers.push(Answer::Lasting(inode, name, keep_ms));
        Duration::from_millis(keep_ms)
    }
}

impl Drop for Showing<'_> {
    fn drop(&mut self) {
        if self.answers.is_empty() {
            return;
        }
        let now_ms = self.kernel.now_ms();
        let mut shown = self.kernel.shown.lock();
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

impl NameCache for Kernel {
    fn recalled(&self, inodes: &[InodeId]) {
        self.shown.lock().recalled(self.now_ms(), inodes);
    }

    fn changed_here(&self, op: &NamespaceOp) {
        self.shown.lock().changed_here(self.now_ms(), op);
    }

    fn released(&self, inodes: &BTreeSet<InodeId>) {
        self.all_shown().released(inodes);
    }

    fn forget<'a>(&'a self, inodes: &'a [InodeId]) -> BoxFuture<'a, ()> {
        let outdated = self.all_shown().changed(self.now_ms(), inodes);
        Box::pin(self.outwait(outdated))
    }

    fn forget_all(&self) -> BoxFuture<'_, ()> {
        let outdated = self.all_shown().all(self.now_ms());
        Box::pin(self.outwait(outdated))
    }
}

impl Kernel {
    /// To be called before an answer is sent that the kernel may keep.
    pub(crate) fn showing<'a>(self: &'a Arc<Self>, session: &'a Session) -> Showing<'a> {
        session.cached_by(|| self.clone());
        Showing {
            kernel: self,
            session,
            answers: Vec::new(),
            _replies: self.replies.read(),
        }
    }

    /// Waits for the answers that are on their way to the kernel.
    fn all_shown(&self) -> MutexGuard<'_, KernelAnswers> {
        drop(self.replies.write());
        self.shown.lock()
    }

    async fn outwait(&self, outdated: Invalidations) {
        let (brief_until_ms, until_ms) = (outdated.brief_until_ms, forgotten_ms(&outdated));
        match self.cache.get().filter(|_| self.now_ms() < until_ms) {
            // If the kernel takes longer than that, it has forgotten them by itself.
            Some(kernel) => tokio::select! {
                () = self.drop_outdated(kernel, outdated) => {}
                () = self.sleep_until_ms(until_ms) => {}
            },
            None => self.sleep_until_ms(until_ms).await,
        }
        self.sleep_until_ms(brief_until_ms).await;
    }

    async fn drop_outdated(&self, kernel: &Arc<dyn KernelCache>, mut left: Invalidations) {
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
        names.extend(self.shown.lock().names_of(&left.attributes));
        let mut expired = BTreeSet::new();
        loop {
            // A rename that was under way has ended by now, and may have moved one of them.
            names = self.shown.lock().with_moves(names);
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
fn forgotten_ms(outdated: &Invalidations) -> u64 {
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
    dfs_tasks::spawn_blocking(drop).await.unwrap_or(inodes)
}
