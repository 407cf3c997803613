//! `dfs bench`: a short workload in a directory, to see what a mount is able to do, and whether
//! that has changed.

mod measure;
mod workload;

use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use dfs_command::system::runtime;
use dfs_command::{Failure, Outcome, output};
use measure::{Row, compare};
use serde::{Deserialize, Serialize};
use workload::{Abort, Workload};

use crate::args::observe::BenchArgs;
use crate::columns::Columns;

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
    let mut table = Columns::of(&view.rows)
        .column("WORK", |it| &it.work)
        .column("COUNT", |it| it.operations)
        .column("PER SECOND", |it| format!("{:.0}", it.per_second))
        .column("MEDIAN", |it| output::duration(it.p50_us))
        .column("P99", |it| output::duration(it.p99_us))
        .optional("MIB/S", |it| it.mib_per_second.map(|mib| format!("{mib:.1}")));
    if let Some(earlier) = earlier {
        output::line(&format!("{}, compared with {}", view.directory, earlier.directory));
        table = table.optional("RATIO", |it| it.ratio.map(|ratio| format!("{ratio:.2}")));
    }
    table.print();
}
