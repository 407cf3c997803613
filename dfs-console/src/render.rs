//! Turns the answers of operations into HTML. The templates escape every value.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use dfs_api::callers::Standing;
use futures_util::future::join_all;
use itertools::Itertools;
use serde_json::Value;

use crate::cells::{Cell, cell, in_address, plain};
use crate::charts::{Chart, charts};
use crate::commands::Commands;
use crate::layout::{Action, Body, Column, Input, Page, Section};
use crate::overview::{Card, cards};
use crate::pages::PAGES;
use crate::picture::{Picture, picture};
use crate::template::{self, FieldError, Word};

/// Of a longer list, a table shows the end.
const ROWS_MAX: usize = 200;

const HISTORY: &str = "history --period={period}";

pub(crate) type Fields = BTreeMap<String, String>;

/// Who asks, and with which credentials their commands run.
#[derive(Debug)]
pub(crate) struct Visitor {
    /// `None`: they have come with one of the console's tokens.
    pub(crate) user: Option<String>,
    pub(crate) standing: Standing,
    pub(crate) commands: Commands,
    pub(crate) form_token: String,
}

/// What one request asks for.
#[derive(Debug)]
pub(crate) struct PageRequest {
    pub(crate) page: &'static Page,
    pub(crate) query: Fields,
    pub(crate) visitor: Visitor,
}

#[derive(Debug)]
struct Button {
    action: &'static Action,
    /// Unique on the page.
    id: String,
    /// The values that people do not type.
    values: Vec<(&'static str, String)>,
    subject: String,
}

#[derive(Debug)]
struct Row {
    cells: Vec<Cell>,
    buttons: Vec<Button>,
}

#[derive(Debug)]
struct Table {
    head: Vec<&'static str>,
    rows: Vec<Row>,
    left_out: usize,
    has_buttons: bool,
}

#[derive(Debug)]
enum Content {
    Failed(String),

    Table(Table),
    Cards(Vec<Card>),
    Charts(Vec<Chart>),
    Picture(Picture),
}

#[derive(Debug)]
struct SectionView {
    section: &'static Section,
    command: String,
    content: Content,
    buttons: Vec<Button>,
    /// The address at which its list goes on.
    next_page: Option<String>,
}

#[derive(Debug, Template)]
#[template(path = "sections.html")]
struct Sections<'a> {
    asked: &'a PageRequest,
    sections: Vec<SectionView>,
}

#[derive(Debug, Template)]
#[template(path = "page.html")]
struct PageView<'a> {
    asked: &'a PageRequest,
    groups: Vec<Vec<&'static Page>>,
    notice: Option<&'a Result<String, String>>,
    sections: String,
}

#[derive(Debug, Template)]
#[template(path = "login.html")]
pub(crate) struct LoginPage<'a> {
    /// Whether passphrases would be safe on their way here.
    pub(crate) is_private: bool,
    pub(crate) refusal: &'a str,
}

impl PageRequest {
    fn typed(&self, key: &str) -> String {
        self.query.get(key).cloned().unwrap_or_default()
    }

    fn period(&self) -> &str {
        self.query.get("period").map_or("hour", String::as_str)
    }

    /// The page's address with what was typed. `end` follows its name.
    fn address(&self, end: &str) -> String {
        self.address_with(end, &self.query)
    }

    fn address_with(&self, end: &str, query: &Fields) -> String {
        let pair = |(key, value): (&String, &String)| format!("{}={}", in_address(key), in_address(value));
        let query = query.iter().map(pair).join("&");
        format!(
            "/{}{end}{}{query}",
            self.page.name,
            if query.is_empty() { "" } else { "?" }
        )
    }

    /// Each list on a page has a key of its own for its cursor, which ends with `after`.
    fn next_page(&self, section: &Section, cursor: &str) -> Option<String> {
        let key = template::keys(section.command).find(|key| key.ends_with("after"))?;
        let mut query = self.query.clone();
        query.insert(key.to_owned(), cursor.to_owned());
        Some(self.address_with("", &query))
    }

