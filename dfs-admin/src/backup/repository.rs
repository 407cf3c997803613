//! Makes and lists repositories.

use clap::Args;
use dfs_backup::format::{Manifest, Totals};
use dfs_backup::{Location, Repository};
use dfs_command::{Failure, Outcome, output};
use dfs_common::wire::members::Confidential;
use dfs_crypto::passphrase::PASSPHRASE_CHARS;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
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

pub(crate) async fn list(
    admin: &Admin,
    RepositoryRequest { url, passphrase }: &RepositoryRequest,
) -> Outcome<BackupList> {
    admin.check_repository(url).await?;
    let (manifests, damage) = Repository::open(url, &passphrase.0).await?.manifests().await?;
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
