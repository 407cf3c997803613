//! What a mount has done for programs, by operation, and what it did between two samples.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::observe::scrape::samples;

/// Counters of a mount, since it began.
#[derive(Clone, Debug, Default)]
pub(super) struct Work {
    operations: BTreeMap<String, Counters>,
    pub(super) read_bytes: u64,
    pub(super) written_bytes: u64,
    /// When the mount began, in seconds since 1970.
    began: f64,
}

#[derive(Clone, Debug, Default)]
struct Counters {
    /// The number of operations that took no longer than this many seconds.
    within: Vec<(f64, u64)>,
    seconds: f64,
    errors: u64,
}

/// A row of the profile.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Row {
    pub(super) operation: String,
    pub(super) count: u64,
    /// Of the time of all operations, in percent.
    pub(super) share_percent: f64,
    /// Operations that run at the same time all count.
    pub(super) total_seconds: f64,
    pub(super) mean_us: f64,
    pub(super) p50_us: f64,
    pub(super) p99_us: f64,
    pub(super) errors: u64,
}

impl Work {
    pub(super) fn read(page: &str) -> Self {
        let mut work = Self::default();
        for sample in samples(page) {
            match sample.name {
                "dfs_mount_read_bytes_total" => work.read_bytes = sample.value(),
                "dfs_mount_written_bytes_total" => work.written_bytes = sample.value(),
                "process_start_time_seconds" => work.began = sample.value(),
                _ => {}
            }
            let Some(operation) = sample.label("operation") else {
                continue;
            };
            let Some(part) = sample.name.strip_prefix("dfs_mount_operation_") else {
                continue;
            };
            let counters = work.operations.entry(operation.to_owned()).or_default();
            match part {
                "duration_seconds_bucket" => {
                    let bound = sample.label("le").and_then(|bound| bound.parse().ok());
                    counters.within.extend(bound.map(|bound| (bound, sample.value())));
                }
                "duration_seconds_sum" => counters.seconds = sample.value(),
                "errors_total" => counters.errors += sample.value::<u64>(),
                _ => {}
            }
        }
        work
    }

    /// Whether this is a sample of a mount at all.
    pub(super) fn is_of_a_mount(&self) -> bool {
        !self.operations.is_empty()
    }

    pub(super) fn is_same_process(&self, other: &Self) -> bool {
        (self.began - other.began).abs() < 1.0
    }

    /// What was done since an earlier sample, the longest time first.
    pub(super) fn since(&self, earlier: &Self) -> Vec<Row> {
        let differences = self.operations.iter().map(|(operation, now)| {
            let before = earlier.operations.get(operation).cloned().unwrap_or_default();
            (operation, now.minus(&before))
        });
        let done: Vec<_> = differences.filter(|(_, counters)| counters.count() > 0).collect();
        let all_seconds: f64 = done.iter().map(|(_, counters)| counters.seconds).sum();
        let row = |(operation, counters): &(&String, Counters)| Row {
            operation: (*operation).clone(),
            count: counters.count(),
            share_percent: 100.0 * counters.seconds / all_seconds.max(f64::MIN_POSITIVE),
            total_seconds: counters.seconds,
            mean_us: 1e6 * counters.mean(),
            p50_us: 1e6 * counters.quantile(0.5),
            p99_us: 1e6 * counters.quantile(0.99),
            errors: counters.errors,
        };
        let mut rows: Vec<_> = done.iter().map(row).collect();
        rows.sort_by(|a, b| b.total_seconds.total_cmp(&a.total_seconds));
        rows
    }
}

impl Counters {
    fn minus(&self, earlier: &Self) -> Self {
        let before = earlier
            .within
            .iter()
            .map(|&(_, count)| count)
            .chain(std::iter::repeat(0));
        let within = self.within.iter().zip(before);
        Self {
            within: within
                .map(|(&(bound, count), before)| (bound, count.saturating_sub(before)))
                .collect(),
            seconds: self.seconds - earlier.seconds,
            errors: self.errors.saturating_sub(earlier.errors),
        }
    }

