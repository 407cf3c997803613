//! `dfs health` and `dfs events`: what is wrong, what the codes mean, and when findings were raised
//! and cleared.

use dfs_admin::cluster::health::{EventView, change_name};
use dfs_admin::cluster::status::StatusView;
use dfs_admin::{Admin, Empty};
use dfs_command::{Code, Format, Outcome, ShowArgs, Table, output};
use dfs_common::HealthCode;
use dfs_health::{Finding, Health, explain, wrap};
use itertools::Itertools;

use crate::args::health::{HealthArgs, HealthVerb};
use crate::calling;
use crate::columns::Columns;

pub(crate) fn run(arguments: &HealthArgs) -> Outcome {
    match &arguments.verb {
        None if arguments.detail.is_some() => show(&arguments.show, print_findings),
        None => show(&arguments.show, print_codes),
        Some(HealthVerb::Detail(show_args)) => show(show_args, print_findings),
        Some(HealthVerb::Explain { code, output }) => print_explanation(*code, *output),
        Some(HealthVerb::List { output }) => list(*output),
        Some(HealthVerb::Mute(it)) => it.send(Admin::health_mute),
        Some(HealthVerb::Unmute(it)) => it.send(Admin::health_unmute),
    }
}

fn show(arguments: &ShowArgs, print: impl FnOnce(&StatusView)) -> Outcome {
    let view = calling::call(&arguments.cluster, Admin::health, &Empty {})?;
    output::print(arguments.output, &view, || {
        output::line(&output::coloured(&view.health.to_string()));
        print(&view.status);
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
    let mut counts = findings.iter().counts_by(|finding| finding.code);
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
        Columns::of(&all)
            .column("CODE", |it| it.code)
            .column("SEVERITY", |it| it.severity)
            .column("MEANING", |it| it.summary)
            .print();
    })
}

pub(crate) fn print_events(events: &[EventView]) {
    Columns::of(events)
        .column("TIME", |it| &it.time)
        .column("CHANGE", |it| change_name(it.change))
        .column("CODE", |it| it.code)
        .column("FINDING", |it| &it.detail)
        .print();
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
