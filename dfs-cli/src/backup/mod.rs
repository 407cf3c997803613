//! `dfs backup` (docs/guides/backup.md).

mod create;
mod drill;
mod opening;
pub(crate) mod report;
mod restore;
mod rivals;
mod standby;
mod upkeep;

use std::os::unix::process::CommandExt;
use std::process::Command;

use dfs_backup::{Depth, Pruning};
use dfs_common::wire::snapshots::Promotion;

use self::opening::{init, open};
use crate::args::BackupVerb;
use crate::failure::Outcome;
use crate::system::runtime;

pub(crate) fn run(verb: &BackupVerb) -> Outcome {
    if matches!(verb, BackupVerb::Restore(_)) {
        return_memory_soon();
    }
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

/// A restore frees buffers so quickly that the allocator's usual delay of a second costs 70 MiB. It
/// reads this setting only at its start, so the program starts again.
fn return_memory_soon() {
    const DELAY_MS: &str = "MIMALLOC_PURGE_DELAY";
    let mut arguments = std::env::args_os();
    if let (None, Some(name), Ok(program)) = (std::env::var_os(DELAY_MS), arguments.next(), std::env::current_exe()) {
        let _ = Command::new(program)
            .arg0(name)
            .args(arguments)
            .env(DELAY_MS, "10")
            .exec();
    }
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
