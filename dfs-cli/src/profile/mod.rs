//! `dfs profile`: what programs ask of a mount, and how long it takes, like `strace -c` for a file
//! system. The mount counts its operations anyway; this takes two samples and shows the difference.

mod work;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use dfs_admin::paths::place;
use dfs_command::system::runtime;
use dfs_command::{Failure, Outcome, output};
use dfs_daemon::running;
use serde::Serialize;
use work::{Row, Work};

use crate::args::observe::ProfileArgs;
use crate::columns::Columns;
use crate::observe::scrape;

/// What `-o json` prints. The names are an interface.
#[derive(Debug, Serialize)]
struct View {
    mount_point: String,
    seconds: f64,
    /// Bytes that programs read and the kernel did not have in memory.
    read_bytes: u64,
    written_bytes: u64,
    operations: Vec<Row>,
}

pub(crate) fn run(arguments: &ProfileArgs) -> Outcome {
    // A mount that hangs can be profiled too, so nothing on it is accessed.
    let entry = place::Place::unseen(&arguments.path)?.mount;
    let mount_point = entry.mount_point.display().to_string();
    let Some(process) = running::serving(&entry)? else {
        return Err(Failure::new(format!(
            "{mount_point}: no process on this machine serves this mount, or it belongs to another user"
        )));
    };
    let Some(address) = process.metrics else {
        return Err(Failure::new(format!(
            "{mount_point} exports no metrics; mount it with: dfs mount --metrics 127.0.0.1:9300, or metrics=127.0.0.1:9300 in fstab"
        )));
    };
    // Only one of them can listen there, so the figures may be those of the other one.
    let mut others = running::all().into_iter();
    if let Some(other) = others.find(|other| other.metrics == Some(address) && other.process != process.process) {
        return Err(Failure::new(format!(
            "{mount_point} is to export its metrics at {address}, and so is pid {}; give each its own address",
            other.process.pid
        )));
    }
    let before = sample(address)?;
    let begun = Instant::now();
    runtime::block_on(pause(Duration::from_secs(arguments.seconds.into())))?;
    let seconds = begun.elapsed().as_secs_f64();
    let after = sample(address)?;
    if !after.is_same_process(&before) {
        return Err(Failure::new(format!("{mount_point} was mounted again in the meantime")));
    }
    let view = View {
        mount_point,
        seconds,
        read_bytes: after.read_bytes.saturating_sub(before.read_bytes),
        written_bytes: after.written_bytes.saturating_sub(before.written_bytes),
        operations: after.since(&before),
    };
    output::print(arguments.output, &view, || print(&view))
}

fn sample(address: SocketAddr) -> Outcome<Work> {
    let work = Work::read(&scrape::fetch(address)?);
    if work.is_of_a_mount() {
        return Ok(work);
    }
    Err(Failure::new(format!(
        "{address} has the metrics of something else than a mount"
    )))
}

/// Waits for this long, or until Ctrl-C.
async fn pause(length: Duration) -> Outcome<()> {
    tokio::select! {
        () = tokio::time::sleep(length) => Ok(()),
        interrupted = tokio::signal::ctrl_c() => Ok(interrupted?),
    }
}

fn print(view: &View) {
    output::line(&format!(
        "{} in {:.1} s: {} read, {} written",
        view.mount_point,
        view.seconds,
        output::bytes(view.read_bytes),
        output::bytes(view.written_bytes)
    ));
    Columns::of(&view.operations)
        .if_empty("no program used the mount")
        .column("% TIME", |it| format!("{:.1}", it.share_percent))
        .column("TIME", |it| output::duration(1e6 * it.total_seconds))
        .column("OPERATION", |it| &it.operation)
        .column("COUNT", |it| it.count)
        .column("MEAN", |it| output::duration(it.mean_us))
        .column("P50", |it| output::duration(it.p50_us))
        .column("P99", |it| output::duration(it.p99_us))
        .column("ERRORS", |it| it.errors)
        .print();
}
