//! What a process needs from its system: threads for its tasks, and file descriptors.

use std::pin::Pin;

use crate::failure::Outcome;

/// Each worker of a mount also has a FUSE thread and a socket, with their buffers.
const MAX_WORKERS: usize = 8;

/// Raises the limit of file descriptors to the hard limit and returns it. The low soft limit exists
/// for programs that use `select`.
pub fn raise_descriptors() -> u64 {
    use rustix::process::{Resource, getrlimit, setrlimit};

    let mut limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum {
        limit.current = limit.maximum;
        if let Err(error) = setrlimit(Resource::Nofile, limit) {
            tracing::warn!(%error, "cannot raise the limit of file descriptors");
            limit = getrlimit(Resource::Nofile);
        }
    }
    limit.current.unwrap_or(u64::MAX)
}

/// Logs the limit of file descriptors. Call this only after the start: a process that cannot start
/// prints one line, the reason.
pub fn log_descriptors(descriptors: u64) {
    if descriptors < FEW_DESCRIPTORS {
        tracing::warn!(
            descriptors,
            "few file descriptors: raise the limit (ulimit -n, LimitNOFILE=)"
        );
    } else {
        tracing::info!(descriptors, "file descriptors that this process may have");
    }
}

/// A server with a few dozen peers and mounts needs this many.
const FEW_DESCRIPTORS: u64 = 512;

/// Runs a command that talks to the cluster.
pub fn block_on<T>(work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    let mut outcome = None;
    run_to_end(Box::pin(async { outcome = Some(work.await) }))?;
    outcome.unwrap_or_else(|| unreachable!("the work has ended"))
}

/// Not generic, so that the runtime's code is compiled once and not for each command.
fn run_to_end(work: Pin<Box<dyn Future<Output = ()> + '_>>) -> Outcome<()> {
    runtime()?.block_on(work);
    Ok(())
}

/// Half of the processors. A request that changes threads within a process pays for a wake-up (110
/// us on one thread, 240 us across two, measured on two processors). The server's disk and the
/// kernel need processors too.
fn workers() -> usize {
    let processors = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    (processors / 2).clamp(1, MAX_WORKERS)
}

pub fn runtime() -> Outcome<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    // tokio's own variable, for measurements.
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        builder.worker_threads(workers());
    }
    Ok(builder.enable_all().build()?)
}
