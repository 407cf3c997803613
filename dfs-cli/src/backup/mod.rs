//! `dfs backup` (docs/guides/backup.md).

mod create;
mod drill;
mod opening;
pub(crate) mod restore;
mod rivals;
mod standby;
mod upkeep;

use std::os::unix::process::CommandExt;
use std::process::Command;

use dfs_admin::Admin;
use dfs_command::system::runtime;
use dfs_command::{ClusterArgs, Code, Outcome, output};
use dfs_common::wire::snapshots::Promotion;

use self::opening::init;
use crate::args::backup::BackupVerb;

pub(crate) fn run(verb: &BackupVerb) -> Outcome {
    let admin = Admin::for_command(match verb {
        BackupVerb::Create(it) => &it.show.cluster,
        BackupVerb::Stop(it) => &it.cluster,
        BackupVerb::Restore(it) => {
            return_memory_soon();
            &it.show.cluster
        }
        _ => &ClusterArgs { cluster: None },
    });
    runtime::raise_descriptors();
    // Unlike a server, it compresses and calls the file system on its workers.
    let workers = std::thread::available_parallelism().map_or(2, |count| count.get().clamp(2, 8));
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(workers)
        .enable_all()
        .build()?;
    let outcome = runtime.block_on(admin.run(Box::pin(dispatch(&admin, verb))));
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

async fn dispatch(admin: &Admin, verb: &BackupVerb) -> Outcome {
    match verb {
        BackupVerb::Init(arguments) => init(admin, arguments).await,
        BackupVerb::Create(arguments) => create::run(admin, arguments).await,
        BackupVerb::List(it) => upkeep::list(admin.backup_list(&opening::request(&it.repository)?).await?, it.output),
        BackupVerb::Check(it) => upkeep::check(admin, it).await,
        BackupVerb::Prune(it) => upkeep::prune(admin, it).await,
        BackupVerb::Restore(arguments) if arguments.follow => Box::pin(standby::follow(admin, arguments)).await,
        BackupVerb::Restore(arguments) => restore::run(admin, arguments).await,
        BackupVerb::Promote { force: true, cluster } => standby::promote(Promotion::Forced, cluster).await,
        BackupVerb::Promote { force: false, cluster } => standby::promote(Promotion::IfRestored, cluster).await,
        BackupVerb::Drill(arguments) => drill::run(arguments).await,
        BackupVerb::Stop(it) => {
            output::line(&admin.backup_stop(&it.request).await?.message);
            Ok(Code::Ok)
        }
    }
}
