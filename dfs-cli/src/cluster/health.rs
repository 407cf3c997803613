//! `dfs health` and `dfs events`: what is wrong, what the codes mean, and when findings were raised
//! and cleared.

use std::collections::BTreeMap;

use dfs_common::time::write_seconds;
use dfs_common::{HealthChange, HealthCode, HealthEvent};
use dfs_health::{Finding, Health, explain, wrap};
use serde::Serialize;

use crate::args::{ClusterArgs, EventsArgs, Format, HealthArgs, HealthVerb, ShowArgs};
use crate::cluster::status::{self, StatusView};
use crate::config;
use crate::failure::{Code, Failure, Outcome};
use crate::output::{self, Table};
use crate::system::runtime;

pub(crate) fn run(arguments: &HealthArgs) -> Outcome {
    match &arguments.verb {
        None if arguments.detail.is_some() => show(&arguments.show, print_findings),
        None => show(&arguments.show, print_codes),
        Some(HealthVerb::Detail(show_args)) => show(show_args, print_findings),
        Some(HealthVerb::Explain { code, output }) => print_explanation(*code, *output),
        Some(HealthVerb::List { output }) => list(*output),
        Some(HealthVerb::Mute { code, seconds, cluster }) => {
            if *code == HealthCode::NoLeader {
                return Err(Failure::usage(
                    "NO_LEADER cannot be muted: only a leader knows what is muted",
                ));
            }
            if *seconds == 0 {
                return Err(Failure::usage(format!(
                    "--for is 0; to unmute the code: dfs health unmute {code}"
                )));
            }
            mute(cluster, *code, *seconds)?;
            output::line(&format!("{code} is muted for {}", write_seconds(*seconds)));
            Ok(Code::Ok)
        }
        Some(HealthVerb::Unmute { code, cluster }) => {
            mute(cluster, *code, 0)?;
            output::line(&format!("{code} is no longer muted"));
            Ok(Code::Ok)
        }
    }
}

fn mute(cluster: &ClusterArgs, code: HealthCode, seconds: u32) -> Outcome<()> {
    runtime::block_on(async {
        let client = config::find(cluster)?.connect_admin().await?;
        client.mute(code, seconds).await?;
        client.close().await;
        Ok(())
    })
}

#[derive(Debug, Serialize)]
struct HealthView<'a> {
    health: Health,
    findings: &'a [Finding],
}

fn show(arguments: &ShowArgs, print: impl FnOnce(&StatusView)) -> Outcome {
    let view = runtime::block_on(status::fetch(&arguments.cluster))?;
    let short = HealthView {
        health: view.health,
        findings: &view.findings,
    };
    output::print(arguments.output, &short, || {
        output::line(&output::coloured(&view.health.to_string()));
        print(&view);
    })?;
    Ok(match view.health {
        Health::Ok => Code::Ok,
        Health::Degraded | Health::Failed => Code::Degraded,
    })
}

/// ` (muted for 2 h 10 min)`, or nothing.
fn muted(finding: &Finding) -> String {
    finding.muted_seconds.map_or_else(String::new, |seconds| {
        let minutes = seconds.div_ceil(60);
        format!(" (muted for {} h {} min)", minutes / 60, minutes % 60)
    })
}

/// One line for each code, with its first finding.
fn print_codes(view: &StatusView) {
    for row in codes(&view.findings).render().into_iter().skip(1) {
        output::line(&row);
    }
}

fn codes(findings: &[Finding]) -> Table {
    let mut counts = BTreeMap::<_, usize>::new();
    for finding in findings {
        *counts.entry(finding.code).or_default() += 1;
    }
    let mut table = Table::new(&["CODE", "FINDING"]);
    for finding in findings {
        let Some(count) = counts.remove(&finding.code) else {
            continue;
        };
        let mark = if finding.caused_by.is_some() { "- " } else { "" };
        table.row([finding.code.to_string(), format!("{mark}{}", summary(finding, count))]);
    }
    table
}

/// Each cause with its remedy, and below it one line for each kind of consequence.
fn detail_lines(findings: &[Finding]) -> Vec<String> {
    let needs_remedy = |it: &Finding| it.caused_by.is_none() || it.severity == Health::Failed;
    let is_alike = |one: &Finding, other: &Finding| {
        let is_of_chain = matches!(one.code, HealthCode::ChainDegraded | HealthCode::ChainFailed);
        (one.code, &one.caused_by) == (other.code, &other.caused_by)
            && (!needs_remedy(one) || (is_of_chain && one.remedy == other.remedy))
    };
    let mut kinds: Vec<(&Finding, usize)> = Vec::new();
    for finding in findings {
        match kinds.iter_mut().rfind(|(first, _)| is_alike(first, finding)) {
            Some((_, count)) => *count += 1,
            None => kinds.push((finding, 1)),
        }
    }
    let mut lines = Vec::new();
    for (finding, count) in kinds {
        let Finding { code, remedy, .. } = finding;
        let what = summary(finding, count);
        if finding.caused_by.is_none() {
            lines.extend([format!("  {what}"), format!("    {code}: {remedy}")]);
        } else {
            lines.push(format!("    - {code}: {what}"));
            lines.extend(needs_remedy(finding).then(|| format!("      {remedy}")));
        }
    }
    lines
}

