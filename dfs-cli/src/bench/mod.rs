//! `dfs bench`: a short workload in a directory, to see what a mount is able to do, and whether
//! that has changed.

mod measure;
mod workload;

use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use dfs_command::system::runtime;
use dfs_command::{Failure, Outcome, Table, output};
use measure::{Row, compare};
use serde::{Deserialize, Serialize};
use workload::{Abort, Workload};

use crate::args::observe::BenchArgs;

/// What `-o json` prints and `--compare` reads. The names are an interface.
#[derive(Debug, Serialize, Deserialize)]
struct View {
    directory: String,
    rows: Vec<Row>,
}

pub(crate) fn run(arguments: &BenchArgs) -> Outcome {
    // A wrong file would be annoying after the measurement.
    let earlier = arguments.compare.as_deref().map(read).transpose()?;
    let mut view = View {
        directory: std::path::absolute(&arguments.directory)?.display().to_string(),
        rows: measure(&arguments.directory, Duration::from_secs(arguments.seconds.into()))?,
    };
    if let Some(earlier) = &earlier {
        compare(&mut view.rows, &earlier.rows);
    }
    output::print(arguments.output, &view, || print(&view, earlier.as_ref()))
}

fn read(path: &Path) -> Outcome<View> {
    let text = dfs_command::files::read_text(path)?;
    serde_json::from_str(&text).map_err(|error| {
        Failure::usage(format!(
            "{}: not a result of dfs bench -o json: {error}",
            path.display()
        ))
    })
}

/// Measures in a new directory, and removes it in every case.
fn measure(directory: &Path, limit: Duration) -> Outcome<Vec<Row>> {
    let own = tempfile::Builder::new().prefix("dfs-bench-").tempdir_in(directory);
    let own = own.with_context(|| format!("cannot create a directory in {}", directory.display()))?;
    let path = own.path().to_owned();
    let not_removed = format!("cannot remove {}", path.display());
    let measured = runtime::block_on(async {
        let stop = dfs_command::system::signals::on_signal()?;
        let work = move || {
            let workload = Workload {
                directory: &path,
                limit,
                stop: &stop,
            };
            workload.run()
        };
        Ok(dfs_tasks::spawn_blocking(work).await?)
    })?;
    let removed = own.close().context(not_removed);
    match measured {
        Ok(rows) => removed.map(|()| rows).map_err(Failure::from),
        Err(Abort::Interrupted) if removed.is_ok() => Err(Failure::new("interrupted; its files are removed")),
        Err(stopped) => Err(stopped.into()),
    }
}

fn print(view: &View, earlier: Option<&View>) {
    let mut head = vec!["WORK", "COUNT", "PER SECOND", "MEDIAN", "P99", "MIB/S"];
    if let Some(earlier) = earlier {
        output::line(&format!("{}, compared with {}", view.directory, earlier.directory));
        head.push("RATIO");
    }
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let mut table = Table::new(&head);
    for row in &view.rows {
        let mut cells = vec![
            row.work.clone(),
            row.operations.to_string(),
            format!("{:.0}", row.per_second),
            output::duration(row.p50_us),
            output::duration(row.p99_us),
            or_dash(row.mib_per_second.map(|mib| format!("{mib:.1}"))),
        ];
        if earlier.is_some() {
            cells.push(or_dash(row.ratio.map(|ratio| format!("{ratio:.2}"))));
        }
        table.row(cells);
    }
    table.print();
}
