//! The work of all mounts and gateways, and the cluster's capacity, over time.

use std::collections::BTreeMap;

use clap::{Args, ValueEnum};
use dfs_command::{Failure, Outcome, moment};
use dfs_common::Role;
use dfs_common::wire::history::{History, Period, Sample};
use dfs_common::wire::observe::{Answer, Question, SLOW_MS};
use schemars::JsonSchema;
use serde::Serialize;
use tokio::task::JoinSet;

use crate::admin::Admin;

/// Mounts report once a second, so a sample is complete this long after its end.
const REPORTED_WITHIN_S: u64 = 2;

/// One failure in this many requests is 99.999 %.
const REQUESTS_PER_FAILURE: u64 = 100_000;

/// A forecast needs this many samples, and takes the longest period that has them.
const TREND_SAMPLES_MIN: usize = 12;

#[derive(Debug, Serialize, JsonSchema)]
pub struct HistoryView {
    pub period: &'static str,
    pub step_seconds: u64,
    pub length_seconds: u64,
    /// In seconds since 1970, like the start of a sample.
    pub end: u64,
    pub now: Option<Rates>,
    pub capacity: Option<Capacity>,
    pub levels: Vec<ServiceLevel>,
    pub samples: Vec<Rates>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct Rates {
    pub start: u64,
    pub requests_per_second: f64,
    pub failed_per_second: f64,
    pub read_bytes_per_second: f64,
    pub written_bytes_per_second: f64,
    pub p50_us: Option<u32>,
    pub p99_us: Option<u32>,
    pub used_bytes: Option<u64>,
}

#[derive(Debug, PartialEq, Serialize, JsonSchema)]
pub struct Capacity {
    pub used_bytes: u64,
    pub total_bytes: u64,
    /// The time over which the growth was measured. `None`: the history is too short.
    pub trend_seconds: Option<u64>,
    /// `None`: it does not grow.
    pub full_in_seconds: Option<u64>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct ServiceLevel {
    pub period: &'static str,
    /// `met`, `missed` or `idle`.
    pub state: &'static str,
    pub requests: u64,
    pub failed: u64,
    pub succeeded_percent: Option<f64>,
    pub p50_us: Option<u32>,
    pub p99_us: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum PeriodArg {
    /// In steps of 10 seconds
    Hour,
    /// In steps of 5 minutes
    Day,
    /// 30 days, in steps of 3 hours
    Month,
}

#[derive(Debug, Args)]
pub struct HistoryRequest {
    /// How far back
    #[arg(long, value_enum, ignore_case = true, default_value = "hour")]
    pub period: PeriodArg,
}

const fn name(period: Period) -> &'static str {
    match period {
        Period::Hour => "hour",
        Period::Day => "day",
        Period::Month => "month",
    }
}

pub(crate) async fn history(admin: &Admin, arguments: &HistoryRequest) -> Outcome<HistoryView> {
    let history = fetch(admin).await?;
    let period = match arguments.period {
        PeriodArg::Hour => Period::Hour,
        PeriodArg::Day => Period::Day,
        PeriodArg::Month => Period::Month,
    };
    let end = u64::try_from(moment::now().nanos / 1_000_000_000).unwrap_or(0);
    Ok(HistoryView {
        period: name(period),
        step_seconds: period.step_s(),
        length_seconds: period.length_s(),
        end,
        now: rates(&history, Period::Hour, end)
            .pop()
            .filter(|it| it.start + 6 * Period::Hour.step_s() > end),
        capacity: capacity(&history),
        levels: Period::EVERY.map(|period| level(&history, period)).into(),
        samples: rates(&history, period, end),
    })
}

/// What all metadata servers have. Each has nearly everything, so a silent one is not waited for.
async fn fetch(admin: &Admin) -> Outcome<History> {
    let client = admin.client().await?;
    let mut asking = JoinSet::new();
    for server in client
        .servers()
        .await
        .into_iter()
        .filter(|(name, _)| name.role == Role::Meta)
    {
        let client = client.clone();
        asking.spawn(async move { client.observe(server, Question::History { since_s: 0 }).await });
    }
    let (majority, mut answers, mut all, mut failure) = (asking.len() / 2 + 1, 0, History::default(), None);
    let patience = |answers| std::time::Duration::from_millis(if answers < majority { 5_000 } else { 100 });
    while let Ok(Some(Ok(answer))) = tokio::time::timeout(patience(answers), asking.join_next()).await {
        match answer {
            Ok(Answer::History(history)) => {
                all.merge(&history);
                answers += 1;
            }
            other => failure = other.err().or(failure),
        }
    }
    match failure {
        _ if answers > 0 => Ok(all),
        Some(error) if error.code != dfs_common::ErrorCode::BadMessage => Err(error.into()),
        _ => Err(Failure::new(
            "no metadata server keeps a history; see: dfs upgrade status",
        )),
    }
}

fn rates(history: &History, period: Period, end_s: u64) -> Vec<Rates> {
    let samples = history.of(period).into_iter().filter_map(|(start, sample)| {
        // A long step shows while it is under way.
        let seconds = end_s.saturating_sub(start + REPORTED_WITHIN_S).min(period.step_s());
        let rate = |count: u64| count as f64 / seconds as f64;
        (seconds >= Period::Hour.step_s() && start + period.length_s() >= end_s).then(|| Rates {
            start,
            requests_per_second: rate(sample.count()),
            failed_per_second: rate(sample.failed),
            read_bytes_per_second: rate(sample.read_bytes),
            written_bytes_per_second: rate(sample.written_bytes),
            p50_us: sample.percentile_us(50),
            p99_us: sample.percentile_us(99),
            used_bytes: (sample.total_bytes > 0).then_some(sample.used_bytes),
        })
    });
    samples.collect()
}

fn level(history: &History, period: Period) -> ServiceLevel {
    let mut sum = Sample::default();
    history.of(period).values().for_each(|sample| sum.add(sample));
    let (requests, p99_us) = (sum.count(), sum.percentile_us(99));
    let is_met = sum.failed <= requests / REQUESTS_PER_FAILURE && p99_us.map(u64::from) <= Some(SLOW_MS * 1000);
    ServiceLevel {
        period: name(period),
        state: match requests {
            0 => "idle",
            _ if is_met => "met",
            _ => "missed",
        },
        requests,
        failed: sum.failed,
        succeeded_percent: (requests > 0).then(|| 100.0 * (1.0 - sum.failed as f64 / requests as f64)),
        p50_us: sum.percentile_us(50),
        p99_us,
    }
}

#[expect(clippy::cast_sign_loss, reason = "it grows")]
fn capacity(history: &History) -> Option<Capacity> {
    let [hour, day, month] = Period::EVERY.map(|period| {
        let mut samples = history.of(period);
        samples.retain(|_, it| it.total_bytes > 0);
        samples
    });
    let (_, last) = hour.last_key_value()?;
    let (used_bytes, total_bytes) = (last.used_bytes, last.total_bytes);
    let trend = [&month, &day, &hour]
        .into_iter()
        .find(|it| it.len() >= TREND_SAMPLES_MIN);
    let growth = trend.map(bytes_per_second).filter(|&growth| growth > 0.0);
    Some(Capacity {
        used_bytes,
        total_bytes,
        trend_seconds: trend.and_then(|it| Some(it.last_key_value()?.0 - it.first_key_value()?.0)),
        full_in_seconds: growth.map(|growth| (total_bytes.saturating_sub(used_bytes) as f64 / growth) as u64),
    })
}

/// The slope of the line that fits best, by least squares.
fn bytes_per_second(samples: &BTreeMap<u64, Sample>) -> f64 {
    let Some((first_s, first)) = samples.first_key_value() else {
        return 0.0;
    };
    let points = || {
        samples
            .iter()
            .map(|(at_s, it)| ((at_s - first_s) as f64, it.used_bytes as f64 - first.used_bytes as f64))
    };
    let mean_s = points().map(|(at_s, _)| at_s).sum::<f64>() / samples.len() as f64;
    let spread: f64 = points().map(|(at_s, _)| (at_s - mean_s).powi(2)).sum();
    points().map(|(at_s, bytes)| (at_s - mean_s) * bytes).sum::<f64>() / spread
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_growth_gives_the_time_that_is_left_and_none_gives_no_time() {
        let forecast = |bytes_per_second: u64| {
            let mut history = History::default();
            for at_s in (0..=200).step_by(10) {
                let sample = Sample {
                    used_bytes: 1_000 + at_s * bytes_per_second,
                    total_bytes: 10_000,
                    ..Sample::default()
                };
                history.add(dfs_common::MetaId(1), 1_800_000_000 + at_s, &sample);
            }
            capacity(&history).map(|it| (it.trend_seconds, it.full_in_seconds))
        };
        assert_eq!(forecast(5), Some((Some(200), Some(1_600))));
        assert_eq!(forecast(0), Some((Some(200), None)));
    }
}
