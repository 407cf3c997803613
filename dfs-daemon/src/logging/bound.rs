//! Bounds the log: messages that repeat too often are left out and counted.
//!
//! Every place in the code that logs may write [`BURST`] lines at once and [`PER_SECOND`] in the
//! long run. Errors of dfs itself, which may explain an answer that a user got, have a burst of
//! [`BURST_OF_ERRORS`]. The next line from the same place reports how many were left out. So a log
//! grows slowly even if something fails a thousand times a second. Debug and trace lines are never
//! left out.
//!
//! A line that is written for a request ends with its trace, which is the same in the log of every
//! process that worked on the request.

use std::collections::HashMap;
use std::fmt;
use std::time::Instant;

use dfs_common::wire::observe::LogLine;
use dfs_tasks::{recent_log, trace};
use parking_lot::Mutex;
use tracing::callsite::Identifier;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

const BURST: f64 = 30.0;
const BURST_OF_ERRORS: f64 = 2_000.0;
const PER_SECOND: f64 = 1.0;

/// How many lines one place in the code may still write.
#[derive(Debug)]
struct Allowance {
    most: f64,
    lines: f64,
    since: Instant,
    left_out: u64,
}

impl Allowance {
    const fn new(most: f64, now: Instant) -> Self {
        Self {
            most,
            lines: most,
            since: now,
            left_out: 0,
        }
    }

    /// Takes one line. Returns how many were left out before it, or `None` if it has to be left out
    /// itself.
    fn take(&mut self, now: Instant) -> Option<u64> {
        let passed = now.saturating_duration_since(self.since).as_secs_f64();
        self.lines = passed.mul_add(PER_SECOND, self.lines).min(self.most);
        self.since = now;
        if self.lines < 1.0 {
            self.left_out += 1;
            return None;
        }
        self.lines -= 1.0;
        Some(std::mem::take(&mut self.left_out))
    }
}

/// What the lines of a format are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lines {
    Text,
    JsonObjects,
}

/// A log format that leaves out lines beyond their allowance.
#[derive(Debug)]
pub struct BoundedFormat<F> {
    format: F,
    lines: Lines,
    allowances: Mutex<HashMap<Identifier, Allowance>>,
}

impl<F> BoundedFormat<F> {
    /// Writes the line with the trace that it belongs to, and keeps it for `dfs logs`.
    fn write<S, N>(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
        left_out: u64,
    ) -> fmt::Result
    where
        S: Subscriber + for<'a> LookupSpan<'a>,
        N: for<'a> FormatFields<'a> + 'static,
        F: FormatEvent<S, N>,
    {
        let (level, json) = (*event.metadata().level(), || {
            crate::logging::line::json(event, left_out)
        });
        if level <= Level::INFO {
            let (is_grave, json) = (level <= Level::WARN, json());
            recent_log::push(LogLine {
                number: 0,
                is_grave,
                json,
            });
        }
        if self.lines == Lines::JsonObjects {
            return writeln!(writer, "{}", json());
        }
        if left_out > 0 {
            writeln!(writer, "({left_out} more like the next line were left out)")?;
        }
        let Some(trace) = trace::current() else {
            return self.format.format_event(context, writer, event);
        };
        let mut line = String::new();
        self.format.format_event(context, Writer::new(&mut line), event)?;
        writeln!(writer, "{} trace={}", line.trim_end(), trace.id)
    }

    pub fn new(format: F, lines: Lines) -> Self {
        Self {
            format,
            lines,
            allowances: Mutex::default(),
        }
    }
}

impl<S, N, F> FormatEvent<S, N> for BoundedFormat<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        if *event.metadata().level() > Level::INFO {
            return self.write(context, writer, event, 0);
        }
        let now = Instant::now();
        let site = event.metadata().callsite();
        let is_own_error = *event.metadata().level() == Level::ERROR && event.metadata().target().starts_with("dfs");
        let most = if is_own_error { BURST_OF_ERRORS } else { BURST };
        let taken = {
            let mut allowances = self.allowances.lock();
            allowances
                .entry(site)
                .or_insert_with(|| Allowance::new(most, now))
                .take(now)
        };
        taken.map_or(Ok(()), |left_out| self.write(context, writer, event, left_out))
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;

    #[derive(Clone, Default)]
    struct Written(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Written {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_storm_is_counted_and_others_are_heard() {
        let lines = Written::default();
        let to = lines.clone();
        let format = BoundedFormat::new(
            tracing_subscriber::fmt::format().without_time().with_ansi(false),
            Lines::Text,
        );
        let subscriber = tracing_subscriber::fmt()
            .event_format(format)
            .with_writer(move || to.clone())
            .finish();
        let storm = |number: u32| tracing::warn!(number, "again");
        tracing::subscriber::with_default(subscriber, || {
            (0..1_000).for_each(storm);
            tracing::warn!("something else");
            std::thread::sleep(Duration::from_millis(1_100));
            storm(1_000);
        });
        let text = String::from_utf8(lines.0.lock().clone()).unwrap();
        let count = |what: &str| text.lines().filter(|line| line.contains(what)).count();
        assert_eq!(count("something else"), 1);
        assert!((30..=32).contains(&count("again")), "{text}");
        assert_eq!(count("more like the next line were left out"), 1, "{text}");
        assert!(text.ends_with("again number=1000\n"), "{text}");
    }

    #[tokio::test]
    async fn a_line_names_the_request_that_it_is_about() {
        let trace = trace::draw();
        for json in [false, true] {
            let lines = Written::default();
            let to = lines.clone();
            let subscriber = tracing_subscriber::fmt().with_writer(move || to.clone());
            let format = tracing_subscriber::fmt::format();
            let about = async { tracing::warn!(number = 1, "it is slow") };
            if json {
                let subscriber = subscriber
                    .event_format(BoundedFormat::new(format, Lines::JsonObjects))
                    .finish();
                let _here = tracing::subscriber::set_default(subscriber);
                trace::serve(trace, about).await;
            } else {
                let subscriber = subscriber
                    .event_format(BoundedFormat::new(format.with_ansi(false), Lines::Text))
                    .finish();
                let _here = tracing::subscriber::set_default(subscriber);
                trace::serve(trace, about).await;
            }
            let text = String::from_utf8(lines.0.lock().clone()).unwrap();
            if json {
                let line: serde_json::Value = serde_json::from_str(&text).unwrap();
                assert_eq!(line["trace"], trace.id.to_string());
                assert_eq!(line["fields"]["number"], 1);
            } else {
                assert!(
                    text.ends_with(&format!("it is slow number=1 trace={}\n", trace.id)),
                    "{text}"
                );
            }
        }
    }

    #[test]
    fn what_is_left_out_comes_back_with_time() {
        let start = Instant::now();
        let mut allowance = Allowance::new(BURST, start);
        let mut written = 0;
        for tenth in 0..6_000 {
            let now = start + Duration::from_millis(100 * tenth);
            written += u32::from(allowance.take(now).is_some());
        }
        assert!((620..=635).contains(&written), "{written} lines in ten minutes");
    }
}
