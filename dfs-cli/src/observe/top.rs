//! `dfs top`: who works, and who waits.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use dfs_common::wire::audit::AUDIT_PATHS_MAX;
use dfs_common::wire::observe::{Question, Relayed};
use dfs_console::{Key, Screen, Sheet};
use serde::Serialize;

use super::rows::{Names, Row, rows};
use super::sources::{Cursor, Sources};
use crate::args::{Dimension, Format, Order, TopArgs};
use crate::failure::{Code, Failure, Outcome};
use crate::output::{self, Table};
use crate::system::runtime::runtime;

const EVERY: Duration = Duration::from_secs(1);

/// Names are left out if the leader takes longer.
const PATIENCE: Duration = Duration::from_secs(2);

/// Inodes whose paths are asked for in one look.
const PATHS_MAX: usize = 4 * AUDIT_PATHS_MAX;

const KEYS: &str = "tab: rows by   s: sort   up, down, enter: look into a row   backspace: back   q: quit";

#[derive(Debug, Serialize)]
struct View {
    /// The figures of the rows are sums over this time.
    seconds: u32,
    rows: Vec<Row>,
}

struct Top {
    sources: Sources,
    seconds: u32,
    by: Dimension,
    order: Order,
    filter: Vec<(Dimension, String)>,
    reports: Vec<Relayed>,
    names: Names,
}

fn name_of(value: &impl ValueEnum) -> String {
    value
        .to_possible_value()
        .map(|value| value.get_name().to_owned())
        .unwrap_or_default()
}

fn next<T: ValueEnum + Copy + PartialEq>(value: T) -> T {
    let mut later = T::value_variants().iter().cycle().skip_while(|other| **other != value);
    later.nth(1).copied().unwrap_or(value)
}

pub(crate) fn run(arguments: &TopArgs) -> Outcome {
    let runtime = runtime()?;
    let mut top = Top {
        sources: runtime.block_on(Sources::of_cluster(&arguments.show.cluster))?,
        seconds: arguments.seconds,
        by: arguments.by,
        order: arguments.sort,
        filter: arguments.filter.clone(),
        reports: Vec::new(),
        names: Names::default(),
    };
    runtime.block_on(top.look());
    if top.reports.is_empty()
        && let Some(admin) = &top.sources.admin
        && !top.sources.silent.is_empty()
    {
        runtime.block_on(admin.status()).map_err(Failure::plain)?;
    }
    if arguments.once || arguments.show.output == Format::Json || !std::io::stdout().is_terminal() {
        let (sheet, view) = (
            top.sheet(0),
            View {
                seconds: top.seconds,
                rows: top.rows(),
            },
        );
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
        screen.draw(&top.sheet(selected))?;
        match screen.key(EVERY.saturating_sub(looked.elapsed()))? {
            Some(Key::Interrupt | Key::Character('q')) => return Ok(Code::Ok),
            Some(Key::Up) => selected = selected.saturating_sub(1),
            Some(Key::Down) => selected += 1,
            Some(Key::Tab) => top.by = next(top.by),
            Some(Key::Character('s')) => top.order = next(top.order),
            Some(Key::Enter) if !rows.is_empty() => {
                top.filter.retain(|(dimension, _)| *dimension != top.by);
                top.filter.push((top.by, rows.swap_remove(selected).name));
                (top.by, selected) = (within(top.by), 0);
            }
            Some(Key::Back) => top.by = top.filter.pop().map_or(top.by, |(dimension, _)| dimension),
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

impl Top {
    async fn look(&mut self) {
        self.reports = self
            .sources
            .relayed(|after| Question::Intervals { after }, &mut Cursor::since(self.seconds))
            .await;
        let _ = tokio::time::timeout(PATIENCE, self.find_names()).await;
    }

    async fn find_names(&mut self) -> Option<()> {
        let admin = self.sources.admin.as_ref()?;
        self.names.users = admin.principals().await.ok()?.all;
        if self.by != Dimension::Directory
            && self
                .filter
                .iter()
                .all(|(dimension, _)| *dimension != Dimension::Directory)
        {
            return None;
        }
        let intervals = self.reports.iter().flat_map(|it| &it.report.intervals);
        let inodes: BTreeSet<_> = intervals
            .flat_map(|it| &it.activity)
            .filter_map(|(it, _)| it.inode)
            .collect();
        self.names.paths.retain(|inode, _| inodes.contains(inode));
        let unknown: Vec<_> = inodes
            .into_iter()
            .filter(|inode| !self.names.paths.contains_key(inode))
            .take(PATHS_MAX)
            .collect();
        for inodes in unknown.chunks(AUDIT_PATHS_MAX) {
            let paths = admin.paths_of(inodes.to_vec()).await.ok()?.into_iter();
            let paths = paths.map(|path| path.map(|path| String::from_utf8_lossy(&path).into_owned()));
            self.names.paths.extend(inodes.iter().copied().zip(paths));
        }
        Some(())
    }

    fn rows(&self) -> Vec<Row> {
        rows(&self.reports, &self.names, (self.by, self.order), &self.filter)
    }

    fn sheet(&self, selected: usize) -> Sheet {
        let seconds = u64::from(self.seconds);
        let cells = |Row { name, tally }| {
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
        let filter = self
            .filter
            .iter()
            .map(|(dimension, name)| format!("{}={name}", name_of(dimension)));
        let silent = self.sources.silent.keys().map(|name| format!("{name} does not answer"));
        let first = format!("the last {seconds} s, sorted by {}", name_of(&self.order));
        let head = ["REQUESTS/S", "READ/S", "WRITTEN/S", "WAITING", "MEAN", "ERRORS"].map(str::to_owned);
        Sheet {
            title: [first]
                .into_iter()
                .chain(filter)
                .chain(silent)
                .collect::<Vec<_>>()
                .join(", "),
            head: [name_of(&self.by).to_uppercase()].into_iter().chain(head).collect(),
            rows: self.rows().into_iter().map(cells).collect(),
            selected,
            footer: KEYS.to_owned(),
        }
    }
}
