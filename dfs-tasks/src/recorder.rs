//! Decides afterwards which spans are kept (docs/internals/processes.md).
//!
//! Every step that ends is copied into a small ring, without an allocation. When a step fails or is
//! slow, it is kept together with the steps of its trace that the ring still has, and with those
//! that end later. Each process decides that alone, so no request waits for a decision.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use dfs_common::wire::observe::{About, SLOW_MS, Span, SpanKind, is_routine};
use dfs_common::{ErrorCode, SpanId, Timestamp, Trace, TraceId};
use parking_lot::Mutex;

use crate::shelf::{self, Shelf, next_number, wall_clock};

/// Steps in the ring.
const RECENT_MAX: usize = 2_048;

/// Traces whose later steps are kept too.
const WANTED_MAX: usize = 8;

/// Searches of the ring in a second. In an overload everything is slow, and more would add to it.
const SEARCHES_MAX: u32 = 200;

const DETAIL_MAX_BYTES: usize = 400;

/// A step that has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Record {
    /// Its trace, with its parent.
    pub(crate) outer: Trace,
    pub(crate) id: SpanId,
    pub(crate) kind: SpanKind,
    pub(crate) name: &'static str,
    pub(crate) about: About,
    pub(crate) begun: Instant,
    pub(crate) took: Duration,
    pub(crate) error: Option<ErrorCode>,
}

/// Why a span is kept. Each reason has a shelf, so that common spans do not displace rare ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    Failed,
    Slow,
    Sampled,
    /// A program got an error such as "no such file".
    Routine,
}

impl Reason {
    pub const EVERY: [Self; 4] = [Self::Failed, Self::Slow, Self::Sampled, Self::Routine];
}

#[derive(Debug)]
struct Recorder {
    recent: VecDeque<Record>,
    wanted: VecDeque<(TraceId, Reason)>,
    shelves: [Shelf<Span>; 4],
    number: u64,
    /// Since when searches are counted, and their number.
    searches: Option<(Instant, u32)>,
}

static RECORDER: Mutex<Recorder> = Mutex::new(Recorder::new());

impl Recorder {
    const fn new() -> Self {
        Self {
            recent: VecDeque::new(),
            wanted: VecDeque::new(),
            shelves: [
                Shelf::new(256 << 10),
                Shelf::new(256 << 10),
                Shelf::new(512 << 10),
                Shelf::new(32 << 10),
            ],
            number: 0,
            searches: None,
        }
    }

    fn record(&mut self, record: &Record, detail: &str) {
        let (trace, is_request) = (record.outer.id, record.kind == SpanKind::Request);
        let wanted = self
            .wanted
            .iter()
            .find(|(id, _)| *id == trace)
            .map(|&(_, reason)| reason);
        let reason = match wanted {
            _ if record.error.is_some_and(|code| !is_routine(code)) => Reason::Failed,
            Some(reason) => reason,
            None if record.took >= Duration::from_millis(SLOW_MS) => Reason::Slow,
            None if record.outer.sampled => Reason::Sampled,
            None if is_request && record.error.is_some() => return self.keep(Reason::Routine, record, detail),
            None if is_request => return,
            None => {
                if self.recent.len() == RECENT_MAX {
                    self.recent.pop_front();
                }
                return self.recent.push_back(*record);
            }
        };
        // All steps of a sampled trace are kept anyway.
        if !record.outer.sampled && self.may_search(record.begun + record.took) {
            self.keep_steps_within(record, reason);
            if wanted.is_none() {
                self.wanted.truncate(WANTED_MAX - 1);
                self.wanted.push_front((trace, reason));
            }
        }
        self.keep(reason, record, detail);
    }

    fn may_search(&mut self, now: Instant) -> bool {
        self.searches
            .take_if(|(since, _)| now.saturating_duration_since(*since) >= Duration::from_secs(1));
        let (_, count) = self.searches.get_or_insert((now, 0));
        *count = count.saturating_add(1);
        *count <= SEARCHES_MAX
    }

    fn keep_steps_within(&mut self, outer: &Record, reason: Reason) {
        for index in (0..self.recent.len()).rev() {
            let step = self.recent[index];
            if step.outer.id == outer.outer.id {
                self.recent.remove(index);
                self.keep(reason, &step, "");
            } else if step.begun + step.took + Duration::from_millis(SLOW_MS) < outer.begun {
                // The ring is nearly in the order in which steps have ended.
                return;
            }
        }
    }

