//! `dfs backup restore`.

use std::path::Path;

use dfs_admin::backup::problems::RestoreReport;
use dfs_admin::backup::restore::{connect, restore};
use dfs_admin::paths::target;
use dfs_admin::{Admin, CLUSTER_PREFIX, Place};
use dfs_command::{Failure, Format, Outcome, output};

use crate::args::backup::BackupRestoreArgs;

pub(super) async fn run(admin: &Admin, arguments: &BackupRestoreArgs) -> Outcome {
    let on_mount = |path: &Path| Place::of_directory(path).or_else(|_| Place::planned(path));
    let cluster = match target::Target::new(admin, &arguments.request.target, on_mount) {
        Ok(place) => Some((place.clone(), connect(&place).await?.1)),
        Err(failure) if arguments.request.target.starts_with(CLUSTER_PREFIX) => return Err(failure),
        Err(_) => None,
    };
    let repository = super::opening::open(&arguments.repository).await?;
    let (manifest, report) = restore(&arguments.request, &repository, cluster).await?;
    if let Some(file) = &arguments.audit {
        let header = manifest
            .audit_header
            .as_deref()
            .ok_or_else(|| Failure::new("the files are restored, but the backup has no signed audit trail"))?;
        crate::audit::export::write_restored(file, header, &repository.audit_segments(&manifest).await?)?;
    }
    conclude(&report, arguments.show.output)
}

pub(crate) fn print_restored(it: &RestoreReport) {
    let [size, written] = [it.totals.bytes, it.written_bytes].map(output::bytes);
    let shared = match it.shared_bytes {
        0 => String::new(),
        bytes => format!(", {} shared", output::bytes(bytes)),
    };
    output::line(&format!(
        "{}: {} entries, {size}; {written} written{shared}",
        it.from, it.totals.entries
    ));
}

pub(super) fn conclude(report: &RestoreReport, format: Format) -> Outcome {
    output::print(format, report, || print_restored(report))?;
    report.verdict()
}
