//! The report as JSON and as Markdown. Pure.

use std::fmt::{self, Write};

use dfs_audit::witness::log_line;
use dfs_command::output::utc;
use itertools::Itertools;
use schemars::JsonSchema;
use serde::Serialize;

use super::controls::{CONTROLS, Section};
use super::evidence::{Evidence, Sheet, all};
use super::facts::Facts;
use super::gaps::gaps;
use crate::compliance::controls::Framework;

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ComplianceReport")]
pub struct Report {
    pub cluster: String,
    pub made: String,
    pub since: String,
    pub until: String,
    pub controls: Vec<Row>,
    pub evidence: Vec<Evidence>,
    pub checkpoint: CheckpointView,
    pub not_covered: Vec<String>,
}

/// A control, and one part of its evidence.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ControlRow")]
pub struct Row {
    pub framework: Framework,
    pub control: &'static str,
    pub title: &'static str,
    pub section: Section,
    pub done: String,
    pub command: &'static str,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct CheckpointView {
    pub records: u64,
    pub signed_by: String,
    /// A signed note of C2SP.
    pub note: String,
    /// The same in one line, which `dfs audit verify --witness` finds in this file.
    pub line: String,
}

impl Report {
    pub(crate) fn new(facts: &Facts, framework: Option<Framework>) -> Self {
        let evidence = all(facts);
        let wanted = CONTROLS
            .iter()
            .filter(|it| framework.is_none_or(|only| it.framework == only));
        let rows = wanted.flat_map(|control| {
            let of_it = evidence.iter().filter(|part| control.sections.contains(&part.section));
            of_it.map(|part| Row {
                framework: control.framework,
                control: control.number,
                title: control.title,
                section: part.section,
                done: part.summary.clone(),
                command: part.command,
            })
        });
        let signed = &facts.trail.signed;
        Self {
            cluster: facts.status.cluster.to_string(),
            made: utc(facts.made),
            since: utc(facts.period.start),
            until: utc(facts.period.end),
            controls: rows.collect(),
            checkpoint: CheckpointView {
                records: signed.checkpoint.records,
                signed_by: facts.trail.signers.clone(),
                note: signed.note.to_string(),
                line: log_line(&signed.note),
            },
            not_covered: gaps(facts),
            evidence,
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "# Compliance report\n\nCluster {}, from {} to {} (UTC), made at {}.",
            self.cluster, self.since, self.until, self.made
        )?;
        let mut last = None;
        for row in &self.controls {
            if last.replace(row.framework) != Some(row.framework) {
                let head = "| Control | What the cluster did | Shown by |\n|---|---|---|";
                writeln!(f, "\n## {}\n\n{head}", row.framework.title())?;
            }
            let done = cell(&row.done);
            writeln!(f, "| {} {} | {done} | `{}` |", row.control, row.title, row.command)?;
        }
        for part in &self.evidence {
            writeln!(f, "\n## {}\n\n{}.", part.section.title(), cell(&part.summary))?;
            for sheet in &part.tables {
                add_sheet(f, sheet, part.command)?;
            }
        }
        writeln!(
            f,
            "\n## Checkpoint\n\nThe records in this report are among the first {} of the audit trail, for which {} have \
             signed the lines below. They have not signed the report itself. To check the records, export the trail, \
             and compare it with this file: `dfs audit verify TRAIL --witness REPORT`.\n\n```text\n\n{}\n```",
            self.checkpoint.records, self.checkpoint.signed_by, self.checkpoint.note
        )?;
        writeln!(f, "\n## Not covered\n")?;
        self.not_covered.iter().try_for_each(|gap| writeln!(f, "- {gap}."))
    }
}

fn add_sheet(f: &mut dyn Write, sheet: &Sheet, command: &str) -> fmt::Result {
    if sheet.rows.is_empty() {
        return Ok(());
    }
    let rule = vec!["---"; sheet.columns.len()].join("|");
    writeln!(
        f,
        "\n### {}\n\n| {} |\n|{rule}|",
        sheet.title,
        sheet.columns.join(" | ")
    )?;
    for row in &sheet.rows {
        writeln!(f, "| {} |", row.iter().map(|value| cell(value)).join(" | "))?;
    }
    if sheet.omitted > 0 {
        writeln!(f, "\n{} older ones are left out; see: `{command}`", sheet.omitted)?;
    }
    Ok(())
}

/// Text in which nothing counts as Markdown or HTML: users choose the names of files and mounts.
fn cell(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    for char in value.chars() {
        if "\\|<`*[]".contains(char) {
            text.push('\\');
        }
        text.push(if char.is_control() { '?' } else { char });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_change_the_report() {
        let sheet = Sheet {
            title: "Changes",
            columns: &["by", "path"],
            rows: vec![vec!["alice".into(), "/a|b\n<script>[x](y)".into()]],
            omitted: 3,
        };
        let mut text = String::new();
        add_sheet(&mut text, &sheet, "dfs audit tail").unwrap();
        let expected = "\n### Changes\n\n| by | path |\n|---|---|\n| alice | /a\\|b?\\<script>\\[x\\](y) |\n\n\
                        3 older ones are left out; see: `dfs audit tail`\n";
        assert_eq!(text, expected);
        let json = serde_json::to_value(&sheet).unwrap();
        assert_eq!(json["rows"][0]["by"], "alice");
    }
}
