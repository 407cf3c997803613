//! `dfs backup list`, `check` and `prune`, which need no cluster.

use std::sync::Arc;

use dfs_admin::backup::problems::{Problems, with_progress};
use dfs_admin::backup::repository::BackupList;
use dfs_backup::{CheckReport, Depth, Pruning, Repository, Tally};
use dfs_command::{Code, Failure, Format, Outcome, Table, output};
use serde::Serialize;

pub(super) fn list(BackupList { backups: views, damage }: BackupList, format: Format) -> Outcome {
    output::print(format, &views, || {
        let mut table = Table::new(&["ID", "TIME", "ENTRIES", "SIZE", "ADDED", "SKIPPED", "PATH"]);
        for it in &views {
            let [size, added] = [it.totals.bytes, it.added_bytes].map(output::bytes);
            table.row([
                it.id.clone(),
                it.time.clone(),
                it.totals.entries.to_string(),
                size,
                added,
                it.skipped.to_string(),
                it.path.clone(),
            ]);
        }
        table.print();
    })?;
    for error in &damage {
        output::complain(error);
    }
    Ok(if damage.is_empty() { Code::Ok } else { Code::Failed })
}

#[derive(Debug, Serialize)]
struct CheckView {
    #[serde(flatten)]
    report: CheckReport,
    #[serde(flatten)]
    problems: Problems,
}

pub(super) async fn check(repository: &Repository, depth: Depth, format: Format) -> Outcome {
    let tally = Tally::default();
    let report = with_progress("checking", &tally, None, async {
        Ok(dfs_backup::check(repository, depth, &tally).await?)
    })
    .await?;
    let checked = CheckView {
        report,
        problems: Problems::of(&tally),
    };
    let CheckReport {
        backups,
        packs,
        bytes,
        damage,
    } = &checked.report;
    output::print(format, &checked, || {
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

pub(super) async fn prune(repository: &Arc<Repository>, pruning: &Pruning, format: Format) -> Outcome {
    let report = dfs_backup::prune(repository, pruning).await?;
    output::print(format, &report, || {
        let (is, freed) = (
            if pruning.is_dry_run { "would be" } else { "is" },
            output::bytes(report.freed_bytes),
        );
        for id in &report.removed {
            output::line(&format!("backup {id} {is} removed"));
        }
        output::line(&format!("{} backups stay, and {freed} {is} freed", report.kept));
    })
}