    pub(crate) async fn whole(&self, notice: Option<&Result<String, String>>) -> askama::Result<String> {
        let pages: Vec<_> = PAGES
            .iter()
            .filter(|it| it.seen_from <= self.visitor.standing)
            .collect();
        let groups = pages.chunk_by(|one, other| one.group == other.group);
        let whole = PageView {
            asked: self,
            groups: groups.map(<[_]>::to_vec).collect(),
            notice,
            sections: self.sections().await?,
        };
        whole.render()
    }

    pub(crate) async fn sections(&self) -> askama::Result<String> {
        let words = |command| template::fill(command, |key| self.typed(key));
        let all = self.page.sections.iter();
        let wanted: Vec<_> = all.map(|section| (section, words(section.command))).collect();
        // Sections share the answer of a command.
        let commands = wanted.iter().filter_map(|(_, words)| words.as_ref().ok());
        let answers = commands
            .collect::<BTreeSet<_>>()
            .into_iter()
            .map(async |words| (words.clone(), self.visitor.commands.json(words).await));
        let answers: BTreeMap<_, _> = join_all(answers).await.into_iter().collect();
        let history = words(HISTORY)
            .ok()
            .and_then(|words| answers.get(&words)?.as_ref().ok())
            .map(|(it, _)| it);
        let shown = wanted.iter().enumerate().filter_map(|(place, (section, words))| {
            let (command, answer) = match words {
                Err(FieldError::Missing(_)) => return None,
                Err(unfit) => (String::new(), &Err(unfit.to_string())),
                Ok(words) => (Word::line(words), &answers[words]),
            };
            let buttons = answer
                .as_ref()
                .map(|(all, _)| self.buttons(section.of_all, all, &place.to_string()));
            Some(SectionView {
                section,
                command,
                buttons: buttons.unwrap_or_default(),
                next_page: answer
                    .as_ref()
                    .ok()
                    .and_then(|(_, next)| self.next_page(section, next.as_ref()?)),
                content: match (answer.as_ref().map(|(it, _)| it), section.body) {
                    (Err(error), _) => Content::Failed(error.clone()),

                    (Ok(all), Body::Table(columns)) => Content::Table(self.table((place, section), columns, all)),
                    (Ok(status), Body::Summary) => Content::Cards(cards(status, history.unwrap_or(&Value::Null))),
                    (Ok(history), Body::Charts) => Content::Charts(charts(history)),
                    (Ok(status), Body::Picture) => Content::Picture(picture(status)),
                },
            })
        });
        let sections = shown.collect();
        Sections { asked: self, sections }.render()
    }

    fn table(&self, (place, section): (usize, &Section), columns: &[Column], all: &Value) -> Table {
        let found = all.pointer(section.at).unwrap_or(&Value::Null);
        let rows = match found {
            Value::Array(rows) => rows.clone(),
            Value::Null => Vec::new(),
            row => vec![row.clone()],
        };
        let rows = (section.arrange)(rows);
        let left_out = rows.len().saturating_sub(ROWS_MAX);
        let rows = rows[left_out..].iter().enumerate().map(|(number, row)| Row {
            cells: columns.iter().map(|column| cell(row, column)).collect(),
            buttons: self.buttons(section.of_rows, row, &format!("{place}-{number}")),
        });
        let rows: Vec<_> = rows.collect();
        Table {
            head: columns.iter().map(|(head, ..)| *head).collect(),
            has_buttons: rows.iter().any(|row| !row.buttons.is_empty()),
            rows,
            left_out,
        }
    }

    fn buttons(&self, actions: &'static [Action], row: &Value, id: &str) -> Vec<Button> {
        let offered = actions
            .iter()
            .filter(|it| self.visitor.standing != Standing::Viewer && (it.applies)(row));
        let buttons = offered.enumerate().map(|(number, action)| {
            let is_typed = |key: &&str| action.inputs.iter().any(|(_, typed, _): &Input| typed == key);
            let value = |key| (key, row.get(key).map_or_else(|| self.typed(key), plain));
            let values: Vec<_> = template::keys(action.command)
                .filter(|key| !is_typed(key))
                .map(value)
                .collect();
            Button {
                action,
                id: format!("ask-{id}-{number}"),
                subject: values.iter().map(|(_, value)| value).join(" "),
                values,
            }
        });
        buttons.collect()
    }
}
