//! Shows how far a pass of an import has come.

use std::io::{self, IsTerminal};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use dfs_admin::report::Progress;
use dfs_backup::Tally;
use dfs_backup::format::Totals;
use dfs_command::output;

const DRAW_EVERY: Duration = Duration::from_millis(200);

/// Without a terminal, progress is a line this often.
const LINE_EVERY: Duration = Duration::from_secs(10);

/// An entry takes about as long as this many bytes, which makes the estimate fair to small files.
const ENTRY_WEIGHT: u64 = 128 << 10;

const fn weight(totals: Totals) -> u64 {
    totals.bytes.saturating_add(totals.entries.saturating_mul(ENTRY_WEIGHT))
}

/// Runs a pass. Its progress has a thread of its own, because every worker may wait for a disk.
pub(super) fn with_progress<E>(
    name: &str,
    (tally, total): (&Tally, Option<Totals>),
    pass: impl FnOnce() -> Result<(), E>,
) -> Result<(), E> {
    tally.restart_progress();
    let (running, ended) = sync_channel::<()>(0);
    thread::scope(|scope| {
        scope.spawn(move || {
            let bar = total
                .filter(|_| io::stderr().is_terminal())
                .map(|total| (Progress::new(name), total));
            let mut printed = Instant::now();
            while ended.recv_timeout(DRAW_EVERY) == Err(RecvTimeoutError::Timeout) {
                if let Some((bar, total)) = &bar {
                    bar.show(weight(tally.done()), weight(*total));
                } else if printed.elapsed() >= LINE_EVERY {
                    printed = Instant::now();
                    print(name, tally.done(), total);
                }
            }
        });
        let _running = running;
        pass()
    })?;
    print(name, tally.done(), total);
    Ok(())
}

fn print(name: &str, Totals { entries, bytes }: Totals, total: Option<Totals>) {
    let bytes = output::bytes(bytes);
    output::complain(&match total {
        Some(total) => format!(
            "{name}: {entries} of {} entries, {bytes} of {}",
            total.entries,
            output::bytes(total.bytes)
        ),
        None => format!("{name}: {entries} entries, {bytes}"),
    });
}
