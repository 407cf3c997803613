//! Makes and opens repositories, with a passphrase from a file or a prompt.

use std::io::BufRead as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use dfs_admin::Admin;
use dfs_admin::backup::repository::RepositoryRequest;
use dfs_backup::Repository;
use dfs_command::prompt::{read_new_passphrase, read_passphrase};
use dfs_command::{Code, Outcome, output};
use dfs_common::wire::members::Confidential;
use dfs_crypto::passphrase::PASSPHRASE_CHARS;

use crate::args::backup::RepositoryArgs;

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

pub(super) fn passphrase(file: Option<&Path>) -> Outcome<Confidential> {
    file.map_or_else(|| read_passphrase(PROMPT), read_file)
}
pub(super) async fn init(admin: &Admin, arguments: &RepositoryArgs) -> Outcome {
    let (url, file) = (arguments.url.clone(), arguments.passphrase_file.as_deref());
    let passphrase = file.map_or_else(|| read_new_passphrase(PROMPT), read_file)?;
    output::line(&admin.backup_init(&RepositoryRequest { url, passphrase }).await?.message);
    Ok(Code::Ok)
}
pub(super) fn request(arguments: &RepositoryArgs) -> Outcome<RepositoryRequest> {
    let (url, passphrase) = (arguments.url.clone(), passphrase(arguments.passphrase_file.as_deref())?);
    Ok(RepositoryRequest { url, passphrase })
}
pub(super) async fn open(arguments: &RepositoryArgs) -> Outcome<Arc<Repository>> {
    Ok(Repository::open(&arguments.url, &request(arguments)?.passphrase.0).await?)
}
