//! The file of a recording: one [`Second`] a line, as JSON.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_sla::{Second, Series};

use crate::args::ClusterArgs;
use crate::failure::Outcome;
use crate::{config, files};

pub(super) fn path(given: Option<&Path>, cluster: &ClusterArgs) -> Outcome<PathBuf> {
    match given {
        Some(path) => Ok(path.to_owned()),
        None => Ok(files::state_directory().join(format!("sla-{}.jsonl", config::find(cluster)?.config.cluster_id()?))),
    }
}

/// The seconds from `first` on, and the number of lines that are not understood. A crash or a full
/// disk leaves such lines.
pub(super) fn read(path: &Path, first: i64) -> Outcome<(Series, u64)> {
    let file = File::open(path)
        .with_context(|| format!("no recording in {}; make one: dfs sla record --help", path.display()))?;
    let (mut series, mut damaged) = (Series::default(), 0);
    for line in BufReader::new(file).split(b'\n') {
        let line = line.with_context(|| path.display().to_string())?;
        match serde_json::from_slice::<Second>(&line) {
            Ok(second) if second.second >= first => series.add(second),
            Err(_) if !line.is_empty() => damaged += 1,
            _ => {}
        }
    }
    Ok((series, damaged))
}
