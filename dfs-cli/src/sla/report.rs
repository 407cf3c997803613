//! Prints the report of a recording.

use std::collections::BTreeMap;
use std::time::Duration;

use dfs_command::{ClusterArgs, Code, Failure, Outcome, block_on, config, moment, output};
use dfs_common::{HealthChange, HealthCode, HealthEvent, Timestamp};
use dfs_sla::{Availability, Failures, Latency, Objectives, Report, Row, Second, Status};
use serde::Serialize;

use crate::args::sla::SlaArgs;

/// Programs find these in the JSON of every release, also if nobody has used them in the period.
const ALWAYS_LISTED: [&str; 10] = [
    "create",
    "flush",
    "fsync",
    "getxattr",
    "listxattr",
    "lookup",
    "open",
    "read",
    "unlink",
    "write",
];

/// The recording can be reported while the cluster is down.
const PATIENCE: Duration = Duration::from_secs(3);

#[derive(Debug, Serialize)]
struct View<'a> {
    from: String,
    to: String,
    head: [Row; 5],
    #[serde(flatten)]
    report: Report,
    /// Of single metadata servers and storage nodes. `None`: the cluster has not answered.
    servers: Option<Failures>,
    damaged_lines: u64,
    series: Vec<&'a Second>,
}

pub(crate) fn run(arguments: &SlaArgs) -> Outcome {
    let path = super::file::path(arguments.file.as_deref(), &arguments.show.cluster)?;
    let now = moment::now();
    let (series, damaged_lines) = super::file::read(
        &path,
        arguments.since.map_or(i64::MIN, |since| since.before(now).to_parts().0),
    )?;
    let Some((first, last)) = series.seconds().next().zip(series.seconds().next_back()) else {
        return Err(Failure::new(format!("{} has nothing of that period", path.display())));
    };
    let objectives = Objectives {
        availability_percent: arguments.target,
        p99_us: arguments.p99,
        operations_per_second: arguments.tps.into(),
        mtbf_hours: arguments.mtbf.get(),
    };
    let mut report = Report::new(&series, objectives);
    let period = (first.second, last.second.saturating_add(1));
    for name in ALWAYS_LISTED {
        report
            .operations
            .entry(name.to_owned())
            .or_insert_with(|| (&dfs_sla::Counts::default()).into());
    }
    let servers = block_on(async {
        Outcome::Ok(tokio::time::timeout(PATIENCE, of_servers(&arguments.show.cluster, period)).await)
    })?;
    let utc = |second| output::utc(Timestamp::from_parts(second, 0));
    let view = View {
        from: utc(period.0),
        to: utc(period.1),
        head: report.rows(),
        report,
        servers: servers.ok().and_then(Result::ok),
        damaged_lines,
        series: series.seconds().collect(),
    };
    output::print(arguments.show.output, &view, || print(&view))?;
    Ok(if view.head.iter().any(|row| row.status == Status::Missed) {
        Code::Degraded
    } else {
        Code::Ok
    })
}

async fn of_servers(cluster: &ClusterArgs, period: (i64, i64)) -> Outcome<Failures> {
    let client = config::find(cluster)?.connect_admin().await?;
    let (status, events) = (client.status().await?, client.health_events(u32::MAX).await?);
    client.close().await;
    let (count, down_seconds) = downtime(&events, period);
    let seconds = (status.meta.len() + status.storage.len()) as f64 * period.1.abs_diff(period.0) as f64;
    Ok(Failures::new(count, (seconds - down_seconds).max(0.0), down_seconds))
}

