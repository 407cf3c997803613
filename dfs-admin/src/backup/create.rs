//! Makes backups, and tells the cluster of them for its health.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use dfs_backup::format::Totals;
use dfs_backup::{Backup, BackupOutcome, Base, Location, Pruning, Repository};
use dfs_client::AdminClient;
use dfs_command::args::{plain, seconds_in};
use dfs_command::{ClusterFile, Code, Failure, Outcome, moment};
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::members::Confidential;
use dfs_common::wire::snapshots::{BackupKey, BackupStatus, SnapshotChange};
use dfs_common::{ErrorCode, Retention, Role, Timestamp};
use futures_util::future::LocalBoxFuture;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::Instant;

use crate::admin::Admin;
use crate::backup::problems::{Problems, with_progress};
use crate::backup::repository::BackupView;
use crate::messages::{Receipt, secret};
use crate::paths::place::{Cluster, Place, Use};
use crate::paths::target::Target;
use crate::report;
use crate::snapshot::waiting::{PatienceArgs, patience};

/// A schedule ends when its directory has been missing for this long. Replacing one takes less.
const GONE_AFTER: Duration = Duration::from_secs(10);
/// A prune reads all directories of the repository.
const PRUNE_EVERY: Duration = Duration::from_hours(1);
/// Beyond two periods, before a scheduled backup counts as too old.
const GRACE_SECONDS: u32 = 600;

#[derive(Debug, Serialize, JsonSchema)]
pub struct BackupReport {
    #[serde(flatten)]
    pub backup: BackupView,
    pub read_bytes: u64,
    pub resumed: bool,
    #[serde(flatten)]
    pub problems: Problems,
}

#[derive(Debug, Args)]
pub struct BackupStop {
    /// The directory, or its path in the cluster as health shows it
    pub path: PathBuf,
    /// The repository
    #[arg(long, value_name = "URL")]
    pub to: Location,
}

#[derive(Debug, Args)]
pub struct BackupSettings {
    /// A directory, with all volumes below it
    pub path: PathBuf,
    /// The repository
    #[arg(long, value_name = "URL")]
    pub to: Location,

    /// Read and store everything again, as after damage to the repository
    #[arg(long)]
    pub full: bool,

    /// Health warns about an older backup [default: twice --every and 10m, or as before]
    #[arg(long, value_name = "TIME", value_parser = seconds_in(1..=YEAR))]
    pub max_age: Option<u32>,
    /// Prune the repository afterwards, at most once an hour; such as hourly=24,daily=30
    #[arg(long, value_name = "RULES", value_parser = plain::<Retention>)]
    pub keep: Option<Retention>,
    #[command(flatten)]
    pub patience: PatienceArgs,
}

pub const YEAR: u32 = 366 * 86_400;

#[derive(Debug, Args)]
pub struct BackupRequest {
    #[command(flatten)]
    pub settings: BackupSettings,
    /// The passphrase of the repository
    #[arg(long, value_parser = secret)]
    pub passphrase: Confidential,
}

pub(crate) async fn create(admin: &Admin, request: &BackupRequest) -> Outcome<BackupReport> {
    let passphrase = || Ok(request.passphrase.clone());
    let mut job = prepare(admin, &request.settings, &passphrase).await?;
    job.run(&|_| Ok(Code::Ok)).await
}

pub fn check_admin(loaded: &ClusterFile, what: &str) -> Outcome<()> {
    if loaded.strongest_credentials()?.name().role == Role::Admin {
        return Ok(());
    }
    Err(Failure::new(format!(
        "{what} needs the credentials of an administrator, which {} does not name",
        loaded.path.display()
    ))
    .because(ErrorCode::Unauthorized))
}

#[expect(missing_debug_implementations, reason = "it has the repository's key")]
pub struct BackupJob<'a> {
    /// The seconds between the backups of a schedule.
    pub every: Option<u32>,
    arguments: &'a BackupSettings,
    cluster: Cluster,
    backup: Backup,
    key: BackupKey,
    pruned: Option<Instant>,
}

