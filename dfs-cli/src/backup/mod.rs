//! `dfs backup` (docs/BACKUP.md).

mod create;
mod drill;
pub(crate) mod report;
mod restore;
mod standby;
mod upkeep;

use std::io::BufRead as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use dfs_backup::{Depth, Location, Pruning, Repository};
use dfs_common::wire::members::Confidential;
use dfs_common::wire::snapshots::Promotion;
use dfs_crypto::passphrase::PASSPHRASE_CHARS;

use crate::args::{BackupVerb, RepositoryArgs};
use crate::failure::{Code, Failure, Outcome};
use crate::members::login::{read_new_passphrase, read_passphrase};
use crate::namespace::place::Cluster;
use crate::output;
use crate::system::runtime;

const PROMPT: &str = "Passphrase of the repository: ";

pub(crate) fn run(verb: &BackupVerb) -> Outcome {
    runtime::raise_descriptors();
    // Unlike a server, it compresses and calls the file system on its workers.
    let workers = std::thread::available_parallelism().map_or(2, |count| count.get().clamp(2, 8));
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(workers)
        .enable_all()
        .build()?;
    let outcome = runtime.block_on(Box::pin(dispatch(verb)));
    // A request to a store that does not answer cannot be interrupted.
    runtime.shutdown_background();
    outcome
}

async fn dispatch(verb: &BackupVerb) -> Outcome {
    match verb {
        BackupVerb::Init(arguments) => init(arguments).await,
        BackupVerb::Create(arguments) => create::run(arguments).await,
        BackupVerb::List { repository, output } => upkeep::list(&*open(repository).await?, *output).await,
        BackupVerb::Check {
            repository,
            quick,
            output,
        } => {
            upkeep::check(
                &*open(repository).await?,
                if *quick { Depth::Structure } else { Depth::Data },
                *output,
            )
            .await
        }
        BackupVerb::Prune {
            repository,
            keep,
            remove,
            dry_run,
            output,
        } => {
            let pruning = Pruning {
                keep: keep.clone(),
                only: None,
                remove: remove.iter().cloned().collect(),
                is_dry_run: *dry_run,
            };
            upkeep::prune(&open(repository).await?, &pruning, *output).await
        }
        BackupVerb::Restore(arguments) if arguments.follow => standby::follow(arguments).await,
        BackupVerb::Restore(arguments) => restore::run(arguments).await,
        BackupVerb::Promote { force, cluster } => {
            standby::promote(
                if *force {
                    Promotion::Forced
                } else {
                    Promotion::IfRestored
                },
                cluster,
            )
            .await
        }
        BackupVerb::Drill(arguments) => drill::run(arguments).await,
        BackupVerb::Stop { path, to, cluster } => create::stop(path, to, cluster).await,
    }
}

/// Editors add a line break, and some a carriage return and a byte order mark.
fn read_file(path: &Path) -> Outcome<Confidential> {
    let (mut line, longest) = (String::new(), 4 * *PASSPHRASE_CHARS.end() as u64 + 8);
    let file = std::fs::File::open(path).map(|file| std::io::BufReader::new(std::io::Read::take(file, longest)));
    file.and_then(|mut file| file.read_line(&mut line))
        .with_context(|| format!("the passphrase in {} (UTF-8 text)", path.display()))?;
    line.truncate(line.trim_end_matches(['\n', '\r']).len());
    Ok(Confidential(line))
}

async fn init(RepositoryArgs { url, passphrase_file }: &RepositoryArgs) -> Outcome {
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

async fn open_at(url: &Location, passphrase_file: Option<&Path>) -> Outcome<Arc<Repository>> {
    let passphrase = passphrase_file.map_or_else(|| read_passphrase(PROMPT), read_file)?;
    Ok(Repository::open(url, &passphrase.0).await?)
}

async fn open(arguments: &RepositoryArgs) -> Outcome<Arc<Repository>> {
    open_at(&arguments.url, arguments.passphrase_file.as_deref()).await
}

/// In this order: an endpoint reserves 128 MiB of zeros, which stay unused only if the allocator
/// cannot give it the memory that the hash of the passphrase has left.
async fn connect_and_open(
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
