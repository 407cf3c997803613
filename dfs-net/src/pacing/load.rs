//! Measures whether a server's threads or its machine's processors are busy.

use std::time::{Duration, Instant};

use tokio::runtime::RuntimeMetrics;

use super::rule::{Load, WINDOW};

/// A queue whose server is busy half of the time doubles the time of a request (M/M/1).
const THREADS_BUSY_PERCENT: u32 = 50;

/// The same limit for the machine. It is higher, because a thread can run on any processor.
const MACHINE_BUSY_PERCENT: u32 = 70;

/// Times of all processors since the machine started, in the kernel's ticks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Ticks {
    busy: u64,
    all: u64,
}

impl Ticks {
    /// Parses the first line of `/proc/stat`. Programs with a low priority delay nobody, so their
    /// time does not count as busy.
    fn parse(stat: &str) -> Option<Self> {
        let words = stat.lines().next()?.split_whitespace().skip(1);
        let ticks: Vec<u64> = words.map_while(|word| word.parse().ok()).collect();
        let [user, nice, system, idle, io_wait, interrupts, soft_interrupts, ..] = ticks[..] else {
            return None;
        };
        let busy = user + system + interrupts + soft_interrupts;
        let all = busy + nice + idle + io_wait;
        Some(Self { busy, all })
    }
}

pub(super) struct Gauge {
    runtime: RuntimeMetrics,
    last: Option<(Instant, Duration, Ticks)>,
}

impl Gauge {
    pub(super) const fn new(runtime: RuntimeMetrics) -> Self {
        Self { runtime, last: None }
    }

    pub(super) fn threads(&self) -> u32 {
        self.runtime.num_workers() as u32
    }

    /// The load since the last call, if that was recent. Without `/proc`, only the threads count.
    pub(super) fn read(&mut self, now: Instant) -> Load {
        let workers = 0..self.runtime.num_workers();
        let worked: Duration = workers
            .map(|worker| self.runtime.worker_total_busy_duration(worker))
            .sum();
        let stat = std::fs::read_to_string("/proc/stat").unwrap_or_default();
        let ticks = Ticks::parse(&stat).unwrap_or_default();
        let last = self.last.replace((now, worked, ticks));
        let Some((then, worked_then, ticks_then)) = last.filter(|&(then, ..)| now - then < WINDOW * 10) else {
            return Load::Spare;
        };
        let available = (now - then) * self.threads();
        let (busy, all) = (
            ticks.busy.saturating_sub(ticks_then.busy),
            ticks.all.saturating_sub(ticks_then.all),
        );
        if worked.saturating_sub(worked_then) * 100 > available * THREADS_BUSY_PERCENT
            || busy * 100 > all * u64::from(MACHINE_BUSY_PERCENT)
        {
            Load::Busy
        } else {
            Load::Spare
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_and_low_priorities_are_not_busy() {
        let ticks = Ticks::parse("cpu  1 2 4 8 16 32 64 0 0 0\ncpu0 1 1 1 1 1 1 1\n");
        assert_eq!(ticks, Some(Ticks { busy: 101, all: 127 }));
        assert_eq!(Ticks::parse("cpu 1 2"), None);
    }
}
