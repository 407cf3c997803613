//! Probes a mount, collects what all mounts report, and appends both to a file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use dfs_admin::Admin;
use dfs_admin::observe::sources::{Cursor, Sources};
use dfs_admin::paths::place;
use dfs_command::{Code, Outcome, block_on, files, moment, output};
use dfs_common::NodeName;
use dfs_common::wire::observe::{BUCKETS_US, Outcomes, Question, Relayed};
use dfs_sla::{Counts, Second};
use parking_lot::Mutex;
use rustix::fs::OFlags;
use tokio::time::MissedTickBehavior;

use crate::args::sla::RecordArgs;

const PROBE_EVERY: Duration = Duration::from_millis(250);
const SECOND: Duration = Duration::from_secs(1);

/// A mount keeps its intervals for an hour. One that claims another time has a wrong clock.
const LATE_MAX_S: u64 = 3_700;

/// Bounds on what a mount can make the recording keep. No honest one reaches them.
const MOUNTS_OF_ONE_MAX: usize = 1_024;
const OPERATIONS_MAX: usize = 128;
const NAME_MAX_BYTES: usize = 24;
const REQUESTS_MAX: u64 = 10_000_000;

/// Probes that have ended since the last second was recorded.
#[derive(Debug, Default)]
struct Probes {
    succeeded: AtomicU64,
    failed: AtomicU64,
}

/// Seconds since 1970. It does not follow jumps of the machine's clock.
#[derive(Clone, Copy, Debug)]
struct Clock(i64, Instant);

impl Clock {
    fn second(self) -> i64 {
        self.0 + (self.1.elapsed() + SECOND / 2).as_secs().cast_signed()
    }
}

pub(crate) fn run(arguments: &RecordArgs) -> Outcome {
    let directory = place::Place::of_directory(&arguments.directory)?.path;
    let probed = directory.join(format!(".dfs-probe-{:x}", dfs_tasks::trace::process()));
    let mut probe = Probe {
        path: probed.clone(),
        file: None,
        count: 0,
    };
    let _removal = Removal(probed);
    probe
        .run()
        .with_context(|| format!("cannot probe in {}", directory.display()))?;
    let path = super::file::path(arguments.file.as_deref(), &arguments.cluster)?;
    files::make_directory(
        path.parent()
            .filter(|above| above.file_name().is_some())
            .unwrap_or(Path::new(".")),
    )?;
    let named = || path.display().to_string();
    let mut file = File::options()
        .create(true)
        .append(true)
        .open(&path)
        .with_context(named)?;
    dfs_command::system::lock::take(&file).with_context(|| format!("another dfs sla record writes to {}", named()))?;
    // The last run may have ended within a line.
    file.write_all(b"\n").with_context(named)?;
    let file = Mutex::new(file);
    let append = |second: &Second| -> Outcome<()> {
        let line = serde_json::to_string(second)? + "\n";
        Ok(file.lock().write_all(line.as_bytes()).with_context(named)?)
    };
    block_on(async {
        let stop = dfs_command::system::signals::on_signal()?;
        let sources = Sources::of_cluster(&Admin::for_command(&arguments.cluster)).await?;
        output::line(&format!("recording to {}; for the figures: dfs sla report", named()));
        let probes = Arc::new(Probes::default());
        let clock = Clock(moment::now().to_parts().0, Instant::now());
        let counted = Arc::clone(&probes);
        std::thread::spawn(move || keep_probing(probe, &counted));
        let ended = tokio::select! {
            failed = record_probes(&probes, clock, &append) => failed,
            failed = record_requests(sources, clock, &append) => failed,
            () = stop.cancelled() => Ok(()),
        };
        ended.map(|()| Code::Ok)
    })
}

/// One file that stays open. Making, opening and removing files would fill the audit trail.
struct Probe {
    path: PathBuf,
    file: Option<File>,
    count: u8,
}

impl Probe {
    fn run(&mut self) -> io::Result<()> {
        // Past the kernel's cache.
        let direct = OFlags::DIRECT.bits().cast_signed();
        let open = || {
            File::options()
                .create(true)
                .truncate(false)
                .read(true)
                .write(true)
                .custom_flags(direct)
                .open(&self.path)
        };
        let file = self.file.take().map_or_else(open, Ok)?;
        self.count = self.count.wrapping_add(1);
        let (content, mut read) = ([self.count; 4_096], [0; 4_096]);
        file.write_all_at(&content, 0)?;
        file.sync_all()?;
        file.read_exact_at(&mut read, 0)?;
        if read != content {
            return Err(io::Error::other("it has read other bytes than it wrote"));
        }
        self.file = Some(file);
        Ok(())
    }
}