/// The first of so many like findings.
fn summary(first: &Finding, count: usize) -> String {
    let more = match count {
        1 => String::new(),
        _ => format!("; and {} more", count - 1),
    };
    format!("{}{more}{}", first.detail, muted(first))
}

/// A machine is in hundreds of chains.
const RESYNCS_SHOWN: usize = 5;

fn print_findings(view: &StatusView) {
    for line in detail_lines(&view.findings) {
        output::line(&line);
    }
    for resync in view.resyncs.iter().take(RESYNCS_SHOWN) {
        output::line(&format!("  {}", super::tables::resync_line(resync)));
    }
    if let Some(more @ 1..) = view.resyncs.len().checked_sub(RESYNCS_SHOWN) {
        output::line(&format!("  and {more} more: dfs resync status"));
    }
    if view.findings.iter().all(|finding| finding.severity == Health::Ok) {
        let (members, nodes, chains) = (view.meta.members.len(), view.storage.len(), view.chains.len());
        output::line(&format!(
            "  leader {}, {members} metadata servers, {nodes} storage nodes, {chains} chains, every replica in sync",
            view.meta.leader.as_deref().unwrap_or("none")
        ));
    }
}

/// Columns of running text.
const COLUMNS: usize = 80;

fn print_explanation(code: HealthCode, format: Format) -> Outcome {
    let explanation = explain(code);
    output::print(format, &explanation, || {
        output::line(&format!("{code} ({}): {}", explanation.severity, explanation.summary));
        for (title, part) in explanation.parts() {
            output::paragraph(title);
            for line in wrap(part, COLUMNS) {
                output::line(&format!("  {line}"));
            }
        }
    })
}

fn list(format: Format) -> Outcome {
    let all: Vec<_> = HealthCode::ALL.iter().map(|&code| explain(code)).collect();
    output::print(format, &all, || {
        let mut table = Table::new(&["CODE", "SEVERITY", "MEANING"]);
        for explanation in &all {
            table.row([
                explanation.code.to_string(),
                explanation.severity.to_string(),
                explanation.summary.to_owned(),
            ]);
        }
        table.print();
    })
}

#[derive(Debug, Serialize)]
struct EventView {
    time: String,
    change: HealthChange,
    code: HealthCode,
    subject: String,
    /// As it was when the finding was raised.
    detail: String,
}

impl From<HealthEvent> for EventView {
    fn from(event: HealthEvent) -> Self {
        Self {
            time: output::utc(event.at),
            change: event.change,
            code: event.problem.code,
            subject: event.problem.subject,
            detail: event.problem.detail,
        }
    }
}

pub(crate) fn events(arguments: &EventsArgs) -> Outcome {
    let events = runtime::block_on(async {
        let client = config::find(&arguments.show.cluster)?.connect_admin().await?;
        let events = client.health_events(arguments.since.seconds_ago()).await?;
        client.close().await;
        Outcome::Ok(events)
    })?;
    let views: Vec<EventView> = events.into_iter().map(EventView::from).collect();
    output::print(arguments.show.output, &views, || {
        let mut table = Table::new(&["TIME", "CHANGE", "CODE", "FINDING"]);
        for event in &views {
            let change = match event.change {
                HealthChange::Raised => "raised",
                HealthChange::Cleared => "cleared",
            };
            table.row([
                event.time.clone(),
                change.to_owned(),
                event.code.to_string(),
                event.detail.clone(),
            ]);
        }
        table.print();
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_for_each_code() {
        let finding = |code, detail: &str| Finding::new(code, "", detail.to_owned(), String::new());
        let mut last = finding(HealthCode::MetaDown, "c");
        last.muted_seconds = Some(7_790);
        let found = [
            finding(HealthCode::NodeDown, "a"),
            finding(HealthCode::NodeDown, "b"),
            last,
        ];
        let rows = codes(&found).render();
        assert_eq!(
            rows[1..],
            ["NODE_DOWN  a; and 1 more", "META_DOWN  c (muted for 2 h 10 min)"]
        );
    }

    #[test]
    fn json_names_codes_as_people_do() {
        for &code in HealthCode::ALL {
            assert_eq!(serde_json::to_value(code).unwrap(), code.name());
        }
    }
}
