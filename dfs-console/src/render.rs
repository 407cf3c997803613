//! Turns what commands print into HTML. The templates escape every value.

use std::collections::BTreeMap;

use askama::Template;
use dfs_common::units::readable_size;
use serde_json::Value;

use crate::commands::Commands;
use crate::pages::{Action, Column, Form, PAGES, Page, Section};

/// Of a longer list, a table shows the end.
const ROWS_MAX: usize = 200;

#[derive(Debug, Default)]
struct Cell {
    text: String,
    /// `good`, `poor` or `bad`.
    mood: &'static str,
    percent: Option<u64>,
    link: Option<String>,
}

#[derive(Debug)]
struct Row {
    cells: Vec<Cell>,
    /// Label and command.
    actions: Vec<(&'static str, String)>,
}

#[derive(Debug, Default)]
struct Shown {
    title: &'static str,
    command: String,
    head: Vec<&'static str>,
    rows: Vec<Row>,
    left_out: usize,
    has_row_actions: bool,
    actions: Vec<(&'static str, String)>,
    text: String,
    error: String,
}

#[derive(Debug, Template)]
#[template(path = "sections.html")]
struct Body<'a> {
    page: &'a str,
    sections: Vec<Shown>,
    form_token: &'a str,
}

#[derive(Debug, Template)]
#[template(path = "page.html")]
struct Whole<'a> {
    pages: &'a [Page],
    page: &'a Page,
    /// Label, name and value.
    inputs: Vec<(&'a str, &'a str, &'a str)>,
    notice: &'a str,
    sections: String,
}

/// What one request asks for.
#[derive(Debug)]
pub(crate) struct Asked {
    pub(crate) page: &'static Page,
    pub(crate) query: BTreeMap<String, String>,
    /// `None`: a viewer asks, who gets no buttons.
    pub(crate) form_token: Option<String>,
}

impl Asked {
    fn inputs(&self) -> impl Iterator<Item = (&'static str, &'static str, &str)> {
        self.page.inputs.iter().map(|&(label, option)| {
            let name = option.strip_prefix("--").unwrap_or("id");
            (label, name, self.query.get(name).map_or("", |value| value.trim()))
        })
    }

    pub(crate) async fn whole(&self, commands: &Commands, notice: &str) -> askama::Result<String> {
        let sections = self.sections(commands).await?;
        let (page, inputs) = (self.page, self.inputs().collect());
        Whole {
            pages: PAGES,
            page,
            inputs,
            notice,
            sections,
        }
        .render()
    }

    pub(crate) async fn sections(&self, commands: &Commands) -> askama::Result<String> {
        let (mut sections, mut printed) = (Vec::new(), BTreeMap::new());
        for (index, section) in self.page.sections.iter().enumerate() {
            let mut arguments: Vec<String> = section.command.split(' ').map(str::to_owned).collect();
            let given = self
                .inputs()
                .filter(|(.., value)| !value.is_empty() && index + 1 == self.page.sections.len());
            for (_, name, value) in given {
                match name {
                    "id" if value.bytes().all(|byte| byte.is_ascii_hexdigit()) => arguments.push(value.to_owned()),
                    "id" => {}
                    option => arguments.push(format!("--{option}={value}")),
                }
            }
            let command = arguments.join(" ");
            if !section.columns.is_empty() {
                arguments.push("--output=json".to_owned());
            } else if command == section.command {
                continue;
            }
            if !printed.contains_key(&command) {
                printed.insert(command.clone(), commands.run(&arguments).await);
            }
            let shown = printed[&command].clone().and_then(|text| self.show(section, text));
            let shown = shown.unwrap_or_else(|error| Shown {
                error,
                ..Shown::default()
            });
            sections.push(Shown {
                title: section.title,
                command,
                ..shown
            });
        }
        let (page, form_token) = (self.page.name, self.form_token.as_deref().unwrap_or_default());
        Body {
            page,
            sections,
            form_token,
        }
        .render()
    }

    fn show(&self, section: &Section, text: String) -> Result<Shown, String> {
        if section.columns.is_empty() {
            return Ok(Shown {
                text,
                ..Shown::default()
            });
        }
        let all: Value =
            serde_json::from_str(&text).map_err(|error| format!("the answer is not understood: {error}"))?;
        let found = all.pointer(section.at).unwrap_or(&Value::Null);
        let rows = found.as_array().map_or(std::slice::from_ref(found), Vec::as_slice);
        let left_out = rows.len().saturating_sub(ROWS_MAX);
        let actions = |actions: &[Action], row: &Value| -> Vec<_> {
            let word = |word: &str| {
                word.strip_prefix('{')
                    .map_or_else(|| word.to_owned(), |key| plain(&row[key.trim_end_matches('}')]))
            };
            let allowed = actions.iter().filter(|_| self.form_token.is_some());
            allowed
                .map(|(label, command)| (*label, command.split(' ').map(word).collect::<Vec<_>>().join(" ")))
                .collect()
        };
        let row = |row: &Value| Row {
            cells: section.columns.iter().map(|column| cell(row, column)).collect(),
            actions: actions(section.of_rows, row),
        };
        Ok(Shown {
            head: section.columns.iter().map(|(head, ..)| *head).collect(),
            rows: rows[left_out..].iter().map(row).collect(),
            left_out,
            has_row_actions: !actions(section.of_rows, &Value::Null).is_empty(),
            actions: actions(section.of_all, &Value::Null),
            ..Shown::default()
        })
    }
}

fn plain(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::Bool(yes) => if *yes { "yes" } else { "no" }.to_owned(),
        Value::String(text) => text.clone(),
        Value::Number(number) if number.is_f64() => format!("{:.3}", number.as_f64().unwrap_or_default()),
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}

fn cell(row: &Value, &(_, key, form): &Column) -> Cell {
    let value = row.pointer(&format!("/{key}")).unwrap_or(&Value::Null);
    let mut cell = Cell {
        text: plain(value),
        ..Cell::default()
    };
    match (form, value.as_u64()) {
        (Form::Bytes, Some(bytes)) => cell.text = readable_size(bytes),
        (Form::Nanoseconds, Some(ns)) => cell.text = format!("{:.1} ms", ns as f64 / 1e6),
        (Form::ShareOf(whole), Some(bytes)) => {
            let whole = row[whole].as_u64().filter(|&whole| whole > 0);
            cell.percent = whole.map(|whole| (u128::from(bytes) * 100 / u128::from(whole)) as u64);
            cell.text = readable_size(bytes)
                + &whole
                    .map(|whole| format!(" of {}", readable_size(whole)))
                    .unwrap_or_default();
        }
        (Form::State, _) => {
            cell.mood = match cell.text.as_str() {
                "ok" | "up" | "leader" | "follower" | "cleared" | "low" => "good",
                "degraded" | "raised" | "medium" => "poor",
                _ => "bad",
            };
        }
        (Form::Members, _) => {
            let members = value.as_array().into_iter().flatten();
            let members: Vec<_> = members
                .map(|it| format!("{} {}", plain(&it["name"]), plain(&it["state"])))
                .collect();
            cell.text = members.join(", ");
        }
        (Form::Trace, _) => cell.link = Some(format!("/traces?id={}#why", cell.text)),
        _ => {}
    }
    cell
}
