//! `dfs backup create`: one backup, or one every so often.

use std::time::Duration;

use dfs_admin::Admin;
use dfs_admin::backup::create::{BackupReport, prepare};
use dfs_command::{Code, Outcome, on_signal, output};
use tokio::time::{Instant, sleep_until};

use crate::args::backup::BackupCreateArgs;

/// A schedule tries a failed backup again after this time.
const AGAIN_AFTER: Duration = Duration::from_mins(1);

pub(super) async fn run(admin: &Admin, arguments: &BackupCreateArgs) -> Outcome {
    let passphrase = || super::opening::passphrase(arguments.passphrase_file.as_deref());
    let made = |report: &BackupReport| output::print(arguments.show.output, report, || print(report));
    let mut job = prepare(admin, &arguments.settings, &passphrase).await?;
    job.every = arguments.every;
    let Some(every) = arguments.every else {
        return job.run(&made).await.map(|_| Code::Ok);
    };
    let stop = on_signal()?;
    while !stop.is_cancelled() {
        let mut next = Instant::now() + Duration::from_secs(every.into());
        if let Err(failure) = job.run(&made).await {
            if failure.is_lockout() || stop.run_until_cancelled(job.is_gone()).await == Some(true) {
                return Err(failure);
            }
            output::complain(&failure.line());
            next = next.min(Instant::now() + AGAIN_AFTER);
        }
        stop.run_until_cancelled(sleep_until(next)).await;
    }
    Ok(Code::Ok)
}

fn print(report: &BackupReport) {
    let it = &report.backup;
    let resumed = if report.resumed {
        "; an interrupted one was finished first"
    } else {
        ""
    };
    let [size, read, sent] = [it.totals.bytes, report.read_bytes, it.added_bytes].map(output::bytes);
    output::line(&format!(
        "backup {} of {}: {} entries, {size}; {read} read, {sent} sent{resumed}",
        it.id, it.path, it.totals.entries
    ));
}
