//! `dfs backup list`, `check` and `prune`, which need no cluster.

use dfs_admin::admin::Admin;
use dfs_admin::backup::repository::{BackupCheck, BackupList, BackupPruning, InRepository};
use dfs_backup::CheckReport;
use dfs_command::{Code, Failure, Format, Outcome, output};

use crate::args::backup::RepositoryQuery;
use crate::columns::Columns;

pub(super) fn list(BackupList { backups: views, damage }: BackupList, format: Format) -> Outcome {
    output::print(format, &views, || {
        Columns::of(&views)
            .column("ID", |it| &it.id)
            .column("TIME", |it| &it.time)
            .column("ENTRIES", |it| it.totals.entries)
            .column("SIZE", |it| output::bytes(it.totals.bytes))
            .column("ADDED", |it| output::bytes(it.added_bytes))
            .column("SKIPPED", |it| it.skipped)
            .column("PATH", |it| &it.path)
            .print();
    })?;
    for error in &damage {
        output::complain(error);
    }
    Ok(if damage.is_empty() { Code::Ok } else { Code::Failed })
}

pub(super) async fn check(admin: &Admin, it: &RepositoryQuery<BackupCheck>) -> Outcome {
    let (repository, request) = (super::opening::request(&it.repository)?, it.request.clone());
    let checked = admin.backup_check(&InRepository { repository, request }).await?;
    let CheckReport {
        backups,
        packs,
        bytes,
        damage,
    } = &checked.report;
    output::print(it.output, &checked, || {
        let verdict = if damage.is_empty() { "no damage" } else { "DAMAGED" };
        output::line(&format!(
            "{backups} backups in {packs} packs of {}: {verdict}",
            output::bytes(*bytes)
        ));
        for line in damage {
            output::line(line);
        }
    })?;
    let advice = "the repository is damaged; make a backup that needs nothing of it: dfs backup create --full";
    checked.problems.verdict(advice)?;
    if damage.is_empty() {
        Ok(Code::Ok)
    } else {
        Err(Failure::new(
            "the repository is damaged; the backups that can be listed are whole",
        ))
    }
}

pub(super) async fn prune(admin: &Admin, it: &RepositoryQuery<BackupPruning>) -> Outcome {
    let (repository, request) = (super::opening::request(&it.repository)?, it.request.clone());
    let report = admin.backup_prune(&InRepository { repository, request }).await?;
    output::print(it.output, &report, || {
        let is = if it.request.dry_run { "would be" } else { "is" };
        let freed = output::bytes(report.freed_bytes);
        for id in &report.removed {
            output::line(&format!("backup {id} {is} removed"));
        }
        output::line(&format!("{} backups stay, and {freed} {is} freed", report.kept));
    })
}
