//! Prints a list as a table, with each heading written next to the value that it names.

use std::fmt::Display;

use dfs_command::{Table, output};

/// A table with one row for each item, built from left to right.
#[must_use]
pub(crate) struct Columns<'a, T> {
    head: Vec<&'a str>,
    rows: Vec<(&'a T, Vec<String>)>,
    if_empty: Option<&'a str>,
}

impl<'a, T> Columns<'a, T> {
    pub(crate) fn of(items: impl IntoIterator<Item = &'a T>) -> Self {
        Self {
            head: Vec::new(),
            rows: items.into_iter().map(|item| (item, Vec::new())).collect(),
            if_empty: None,
        }
    }

    /// Prints this line in place of a table without rows.
    pub(crate) fn if_empty(mut self, line: &'a str) -> Self {
        self.if_empty = Some(line);
        self
    }

    pub(crate) fn column<C: Display>(mut self, heading: &'a str, cell: impl Fn(&'a T) -> C) -> Self {
        self.head.push(heading);
        for row in &mut self.rows {
            row.1.push(cell(row.0).to_string());
        }
        self
    }

    /// A column that has a dash where there is no value.
    pub(crate) fn optional<C: Display>(self, heading: &'a str, cell: impl Fn(&'a T) -> Option<C>) -> Self {
        self.column(heading, |item| {
            cell(item).map_or_else(|| "-".to_owned(), |it| it.to_string())
        })
    }

    pub(crate) fn print(self) {
        if let Some(line) = self.if_empty.filter(|_| self.rows.is_empty()) {
            return output::line(line);
        }
        let mut table = Table::new(&self.head);
        for (_, cells) in self.rows {
            table.row(cells);
        }
        table.print();
    }
}
