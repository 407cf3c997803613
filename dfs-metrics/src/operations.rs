//! Rate, errors and duration of one kind of work.

use std::marker::PhantomData;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use dfs_common::wire::observe::SLOW_MS;
use dfs_common::{ErrorCode, Role, SpanId, Trace, TraceId};
use parking_lot::Mutex;

use crate::failure::Failure;

/// Upper bounds of the buckets, in microseconds. 50 ms is a bound because the objective for the
/// 99th percentile is 50 ms: whether it is met does not depend on interpolation.
pub(crate) const BOUNDS_US: [u64; 10] = [
    100, 300, 1_000, 3_000, 10_000, 25_000, 50_000, 200_000, 1_000_000, 5_000_000,
];

/// A future that is dropped this much before its deadline counts as late: its timer was started a
/// moment earlier.
const DEADLINE_SLACK: Duration = Duration::from_millis(1);

/// The most operations that one kind of work may have.
pub(crate) const OPERATIONS_MAX: usize = 13;

/// An operation, as a value of a label.
pub trait Operation: Copy {
    /// The value of the label and its meaning, for every operation.
    const EVERY: &'static [(&'static str, &'static str)];

    /// Its place in [`Operation::EVERY`].
    fn index(self) -> usize;

    fn name(self) -> &'static str {
        Self::EVERY[self.index()].0
    }
}

/// Measures the operations `O`.
#[derive(Debug)]
pub struct Operations<O> {
    pub(crate) work: Work,
    of: PhantomData<fn(O)>,
}

/// [`Operations`] without its type parameter.
#[derive(Debug)]
pub(crate) struct Work {
    pub(crate) names: Names,
    pub(crate) help: &'static str,
    pub(crate) by: &'static [Role],
    pub(crate) operations: &'static [(&'static str, &'static str)],
    /// The failures that can happen. Others count as [`Failure::Failed`].
    pub(crate) failures: &'static [Failure],
    in_progress: AtomicU64,
    series: [Series; OPERATIONS_MAX],
}

/// Names of the three metrics, without units and suffixes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Names {
    pub(crate) duration: &'static str,
    pub(crate) errors: &'static str,
    pub(crate) in_progress: &'static str,
}

#[derive(Debug)]
struct Series {
    /// Operations per bucket. The last bucket has no upper bound.
    buckets: [AtomicU64; BOUNDS_US.len() + 1],
    sum_ns: AtomicU64,
    failures: [AtomicU64; Failure::EVERY.len()],
    /// The last slow or sampled operation.
    exemplar: Mutex<Option<(TraceId, Duration)>>,
}

/// What was measured of one operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Histogram {
    pub(crate) buckets: [u64; BOUNDS_US.len() + 1],
    pub(crate) sum: Duration,
}

impl Series {
    const fn new() -> Self {
        Self {
            buckets: [const { AtomicU64::new(0) }; BOUNDS_US.len() + 1],
            sum_ns: AtomicU64::new(0),
            failures: [const { AtomicU64::new(0) }; Failure::EVERY.len()],
            exemplar: Mutex::new(None),
        }
    }
}

impl<O: Operation> Operations<O> {
    pub(crate) const fn new(
        names: Names,
        by: &'static [Role],
        failures: &'static [Failure],
        help: &'static str,
    ) -> Self {
        assert!(O::EVERY.len() <= OPERATIONS_MAX, "too many operations");
        Self {
            work: Work {
                names,
                help,
                by,
                operations: O::EVERY,
                failures,
                in_progress: AtomicU64::new(0),
                series: [const { Series::new() }; OPERATIONS_MAX],
            },
            of: PhantomData,
        }
    }

    /// Starts measuring an operation.
    pub fn begin(&'static self, operation: O) -> OperationTimer {
        self.begin_within(operation, Duration::MAX)
    }

    /// Like [`Self::begin`], for an operation whose future is dropped when `deadline` has passed.
    /// That counts as a failure.
    pub fn begin_within(&'static self, operation: O, deadline: Duration) -> OperationTimer {
        self.work.in_progress.fetch_add(1, Ordering::Relaxed);
        OperationTimer {
            work: &self.work,
            operation: operation.index(),
            begun: Instant::now(),
            deadline,
            outcome: Outcome::Open,
            trace: None,
        }
    }

    /// Counts an operation that did not have to wait, without the cost of reading the clock.
    pub fn count(&'static self, operation: O, error: Option<ErrorCode>) {
        let failure = error.and_then(Failure::of);
        self.work.record(operation.index(), Duration::ZERO, failure);
    }

    /// Measures work that blocks.
    pub fn measure<T, E>(&'static self, operation: O, work: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let timed = self.begin(operation);
        let result = work();
        timed.end(result.as_ref().err().map(|_| ErrorCode::Internal));
        result
    }
}

