//! Makes and lists repositories.

use std::sync::Arc;

use clap::Args;
use dfs_backup::format::{Manifest, Totals};
use dfs_backup::{CheckReport, Depth, Location, PruneReport, Pruning, Repository, Tally};
use dfs_command::args::plain;
use dfs_command::failure::{Failure, Outcome};
use dfs_command::output;
use dfs_common::Retention;
use dfs_common::wire::members::Confidential;
use dfs_crypto::passphrase::PASSPHRASE_CHARS;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::backup::problems::{Problems, with_progress};
use crate::messages::{Receipt, secret};

#[derive(Debug, Serialize, JsonSchema)]
pub struct BackupView {
    pub id: String,
    pub time: String,
    pub cluster: String,
    pub path: String,
    #[serde(flatten)]
    pub totals: Totals,
    pub added_bytes: u64,
    /// Files that could not be read.
    pub skipped: u64,
}

#[derive(Debug, Args)]
pub struct RepositoryRequest {
    /// A directory, s3://BUCKET/PREFIX or https://HOST/BUCKET/PREFIX
    pub url: Location,
    /// The passphrase of the repository
    #[arg(long, value_parser = secret)]
    pub passphrase: Confidential,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct BackupList {
    pub backups: Vec<BackupView>,
    /// Backups that cannot be read.
    pub damage: Vec<String>,
}

/// A request for a repository. The command line asks for its passphrase in other ways.
#[derive(Debug, Args)]
pub struct InRepository<R: Args> {
    #[command(flatten)]
    pub repository: RepositoryRequest,
    #[command(flatten)]
    pub request: R,
}

#[derive(Clone, Debug, Args)]
pub struct BackupCheck {
    /// Read only the directories, and see that the packs are there
    #[arg(long)]
    pub quick: bool,
}

#[derive(Clone, Debug, Args)]
pub struct BackupPruning {
    /// What to keep of each path, such as last=3,daily=30,monthly=12 [default: all]
    #[arg(long, value_name = "RULES", value_parser = plain::<Retention>)]
    pub keep: Option<Retention>,
    /// Remove this backup; may be repeated
    #[arg(long, value_name = "ID")]
    pub remove: Vec<String>,
    /// Only say what would be removed
    #[arg(long)]
    pub dry_run: bool,
}

impl RepositoryRequest {
    pub async fn open(&self, admin: &Admin) -> Outcome<Arc<Repository>> {
        admin.check_repository(&self.url).await?;
        Ok(Repository::open(&self.url, &self.passphrase.0).await?)
    }
}

pub(crate) async fn init(admin: &Admin, RepositoryRequest { url, passphrase }: &RepositoryRequest) -> Outcome<Receipt> {
    admin.check_repository(url).await?;
    if !PASSPHRASE_CHARS.contains(&passphrase.0.chars().count()) || passphrase.0.contains('\0') {
        return Err(Failure::usage(format!(
            "a passphrase has {} to {} characters",
            PASSPHRASE_CHARS.start(),
            PASSPHRASE_CHARS.end()
        )));
    }
    Repository::init(url, &passphrase.0).await?;
    Ok(Receipt::new(format!(
        "{url} is a repository now; keep its passphrase outside the cluster, because nothing can be restored without it"
    )))
}

pub(crate) async fn list(admin: &Admin, request: &RepositoryRequest) -> Outcome<BackupList> {
    let (manifests, damage) = request.open(admin).await?.manifests().await?;
    Ok(BackupList {
        backups: manifests.iter().map(BackupView::of).collect(),
        damage: damage.iter().map(ToString::to_string).collect(),
    })
}

impl BackupView {
    pub fn of(manifest: &Manifest) -> Self {
        Self {
            id: manifest.id.clone(),
            time: output::utc(manifest.time),
            cluster: manifest.cluster.to_string(),
            path: manifest.path.clone(),
            totals: manifest.root.totals(),
            added_bytes: manifest.added_bytes,
            skipped: manifest.skipped,
        }
    }
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct CheckView {
    #[serde(flatten)]
    pub report: CheckReport,
    #[serde(flatten)]
    pub problems: Problems,
}

pub(crate) async fn check(admin: &Admin, it: &InRepository<BackupCheck>) -> Outcome<CheckView> {
    let (repository, tally) = (it.repository.open(admin).await?, Tally::default());
    let depth = if it.request.quick {
        Depth::Structure
    } else {
        Depth::Data
    };
    let work = async { Ok(dfs_backup::check(&repository, depth, &tally).await?) };
    Ok(CheckView {
        report: with_progress("checking", &tally, None, work).await?,
        problems: Problems::of(&tally),
    })
}
pub(crate) async fn prune(admin: &Admin, it: &InRepository<BackupPruning>) -> Outcome<PruneReport> {
    let pruning = Pruning {
        keep: it.request.keep.clone(),
        only: None,
        remove: it.request.remove.iter().cloned().collect(),
        is_dry_run: it.request.dry_run,
    };
    Ok(dfs_backup::prune(&it.repository.open(admin).await?, &pruning).await?)
}
