//! Measures one step of a request.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use dfs_common::wire::observe::{About, SpanKind};
use dfs_common::{Error, ErrorCode, SpanId, Trace};

use crate::recorder::{self, Record};
use crate::trace;

/// A request is sampled if its random id is below this.
static SAMPLED_BELOW: AtomicU64 = AtomicU64::new(0);

/// A step in progress. One that is dropped counts as cancelled.
#[derive(Debug)]
#[must_use]
pub struct Span(Option<Record>);

impl Span {
    /// Sets the share of requests whose spans are kept whatever happens, from 0 to 1.
    pub fn sample(share: f64) {
        #[allow(clippy::cast_sign_loss, reason = "a negative share becomes 0")]
        SAMPLED_BELOW.store((share * u64::MAX as f64) as u64, Ordering::Relaxed);
    }

    /// Begins a program's request, in a new trace or within `outer`.
    pub fn request(name: &'static str, about: About, outer: Option<Trace>) -> Self {
        let id = trace::unique();
        let outer = outer.unwrap_or_else(|| Trace {
            sampled: id < SAMPLED_BELOW.load(Ordering::Relaxed),
            ..trace::draw()
        });
        Self::begin(SpanKind::Request, name, about, (outer, id))
    }

    /// Begins a step of the current task's request. Does nothing in background work.
    pub fn child(kind: SpanKind, name: &'static str, about: About) -> Self {
        Self::under(trace::current(), kind, name, about)
    }

    pub fn under(outer: Option<Trace>, kind: SpanKind, name: &'static str, about: About) -> Self {
        match outer.filter(|outer| outer.span != SpanId::NONE) {
            Some(outer) => Self::begin(kind, name, about, (outer, trace::unique())),
            None => Self(None),
        }
    }

    /// Begins work or a wait within this process.
    pub fn step(name: &'static str) -> Self {
        Self::child(SpanKind::Step, name, About::default())
    }

    fn begin(kind: SpanKind, name: &'static str, about: About, (outer, id): (Trace, u64)) -> Self {
        Self(Some(Record {
            outer,
            id: SpanId(id.max(1)),
            kind,
            name,
            about,
            begun: Instant::now(),
            took: Duration::ZERO,
            error: None,
        }))
    }

    /// The context for the steps within this one.
    #[must_use]
    pub fn trace(&self) -> Option<Trace> {
        self.0.as_ref().map(|record| Trace {
            span: record.id,
            ..record.outer
        })
    }

    /// Runs `work` so that its steps are within this one.
    pub fn around<T, W: Future<Output = T>>(&self, work: W) -> impl Future<Output = T> + use<T, W> {
        trace::within(self.trace(), work)
    }

    /// Returns how long it took.
    pub fn end(mut self, error: Option<&Error>) -> Duration {
        self.finish(error.map(|error| (error.code, error.detail.as_str())))
    }

    /// Ends it as work that another thread has done in this time.
    pub fn end_as(mut self, begun: Instant, took: Duration) {
        if let Some(record) = self.0.take() {
            recorder::record(&Record { begun, took, ..record }, "");
        }
    }

    fn finish(&mut self, error: Option<(ErrorCode, &str)>) -> Duration {
        let Some(mut record) = self.0.take() else {
            return Duration::ZERO;
        };
        (record.took, record.error) = (record.begun.elapsed(), error.map(|(code, _)| code));
        recorder::record(&record, error.map_or("", |(_, detail)| detail));
        record.took
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        self.finish(Some((ErrorCode::Cancelled, "")));
    }
}
