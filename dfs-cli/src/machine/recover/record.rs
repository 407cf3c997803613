//! What a recovery must remember until it is finished.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use dfs_common::{ChainId, InodeId, StorageId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::failure::Outcome;
use crate::files;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) time: Timestamp,
    pub(super) last_change: Option<Timestamp>,
    pub(super) first_new_inode: InodeId,
    pub(super) lost_machines: BTreeSet<String>,
    /// Those that find the new servers by themselves.
    pub(super) awaited_nodes: BTreeSet<StorageId>,
    /// Those whose best copy was out of sync.
    pub(super) old_chains: BTreeSet<ChainId>,
}

impl Record {
    pub(super) fn read(path: &Path) -> Outcome<Self> {
        Ok(serde_json::from_str(&files::read_text(path)?).with_context(|| format!("{} is damaged", path.display()))?)
    }

    pub(super) fn write(&self, path: &Path) -> Outcome<()> {
        Ok(files::replace(
            path,
            &serde_json::to_string(self).context("the record of the recovery")?,
        )?)
    }
}