    fn count(&self) -> u64 {
        self.within.last().map_or(0, |&(_, count)| count)
    }

    fn mean(&self) -> f64 {
        self.seconds / self.count() as f64
    }

    /// The duration in seconds that this part of the operations did not exceed, as Prometheus
    /// estimates it: those between two bounds are taken as evenly spread, and what is beyond the
    /// last one as just there.
    fn quantile(&self, part: f64) -> f64 {
        let rank = part * self.count() as f64;
        let (mut from, mut below) = (0.0, 0.0);
        for &(bound, count) in &self.within {
            let count = count as f64;
            if count >= rank && count > below {
                if bound.is_finite() {
                    from += (bound - from) * (rank - below) / (count - below);
                }
                break;
            }
            (from, below) = (bound, count);
        }
        // If half of them took longer than twice the mean, the mean would be larger.
        from.min(self.mean() / (1.0 - part))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A page with these numbers of operations within 1 ms, 10 ms and any time.
    fn page(operation: &str, within: [u32; 3], seconds: f64, failed: u32) -> String {
        let [short, medium, all] = within;
        format!(
            "# TYPE dfs_mount_operation_duration_seconds histogram\n\
             dfs_mount_operation_duration_seconds_sum{{operation=\"{operation}\"}} {seconds}\n\
             dfs_mount_operation_duration_seconds_count{{operation=\"{operation}\"}} {all}\n\
             dfs_mount_operation_duration_seconds_bucket{{le=\"0.001\",operation=\"{operation}\"}} {short}\n\
             dfs_mount_operation_duration_seconds_bucket{{le=\"0.01\",operation=\"{operation}\"}} {medium}\n\
             dfs_mount_operation_duration_seconds_bucket{{le=\"+Inf\",operation=\"{operation}\"}} {all}\n\
             dfs_mount_operation_errors_total{{operation=\"{operation}\",error=\"denied\"}} 2\n\
             dfs_mount_operation_errors_total{{operation=\"{operation}\",error=\"failed\"}} {failed}\n"
        )
    }

    #[test]
    fn the_difference_of_two_samples_is_sorted_by_time() {
        let before =
            page("read", [10, 10, 10], 1.0, 0) + &page("fsync", [0, 5, 5], 1.0, 1) + &page("open", [3, 3, 3], 0.1, 0);
        let after = page("read", [110, 110, 110], 1.05, 0)
            + &page("fsync", [0, 5, 25], 1.15, 4)
            + &page("open", [3, 3, 3], 0.1, 0);
        let rows = Work::read(&after).since(&Work::read(&before));
        let names: Vec<_> = rows
            .iter()
            .map(|row| (row.operation.as_str(), row.count, row.errors))
            .collect();
        assert_eq!(
            names,
            [("fsync", 20, 3), ("read", 100, 0)],
            "nothing was opened in between"
        );
        let near = |a: f64, b: f64| assert!((a - b).abs() < 1e-6 * b, "{a} is not {b}");
        near(rows[0].share_percent, 75.0);
        near(rows[0].mean_us, 7_500.0);
        // Longer than the last bound is all that is known.
        near(rows[0].p50_us, 10_000.0);
        near(rows[1].p50_us, 500.0);
        near(rows[1].p99_us, 990.0);
    }

    #[test]
    fn no_quantile_contradicts_the_mean() {
        let rows = Work::read(&page("getattr", [100, 100, 100], 0.000_2, 0)).since(&Work::default());
        assert!((rows[0].p50_us - 4.0).abs() < 1e-6, "{rows:?}");
    }

    #[test]
    fn quantiles_lie_between_the_bounds() {
        let work = Work::read(&page("read", [50, 100, 100], 1.0, 0));
        let rows = work.since(&Work::default());
        assert!((rows[0].p50_us - 1_000.0).abs() < 1e-6);
        assert!((rows[0].p99_us - 9_820.0).abs() < 1e-6);
        assert!(work.is_of_a_mount() && !Work::read("up 1\n").is_of_a_mount());
    }
}