    fn keep(&mut self, reason: Reason, record: &Record, detail: &str) {
        self.number = next_number(self.number);
        let detail = &detail[..detail.floor_char_boundary(DETAIL_MAX_BYTES)];
        let span = Span {
            number: self.number,
            trace: record.outer.id,
            id: record.id,
            parent: record.outer.span,
            kind: record.kind,
            name: record.name.to_owned(),
            start: Timestamp::from_nanos(
                wall_clock()
                    .nanos
                    .saturating_sub(record.begun.elapsed().as_nanos() as i64),
            ),
            took_ns: record.took.as_nanos() as u64,
            about: record.about,
            error: record.error.map(|code| (code, detail.to_owned())),
        };
        self.shelves[reason as usize].push_as(self.number, size_of::<Span>() + detail.len(), span);
    }

    fn spans(&self, reasons: &[Reason], after: u64, wanted: impl Fn(&Span) -> bool) -> Vec<Span> {
        let all = reasons
            .iter()
            .flat_map(|&reason| self.shelves[reason as usize].after(after));
        let mut found: Vec<_> = all.filter(|(.., span)| wanted(span)).collect();
        found.sort_by_key(|(number, ..)| *number);
        shelf::page(found.into_iter())
    }
}

pub(crate) fn record(record: &Record, detail: &str) {
    RECORDER.lock().record(record, detail);
}

/// One page of the spans after that number, among those that were kept for these reasons.
pub fn spans(reasons: &[Reason], after: u64, wanted: impl Fn(&Span) -> bool) -> Vec<Span> {
    RECORDER.lock().spans(reasons, after, wanted)
}

/// How many spans were ever kept for these reasons.
#[must_use]
pub fn count(reasons: &[Reason]) -> u64 {
    let recorder = RECORDER.lock();
    reasons
        .iter()
        .map(|&reason| recorder.shelves[reason as usize].count())
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(trace: u8, kind: SpanKind, name: &'static str) -> Record {
        Record {
            outer: Trace {
                id: TraceId([trace; 16]),
                span: SpanId(1),
                sampled: false,
            },
            id: SpanId(2),
            kind,
            name,
            about: About::default(),
            begun: Instant::now(),
            took: Duration::ZERO,
            error: None,
        }
    }

    fn names(recorder: &Recorder, reason: Reason) -> Vec<String> {
        recorder
            .spans(&[reason], 0, |_| true)
            .into_iter()
            .map(|span| span.name)
            .collect()
    }

    #[test]
    fn a_failure_keeps_the_earlier_and_later_steps_of_its_trace_only() {
        let mut recorder = Recorder::new();
        let error = Some(ErrorCode::Timeout);
        for record in [
            step(1, SpanKind::Step, "earlier"),
            step(2, SpanKind::Step, "another's"),
            Record {
                error,
                ..step(1, SpanKind::Call, "failed")
            },
            step(2, SpanKind::Request, "another"),
            step(1, SpanKind::Request, "later"),
        ] {
            recorder.record(&record, "why");
        }
        assert_eq!(names(&recorder, Reason::Failed), ["earlier", "failed", "later"]);
        assert_eq!(recorder.spans(&Reason::EVERY, 0, |_| true).len(), 3);
    }

    #[test]
    fn common_spans_displace_no_failure_and_memory_is_bounded() {
        let mut recorder = Recorder::new();
        let (took, request) = (Duration::from_secs(1), step(1, SpanKind::Request, "rare"));
        recorder.record(
            &Record {
                error: Some(ErrorCode::Corrupt),
                ..request
            },
            &"x".repeat(9_999),
        );
        for number in 0..20_000_u32 {
            let common = step(2 + (number % 200) as u8, SpanKind::Request, "common");
            recorder.record(&Record { took, ..common }, "");
            recorder.record(
                &Record {
                    error: Some(ErrorCode::NotFound),
                    ..step(255, SpanKind::Request, "")
                },
                "",
            );
            recorder.record(&step(254, SpanKind::Step, ""), "");
        }
        assert_eq!(names(&recorder, Reason::Failed), ["rare"]);
        assert!(recorder.recent.len() == RECENT_MAX && names(&recorder, Reason::Slow).len() < 2_048);
    }
}
