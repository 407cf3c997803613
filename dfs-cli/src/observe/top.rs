//! `dfs top`: who works, and who waits.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use dfs_admin::Admin;
use dfs_admin::observe::rows::{Dimension, TopRow};
use dfs_admin::observe::top::Top;
use dfs_command::system::runtime::runtime;
use dfs_command::{Code, Format, Outcome, Table, output};
use dfs_console::{KeyCode, QUIT, Screen, Sheet};
use itertools::Itertools;

use crate::args::traces::TopArgs;

const EVERY: Duration = Duration::from_secs(1);

const KEYS: &str = "tab: rows by   s: sort   up, down, enter: look into a row   backspace: back   q: quit";

fn name_of(value: &impl ValueEnum) -> String {
    value
        .to_possible_value()
        .map_or_default(|value| value.get_name().to_owned())
}

fn next<T: ValueEnum + Copy + PartialEq>(value: T) -> T {
    let mut later = T::value_variants().iter().cycle().skip_while(|other| **other != value);
    later.nth(1).copied().unwrap_or(value)
}

pub(crate) fn run(arguments: &TopArgs) -> Outcome {
    let runtime = runtime()?;
    let mut top = runtime.block_on(Top::begin(
        &Admin::for_command(&arguments.show.cluster),
        &arguments.request,
    ))?;
    if arguments.once || arguments.show.output == Format::Json || !std::io::stdout().is_terminal() {
        let (sheet, view) = (sheet(&top, 0), top.view());
        runtime.block_on(top.sources.close());
        return output::print(arguments.show.output, &view, || {
            let mut table = Table::new(&sheet.head.iter().map(String::as_str).collect::<Vec<_>>());
            sheet.rows.into_iter().for_each(|row| table.row(row));
            table.print();
        });
    }
    let (mut screen, mut selected, mut looked) = (Screen::open()?, 0_usize, Instant::now());
    loop {
        let mut rows = top.rows();
        selected = selected.min(rows.len().saturating_sub(1));
        screen.draw(&sheet(&top, selected))?;
        match screen.key(EVERY.saturating_sub(looked.elapsed()))? {
            Some(QUIT) => return Ok(Code::Ok),
            Some(KeyCode::Up) => selected = selected.saturating_sub(1),
            Some(KeyCode::Down) => selected += 1,
            Some(KeyCode::Tab) => top.by = next(top.by),
            Some(KeyCode::Char('s')) => top.order = next(top.order),
            Some(KeyCode::Enter) if !rows.is_empty() => {
                top.filter.retain(|(dimension, _)| *dimension != top.by);
                top.filter.push((top.by, rows.swap_remove(selected).name));
                (top.by, selected) = (within(top.by), 0);
            }
            Some(KeyCode::Esc | KeyCode::Backspace) => {
                top.by = top.filter.pop().map_or(top.by, |(dimension, _)| dimension);
            }
            _ => {}
        }
        if looked.elapsed() >= EVERY {
            runtime.block_on(top.look());
            looked = Instant::now();
        }
    }
}

/// What the rows are after a look into a row of this dimension.
const fn within(dimension: Dimension) -> Dimension {
    match dimension {
        Dimension::User => Dimension::Directory,
        Dimension::Directory => Dimension::Operation,
        Dimension::Mount | Dimension::Operation => Dimension::User,
        Dimension::Chain => Dimension::Node,
        Dimension::Node => Dimension::Mount,
    }
}

fn sheet(top: &Top, selected: usize) -> Sheet {
    let seconds = u64::from(top.seconds);
    let cells = |TopRow { name, tally }| {
        vec![
            name,
            format!("{:.1}", tally.count as f64 / seconds as f64),
            output::bytes(tally.read_bytes / seconds),
            output::bytes(tally.written_bytes / seconds),
            format!("{:.2}", tally.waited_ns as f64 / 1e9 / seconds as f64),
            output::duration(tally.waited_ns as f64 / 1e3 / tally.count.max(1) as f64),
            tally.errors.to_string(),
        ]
    };
    let filter = top
        .filter
        .iter()
        .map(|(dimension, name)| format!("{}={name}", name_of(dimension)));
    let silent = top.sources.silent.keys().map(|name| format!("{name} does not answer"));
    let first = format!("the last {seconds} s, sorted by {}", name_of(&top.order));
    let head = ["REQUESTS/S", "READ/S", "WRITTEN/S", "WAITING", "MEAN", "ERRORS"].map(str::to_owned);
    Sheet {
        title: [first].into_iter().chain(filter).chain(silent).join(", "),
        head: [name_of(&top.by).to_uppercase()].into_iter().chain(head).collect(),
        rows: top.rows().into_iter().map(cells).collect(),
        selected,
        footer: KEYS.to_owned(),
    }
}
