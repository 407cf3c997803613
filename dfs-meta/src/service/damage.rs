//! The damage that this server has found on its own disk.

use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use dfs_common::Timestamp;
use dfs_common::wire::meta::MetaDamage;

#[derive(Debug, Default)]
pub(super) struct Damage {
    pub(super) at_start: Vec<MetaDamage>,
    /// A damaged snapshot may be found at any time. It is renamed, and stays in this directory.
    pub(super) snapshots: Option<PathBuf>,
}

impl Damage {
    /// Blocks on the disk.
    pub(super) fn list(&self) -> Vec<MetaDamage> {
        let entries = self.snapshots.iter().flat_map(std::fs::read_dir).flatten().flatten();
        let renamed = entries.map(|entry| entry.path()).filter_map(|path| {
            path.extension().filter(|&extension| extension == "damaged")?;
            Some(MetaDamage {
                at: Timestamp::from_parts(path.metadata().ok()?.ctime(), 0),
                what: format!("{} is a damaged snapshot: renamed, and not used", path.display()),
            })
        });
        self.at_start.iter().cloned().chain(renamed).collect()
    }
}