impl Work {
    fn record(&self, operation: usize, took: Duration, failure: Option<Failure>) {
        let series = &self.series[operation];
        let took_us = took.as_micros();
        let bucket = BOUNDS_US.partition_point(|&bound| u128::from(bound) < took_us);
        series.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        series.sum_ns.fetch_add(took.as_nanos() as u64, Ordering::Relaxed);
        if let Some(failure) = failure {
            let known = self.failures.contains(&failure);
            let failure = if known { failure } else { Failure::Failed };
            series.failures[failure as usize].fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn exemplar(&self, operation: usize) -> Option<(TraceId, Duration)> {
        *self.series[operation].exemplar.lock()
    }

    pub(crate) fn in_progress(&self) -> u64 {
        self.in_progress.load(Ordering::Relaxed)
    }

    pub(crate) fn measured(&self, operation: usize) -> Histogram {
        let series = &self.series[operation];
        Histogram {
            buckets: std::array::from_fn(|bucket| series.buckets[bucket].load(Ordering::Relaxed)),
            sum: Duration::from_nanos(series.sum_ns.load(Ordering::Relaxed)),
        }
    }

    pub(crate) fn failed(&self, operation: usize, failure: Failure) -> u64 {
        self.series[operation].failures[failure as usize].load(Ordering::Relaxed)
    }
}

/// An operation in progress. Dropping it means that its caller has given up, which is no error
/// unless the deadline has passed.
#[derive(Debug)]
#[must_use]
pub struct OperationTimer {
    work: &'static Work,
    operation: usize,
    begun: Instant,
    deadline: Duration,
    outcome: Outcome,
    trace: Option<Trace>,
}

#[derive(Clone, Copy, Debug)]
enum Outcome {
    Open,
    Ended(Option<Failure>),
}

impl OperationTimer {
    /// Makes it an exemplar if the spans of this trace are kept.
    pub fn of(mut self, trace: Option<Trace>) -> Self {
        self.trace = trace.filter(|trace| trace.span != SpanId::NONE);
        self
    }

    /// Ends the operation, with its error if it has one.
    pub fn end(mut self, error: Option<ErrorCode>) {
        self.outcome = Outcome::Ended(error.and_then(Failure::of));
    }
}

impl Drop for OperationTimer {
    fn drop(&mut self) {
        let took = self.begun.elapsed();
        let failure = match self.outcome {
            Outcome::Ended(failure) => failure,
            Outcome::Open => (took.saturating_add(DEADLINE_SLACK) >= self.deadline).then_some(Failure::Failed),
        };
        self.work.in_progress.fetch_sub(1, Ordering::Relaxed);
        self.work.record(self.operation, took, failure);
        if let Some(trace) = self
            .trace
            .filter(|trace| trace.sampled || took >= Duration::from_millis(SLOW_MS))
        {
            *self.work.series[self.operation].exemplar.lock() = Some((trace.id, took));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::{CONSENSUS, ConsensusStep, MOUNT, MountOperation};

    #[test]
    fn an_operation_is_counted_with_its_duration_and_its_error() {
        let (work, rename) = (&MOUNT.work, MountOperation::Rename.index());
        let ended = |error| MOUNT.begin(MountOperation::Rename).end(error);
        ended(None);
        ended(Some(ErrorCode::NotFound));
        ended(Some(ErrorCode::AccessDenied));
        ended(Some(ErrorCode::StaleEpoch));
        drop(MOUNT.begin(MountOperation::Rename));
        drop(MOUNT.begin_within(MountOperation::Rename, Duration::ZERO));
        assert_eq!(work.measured(rename).buckets.iter().sum::<u64>(), 6);
        assert_eq!(work.failed(rename, Failure::Denied), 1);
        // Nobody redirects a program, so that is a failure; and so is a deadline that is over.
        assert_eq!(work.failed(rename, Failure::Failed), 2);
        let running = MOUNT.begin(MountOperation::Rename);
        assert_eq!(work.in_progress(), 1);
        drop(running);
        assert_eq!(work.in_progress(), 0);
    }

    #[test]
    fn a_bucket_includes_its_bound() {
        let (work, step) = (&CONSENSUS.work, ConsensusStep::Propose.index());
        for us in [1, 100, 101, 50_000, 50_001, 60_000_000] {
            work.record(step, Duration::from_micros(us), None);
        }
        let measured = work.measured(step);
        assert_eq!(measured.buckets, [2, 1, 0, 0, 0, 0, 1, 1, 0, 0, 1]);
        assert_eq!(measured.sum, Duration::from_micros(60_100_203));
    }
}
