//! Reads every block of files on every replica, and opens it with the files' keys.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use dfs_client::AdminClient;
use dfs_client::verify::{FileReport, ReplicaReport};
use dfs_command::{Failure, Outcome};
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, UserId};
use dfs_crypto::Keyring;
use futures_util::StreamExt;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::PathRequest;
use crate::names::storage_name;
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;
use crate::report;

/// Files that are checked at a time.
const WORKERS: usize = 16;

/// Files whose attributes are fetched in one session.
const BATCH: usize = 1_024;

#[derive(Debug, Serialize, JsonSchema)]
pub struct FileView {
    pub path: String,
    pub sound: bool,
    pub replicas: Vec<ReplicaView>,
    /// The block of an inline file, as the metadata group returns it. No storage node is asked.
    pub inline: Option<ReplicaView>,
    /// Chunks that could not be checked on every replica.
    pub missing: Vec<String>,
    /// Why the file could not be opened.
    pub error: Option<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct ReplicaView {
    pub name: String,
    pub chunks: u64,
    pub blocks: u64,
    pub bad: Vec<String>,
}

pub(crate) async fn verify(admin: &Admin, request: &PathRequest) -> Outcome<Vec<FileView>> {
    let place = Target::new(admin, &request.path, Place::of)?;
    let cluster = place.connect(Use::Read).await?;
    if UserId::of(cluster.loaded.strongest_credentials()?.name()).is_some() {
        return Err(Failure::new(
            "storage nodes let only an administrator or a host compare replicas; ask one to run this",
        )
        .because(ErrorCode::Unauthorized));
    }
    let (client, config) = (&cluster.client, &cluster.loaded.config);
    let keys =
        client.keys(Keyring::of_member(config).with_context(|| format!("keys in {}", config.credentials.display()))?);
    let (keys, files) = (Arc::new(keys), files_below(&place).await?);
    let (mut views, progress) = (Vec::new(), report::Progress::new("verifying"));
    for batch in files.chunks(BATCH) {
        let reads: Vec<_> = batch
            .iter()
            .map(|&(_, inode)| NamespaceRead::GetAttributes { inode })
            .collect();
        let checks = batch
            .iter()
            .zip(client.read_all(&reads).await?)
            .map(async |((path, _), answer)| {
                let known = match answer {
                    Ok(NamespaceAnswer::Attributes(found)) => Some(found),
                    _ => None,
                };
                one(client, &keys, &place.join(path), known).await
            });
        let mut checks = futures_util::stream::iter(checks).buffer_unordered(WORKERS);
        while let Some(view) = checks.next().await {
            views.extend(view?);
            progress.show(views.len() as u64, files.len() as u64);
        }
    }
    views.sort_by(|a: &FileView, b| a.path.cmp(&b.path));
    Ok(views)
}

/// `None`: the file was removed meanwhile.
async fn one(
    client: &AdminClient,
    keys: &Arc<dfs_client::Keys>,
    file: &Target<'_>,
    known: Option<Attributes>,
) -> Outcome<Option<FileView>> {
    let check = async {
        // The lookup makes a mount report a file that it has only just made.
        let attributes = match known {
            Some(known) => known,
            None => client.resolve(file.bytes()).await?,
        };
        // Decryption needs all processors.
        let (client, keys) = (client.clone(), Arc::clone(keys));
        let checked = dfs_tasks::spawn(async move { client.verify_file(&attributes, &keys).await });
        checked.await.map_err(|_| ErrorCode::Internal)?
    };
    match check.await {
        Ok(report) => Ok(Some(view(&file.path, report))),
        Err(error) if error.code == ErrorCode::NotFound && file.entry().await?.is_none() => Ok(None),
        Err(error) => Ok(view_of_error(&file.path, error)?),
    }
}

/// `None`: the file was removed or replaced since its lookup.
fn view_of_error(path: &Path, error: dfs_common::Error) -> dfs_common::Result<Option<FileView>> {
    match error.code {
        ErrorCode::StaleInode => Ok(None),
        code if code.retry_class() == dfs_common::RetryClass::Fatal => Ok(Some(FileView {
            sound: false,
            error: Some(error.to_string()),
            ..view(path, FileReport::default())
        })),
        _ => Err(error.context(path.display())),
    }
}

fn view(path: &Path, report: FileReport) -> FileView {
    FileView {
        path: path.display().to_string(),
        sound: report.is_sound(),
        replicas: report
            .replicas
            .into_iter()
            .map(|(node, replica)| replica_view(storage_name(node), replica))
            .collect(),
        inline: report.inline.map(|block| replica_view("metadata".to_owned(), block)),
        missing: report.missing,
        error: None,
    }
}

fn replica_view(name: String, report: ReplicaReport) -> ReplicaView {
    ReplicaView {
        name,
        chunks: report.chunks,
        blocks: report.blocks,
        bad: report.bad,
    }
}

/// The file, or every regular file of the directory.
async fn files_below(place: &Target<'_>) -> Outcome<Vec<(PathBuf, InodeId)>> {
    let found = place.entry().await?.ok_or(ErrorCode::NotFound.into());
    let (found, mut files) = (found.map_err(place.refused())?, Vec::new());
    if found.is_file {
        files.push((place.path.clone(), found.inode));
    } else if !found.is_directory {
        return Err(Failure::new(format!(
            "{} is neither a regular file nor a directory: it has no blocks",
            place.path.display()
        )));
    }
    let add = async |at: &Target<'_>, _| {
        let found = at.entry().await?.filter(|it| it.is_file);
        files.extend(found.map(|it| (at.path.clone(), it.inode)));
        Ok(())
    };
    place.walk(add).await?;
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_file_is_skipped_and_a_damaged_one_is_reported() {
        let outcome = |code: ErrorCode| view_of_error(Path::new("file"), code.into());
        assert!(outcome(ErrorCode::StaleInode).unwrap().is_none());
        assert!(!outcome(ErrorCode::Corrupt).unwrap().unwrap().sound);
        assert_eq!(outcome(ErrorCode::Timeout).unwrap_err().code, ErrorCode::Timeout);
    }
}
