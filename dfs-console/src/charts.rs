//! Charts of `dfs history`, as SVG. Only the lines stretch with the page; the labels are text.

use std::fmt::Write;

use dfs_common::units::readable_size;
use serde_json::{Value, json};

use crate::cells::{count, list, microseconds};

/// The size of a chart's own coordinates.
const WIDTH: f64 = 1000.0;
const HEIGHT: f64 = 100.0;

const STEPS_MIN: f64 = 12.0;

#[derive(Debug)]
pub(crate) struct Chart {
    pub(crate) title: &'static str,
    pub(crate) lines: Vec<Line>,
    /// From the top down.
    pub(crate) scale: [String; 3],
    pub(crate) times: [String; 3],
    /// JSON for the pointer: each sample's place from 0 to 1, its time, and its values as text.
    pub(crate) samples: String,
}

#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) name: &'static str,
    pub(crate) colour: &'static str,
    pub(crate) path: String,
    pub(crate) area: String,
    pub(crate) last: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unit {
    BytesPerSecond,
    PerSecond,
    Microseconds,
}

impl Unit {
    #[expect(clippy::cast_sign_loss, reason = "no figure is negative")]
    fn show(self, value: f64) -> String {
        match self {
            Self::BytesPerSecond => format!("{}/s", readable_size(value as u64)),
            Self::PerSecond if value < 10.0 => format!("{}/s", (value * 100.0).round() / 100.0),
            Self::PerSecond => format!("{}/s", count(value.round() as u64)),
            Self::Microseconds => microseconds(value),
        }
    }

    /// The lowest round figure that is at least `most`.
    fn top(self, most: f64) -> f64 {
        if self == Self::BytesPerSecond {
            return most.max(1024.0).log2().ceil().exp2();
        }
        let power = 10_f64.powf(most.max(1.0).log10().floor());
        let steps = [1.0, 2.0, 4.0, 6.0].map(|step| step * power);
        steps.into_iter().find(|&top| top >= most).unwrap_or(10.0 * power)
    }
}

/// Name, key and colour.
type Series = (&'static str, &'static str, &'static str);

#[rustfmt::skip]
const CHARTS: [(&str, Unit, &[Series]); 4] = [
    ("Throughput", Unit::BytesPerSecond, &[
        ("read", "read_bytes_per_second", "first"), ("written", "written_bytes_per_second", "second"),
    ]),
    ("Operations", Unit::PerSecond, &[("requests", "requests_per_second", "first")]),
    ("Latency", Unit::Microseconds, &[("median", "p50_us", "first"), ("99th percentile", "p99_us", "second")]),
    ("Errors", Unit::PerSecond, &[("failed", "failed_per_second", "bad")]),
];

pub(crate) fn charts(history: &Value) -> Vec<Chart> {
    let number = |key: &str| history[key].as_f64().unwrap_or(1.0);
    let (step_s, end_s, samples) = (number("step_seconds"), number("end"), list(&history["samples"]));
    let known_s = end_s - samples.first().and_then(|it| it["start"].as_f64()).unwrap_or(end_s);
    let (length_s, whole, half) = span(known_s.max(STEPS_MIN * step_s).min(number("length_seconds")));
    let place = |sample: &Value| (1.0 - (end_s - sample["start"].as_f64().unwrap_or(0.0) - step_s) / length_s).min(1.0);
    let chart = |(title, unit, series): (&'static str, Unit, &[Series])| {
        let values = series
            .iter()
            .flat_map(|(_, key, _)| samples.iter().filter_map(move |it| it[key].as_f64()));
        let top = unit.top(values.fold(0.0, f64::max));
        let text = |sample: &Value, key: &str| sample[key].as_f64().map_or_else(|| "-".into(), |it| unit.show(it));
        let line = |&(name, key, colour): &Series| {
            let point = |it: &Value| Some((place(it) * WIDTH, HEIGHT * (1.0 - it[key].as_f64()? / top)));
            let points: Vec<_> = samples.iter().filter_map(point).collect();
            let (path, area) = paths(&points, step_s / length_s * WIDTH);
            let last = samples.last().map_or_else(|| "-".into(), |it| text(it, key));
            Line {
                name,
                colour,
                path,
                area,
                last,
            }
        };
        let pointed = samples.iter().map(|it| {
            let values: Vec<_> = series.iter().map(|(_, key, _)| text(it, key)).collect();
            json!([(place(it) * 1e4).round() / 1e4, it["start"], values])
        });
        Chart {
            title,
            lines: series.iter().map(line).collect(),
            scale: [unit.show(top), unit.show(top / 2.0), "0".into()],
            times: [format!("{whole} ago"), format!("{half} ago"), "now".into()],
            samples: pointed.collect::<Value>().to_string(),
        }
    };
    CHARTS.into_iter().map(chart).collect()
}

/// The shortest time axis that has this many seconds, with its length and half of it in words. On
/// an axis of the whole period, a young cluster's history would be a dot.
fn span(seconds: f64) -> (f64, &'static str, &'static str) {
    let spans = [
        (2.0, "2 min", "1 min"),
        (10.0, "10 min", "5 min"),
        (20.0, "20 min", "10 min"),
        (60.0, "60 min", "30 min"),
        (6.0 * 60.0, "6 h", "3 h"),
        (24.0 * 60.0, "24 h", "12 h"),
        (6.0 * 24.0 * 60.0, "6 days", "3 days"),
    ];
    let mut spans = spans
        .into_iter()
        .map(|(minutes, whole, half)| (minutes * 60.0, whole, half));
    let found = spans.find(|span| span.0 >= seconds);
    found.unwrap_or((30.0 * 24.0 * 3600.0, "30 days", "15 days"))
}

/// A line and the area below it. Both have a gap where samples are missing.
fn paths(points: &[(f64, f64)], step: f64) -> (String, String) {
    let (mut line, mut area) = (String::new(), String::new());
    for run in points.chunk_by(|one, next| next.0 - one.0 < 1.5 * step) {
        // A sample covers the step before its point, so a single one shows too.
        let (left, mut part) = ((run[0].0 - step).max(0.0), String::new());
        for (x, y) in run {
            let _ = write!(part, "L{x:.1} {y:.1}");
        }
        let _ = write!(line, "M{left:.1} {:.1}{part}", run[0].1);
        let _ = write!(area, "M{left:.1} {HEIGHT}V{:.1}{part}V{HEIGHT}Z", run[0].1);
    }
    (line, area)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_without_samples_is_a_gap_and_the_scale_has_room_for_the_peak() {
        let sample = |start, requests| json!({"start": start, "requests_per_second": requests});
        let samples = [sample(72, 100), sample(84, 300), sample(108, 200)];
        let history = json!({"step_seconds": 12, "length_seconds": 120, "end": 120, "samples": samples});
        let chart = &charts(&history)[1];
        assert_eq!(chart.scale[0], "400/s");
        assert_eq!(
            chart.lines[0].path,
            "M600.0 75.0L700.0 75.0L800.0 25.0M900.0 50.0L1000.0 50.0"
        );
    }
}
