//! Where development clusters are on this machine. Every command looks there for a cluster if it is
//! not given one.

use std::path::{Path, PathBuf};

use itertools::Itertools;

use crate::files::{self, CLUSTER_FILE};

/// Where `dev up` puts a cluster by default.
pub fn default_directory() -> PathBuf {
    files::user_path("XDG_DATA_HOME", ".local/share")
}

/// The file with the directory of the cluster that was last started.
fn last_used_file() -> PathBuf {
    files::user_path("XDG_STATE_HOME", ".local/state")
}

pub fn remember(directory: &Path) {
    let file = last_used_file();
    let Some(parent) = file.parent() else { return };
    // This is only a convenience: without it, commands need `--data`.
    let _ = files::make_directory(parent).and_then(|()| files::replace(&file, &directory.to_string_lossy()));
}

/// Directories that may hold a development cluster, the last used one first.
pub fn directories() -> Vec<PathBuf> {
    let last = files::read_text(&last_used_file()).ok().map(PathBuf::from);
    let last = last.filter(|path| path.join(CLUSTER_FILE).exists());
    last.into_iter().chain([default_directory()]).dedup().collect()
}
