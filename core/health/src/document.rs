//! The explanations as running text.

use std::fmt::Write as _;

use dfs_common::HealthCode;

use crate::explain::explain;

/// docs/reference/health.md
#[must_use]
pub fn document() -> String {
    let mut text = String::from(INTRODUCTION);
    for &code in HealthCode::ALL {
        let explanation = explain(code);
        let summary = format!("{}. Severity: {}.", explanation.summary, explanation.severity);
        let summary = wrap(&summary, DOCUMENT_COLUMNS).join("\n");
        let _ = write!(text, "\n## {code}\n\n{summary}\n\n");
        for (title, part) in explanation.parts() {
            let lines = wrap(&format!("- {title}: {part}"), DOCUMENT_COLUMNS - 2);
            let _ = writeln!(text, "{}", lines.join("\n  "));
        }
    }
    text + &crate::advice::document()
}

const DOCUMENT_COLUMNS: usize = 100;

const INTRODUCTION: &str = "\
# Health

Printed by `core/health/src/explain.rs`; a test compares it with this file.

`dfs health` prints one line for each kind of finding, and `dfs health detail` prints each cause
with its remedy, and its consequences below it. Each kind has a code, and `dfs health explain CODE` prints its part of this page.
The severity is `failed` if something cannot be read or written, `degraded` if something is missing,
and `ok` if it only needs attention in time.

While a code is muted (`dfs health mute CODE --for 4h`), its findings change neither the exit code
nor the health of the cluster. They are still shown. `dfs events --since 1h` lists when each finding
was raised and cleared.

The remedies use the paths and systemd units of `dfs bootstrap`, with example names for servers.
[Recovery](../guides/recovery.md) has the longer procedures.

A finding stays until a report disproves it. While its server is down, or has not reported to a new
metadata leader, its text ends in \"(as last reported)\".
";

/// Breaks text into lines of at most so many characters, but never inside a `command`.
#[must_use]
pub fn wrap(text: &str, columns: usize) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    let mut in_command = false;
    for word in text.split_whitespace() {
        match words.last_mut() {
            Some(command) if in_command => {
                command.push(' ');
                command.push_str(word);
            }
            _ => words.push(word.to_owned()),
        }
        in_command ^= word.matches('`').count() % 2 == 1;
    }
    let mut lines: Vec<String> = Vec::new();
    for word in words {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= columns => {
                line.push(' ');
                line.push_str(&word);
            }
            _ => lines.push(word),
        }
    }
    lines
}
