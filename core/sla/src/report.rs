//! The figures of a series, and whether they meet the objectives.

use std::collections::{BTreeMap, VecDeque};

use serde::Serialize;

use crate::failures::Failures;
use crate::series::{Counts, Series};

/// Throughput is the mean over this many seconds.
const WINDOW_SECONDS: i64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Objectives {
    pub availability_percent: f64,
    pub p99_us: u32,
    pub operations_per_second: f64,
    pub mtbf_hours: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    Met,
    Missed,
    /// The period is too short, or the load too light, to tell.
    NotShown,
}

/// One line of the table at the head of a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Row {
    pub what: &'static str,
    pub target: String,
    pub achieved: String,
    pub status: Status,
}

/// Of seconds, or of requests.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Availability {
    pub total: u64,
    pub bad: u64,
    pub percent: Option<f64>,
    /// How many may be bad.
    pub budget: f64,
    /// How often that budget is used up.
    pub burn: Option<f64>,
}

impl Availability {
    fn new(total: u64, bad: u64, target_percent: f64) -> Self {
        let budget = total as f64 * (100.0 - target_percent) / 100.0;
        Self {
            total,
            bad,
            percent: (total > 0).then(|| 100.0 * (1.0 - bad as f64 / total as f64)),
            budget,
            burn: (budget > 0.0).then(|| bad as f64 / budget),
        }
    }

    fn row(&self, what: &'static str, unit: &str, target_percent: f64) -> Row {
        let percent = self
            .percent
            .map_or_else(|| "-".to_owned(), |percent| format!("{percent:.4} %"));
        Row {
            what,
            target: format!("{target_percent} %"),
            achieved: format!("{percent} ({} of {} {unit})", self.bad, self.total),
            status: match self.budget {
                budget if self.bad as f64 > budget => Status::Missed,
                // Not even one could have been bad.
                budget if budget < 1.0 => Status::NotShown,
                _ => Status::Met,
            },
        }
    }
}

/// Each percentile is the upper bound of its bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Latency {
    pub requests: u64,
    pub failed: u64,
    pub p50_us: Option<u32>,
    pub p95_us: Option<u32>,
    pub p99_us: Option<u32>,
}

