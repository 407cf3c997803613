//! Output to stdout and stderr: lines, tables, JSON. Colour appears only on a terminal.
//!
//! Names come from users, so everything that is printed passes through [`escaped`].

use std::fmt::Write as _;
use std::io::{IsTerminal, Write};

use anstyle::AnsiColor;
use dfs_common::Timestamp;
pub use dfs_common::units::readable_size as bytes;
use serde::Serialize;
use time::{SignedDuration, UtcDateTime};

use crate::args::Format;
use crate::failure::{Code, Outcome};

/// Encloses a state that is to be coloured. No name of a file can contain it.
const COLOUR_MARK: char = '\0';

/// Writes what a terminal would obey, and what reorders or breaks a line, as in a JSON string. So
/// JSON stays valid.
pub fn escaped(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for character in text.chars() {
        let is_layout = matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        match character {
            '\n' | '\r' | '\t' => plain.extend(character.escape_default()),
            _ if character.is_control() || is_layout => drop(write!(plain, "\\u{:04x}", u32::from(character))),
            _ => plain.push(character),
        }
    }
    plain
}

/// Prints one line to stdout. A closed pipe is no error, because `dfs status | head` is legitimate.
pub fn line(text: &str) {
    let parts = text.split(COLOUR_MARK).map(escaped).enumerate();
    let text: String = parts
        .map(|(at, part)| if at % 2 == 1 { paint(&part) } else { part })
        .collect();
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}

/// Prints an empty line, and then this one.
pub fn paragraph(text: &str) {
    line("");
    line(text);
}

/// Prints a text whose line breaks are its own, not those of names in it.
pub fn document(text: &str) {
    text.split('\n').for_each(line);
}

/// Prints one line to stderr, after the program's name.
pub fn complain(text: &str) {
    let _ = writeln!(std::io::stderr().lock(), "dfs: {}", escaped(text));
}

pub fn json<T: Serialize>(value: &T) -> Outcome<()> {
    document(&serde_json::to_string_pretty(value)?);
    Ok(())
}

/// Prints `value` as JSON, or calls `table` to print it.
pub fn print<T: Serialize>(format: Format, value: &T, table: impl FnOnce()) -> Outcome {
    match format {
        Format::Json => json(value)?,
        Format::Table => table(),
    }
    Ok(Code::Ok)
}

/// Prints a line for each name and its value.
pub fn fields<'a>(fields: impl IntoIterator<Item = (&'a str, String)>) {
    for (name, value) in fields {
        line(&format!("{:<13}{value}", name.to_lowercase()));
    }
}

/// Text from another machine without control characters, for a screen that is drawn, not printed.
pub fn harmless(text: &str) -> String {
    text.replace(char::is_control, "?")
}

/// A list as one cell of a table.
pub fn or_dash(items: &[String]) -> String {
    if items.is_empty() {
        "-".to_owned()
    } else {
        items.join(",")
    }
}

/// The state, marked so that [`line()`] colours it.
pub fn coloured(state: &str) -> String {
    if is_colourful() {
        format!("{COLOUR_MARK}{state}{COLOUR_MARK}")
    } else {
        state.to_owned()
    }
}

fn is_colourful() -> bool {
    std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none()
}

fn paint(state: &str) -> String {
    if !is_colourful() {
        return state.to_owned();
    }
    let colour = match state {
        "ok" | "serving" | "running" | "up" | "leader" | "follower" => AnsiColor::Green,
        "degraded" | "syncing" | "waiting" | "stopped" => AnsiColor::Yellow,
        _ => AnsiColor::Red,
    };
    let style = colour.on_default();
    format!("{style}{state}{style:#}")
}

/// A table whose columns are as wide as their widest cell.
#[derive(Debug)]
pub struct Table {
    rows: Vec<Vec<String>>,
}

