//! What a session tells a cache above it.

use std::collections::BTreeSet;

use dfs_common::InodeId;
use dfs_common::wire::namespace::NamespaceOp;
use dfs_net::BoxFuture;

/// Keeps names and attributes that the session has answered with.
pub(crate) trait NameCache: Send + Sync {
    /// Another mount is about to change these inodes.
    fn recalled(&self, inodes: &[InodeId]);

    /// This mount has made a change.
    fn changed_here(&self, op: &NamespaceOp);

    /// This mount no longer holds these inodes.
    fn released(&self, inodes: &BTreeSet<InodeId>);

    /// Waits until it has dropped these inodes. The session answers differently already.
    fn forget<'a>(&'a self, inodes: &'a [InodeId]) -> BoxFuture<'a, ()>;

    fn forget_all(&self) -> BoxFuture<'_, ()>;
}
