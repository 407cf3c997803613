//! The trace to which a task belongs. Log lines contain its id, and requests to other processes
//! pass it on.
//!
//! A task has the trace of the request that it serves; [`follow`] passes it on to tasks that are
//! started for the same request. Background work has no trace until it sends a request to another
//! process.

use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use dfs_common::{NodeName, SpanId, Trace, TraceId};

#[derive(Clone, Copy, Debug)]
struct Context {
    trace: Trace,
    /// The certificate whose request this process serves.
    asker: Option<NodeName>,
}

tokio::task_local! {
    static CONTEXT: Option<Context>;
}

fn context() -> Option<Context> {
    CONTEXT.try_with(|&context| context).ok().flatten()
}

/// The trace of the current task.
#[must_use]
pub fn current() -> Option<Trace> {
    context().map(|context| context.trace)
}

/// Whose request the current task serves, if it has come over the network.
#[must_use]
pub fn asker() -> Option<NodeName> {
    context()?.asker
}

/// A random number that identifies this process.
#[must_use]
pub fn process() -> u64 {
    static PROCESS: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(std::process::id()));
    *PROCESS
}

/// A number that looks random, and that this process never draws again.
pub(crate) fn unique() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    // The finalizer of SplitMix64, which maps different numbers to different ones.
    let mut mixed = NEXT.fetch_add(1, Ordering::Relaxed).wrapping_add(process());
    mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ mixed >> 31
}

/// A new trace without spans.
#[must_use]
pub fn draw() -> Trace {
    let id = u128::from(process()) << 64 | u128::from(unique());
    Trace {
        id: TraceId(id.to_be_bytes()),
        span: SpanId::NONE,
        sampled: false,
    }
}

/// Runs `work` for the request with this trace.
pub fn serve<T>(trace: Trace, work: impl Future<Output = T>) -> impl Future<Output = T> {
    within(Some(trace), work)
}

/// The same for a request of another process.
pub fn serve_for<T>(asker: NodeName, trace: Trace, work: impl Future<Output = T>) -> impl Future<Output = T> {
    let asker = Some(asker);
    CONTEXT.scope(Some(Context { trace, asker }), work)
}

/// Runs `work` with this trace, or else with that of the current task.
pub(crate) fn within<T, W: Future<Output = T>>(trace: Option<Trace>, work: W) -> impl Future<Output = T> + use<T, W> {
    let outer = context();
    let asker = outer.and_then(|outer| outer.asker);
    CONTEXT.scope(trace.map(|trace| Context { trace, asker }).or(outer), work)
}

/// Wraps a task that is started for the same request as its caller, so that it has the same trace.
pub fn follow<T>(work: impl Future<Output = T>) -> impl Future<Output = T> {
    within(None, work)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_task_that_follows_has_its_callers_trace() {
        assert_eq!(current(), None);
        let trace = draw();
        assert_ne!(trace, draw());
        let (follows, strays) = serve(trace, async {
            let follows = tokio::spawn(follow(async { current() }));
            let strays = tokio::spawn(async { current() });
            (follows.await.unwrap(), strays.await.unwrap())
        })
        .await;
        assert_eq!((follows, strays), (Some(trace), None));
    }
}