impl Table {
    pub fn new(head: &[&str]) -> Self {
        Self {
            rows: vec![head.iter().map(|&cell| cell.to_owned()).collect()],
        }
    }

    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.rows.push(cells.into_iter().collect());
    }

    pub fn print(&self) {
        for row in self.render() {
            line(&row);
        }
    }

    pub fn render(&self) -> Vec<String> {
        let columns = self.rows.iter().map(Vec::len).max().unwrap_or(0);
        let widths: Vec<_> = (0..columns)
            .map(|column| {
                let cells = self.rows.iter().filter_map(|row| row.get(column));
                cells.map(|cell| visible_width(cell)).max().unwrap_or(0)
            })
            .collect();
        self.rows
            .iter()
            .map(|row| {
                let padded = row.iter().zip(&widths).map(|(cell, &width)| {
                    let blanks = width - visible_width(cell);
                    format!("{cell}{}", " ".repeat(blanks))
                });
                padded.collect::<Vec<_>>().join("  ").trim_end().to_owned()
            })
            .collect()
    }
}

/// The number of characters that [`line()`] shows.
fn visible_width(cell: &str) -> usize {
    cell.split(COLOUR_MARK).map(|part| escaped(part).chars().count()).sum()
}

pub fn utc(time: Timestamp) -> String {
    let (seconds, _) = time.to_parts();
    let at = UtcDateTime::UNIX_EPOCH + SignedDuration::seconds(seconds);
    format!(
        "{:04}-{:02}-{:02}T{:02}:{:02}:{:02}Z",
        at.year(),
        u8::from(at.month()),
        at.day(),
        at.hour(),
        at.minute(),
        at.second()
    )
}

/// A duration in the unit that suits it: `7.1 us`, `250 us`, `1.2 ms`, `12.0 s`.
pub fn duration(us: f64) -> String {
    match us {
        ..10.0 => format!("{us:.1} us"),
        ..1e3 => format!("{us:.0} us"),
        ..1e6 => format!("{:.1} ms", us / 1e3),
        _ => format!("{:.1} s", us / 1e6),
    }
}

/// Prints a table with one row for each item.
pub fn table<'a, T, const N: usize>(head: [&str; N], items: &'a [T], cells: impl Fn(&'a T) -> [String; N]) {
    let mut table = Table::new(&head);
    for item in items {
        table.row(cells(item));
    }
    table.print();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_moves_the_cursor_or_breaks_a_line() {
        let name = "a\x1b[2J\n\u{9b}\u{202e}ä";
        assert_eq!(escaped(name), r"a\u001b[2J\n\u009b\u202eä");
        let json = escaped(&serde_json::to_string(name).unwrap());
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), name);
    }

    #[test]
    fn columns_line_up_whatever_the_colour() {
        let mut table = Table::new(&["NAME", "STATE"]);
        table.row(["a".into(), "\u{1b}[32mok\u{1b}[0m".into()]);
        table.row(["longer".into(), "x".into()]);
        let rows = table.render();
        assert_eq!(rows[0], "NAME    STATE");
        assert_eq!(rows[1], "a       \u{1b}[32mok\u{1b}[0m");
        assert_eq!(rows[2], "longer  x");
    }

    #[test]
    fn durations_have_the_unit_that_suits_them() {
        let texts = [0.0, 7.12, 250.4, 1_234.0, 2.5e6].map(duration);
        assert_eq!(texts, ["0.0 us", "7.1 us", "250 us", "1.2 ms", "2.5 s"]);
    }

    #[test]
    fn times_are_utc() {
        let at = |seconds| utc(Timestamp::from_parts(seconds, 0));
        assert_eq!(at(0), "1970-01-01T00:00:00Z");
        assert_eq!(at(951_782_399), "2000-02-28T23:59:59Z");
        assert_eq!(at(951_782_400), "2000-02-29T00:00:00Z");
        assert_eq!(at(1_795_658_154), "2026-11-26T01:55:54Z");
        assert_eq!(at(-1), "1969-12-31T23:59:59Z");
    }
}
