//! The forms of calls that programs for release af4d57e use (docs/guides/upgrading.md).

use std::time::Duration;

use dfs_common::wire::namespace::{Attributes, FileKind};
use dfs_common::wire::storage::ScrubReport;
use dfs_common::{ConflictId, InodeId, Resolution, Result, StorageId};

use crate::admin::Depth;
use crate::{AdminClient, Client, IfExists, SyncScope};

impl From<bool> for IfExists {
    fn from(exclusive: bool) -> Self {
        if exclusive { Self::Fail } else { Self::Open }
    }
}

impl From<bool> for SyncScope {
    fn from(data_only: bool) -> Self {
        if data_only { Self::Data } else { Self::All }
    }
}

impl From<bool> for Depth {
    fn from(deep: bool) -> Self {
        if deep { Self::Data } else { Self::Seals }
    }
}

impl Client {
    #[deprecated(note = "use `record_resolution`")]
    pub async fn settle(&self, inode: InodeId, id: ConflictId, how: Resolution, by: &str) -> Result<()> {
        self.record_resolution(inode, id, how, by).await
    }

    /// The attributes of a directory and their age, which is zero: what a client knows is current.
    #[deprecated(note = "use `known_attributes`")]
    #[must_use]
    pub fn recent_directory(&self, inode: InodeId) -> Option<(Attributes, Duration)> {
        let known = self.known_attributes(inode)?;
        (known.kind == FileKind::Directory).then_some((known, Duration::ZERO))
    }
}

impl AdminClient {
    #[deprecated(note = "use `start_scrub` or `scrub_report`")]
    #[expect(clippy::fn_params_excessive_bools, reason = "the signature of a release")]
    pub async fn scrub(&self, node: StorageId, start: bool) -> Result<ScrubReport> {
        if start {
            self.start_scrub(node).await
        } else {
            self.scrub_report(node).await
        }
    }
}