pub fn prepare<'a>(
    admin: &'a Admin,
    arguments: &'a BackupSettings,
    passphrase: &'a dyn Fn() -> Outcome<Confidential>,
) -> LocalBoxFuture<'a, Outcome<BackupJob<'a>>> {
    Box::pin(async move {
        admin.check_repository(&arguments.to).await?;
        let place = Target::new(admin, &arguments.path, Place::of_directory)?;
        if place.inode().await?.snapshot().is_some() || !place.is_directory().await? {
            return Err(Failure::usage(format!(
                "{} must be a directory outside .snapshots; a backup takes its own snapshot",
                arguments.path.display()
            )));
        }
        if matches!(&arguments.to, Location::Directory(path) if Place::planned(path).is_ok_and(|at| at.cluster().ok() == place.cluster_id().ok()))
        {
            return Err(Failure::usage(format!(
                "{} is in the cluster itself, and would be lost with it",
                arguments.to
            )));
        }
        let cluster = place.connect(Use::Read).await?;
        check_admin(&cluster.loaded, "a backup")?;

        let path = place.names_in(&cluster).await?;
        let key = BackupKey {
            url: arguments.to.to_string(),
            path: place.path_in(&cluster).await?,
        };
        let connected = admin.session(&cluster, "dfs backup").await?;
        let repository = Repository::open(&arguments.to, &passphrase()?.0).await?;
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
        Ok(BackupJob {
            every: None,
            arguments,
            cluster,
            backup,
            key,
            pruned: None,
        })
    })
}

impl BackupJob<'_> {
    pub async fn is_gone(&self) -> bool {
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
            apply(admin, SnapshotChange::NoteBackup(self.key.clone(), Some(status))).await?;
        }
        Ok(())
    }

    /// `made` gets the report also if the backup lacks files, or the prune fails.
    pub fn run<'a>(
        &'a mut self,
        made: &'a dyn Fn(&BackupReport) -> Outcome,
    ) -> LocalBoxFuture<'a, Outcome<BackupReport>> {
        Box::pin(self.once(made))
    }

    async fn once(&mut self, made: &dyn Fn(&BackupReport) -> Outcome) -> Outcome<BackupReport> {
        self.backup.tally = Arc::default();
        self.note(None).await?;
        let (Cluster { client, loaded, .. }, tally) = (&self.cluster, &self.backup.tally);
        let mut total = None;
        if (report::is_recorded() || std::io::stderr().is_terminal()) && self.every.is_none() {
            let usage =
                tokio::time::timeout(Duration::from_secs(1), client.usage_below(self.backup.top().await?)).await;
            total = usage.ok().and_then(Result::ok).map(|it| Totals {
                entries: it.files + it.directories,
                bytes: it.bytes,
            });
        }
        let header = async || {
            let signed = crate::audit::signed::signed_header(loaded, client).await;
            signed
                .inspect_err(|failure| {
                    report::note(&format!("the backup's audit trail is not signed: {}", failure.line()));
                })
                .ok()
        };
        let BackupOutcome { manifest, has_resumed } =
            with_progress("backing up", tally, total, async { Ok(self.backup.run(header).await?) }).await?;
        let report = BackupReport {
            backup: BackupView::of(&manifest),
            read_bytes: tally.moved_bytes(),
            resumed: has_resumed,
            problems: Problems::of(tally),
        };
        made(&report)?;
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
        Ok(report)
    }
}

async fn apply(admin: &AdminClient, change: SnapshotChange) -> Outcome<()> {
    admin.change_snapshots(change).await.map_err(Failure::plain)
}

pub(crate) async fn stop(admin: &Admin, BackupStop { path, to }: &BackupStop) -> Outcome<Receipt> {
    let (admin, path) = if let Ok(place) = Target::new(admin, path, Place::of_directory) {
        let cluster = place.connect(Use::Read).await?;
        let path = place.path_in(&cluster).await?;
        (cluster.client, path)
    } else {
        (admin.client().await?, path.to_string_lossy().into_owned())
    };
    let prefix = Backup::prefix(to, &path);
    let key = BackupKey {
        url: to.to_string(),
        path,
    };
    if !admin.protection().await?.backups.contains_key(&key) {
        return Err(
            Failure::new(format!("the cluster knows of no backups of {} to {to}", key.path))
                .because(ErrorCode::NotFound),
        );
    }
    for snapshot in admin
        .snapshots()
        .await?
        .iter()
        .filter(|it| it.made_by == MadeBy::Backup && it.name.as_str().starts_with(&prefix))
        .filter(|it| !it.is_held(moment::now()))
    {
        apply(&admin, SnapshotChange::Remove(snapshot.id)).await?;
    }
    let said = format!(
        "no more backups of {} to {to} are expected; the repository stays as it is",
        key.path
    );
    apply(&admin, SnapshotChange::NoteBackup(key, None)).await?;
    Ok(Receipt::new(said))
}
