//! Findings about snapshots, backups and standbys.

use dfs_common::HealthCode;
use dfs_common::time::readable_seconds;
use dfs_common::wire::snapshots::Overdue;

/// The code, subject, text and remedy of its finding.
pub(crate) fn describe(overdue: &Overdue) -> (HealthCode, String, String, &'static str) {
    match overdue {
        Overdue::Snapshot(volume) => (
            HealthCode::SnapshotLate,
            format!("volume {volume}"),
            format!("volume {volume} lacks its last scheduled snapshot"),
            "see why one fails: dfs snapshot create PATH --wait 0",
        ),
        Overdue::Backup {
            key,
            seconds,
            is_complete,
        } => {
            let (subject, age) = (
                format!("backup of {} to {}", key.path, key.url),
                readable_seconds(*seconds),
            );
            let text = if *is_complete {
                format!("the last {subject} is {age} old")
            } else {
                format!("the first {subject} is not complete after {age}")
            };
            (
                HealthCode::BackupOld,
                subject,
                text,
                "run dfs backup create, or end it: dfs backup stop PATH --to URL",
            )
        }
        Overdue::Standby { seconds } => {
            let state = seconds.map_or_else(
                || "equals no complete backup: a restore is unfinished or incomplete, or files differ".to_owned(),
                |it| format!("is {} behind", readable_seconds(it)),
            );
            (
                HealthCode::StandbyBehind,
                "standby".to_owned(),
                format!("this standby {state}"),
                "check dfs backup restore --follow, and the backups of the primary",
            )
        }
    }
}
