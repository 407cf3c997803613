//! What a recovery must remember until it is finished.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use dfs_command::{Outcome, files};
use dfs_common::{ChainId, InodeId, StorageId, Timestamp};
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) time: Timestamp,
    pub(crate) last_change: Option<Timestamp>,
    pub(crate) first_new_inode: InodeId,
    pub(crate) lost_machines: BTreeSet<String>,
    /// Those that find the new servers by themselves.
    pub(crate) awaited_nodes: BTreeSet<StorageId>,
    /// Those whose best copy was out of sync.
    pub(crate) old_chains: BTreeSet<ChainId>,
}

impl Record {
    pub(crate) fn read(path: &Path) -> Outcome<Self> {
        Ok(serde_json::from_str(&files::read_text(path)?).with_context(|| format!("{} is damaged", path.display()))?)
    }

    pub(crate) fn write(&self, path: &Path) -> Outcome<()> {
        Ok(files::replace(
            path,
            &serde_json::to_string(self).context("the record of the recovery")?,
        )?)
    }
}
