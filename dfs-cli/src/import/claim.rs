//! Decides which files of the target an import may replace: its own copies, unless somebody has
//! changed them.
//!
//! Every change of a file sets its ctime, and nobody can set that back. So a file is an unchanged
//! copy if its ctime lies within a run of this import. The user's state directory has the times of
//! the runs. Without them an import still continues, but replaces nothing of earlier runs.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_backup::copy::{Inode, Provenance};
use dfs_command::{Failure, Outcome, config, files};
use dfs_fuse::mounts::{self, FILE_SYSTEM_TYPE, MountEntry};
use serde::{Deserialize, Serialize};

/// Runs that are remembered for a target. Copies of older ones need `--overwrite`.
const RUNS_MAX: usize = 10_000;
const RECORD_MAX_BYTES: u64 = 4 << 20;

/// Seconds and nanoseconds by the cluster's clock.
type Time = (i64, i64);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Run {
    source: String,
    began: Time,
    /// `None`: it was interrupted, or is this one.
    ended: Option<Time>,
    /// The access list that it gives the target directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    list: Option<String>,
}

/// The target, which no other import on this machine uses meanwhile.
#[derive(Debug)]
pub(super) struct Claim {
    directory: File,
    /// The device and inode of the target through each mount of its cluster.
    pub(super) identities: Vec<(u64, u64)>,
    record: Option<PathBuf>,
    /// The last one is this run. Empty if the user may not change the target's attributes.
    runs: Vec<Run>,
}

impl Claim {
    /// `list` is the access list of the source directory.
    pub(super) fn take(source: String, list: Option<String>, target: &Path, mount: &MountEntry) -> Outcome<Self> {
        let named = || target.display().to_string();
        let directory = File::open(target).with_context(named)?;
        if let Err(fs::TryLockError::WouldBlock) = dfs_command::system::lock::take(&directory) {
            return Err(Failure::new(format!("another import into {} is running", named())));
        }
        let found = directory.metadata().with_context(named)?;
        let (cluster, inode) = (cluster_of(mount), found.ino());
        let mut mounts = mounts::mounted()?;
        mounts.retain(|other| cluster.is_some() && cluster_of(other) == cluster);
        let devices = mounts.iter().filter_map(device_of).chain([found.dev()]);
        // A cluster never reuses an inode's number.
        let record = cluster.map(|cluster| files::state_directory().join(format!("imports/{cluster}-{inode}.json")));
        let recorded = record
            .as_ref()
            .and_then(|record| dfs_crypto::file::read_text(record, RECORD_MAX_BYTES).ok());
        let mut runs: Vec<Run> = serde_json::from_str(&recorded.unwrap_or_default()).unwrap_or_default();
        runs.drain(..runs.len().saturating_sub(RUNS_MAX));
        match now(&directory) {
            Some(began) => runs.push(Run {
                source,
                began,
                ended: None,
                list,
            }),
            None => runs.clear(),
        }
        let claim = Self {
            identities: devices.map(|device| (device, inode)).collect(),
            directory,
            record,
            runs,
        };
        claim.save();
        Ok(claim)
    }

    pub(super) fn own_copies(&self) -> OwnCopies {
        OwnCopies::Of(self.runs.clone())
    }

    /// Whether the target directory has this list from the source, and not from an administrator.
    pub(super) fn has_copied(&self, list: &str) -> bool {
        let Some((this, earlier)) = self.runs.split_last() else {
            return false;
        };
        for run in earlier.iter().rev().filter(|run| run.source == this.source) {
            let is_same = run.list.as_deref() == Some(list);
            // An interrupted run may not have reached the list.
            if is_same || run.ended.is_some() {
                return is_same;
            }
        }
        false
    }

    /// Records that this run changes nothing more.
    pub(super) fn end(&mut self) {
        if let Some(this) = self.runs.last_mut() {
            this.ended = now(&self.directory);
        }
        self.save();
    }

    /// A user without a home directory can import too.
    fn save(&self) {
        if let (Some(record), Ok(text)) = (&self.record, serde_json::to_string(&self.runs)) {
            let directory = record.parent().unwrap_or(record);
            let _ = files::make_directory(directory).and_then(|()| files::replace(record, &text));
        }
    }
}

#[derive(Debug)]
pub(super) enum OwnCopies {
    /// The user lets every file be replaced.
    All,
    /// The last of them is this one.
    Of(Vec<Run>),
}

impl Provenance for OwnCopies {
    fn is_own(&self, present: &Inode, wanted: &Inode) -> bool {
        let Self::Of(runs) = self else { return true };
        let (seconds, nanos) = present.ctime.unwrap_or_default().to_parts();
        let changed = (seconds, i64::from(nanos));
        let Some((this, run)) = runs.last().zip(runs.iter().rfind(|run| run.began <= changed)) else {
            return false;
        };
        run.source == this.source
            && match run.ended {
                Some(ended) => changed <= ended,
                // Nobody knows when it stopped. Writing to a copy makes it newer than its original.
                None => present.mtime <= wanted.mtime,
            }
    }

    fn is_repeated(&self) -> bool {
        let Self::Of(runs) = self else { return true };
        let split = runs.split_last();
        split.is_some_and(|(this, earlier)| earlier.iter().any(|run| run.source == this.source))
    }
}

/// Reads the cluster's clock, by a change of the directory that changes nothing but its ctime.
fn now(file: &File) -> Option<Time> {
    file.set_permissions(file.metadata().ok()?.permissions()).ok()?;
    file.metadata().ok().map(|found| (found.ctime(), found.ctime_nsec()))
}

fn cluster_of(mount: &MountEntry) -> Option<String> {
    let loaded = (mount.file_system == FILE_SYSTEM_TYPE).then(|| config::read(Path::new(&mount.source)))?;
    Some(loaded.ok()?.config.cluster)
}

fn device_of(mount: &MountEntry) -> Option<u64> {
    let (major, minor) = mount.device.split_once(':')?;
    Some(rustix::fs::makedev(major.parse().ok()?, minor.parse().ok()?))
}