/// Removes the probe's file at the end, unless the mount hangs.
struct Removal(PathBuf);

impl Drop for Removal {
    fn drop(&mut self) {
        let (path, (done, removed)) = (self.0.clone(), std::sync::mpsc::sync_channel(1));
        std::thread::spawn(move || done.send(fs::remove_file(path).is_ok()));
        let _ = removed.recv_timeout(SECOND);
    }
}

fn keep_probing(mut probe: Probe, probes: &Probes) {
    loop {
        let begun = Instant::now();
        let outcome = if probe.run().is_ok() {
            &probes.succeeded
        } else {
            &probes.failed
        };
        outcome.fetch_add(1, Ordering::Relaxed);
        std::thread::sleep(PROBE_EVERY.saturating_sub(begun.elapsed()));
    }
}

async fn record_probes(probes: &Probes, clock: Clock, append: &impl Fn(&Second) -> Outcome<()>) -> Outcome<()> {
    let mut ticker = tokio::time::interval_at((clock.1 + SECOND).into(), SECOND);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        let is_late = ticker.tick().await.elapsed() > SECOND / 4;
        let [succeeded, failed] = [&probes.succeeded, &probes.failed].map(|count| count.swap(0, Ordering::Relaxed));
        // If this process was stopped, its probes were too, and nothing is known about that time.
        if !is_late || failed > 0 {
            let up = Some(succeeded > 0 && failed == 0);
            append(&Second {
                second: clock.second(),
                up,
                operations: BTreeMap::new(),
            })?;
        }
    }
}

/// `names` has the operations that are recorded so far.
fn is_plausible(outcomes: &Outcomes, names: &mut BTreeSet<String>) -> bool {
    let (operation, buckets) = (&outcomes.operation, &outcomes.buckets);
    if names.len() < OPERATIONS_MAX && operation.len() <= NAME_MAX_BYTES {
        names.insert(operation.clone());
    }
    let is_bucket = |(bound, count): &(u32, u64)| BUCKETS_US.contains(bound) && *count <= REQUESTS_MAX;
    names.contains(operation)
        && buckets.iter().all(is_bucket)
        && outcomes.failed <= buckets.iter().map(|(_, count)| count).sum::<u64>()
}

async fn record_requests(mut sources: Sources, clock: Clock, append: &impl Fn(&Second) -> Outcome<()>) -> Outcome<()> {
    // For each mount: its last interval that is recorded, and when that was.
    let (mut cursor, mut recorded) = (Cursor::since(0), BTreeMap::<(NodeName, u64), (u64, i64)>::new());
    let mut names = BTreeSet::new();
    loop {
        tokio::time::sleep(SECOND / 2).await;
        let mut reports = sources
            .relayed(|after| Question::Intervals { after }, &mut cursor)
            .await;
        reports.sort_by_key(|it| it.report.intervals.first().map(|first| first.sequence));
        let (now, mut lines) = (clock.second(), dfs_sla::Series::default());
        for Relayed { from, report, .. } in reports {
            let processes = recorded.range((from, 0)..=(from, u64::MAX));
            if processes.clone().count() > MOUNTS_OF_ONE_MAX
                && let Some((&quietest, _)) = processes.min_by_key(|(_, (_, at))| *at)
            {
                recorded.remove(&quietest);
            }
            for interval in report.intervals {
                let claimed = interval.ended.to_parts().0;
                let last = recorded.entry((from, report.process)).or_default();
                let second = if claimed.abs_diff(now) <= LATE_MAX_S {
                    claimed.min(now)
                } else {
                    now
                };
                // An earlier run may have recorded what is repeated from before this one.
                if interval.sequence > last.0 && (second >= clock.0 || last.0 > 0) {
                    let counts = interval.outcomes.into_iter().filter(|it| is_plausible(it, &mut names));
                    let counts = counts.map(|it| {
                        let (failed, by_us) = (it.failed, it.buckets.into_iter().collect());
                        (it.operation, Counts { failed, by_us })
                    });
                    lines.add(Second {
                        second,
                        up: None,
                        operations: counts.collect(),
                    });
                }
                *last = (last.0.max(interval.sequence), now);
            }
        }
        recorded.retain(|_, (_, at)| at.abs_diff(now) < 24 * 3_600);
        lines.seconds().try_for_each(append)?;
    }
}
