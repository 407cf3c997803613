//! Keeps the audit trail for longer than the metadata group does: each run exports the records that
//! follow those of the last run. A file is named after its first and last record.

use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use dfs_admin::audit::signed::signers;
use dfs_audit::export::{Header, Reader};
use dfs_audit::{Checkpoint, Segment};
use dfs_command::{ClusterArgs, Code, Failure, Outcome, files, output};

use super::export::{fetch, write};

const EXTENSION: &str = "trail";

pub(super) async fn run(directory: &Path, keep_s: Option<u32>, cluster: &ClusterArgs) -> Outcome {
    let named = || directory.display().to_string();
    files::make_directory(directory)?;
    let lock = File::open(directory).with_context(named)?;
    dfs_command::system::lock::take(&lock)
        .with_context(|| format!("{} is being written to by another run", named()))?;
    let earlier = archived(directory).with_context(named)?;
    let (mut header, segments) = fetch(cluster).await?;
    let signers = signers(&header)?;
    let mut code = Code::Ok;
    if let Some(path) = earlier.last() {
        let reader = Reader::open(BufReader::new(File::open(path)?)).with_context(|| path.display().to_string())?;
        let (last, oldest) = (reader.header().checkpoint.clone(), header.start.records());
        if last.origin == header.checkpoint.origin && last.records < oldest {
            output::complain(&format!(
                "records {} to {} left the trail before they were archived; run this more often, or see: dfs audit settings --keep",
                last.records,
                oldest - 1
            ));
            code = Code::Degraded;
        } else if !skip_to(&mut header, &segments, &last)? {
            return Err(Failure::new(format!(
                "the trail does not continue {}: it was changed, or is another cluster's; after dfs recover, keep that directory and name a new one",
                path.display()
            )));
        }
    }
    let (first, end) = (header.start.records(), header.checkpoint.records);
    if first < end {
        let new = directory.join("new.part");
        let path = directory.join(format!("{first:012}-{:012}.{EXTENSION}", end - 1));
        write(&new, &header, &segments).with_context(|| new.display().to_string())?;
        fs::rename(&new, &path)
            .and_then(|()| lock.sync_all())
            .with_context(named)?;
        output::line(&format!(
            "{} has {} records, signed by {signers}",
            path.display(),
            end - first
        ));
    }
    // The newest file tells the next run where to continue.
    for path in archived(directory).with_context(named)?.iter().rev().skip(1) {
        let age = fs::metadata(path)?.modified()?.elapsed().unwrap_or_default();
        if keep_s.is_some_and(|keep_s| age > Duration::from_secs(keep_s.into())) {
            fs::remove_file(path).with_context(|| path.display().to_string())?;
            output::line(&format!("{} is removed because of its age", path.display()));
        }
    }
    Ok(code)
}

/// The files of earlier runs, the oldest first.
fn archived(directory: &Path) -> std::io::Result<Vec<PathBuf>> {
    let is_ours = |path: &PathBuf| {
        let range = path.file_stem().and_then(|stem| stem.to_str()?.split_once('-'));
        path.extension().is_some_and(|extension| extension == EXTENSION)
            && range.is_some_and(|(first, last)| first.parse::<u64>().is_ok() && last.parse::<u64>().is_ok())
    };
    let mut all = fs::read_dir(directory)?
        .map(|entry| Ok(entry?.path()))
        .collect::<std::io::Result<Vec<_>>>()?;
    all.retain(is_ours);
    all.sort();
    Ok(all)
}

/// Makes the header begin where `last` ends. `false`: the trail has other records up to there.
fn skip_to(header: &mut Header, segments: &[Vec<u8>], last: &Checkpoint) -> Outcome<bool> {
    for bytes in segments {
        for record in Segment::read(bytes)?.records() {
            if header.start.records() < last.records {
                header.start.push(record);
            }
        }
    }
    Ok(last.origin == header.checkpoint.origin
        && (last.records, last.root) == (header.start.records(), header.start.root()))
}
