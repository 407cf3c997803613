//! `dfs backup create` and `stop`: one backup or one every so often, and what the cluster records
//! of them for its health.

use std::io::IsTerminal as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use dfs_backup::format::Totals;
use dfs_backup::{Backup, Base, Location, Made, Pruning};
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::snapshots::{BackupKey, BackupStatus, SnapshotChange};
use dfs_common::{Role, Timestamp};
use serde::Serialize;
use tokio::time::{Instant, sleep_until};

use super::report::{Problems, with_progress};
use super::upkeep::View;
use crate::args::{BackupCreateArgs, ClusterArgs};
use crate::config::{self, Loaded};
use crate::failure::{Code, Failure, Outcome};
use crate::namespace::place::{Cluster, Place, Use};
use crate::server::serve::on_signal;
use crate::snapshot::patience;
use crate::{audit, moment, output};

/// A schedule tries a failed backup again after this time.
const AGAIN_AFTER: Duration = Duration::from_mins(1);
/// A schedule ends when its directory has been missing for this long. Replacing one takes less.
const GONE_AFTER: Duration = Duration::from_secs(10);
/// A prune reads all directories of the repository.
const PRUNE_EVERY: Duration = Duration::from_hours(1);
/// Beyond two periods, before a scheduled backup counts as too old.
const GRACE_SECONDS: u32 = 600;

#[derive(Debug, Serialize)]
struct Report {
    #[serde(flatten)]
    backup: View,
    read_bytes: u64,
    resumed: bool,
    #[serde(flatten)]
    problems: Problems,
}

pub(super) fn check_admin(loaded: &Loaded, what: &str) -> Outcome<()> {
    if loaded.strongest_credentials()?.name().role == Role::Admin {
        return Ok(());
    }
    Err(Failure::new(format!(
        "{what} needs the credentials of an administrator, which {} does not name",
        loaded.path.display()
    )))
}

struct Job<'a> {
    arguments: &'a BackupCreateArgs,
    cluster: Cluster,
    backup: Backup,
    key: BackupKey,
    pruned: Option<Instant>,
}

pub(super) async fn run(arguments: &BackupCreateArgs) -> Outcome {
    let place = Place::of_directory(&arguments.path)?;
    if !place.path.is_dir() || place.inode()?.snapshot().is_some() {
        return Err(Failure::usage(format!(
            "{} must be a directory outside .snapshots; a backup takes its own snapshot",
            arguments.path.display()
        )));
    }
    if matches!(&arguments.to, Location::Directory(path) if Place::planned(path).is_ok_and(|at| at.cluster().ok() == place.cluster().ok()))
    {
        return Err(Failure::usage(format!(
            "{} is in the cluster itself, and would be lost with it",
            arguments.to
        )));
    }
    let cluster = place.connect(&arguments.show.cluster, Use::Read).await?;
    check_admin(&cluster.loaded, "a backup")?;

    let path = cluster.names_in_cluster(&place).await?;
    let key = BackupKey {
        url: arguments.to.to_string(),
        path: cluster.path_in_cluster(&place).await?,
    };
    let (connected, repository) = super::opening::connect_and_open(
        &cluster,
        "dfs backup",
        (&arguments.to, arguments.passphrase_file.as_deref()),
    )
    .await?;
    let backup = Backup {
        repository,
        path,
        base: if arguments.full {
            Base::Nothing
        } else {
            Base::LastBackup
        },
        patience: patience(arguments.patience),
        tally: Arc::default(),
        cluster: connected,
    };
    let mut job = Job {
        arguments,
        cluster,
        backup,
        key,
        pruned: None,
    };
    let outcome = match arguments.every {
        Some(every) => job.repeat(Duration::from_secs(every.into())).await,
        None => job.once().await,
    };
    job.backup.cluster.close().await;
    outcome
}

