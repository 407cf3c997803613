//! Fits long cells into a terminal of 100 columns.

use dfs_command::{Table, output};

/// Widest line of a table.
pub(crate) const WIDTH: usize = 100;

/// Breaks text between words. A longer word gets a line of its own.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Most names in one cell; JSON has all.
const NAMES: usize = 8;

/// `a, b, c and 12 more`.
pub(crate) fn names(all: &[String]) -> String {
    let shown = all[..all.len().min(NAMES)].join(", ");
    match all.len() - all.len().min(NAMES) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

pub(crate) fn print_wrapped(text: &str) {
    for line in wrap(text, WIDTH) {
        output::line(&line);
    }
}

/// Adds a row of cells that may take several lines, each cell with the width of its column.
pub(crate) fn add_row(table: &mut Table, cells: &[(&str, usize)]) {
    let columns: Vec<_> = cells.iter().map(|&(cell, width)| wrap(cell, width)).collect();
    let lines = columns.iter().map(Vec::len).max().unwrap_or(0);
    for line in 0..lines {
        table.row(
            columns
                .iter()
                .map(|column| column.get(line).cloned().unwrap_or_default()),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lists_are_cut() {
        let all: Vec<String> = (1..=10).map(|number| number.to_string()).collect();
        assert_eq!(names(&all), "1, 2, 3, 4, 5, 6, 7, 8 and 2 more");
        assert_eq!(names(&all[..2]), "1, 2");
        assert_eq!(names(&[]), "");
    }

    #[test]
    fn long_cells_take_several_lines() {
        let mut table = Table::new(&["A", "B"]);
        add_row(&mut table, &[("one two three", 7), ("x", 5)]);
        add_row(&mut table, &[("y", 7), ("unbreakable", 5)]);
        let lines = ["A        B", "one two  x", "three", "y        unbreakable"];
        assert_eq!(table.render(), lines);
    }
}
