//! Makes and opens repositories, with a passphrase from a file or a prompt.

use crate::args::RepositoryArgs;
use crate::failure::{Code, Failure, Outcome};
use crate::members::login::{read_new_passphrase, read_passphrase};
use crate::namespace::place::Cluster;
use crate::output;
use anyhow::Context as _;
use dfs_backup::{Location, Repository};
use dfs_common::wire::members::Confidential;
use dfs_crypto::passphrase::PASSPHRASE_CHARS;
use std::io::BufRead as _;
use std::path::Path;
use std::sync::Arc;

const PROMPT: &str = "Passphrase of the repository: ";

/// Editors add a line break, and some a carriage return and a byte order mark.
fn read_file(path: &Path) -> Outcome<Confidential> {
    let (mut line, longest) = (String::new(), 4 * *PASSPHRASE_CHARS.end() as u64 + 8);
    let file = std::fs::File::open(path).map(|file| std::io::BufReader::new(std::io::Read::take(file, longest)));
    file.and_then(|mut file| file.read_line(&mut line))
        .with_context(|| format!("the passphrase in {} (UTF-8 text)", path.display()))?;
    line.truncate(line.trim_end_matches(['\n', '\r']).len());
    Ok(Confidential(line))
}

pub(super) async fn init(RepositoryArgs { url, passphrase_file }: &RepositoryArgs) -> Outcome {
    let passphrase = passphrase_file
        .as_deref()
        .map_or_else(|| read_new_passphrase(PROMPT), read_file)?;
    if !PASSPHRASE_CHARS.contains(&passphrase.0.chars().count()) || passphrase.0.contains('\0') {
        return Err(Failure::usage(format!(
            "a passphrase has {} to {} characters",
            PASSPHRASE_CHARS.start(),
            PASSPHRASE_CHARS.end()
        )));
    }
    Repository::init(url, &passphrase.0).await?;
    output::line(&format!(
        "{url} is a repository now; keep its passphrase outside the cluster, because nothing can be restored without it"
    ));
    Ok(Code::Ok)
}

pub(super) async fn open_at(url: &Location, passphrase_file: Option<&Path>) -> Outcome<Arc<Repository>> {
    let passphrase = passphrase_file.map_or_else(|| read_passphrase(PROMPT), read_file)?;
    Ok(Repository::open(url, &passphrase.0).await?)
}

pub(super) async fn open(arguments: &RepositoryArgs) -> Outcome<Arc<Repository>> {
    open_at(&arguments.url, arguments.passphrase_file.as_deref()).await
}

/// In this order: an endpoint reserves 128 MiB of zeros, which stay unused only if the allocator
/// cannot give it the memory that the hash of the passphrase has left.
pub(super) async fn connect_and_open(
    cluster: &Cluster,
    what: &str,
    (url, passphrase_file): (&Location, Option<&Path>),
) -> Outcome<(Arc<dfs_backup::Cluster>, Arc<Repository>)> {
    let connected = crate::snapshot::connect_both(cluster, what).await?;
    let repository = open_at(url, passphrase_file).await;
    if repository.is_err() {
        connected.close().await;
    }
    Ok((connected, repository?))
}