/// How often a server went down in the period, and for how many seconds altogether.
fn downtime(events: &[HealthEvent], (from, to): (i64, i64)) -> (u64, f64) {
    let (from, to) = (from as f64, to as f64);
    let (mut count, mut seconds, mut down) = (0, 0.0, BTreeMap::new());
    for event in events
        .iter()
        .filter(|it| matches!(it.problem.code, HealthCode::NodeDown | HealthCode::MetaDown))
    {
        let at = event.at.nanos as f64 / 1e9;
        let since = down.remove(&event.problem.subject);
        seconds += since.map_or(0.0, |since| at.clamp(from, to) - since);
        if event.change == HealthChange::Raised {
            count += u64::from((from..to).contains(&at));
            down.insert(&event.problem.subject, at.clamp(from, to));
        }
    }
    (count, seconds + down.values().map(|since| to - since).sum::<f64>())
}

fn table<const N: usize>(title: &str, head: [&str; N], rows: impl IntoIterator<Item = [String; N]>) {
    output::document(&format!(
        "\n## {title}\n\n| {} |\n|{}",
        head.join(" | "),
        "---|".repeat(N)
    ));
    for row in rows {
        output::line(&format!("| {} |", row.join(" | ")));
    }
}

fn print(view: &View<'_>) {
    let report = &view.report;
    output::line(&format!("# Service levels from {} to {}", view.from, view.to));
    let status = |status| match status {
        Status::Met => "met",
        Status::Missed => "**missed**",
        Status::NotShown => "not shown",
    };
    let head = view
        .head
        .iter()
        .map(|row| [row.what, &row.target, &row.achieved, status(row.status)].map(str::to_owned));
    table("Objectives", ["objective", "target", "achieved", "status"], head);
    let budget = |(what, it): (&str, Availability)| {
        [
            what.to_owned(),
            it.total.to_string(),
            it.bad.to_string(),
            figure(Some(it.budget)),
            figure(it.burn),
        ]
    };
    let budgets = [("seconds", report.by_probes), ("requests", report.by_requests)];
    table(
        "Error budget",
        ["of", "all", "bad", "allowed", "burn"],
        budgets.map(budget),
    );
    let latency = |(name, it): (&str, &Latency)| {
        let [p50, p95, p99] =
            [it.p50_us, it.p95_us, it.p99_us].map(|us| us.map_or_else(String::new, |us| output::duration(us.into())));
        [
            name.to_owned(),
            it.requests.to_string(),
            it.failed.to_string(),
            p50,
            p95,
            p99,
        ]
    };
    let operations = report
        .operations
        .iter()
        .filter(|(_, it)| it.requests > 0)
        .map(|(name, it)| (name.as_str(), it))
        .chain([("all", &report.all)]);
    table(
        "Latency, at most",
        ["operation", "requests", "failed", "p50", "p95", "p99"],
        operations.map(latency),
    );
    print_failures(view);
}

fn figure(value: Option<f64>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| format!("{value:.3}"))
}

fn print_failures(view: &View<'_>) {
    let report = &view.report;
    let failures = |(what, it): (&str, Failures)| {
        let interval = format!(
            "{:.3} to {}",
            it.mtbf_at_least_hours,
            it.mtbf_at_most_hours
                .map_or_else(|| "any".to_owned(), |most| format!("{most:.3}"))
        );
        [
            what.to_owned(),
            it.count.to_string(),
            figure(it.mtbf_hours),
            interval,
            figure(it.mttr_seconds),
        ]
    };
    let kinds = [("the service", report.outages)]
        .into_iter()
        .chain(view.servers.map(|it| ("one server", it)));
    table(
        "Failures",
        ["of", "count", "MTBF in hours", "90 % interval", "MTTR in seconds"],
        kinds.map(failures),
    );
    output::document(&format!(
        "\n## What this covers\n\n\
         - A second is up if a probe has succeeded in it and none has failed. So a stall of less than a\n  \
         second is not seen, and one of two seconds always is.\n\
         - Nobody probed in {} seconds, which count neither way. {} lines of the recording are damaged.\n\
         - Requests are those that reached a mount, with the probes' own, as the mounts have reported them.\n\
         - \"not shown\": the period is too short, or the load too light, to tell.\n\
         - `-o json` has the series, from which all but the failures of one server can be computed again.",
        report.unobserved_seconds, view.damaged_lines
    ));
}
