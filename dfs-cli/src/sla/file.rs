//! The file of a recording: one [`Second`] a line, as JSON.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_command::{ClusterArgs, Failure, Outcome, config, files};
use dfs_sla::{Second, Series};

/// The recording has no limit, since it is read line by line.
const LINE_MAX_BYTES: u64 = 1 << 20;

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
    let (mut file, mut line) = (BufReader::new(file), Vec::new());
    loop {
        line.clear();
        let read = (&mut file).take(LINE_MAX_BYTES).read_until(b'\n', &mut line);
        match read.with_context(|| path.display().to_string())? as u64 {
            0 => break,
            LINE_MAX_BYTES => {
                return Err(Failure::new(format!(
                    "{} is no recording: it has a line of over 1 MiB",
                    path.display()
                )));
            }
            _ => {}
        }
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&line).trim_ascii();
        match serde_json::from_slice::<Second>(line) {
            Ok(second) if second.second >= first => series.add(second),
            Err(_) if !line.is_empty() => damaged += 1,
            _ => {}
        }
    }
    Ok((series, damaged))
}
