//! Where a restore writes: a local directory, or a directory of a cluster.
//!
//! Every call takes one name in a directory that is already open, and follows no symlink. So
//! nothing outside the target is written, whatever the tree or the target contains.

mod cluster;
mod local;

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use dfs_common::ValidName;

pub use self::cluster::{Reach, cluster_directory};
pub use self::local::local_directory;
use crate::error::Result;
use crate::format::Node;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    New,
    Existing,
}

/// Calls that make a name fail with `EEXIST` if it is taken.
#[async_trait]
pub trait Directory: Send + Sync {
    async fn names(&self) -> Result<Vec<ValidName>>;
    /// Makes a directory that only its owner can use, or opens the one that has the name.
    async fn enter(&self, name: &ValidName) -> Result<(Arc<dyn Directory>, Found)>;
    /// Sets what must precede the entries, and returns the directory to make them in.
    async fn prepare(&self, node: &Node) -> Result<Arc<dyn Directory>>;
    /// Sets the rest, after the entries.
    async fn finish(&self, node: &Node) -> Result<()>;
    /// With everything below it. A missing name is no error.
    async fn remove(&self, name: &ValidName) -> Result<()>;
    /// Replaces what has the new name in one step, unless that is a directory.
    async fn rename(&self, from: &ValidName, to: &ValidName) -> Result<()>;
    /// A symlink or a special file.
    async fn make(&self, name: &ValidName, node: &Node) -> Result<()>;
    /// Another name for what is at this path from the top of the target.
    async fn link(&self, name: &ValidName, path: &[ValidName]) -> Result<()>;
    async fn create(&self, name: &ValidName) -> Result<Box<dyn File>>;
    /// `None`: no regular file has the name.
    async fn open(&self, name: &ValidName) -> Result<Option<Box<dyn File>>>;
    /// Makes the whole target durable.
    async fn sync(&self) -> Result<()>;
}

#[async_trait]
pub trait File: Send + Sync {
    async fn write(&self, offset: u64, bytes: Bytes) -> Result<()>;
    async fn punch(&self, offset: u64, length: u64) -> Result<()>;
    async fn empty(&self) -> Result<()>;
    /// Sets the length and the attributes.
    async fn finish(&self, node: &Node) -> Result<()>;
}

/// The lists of POSIX that an inode inherits when it is made.
const ACLS: [&[u8]; 2] = [b"system.posix_acl_access", b"system.posix_acl_default"];
