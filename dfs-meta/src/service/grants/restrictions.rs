//! Recalls the holds and write leases of users before a change takes permissions away. Otherwise
//! the group would refuse what their mounts have accepted.
//!
//! The group checks every change, so safety does not depend on this. A mount that does not stop in
//! time delays the restriction only briefly.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::inode_rules::restricts_with;
use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::wire::transaction::{Action, Atomic, Step};
use dfs_common::{InodeId, Result, SessionId, ValidName};
use dfs_lease::{Access, Restriction, Trust};
use dfs_namespace::SUNK_LEVELS_MAX;
use dfs_net::BoxFuture;
use tokio::time::Instant;

use super::caching::ClaimGuard;
use crate::service::shared::{AppliedState, Shared};

/// Well within the second that a revocation may take.
const PATIENCE_MS: u64 = 400;

/// Write leases get the rest of that time, and at least this much.
const WRITE_BACK_MIN: Duration = Duration::from_millis(100);

/// Until this is dropped, users get no holds that depend on what is being changed.
pub(crate) struct RestrictionGuard<'a> {
    shared: &'a Shared,
    term: u64,
    restriction: Restriction,
    /// Keeps the recalled write leases from being granted again.
    written: Vec<ClaimGuard>,
}

impl Drop for RestrictionGuard<'_> {
    fn drop(&mut self) {
        let _ = self.shared.leases(|table, _| {
            if table.term() == self.term {
                table.end_restriction(&self.restriction);
            }
        });
    }
}

/// The directories that these paths lead to.
fn directories(state: &AppliedState, root: InodeId, paths: BTreeSet<Vec<ValidName>>) -> Result<Vec<InodeId>> {
    let mut found = Vec::new();
    'paths: for path in paths {
        let mut at = root;
        for name in path {
            match state.find(at, &[name])?.pop() {
                Some((_, inode)) => at = inode,
                None => continue 'paths,
            }
        }
        found.extend((state.depth(at)? > 0).then_some(at));
    }
    Ok(found)
}

impl Shared {
    /// What this change may restrict. `named` are the inodes that its names lead to.
    pub(crate) fn restriction(&self, by: SessionId, op: &NamespaceOp, named: &[InodeId]) -> Option<Restriction> {
        if !self.state.has_users() {
            return None;
        }
        let inodes = match op {
            NamespaceOp::SetAttributes { inode, set, .. } if (set.mode, set.uid, set.gid) != (None, None, None) => {
                let before = self.present(by, &[*inode]).pop();
                before
                    .is_none_or(|before| restricts_with(&before, set))
                    .then(|| vec![*inode])?
            }
            NamespaceOp::SetXattr { inode, name, .. } | NamespaceOp::RemoveXattr { inode, name }
                if is_permission(name) =>
            {
                vec![*inode]
            }
            NamespaceOp::SetAccess { inode, .. } => vec![*inode],
            NamespaceOp::Rename { parent, new_parent, .. } if parent != new_parent => named.to_vec(),
            _ => return None,
        };
        Some(Restriction::Of(inodes))
    }

    /// For a transaction that is permitted. It moves no directories, and recalls its files itself.
    pub(crate) async fn restrict_for_commit(self: &Arc<Self>, atomic: &Atomic) -> Result<Option<RestrictionGuard<'_>>> {
        let may_restrict = |step: &&Step| match &step.action {
            Action::SetAttributes(set) => (set.mode, set.uid, set.gid) != (None, None, None),
            Action::SetXattr { name, .. } => is_permission(name),
            _ => false,
        };
        let paths: BTreeSet<_> = atomic
            .steps
            .iter()
            .filter(may_restrict)
            .map(|it| it.path.clone())
            .collect();
        if paths.is_empty() || !self.state.has_users() {
            return Ok(None);
        }
        let root = atomic.root;
        let found = self.blocking(move |state| directories(state, root, paths)).await?;
        if found.is_empty() {
            return Ok(None);
        }
        self.restrict(SessionId::SYSTEM, Restriction::Of(found)).await.map(Some)
    }

    /// Ends a user's holds before its own rename could move some of them out of its reach.
    pub(crate) async fn keep_holds_shallow(
        &self,
        by: SessionId,
        op: &NamespaceOp,
        named: &[InodeId],
        until: Instant,
    ) -> Result<()> {
        let &NamespaceOp::Rename { parent, new_parent, .. } = op else {
            return Ok(());
        };
        if parent == new_parent || self.trust(by) == Trust::Host || !self.has_directory(named) {
            return Ok(());
        }
        // An exchange moves in both directions.
        let levels = self.state.depth(parent)?.abs_diff(self.state.depth(new_parent)?);
        match self.leases(|table, _| table.sink(by, levels))? {
            Some((hold, sum)) if sum > SUNK_LEVELS_MAX => self.recall_holds(hold, None, until).await,
            _ => Ok(()),
        }
    }

    fn has_directory(&self, inodes: &[InodeId]) -> bool {
        inodes
            .iter()
            .any(|&inode| self.state.depth(inode).is_ok_and(|depth| depth > 0))
    }

    /// Waits until the mounts that depend on it have stopped, and have sent their changes.
    pub(crate) fn restrict(
        self: &Arc<Self>,
        by: SessionId,
        restriction: Restriction,
    ) -> BoxFuture<'_, Result<RestrictionGuard<'_>>> {
        Box::pin(async move {
            let until = Instant::now() + Duration::from_millis(PATIENCE_MS);
            let mut restricting = self.stop_holds(by, restriction.clone()).await?;
            let files = self.written_below(restriction).await?;
            if !files.is_empty() {
                let until = until.max(Instant::now() + WRITE_BACK_MIN);
                restricting
                    .written
                    .extend(self.claim(SessionId::SYSTEM, Access::Read, &files, until).await);
            }
            Ok(restricting)
        })
    }

    /// The files below the restricted directories to which users may have buffered writes.
    async fn written_below(&self, restriction: Restriction) -> Result<Vec<InodeId>> {
        if matches!(&restriction, Restriction::Of(inodes) if !self.has_directory(inodes)) {
            return Ok(Vec::new());
        }
        let mut files = self.leases(|table, _| table.written_by_users())?;
        if files.is_empty() {
            return Ok(files);
        }
        self.blocking(move |state: &AppliedState| {
            files.retain(|&file| state.dependencies(file).is_ok_and(|above| restriction.concerns(&above)));
            Result::<_>::Ok(files)
        })
        .await
    }

    async fn stop_holds(&self, by: SessionId, restriction: Restriction) -> Result<RestrictionGuard<'_>> {
        let mut stopped = self.caching.forgotten.subscribe();
        let (term, recalled) =
            self.leases(|table, now_ms| (table.term(), table.begin_restriction(now_ms, by, restriction.clone())))?;
        let restricting = RestrictionGuard {
            shared: self,
            term,
            restriction,
            written: Vec::new(),
        };
        if !recalled.is_empty() {
            self.caching.wake();
        }
        loop {
            let left_ms = self.leases(|table, now_ms| {
                let latest_ms = recalled.iter().filter_map(|&hold| table.unstopped_since(hold)).max();
                latest_ms.map_or(0, |since_ms| (since_ms + PATIENCE_MS).saturating_sub(now_ms))
            })?;
            if left_ms == 0 {
                return Ok(restricting);
            }
            let _ = tokio::time::timeout_at(Instant::now() + Duration::from_millis(left_ms), stopped.changed()).await;
        }
    }
}

fn is_permission(attribute: &[u8]) -> bool {
    attribute.starts_with(b"system.") || attribute == dfs_common::grants::GRANTS_ATTRIBUTE
}