impl From<&Counts> for Latency {
    fn from(counts: &Counts) -> Self {
        Self {
            requests: counts.requests(),
            failed: counts.failed,
            p50_us: counts.percentile_us(50),
            p95_us: counts.percentile_us(95),
            p99_us: counts.percentile_us(99),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Report {
    pub objectives: Objectives,
    pub by_probes: Availability,
    pub by_requests: Availability,
    /// Seconds between the first and the last one in which nobody probed.
    pub unobserved_seconds: u64,
    pub all: Latency,
    pub operations: BTreeMap<String, Latency>,
    /// The highest mean over ten seconds.
    pub peak_operations_per_second: f64,
    /// An outage is a run of seconds that were down.
    pub outages: Failures,
}

impl Report {
    #[must_use]
    pub fn new(series: &Series, objectives: Objectives) -> Self {
        let (mut all, mut operations) = (Counts::default(), BTreeMap::<&String, Counts>::new());
        let (mut window, mut peak) = (VecDeque::new(), 0_u128);
        for second in series.seconds() {
            for (operation, counts) in &second.operations {
                all.add(counts);
                operations.entry(operation).or_default().add(counts);
                window.push_back((
                    second.second,
                    u128::from(counts.requests().saturating_sub(counts.failed)),
                ));
            }
            window.retain(|(at, _)| second.second.saturating_sub(*at) < WINDOW_SECONDS);
            peak = peak.max(window.iter().map(|(_, count)| count).sum());
        }
        let probed: Vec<(i64, bool)> = series.seconds().filter_map(|it| Some((it.second, it.up?))).collect();
        let (total, down) = (probed.len() as u64, probed.iter().filter(|(_, up)| !up).count() as u64);
        let outages = probed.chunk_by(|a, b| a.1 == b.1).filter(|run| !run[0].1).count() as u64;
        let ends = probed.first().zip(probed.last());
        Self {
            objectives,
            by_probes: Availability::new(total, down, objectives.availability_percent),
            by_requests: Availability::new(all.requests(), all.failed, objectives.availability_percent),
            unobserved_seconds: ends.map_or(0, |(first, last)| last.0.abs_diff(first.0) - (total - 1)),
            all: Latency::from(&all),
            operations: operations
                .iter()
                .map(|(&name, counts)| (name.clone(), counts.into()))
                .collect(),
            peak_operations_per_second: peak as f64 / WINDOW_SECONDS as f64,
            outages: Failures::new(outages, (total - down) as f64, down as f64),
        }
    }

    #[must_use]
    pub fn rows(&self) -> [Row; 5] {
        let (goal, outages) = (self.objectives, self.outages);
        let ms = |us: u32| format!("{} ms", f64::from(us) / 1_000.0);
        let measured = outages
            .mtbf_hours
            .map_or_else(|| "no outage".to_owned(), |hours| format!("{hours:.3} h"));
        [
            self.by_probes
                .row("availability, by probes", "seconds down", goal.availability_percent),
            self.by_requests
                .row("availability, by requests", "failed", goal.availability_percent),
            Row {
                what: "p99",
                target: ms(goal.p99_us),
                achieved: self
                    .all
                    .p99_us
                    .map_or_else(|| "-".to_owned(), |us| format!("at most {}", ms(us))),
                status: match self.all.p99_us {
                    None => Status::NotShown,
                    Some(us) if us <= goal.p99_us => Status::Met,
                    Some(_) => Status::Missed,
                },
            },
            Row {
                what: "throughput",
                target: format!("{}/s", goal.operations_per_second),
                achieved: format!("{:.0}/s for {WINDOW_SECONDS} s", self.peak_operations_per_second),
                // Perhaps nobody has asked for more.
                status: if self.peak_operations_per_second >= goal.operations_per_second {
                    Status::Met
                } else {
                    Status::NotShown
                },
            },
            Row {
                what: "MTBF",
                target: format!("{} h", goal.mtbf_hours),
                achieved: format!(
                    "{measured}; at least {:.3} h with 95 % confidence",
                    outages.mtbf_at_least_hours
                ),
                status: match outages.mtbf_at_most_hours {
                    _ if outages.mtbf_at_least_hours >= goal.mtbf_hours => Status::Met,
                    Some(most) if most < goal.mtbf_hours => Status::Missed,
                    _ => Status::NotShown,
                },
            },
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::series::Second;

    const GOAL: Objectives = Objectives {
        availability_percent: 99.0,
        p99_us: 50_000,
        operations_per_second: 100.0,
        mtbf_hours: 10.0,
    };

    fn report(seconds: impl Iterator<Item = (i64, bool)>) -> Report {
        let mut series = Series::default();
        for (second, up) in seconds {
            let counts = Counts {
                failed: u64::from(!up),
                by_us: [(1_000, 99), (70_000, 1)].into(),
            };
            series.add(Second {
                second,
                up: Some(up),
                ..Second::default()
            });
            series.add(Second {
                second,
                up: None,
                operations: [("read".to_owned(), counts)].into(),
            });
        }
        Report::new(&series, GOAL)
    }

    #[test]
    fn outages_are_counted_and_gaps_are_neither_up_nor_down() {
        let report = report(
            (0..100)
                .chain(200..300)
                .map(|second| (second, ![5, 6, 250].contains(&second))),
        );
        assert_eq!(
            (report.by_probes.total, report.by_probes.bad, report.unobserved_seconds),
            (200, 3, 100)
        );
        assert_eq!((report.outages.count, report.outages.mttr_seconds), (2, Some(1.5)));
        let statuses = report.rows().map(|row| row.status);
        assert_eq!(
            statuses,
            [Status::Missed, Status::Met, Status::Met, Status::Met, Status::Missed]
        );
    }

    #[test]
    fn a_short_time_without_failures_proves_nothing() {
        let statuses = report((0..5).map(|second| (second, true))).rows().map(|row| row.status);
        assert_eq!([statuses[0], statuses[3], statuses[4]], [Status::NotShown; 3]);
        assert_eq!(
            report([].into_iter()).rows().map(|row| row.status),
            [Status::NotShown; 5]
        );
    }
}