impl Job<'_> {
    async fn repeat(&mut self, every: Duration) -> Outcome {
        let stop = on_signal()?;
        while !stop.is_cancelled() {
            let mut next = Instant::now() + every;
            self.backup.tally = Arc::default();
            if let Err(failure) = self.once().await {
                if failure.is_lockout() || stop.run_until_cancelled(self.is_gone()).await == Some(true) {
                    return Err(failure);
                }
                output::complain(&failure.line());
                next = next.min(Instant::now() + AGAIN_AFTER);
            }
            stop.run_until_cancelled(sleep_until(next)).await;
        }
        Ok(Code::Ok)
    }

    async fn is_gone(&self) -> bool {
        let until = Instant::now() + GONE_AFTER;
        while matches!(self.backup.top().await, Err(dfs_backup::Error::Unrestorable(_))) {
            if Instant::now() >= until {
                return true;
            }
            tokio::time::sleep(GONE_AFTER / 10).await;
        }
        false
    }

    /// `completed` is the time of a backup that has just been made.
    async fn note(&self, completed: Option<Timestamp>) -> Outcome<()> {
        let admin = &self.cluster.client;
        let before = admin.protection().await?.backups.remove(&self.key);
        let of_schedule = self
            .arguments
            .every
            .map(|every| every.saturating_mul(2).saturating_add(GRACE_SECONDS));
        let status = BackupStatus {
            since: completed.or(before.map(|it| it.since)).unwrap_or_else(moment::now),
            is_complete: completed.is_some() || before.is_some_and(|it| it.is_complete),
            max_age_seconds: self
                .arguments
                .max_age
                .or(of_schedule)
                .or(before.and_then(|it| it.max_age_seconds)),
        };
        if before != Some(status) {
            admin
                .change_snapshots(SnapshotChange::NoteBackup(self.key.clone(), Some(status)))
                .await
                .map_err(Failure::plain)?;
        }
        Ok(())
    }

    async fn once(&mut self) -> Outcome {
        self.note(None).await?;
        let (Cluster { client, loaded, .. }, tally) = (&self.cluster, &self.backup.tally);
        let mut total = None;
        if std::io::stderr().is_terminal() && self.arguments.every.is_none() {
            let usage =
                tokio::time::timeout(Duration::from_secs(1), client.usage_below(self.backup.top().await?)).await;
            total = usage.ok().and_then(Result::ok).map(|it| Totals {
                entries: it.files + it.directories,
                bytes: it.bytes,
            });
        }
        let header = async || {
            let signed = audit::signed_header(loaded, client).await;
            signed
                .inspect_err(|failure| {
                    output::complain(&format!("the backup's audit trail is not signed: {}", failure.line()));
                })
                .ok()
        };
        let Made { manifest, has_resumed } =
            with_progress("backing up", tally, total, async { Ok(self.backup.run(header).await?) }).await?;
        let report = Report {
            backup: View::of(&manifest),
            read_bytes: tally.moved_bytes(),
            resumed: has_resumed,
            problems: Problems::of(tally),
        };
        output::print(self.arguments.show.output, &report, || {
            let (totals, resumed) = (
                manifest.root.totals(),
                if has_resumed {
                    "; an interrupted one was finished first"
                } else {
                    ""
                },
            );
            let [size, read, sent] = [totals.bytes, report.read_bytes, manifest.added_bytes].map(output::bytes);
            output::line(&format!(
                "backup {} of {}: {} entries, {size}; {read} read, {sent} sent{resumed}",
                manifest.id, manifest.path, totals.entries
            ));
        })?;
        report.problems.verdict("the backup lacks files that cannot be read")?;
        self.note(Some(manifest.time)).await?;
        if self.arguments.keep.is_some() && self.pruned.is_none_or(|at| at.elapsed() >= PRUNE_EVERY) {
            let pruning = Pruning {
                keep: self.arguments.keep.clone(),
                only: Some((manifest.cluster, manifest.path)),
                ..Pruning::default()
            };
            dfs_backup::prune(&self.backup.repository, &pruning).await?;
            self.pruned = Some(Instant::now());
        }
        Ok(Code::Ok)
    }
}

pub(super) async fn stop(path: &Path, to: &Location, arguments: &ClusterArgs) -> Outcome {
    let (admin, path) = if let Ok(place) = Place::of_directory(path) {
        let cluster = place.connect(arguments, Use::Read).await?;
        let path = cluster.path_in_cluster(&place).await?;
        (cluster.client, path)
    } else {
        (
            config::find(arguments)?.connect_admin().await?,
            path.to_string_lossy().into_owned(),
        )
    };
    let (prefix, key) = (
        Backup::prefix(to, &path),
        BackupKey {
            url: to.to_string(),
            path,
        },
    );
    if !admin.protection().await?.backups.contains_key(&key) {
        return Err(Failure::new(format!(
            "the cluster knows of no backups of {} to {to}",
            key.path
        )));
    }
    for snapshot in admin
        .snapshots()
        .await?
        .iter()
        .filter(|it| it.made_by == MadeBy::Backup && it.name.as_str().starts_with(&prefix))
        .filter(|it| !it.is_held(moment::now()))
    {
        admin
            .change_snapshots(SnapshotChange::Remove(snapshot.id))
            .await
            .map_err(Failure::plain)?;
    }
    output::line(&format!(
        "no more backups of {} to {to} are expected; the repository stays as it is",
        key.path
    ));
    admin
        .change_snapshots(SnapshotChange::NoteBackup(key, None))
        .await
        .map_err(Failure::plain)?;
    admin.close().await;
    Ok(Code::Ok)
}
