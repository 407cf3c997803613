//! What a process tells about its recent work: spans, log lines, and what programs did on a mount
//! (docs/internals/processes.md).
//!
//! Each item has a *number*: the time in nanoseconds at which its process kept it, raised where
//! needed so that numbers never repeat. A reader continues after the last number that it has seen,
//! also across a restart of the process.

use serde::{Deserialize, Serialize};

pub use super::history::BUCKETS_US;
use super::history::{History, Sample};
use crate::error::ErrorCode;
use crate::id::{ChainId, InodeId, NodeName, SessionId, StorageId};
use crate::time::Timestamp;
use crate::trace::{SpanId, Trace, TraceId};

/// A request is slow from here on. It is the objective for the 99th percentile.
pub const SLOW_MS: u64 = 50;

/// Largest encoded [`MountReport`].
pub const REPORT_MAX_BYTES: usize = 256 << 10;

/// An empty answer means that there is no more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Question {
    Spans {
        trace: Option<TraceId>,
        after: u64,
    },
    Logs {
        after: u64,
    },
    /// To a metadata server: the intervals that mounts have reported to it.
    Intervals {
        after: u64,
    },
    /// To a metadata server: the spans and log lines that mounts have reported to it.
    Notes {
        after: u64,
    },
    /// To a mount: the requests of the asking process's descendants belong to this trace.
    Follow(Trace),
    Cpu,
    Program,
    /// To a metadata server: the samples that end after this time, in seconds since 1970.
    History {
        since_s: u64,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Spans(Vec<Span>),
    Logs(Vec<LogLine>),
    Reports(Vec<Relayed>),
    Nothing,
    /// The CPU time that the process has used so far, divided by the cores that it may use.
    Cpu {
        ns_per_core: u64,
    },
    Program(super::upgrade::Program),
    History(History),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SpanKind {
    /// A program's request to a mount.
    Request,
    /// A request to `peer`, as its sender sees it.
    Call,
    /// A request of `peer`, as the server sees it.
    Serve,
    /// Work or a wait within one process.
    Step,
}

/// One step of a request, in one process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    pub number: u64,
    pub trace: TraceId,
    pub id: SpanId,
    pub parent: SpanId,
    pub kind: SpanKind,
    pub name: String,
    /// By the clock of its process.
    pub start: Timestamp,
    pub took_ns: u64,
    pub about: About,
    /// With the first part of its text.
    pub error: Option<(ErrorCode, String)>,
}

/// What a span is about, as far as its process knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    pub peer: Option<NodeName>,
    pub chain: Option<ChainId>,
    pub inode: Option<InodeId>,
    /// Of the program, on its own machine.
    pub uid: Option<u32>,
}

/// Whether an error is part of ordinary work, so that nobody will ask why it happened.
#[must_use]
pub const fn is_routine(code: ErrorCode) -> bool {
    use ErrorCode as E;
    matches!(
        code,
        E::NotFound
            | E::Exists
            | E::NoAttribute
            | E::RangeTooSmall
            | E::LockConflict
            | E::Cancelled
            | E::NoCapability
            | E::ConditionFailed
            | E::StaleCut
            | E::Behind
    )
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogLine {
    pub number: u64,
    /// It is a warning or an error.
    pub is_grave: bool,
    /// One object, as docs/reference/logs.md describes it.
    pub json: String,
}

/// What a mount tells the leader once a second, unless nothing has happened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountReport {
    /// Host and mount point.
    pub label: String,
    /// Random; it identifies the mount's process.
    pub process: u64,
    /// It repeats some without their rows, in case an earlier leader has taken them along.
    pub intervals: Vec<Interval>,
    /// Of requests that failed or were slow.
    pub spans: Vec<Span>,
    /// Warnings and errors.
    pub logs: Vec<LogLine>,
}

/// A report, or its part, as a metadata server passes it on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relayed {
    pub number: u64,
    pub from: NodeName,
    pub session: SessionId,
    pub report: MountReport,
}

/// The requests that ended on a mount within about a second.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interval {
    /// Counts the intervals of one process.
    pub sequence: u64,
    pub ended: Timestamp,
    pub outcomes: Vec<Outcomes>,
    pub activity: Vec<(Activity, Tally)>,
    /// The mount's own requests to storage nodes.
    pub traffic: Vec<((ChainId, StorageId), Tally)>,
}

impl Interval {
    #[must_use]
    pub fn sample(&self) -> Sample {
        let mut sample = Sample::default();
        for outcomes in &self.outcomes {
            sample.failed = sample.failed.saturating_add(outcomes.failed);
            for &(bound, count) in &outcomes.buckets {
                // A mount may report any bound.
                let known = BUCKETS_US[BUCKETS_US.partition_point(|&known| known < bound)];
                let sum = sample.requests.entry(known).or_default();
                *sum = sum.saturating_add(count);
            }
        }
        for (_, tally) in &self.activity {
            sample.read_bytes = sample.read_bytes.saturating_add(tally.read_bytes);
            sample.written_bytes = sample.written_bytes.saturating_add(tally.written_bytes);
        }
        sample
    }
}

/// How the requests of one operation ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcomes {
    pub operation: String,
    /// Requests that dfs could not carry out. A correct refusal is no failure.
    pub failed: u64,
    /// For each bound of [`BUCKETS_US`] that has any, the number of requests, failed or not.
    pub buckets: Vec<(u32, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    pub uid: u32,
    pub operation: String,
    /// `None`: the interval had too many inodes to tell them apart.
    pub inode: Option<InodeId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Tally {
    pub count: u64,
    pub errors: u64,
    pub read_bytes: u64,
    pub written_bytes: u64,
    /// The durations of all requests together.
    pub waited_ns: u64,
}

impl Tally {
    pub const fn add(&mut self, other: Self) {
        self.count = self.count.saturating_add(other.count);
        self.errors = self.errors.saturating_add(other.errors);
        self.read_bytes = self.read_bytes.saturating_add(other.read_bytes);
        self.written_bytes = self.written_bytes.saturating_add(other.written_bytes);
        self.waited_ns = self.waited_ns.saturating_add(other.waited_ns);
    }
}
