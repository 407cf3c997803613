//! Recalls the holds of users before a change takes permissions away. Otherwise their mounts would
//! go on accepting changes that the group then refuses.
//!
//! The group checks every change, so safety does not depend on this. A mount that does not stop in
//! time delays the restriction only briefly.

use std::time::Duration;

use dfs_common::inode_rules::restricts_with;
use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::{InodeId, Result, SessionId};
use dfs_lease::Restriction;
use tokio::time::Instant;

use crate::service::shared::Shared;

/// Well within the second that a revocation may take.
const PATIENCE_MS: u64 = 400;

/// Until this is dropped, users get no holds that depend on what is being changed.
pub(crate) struct Restricting<'a> {
    shared: &'a Shared,
    term: u64,
    restriction: Restriction,
}

impl Drop for Restricting<'_> {
    fn drop(&mut self) {
        let _ = self.shared.leases(|table, _| {
            if table.term() == self.term {
                table.end_restriction(&self.restriction);
            }
        });
    }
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
                if name.starts_with(b"system.") =>
            {
                vec![*inode]
            }
            NamespaceOp::SetAccess { inode, .. } => vec![*inode],
            NamespaceOp::Rename { parent, new_parent, .. } if parent != new_parent => named.to_vec(),
            _ => return None,
        };
        Some(Restriction::Of(inodes))
    }

    /// Waits until the mounts that depend on it have stopped, and have reported their changes.
    pub(crate) async fn restrict(&self, by: SessionId, restriction: Restriction) -> Result<Restricting<'_>> {
        let mut stopped = self.caching.forgotten.subscribe();
        let (term, recalled) =
            self.leases(|table, now_ms| (table.term(), table.begin_restriction(now_ms, by, restriction.clone())))?;
        let restricting = Restricting {
            shared: self,
            term,
            restriction,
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
