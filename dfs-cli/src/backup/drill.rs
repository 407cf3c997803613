//! `dfs backup drill`: proves that a backup can be restored, in a development cluster of its own.

use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context as _;
use dfs_admin::admin::Admin;
use dfs_admin::backup::problems::{Problems, with_progress};
use dfs_admin::backup::restore::{add_principals, choose, connect, copy_files};
use dfs_admin::paths::place::Place;
use dfs_backup::copy::Existing;
use dfs_backup::format::Totals;
use dfs_backup::{BackupRestore, Target};
use dfs_command::{ClusterArgs, Failure, Outcome, files, moment, on_signal, output};
use dfs_common::time::readable_seconds;
use serde::Serialize;

use crate::args::backup::DrillArgs;

#[derive(Debug, Serialize)]
struct Report {
    backup: String,
    #[serde(flatten)]
    totals: Totals,
    /// The age of the backup when the drill began: what a disaster would have taken.
    recovery_point_seconds: u32,
    /// From the start of the cluster until the files are durable.
    recovery_time_seconds: f64,
    verified: bool,
    #[serde(flatten)]
    problems: Problems,
}

/// Runs a verb of `dfs dev` on the scratch cluster, which no other command must take for the
/// default.
fn dev(scratch: &Path, arguments: &[&OsStr]) -> Outcome<()> {
    let done = Command::new(std::env::current_exe()?)
        .arg("dev")
        .args(arguments)
        .arg("--data")
        .arg(scratch.join("data"))
        .env("XDG_STATE_HOME", scratch.join("state"))
        .env_remove("DFS_CLUSTER")
        .stdin(Stdio::null())
        .output()?;
    if done.status.success() {
        return Ok(());
    }
    Err(Failure::new(format!(
        "the scratch cluster in {}: {}",
        scratch.display(),
        String::from_utf8_lossy(&done.stderr)
    )))
}

/// Returns the recovery time.
async fn restore_and_compare(scratch: &Path, restore: &BackupRestore<'_>) -> Outcome<f64> {
    let (began, mount) = (Instant::now(), scratch.join("mount"));
    files::make_directory(&mount)?;
    dev(scratch, &["up".as_ref(), mount.as_ref()])?;
    files::make_directory(&mount.join("restored"))?;
    let arguments = ClusterArgs {
        cluster: Some(scratch.join("data").join(files::CLUSTER_FILE)),
    };
    let admin = Admin::for_command(&arguments);
    let place = dfs_admin::paths::target::Target::new(&admin, &mount.join("restored"), Place::of_directory)?;
    let ((_, cluster), top) = (connect(&place).await?, place.inode().await?);
    let target = Target::Cluster(Arc::clone(&cluster), top);
    add_principals(restore, &cluster).await?;
    copy_files(restore, &target, Existing::Keep, &[]).await?;
    let seconds = began.elapsed().as_secs_f64();
    restore.tally.restart_progress();
    let total = restore.manifest.root.totals();
    let comparison = async { Ok(restore.compare(&target).await?) };
    with_progress("comparing", restore.tally, Some(total), comparison).await?;
    cluster.close().await;
    Ok(seconds)
}

pub(super) async fn run(arguments: &DrillArgs) -> Outcome {
    let repository = super::opening::open(&arguments.repository).await?;
    let (manifest, tally) = (choose(&repository, &arguments.choice).await?, Arc::default());
    let age = u32::try_from((moment::now().to_parts().0 - manifest.time.to_parts().0).max(0)).unwrap_or(u32::MAX);
    // From here on, a signal must not end the program before it has cleaned up.
    let _stop = on_signal()?;
    let scratch = tempfile::Builder::new()
        .prefix("dfs-drill-")
        .tempdir_in(&arguments.scratch);
    let scratch = scratch.with_context(|| arguments.scratch.display().to_string())?.keep();
    let restore = BackupRestore {
        repository: &repository,
        manifest: &manifest,
        tally: &tally,
    };
    let seconds = restore_and_compare(&scratch, &restore).await;
    match dev(&scratch, &["down".as_ref(), "--force".as_ref()]) {
        Err(failure) if seconds.is_ok() => output::complain(&failure.line()),
        _ => std::fs::remove_dir_all(&scratch).with_context(|| scratch.display().to_string())?,
    }
    let problems = Problems::of(&tally);
    let (totals, verified) = (manifest.root.totals(), problems.problem_count == 0);
    let report = Report {
        backup: manifest.id,
        totals,
        recovery_point_seconds: age,
        recovery_time_seconds: seconds?,
        verified,
        problems,
    };
    output::print(arguments.output, &report, || {
        let verdict = if verified {
            "equal to the backup"
        } else {
            "NOT equal to the backup"
        };
        output::line(&format!(
            "backup {}: {} entries, {}, {verdict}",
            report.backup,
            totals.entries,
            output::bytes(totals.bytes)
        ));
        output::line(&format!(
            "recovery point: {} ago ({})",
            readable_seconds(age),
            output::utc(manifest.time)
        ));
        output::line(&format!("recovery time: {:.1} s", report.recovery_time_seconds));
    })?;
    report.problems.verdict("the drill has failed")
}
