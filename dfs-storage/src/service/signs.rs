//! What this node observes of its own disk and its neighbours, for its heartbeats. The meters are
//! pure: callers pass in the time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use dfs_common::wire::meta::{Pace, Unheard};
use dfs_common::{Incarnation, StorageId};
use parking_lot::Mutex;

/// Samples that make a figure: the last `SAMPLES`, if at least `SAMPLES_MIN` of them are no older
/// than `SAMPLE_AGE_MS`.
const SAMPLES: usize = 5;
const SAMPLES_MIN: usize = 3;
const SAMPLE_AGE_MS: u64 = 2_000;

/// Neighbours that answered within this time are not reported.
const WELL_MS: u64 = 250;

/// How quick one kind of work is. The median, so that a single hiccup of a disk does not count.
#[derive(Debug, Default)]
pub(crate) struct PaceMeter {
    /// When each piece of work ended (in milliseconds), and how long it took (in microseconds).
    done: VecDeque<(u64, u32)>,
    /// Start of each piece of work that is still running, in microseconds.
    running: BTreeMap<u64, u64>,
    next: u64,
    ended: u32,
}

impl PaceMeter {
    /// Starts a piece of work. The result identifies it to [`Self::end`].
    pub(crate) fn begin(&mut self, now_us: u64) -> u64 {
        self.next += 1;
        self.running.insert(self.next, now_us);
        self.next
    }

    pub(crate) fn end(&mut self, work: u64, now_us: u64) {
        let Some(begun) = self.running.remove(&work) else {
            return;
        };
        if self.done.len() >= SAMPLES {
            self.done.pop_front();
        }
        self.ended = self.ended.wrapping_add(1);
        let took = u32::try_from(now_us.saturating_sub(begun)).unwrap_or(u32::MAX);
        self.done.push_back((now_us / 1_000, took));
    }

    /// Ends a piece of work that does not count as a sample.
    pub(crate) fn forget(&mut self, work: u64) {
        self.running.remove(&work);
    }

    pub(crate) fn pace(&self, now_us: u64) -> Pace {
        let oldest = self.running.values().min();
        let running_us = oldest.map_or(0, |&begun| {
            u32::try_from(now_us.saturating_sub(begun)).unwrap_or(u32::MAX)
        });
        let recent = |&&(ended, _): &&(u64, u32)| (now_us / 1_000).saturating_sub(ended) <= SAMPLE_AGE_MS;
        let mut took: Vec<u32> = self.done.iter().filter(recent).map(|&(_, took)| took).collect();
        took.sort_unstable();
        let mut median_us = (took.len() >= SAMPLES_MIN).then(|| took[took.len() / 2]);
        // Work that already takes longer than the median counts as one more sample.
        if let Some(median) = median_us.filter(|&median| running_us > median) {
            let at = took.partition_point(|&other| other <= running_us);
            took.insert(at, running_us);
            median_us = Some(took[took.len() / 2].max(median));
        }
        Pace {
            median_us,
            running_us,
            done: self.ended,
        }
    }
}

/// A [`PaceMeter`] with a clock, shared between threads.
#[derive(Debug)]
pub(crate) struct Meter {
    origin: Instant,
    inner: Mutex<PaceMeter>,
}

impl Default for Meter {
    fn default() -> Self {
        Self {
            origin: Instant::now(),
            inner: Mutex::default(),
        }
    }
}

impl Meter {
    fn now_us(&self) -> u64 {
        u64::try_from(self.origin.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    pub(crate) fn measure<T>(&self, work: impl FnOnce() -> T) -> T {
        let begun = self.inner.lock().begin(self.now_us());
        let result = work();
        self.inner.lock().end(begun, self.now_us());
        result
    }

    /// Measures work that is larger than what peers do: it is visible while it runs, so that a hang
    /// is noticed, but is no sample afterwards.
    pub(crate) fn watch<T>(&self, work: impl FnOnce() -> T) -> T {
        let begun = self.inner.lock().begin(self.now_us());
        let result = work();
        self.inner.lock().forget(begun);
        result
    }

    /// What runs now, and what has run, says nothing about the disk.
    pub(crate) fn forget_all(&self) {
        let mut meter = self.inner.lock();
        meter.running.clear();
        meter.done.clear();
    }

    /// Number of pieces of work started so far.
    pub(crate) fn begun(&self) -> u64 {
        self.inner.lock().next
    }

    pub(crate) fn pace(&self) -> Pace {
        self.inner.lock().pace(self.now_us())
    }
}

/// When each neighbour last answered.
#[derive(Debug, Default)]
pub(crate) struct Neighbours {
    /// Per neighbour: its process, and its last answer (or, with none, our first question to that
    /// process). Not the time of the question that was answered: an answer that waited behind a
    /// burst of data is late, but does not mean a broken link.
    heard: BTreeMap<StorageId, (Incarnation, u64)>,
    asked_ms: u64,
    /// In how many tests in a row a neighbour has taken no new connection.
    barred: BTreeMap<StorageId, u32>,
}

/// Whether a neighbour that runs takes new connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Entrance {
    Open,
    Barred,
}

impl Neighbours {
    /// After so many, its answers on an old connection do not count.
    const BARRED_MAX: u32 = 3;

    /// The result of a test, which has included all that are [`Self::doubted`]. If nobody takes a
    /// connection, the firewall is more likely about this node than about mounts.
    pub(crate) fn note_entrances(&mut self, found: &BTreeMap<StorageId, Entrance>) {
        let is_telling = found.values().any(|it| *it == Entrance::Open);
        let nodes = found
            .iter()
            .filter(|(_, it)| is_telling && **it == Entrance::Barred)
            .map(|(&node, _)| node);
        let count = |node| {
            self.barred
                .get(&node)
                .map_or(1, |count| Self::BARRED_MAX.min(count + 1))
        };
        self.barred = nodes.map(|node| (node, count(node))).collect();
    }

    pub(crate) fn is_barred(&self, node: StorageId) -> bool {
        self.barred.get(&node) == Some(&Self::BARRED_MAX)
    }

    pub(crate) fn doubted(&self) -> std::collections::BTreeSet<StorageId> {
        self.barred.keys().copied().collect()
    }

    /// Sets the neighbours that are asked from now on.
    pub(crate) fn ask(&mut self, now_ms: u64, neighbours: &BTreeMap<StorageId, Incarnation>, every_ms: u64) {
        // The time in which this process stood still does not count against anybody.
        let lost_ms = now_ms.saturating_sub(self.asked_ms).saturating_sub(2 * every_ms);
        self.asked_ms = now_ms;
        // A neighbour that has restarted is measured from now on.
        self.heard
            .retain(|node, (process, _)| neighbours.get(node) == Some(process));
        for (_, heard) in self.heard.values_mut() {
            *heard = (*heard + lost_ms).min(now_ms);
        }
        for (&node, &process) in neighbours {
            self.heard.entry(node).or_insert((process, now_ms));
        }
    }

    pub(crate) fn answered(&mut self, node: StorageId, now_ms: u64) {
        let counts = !self.is_barred(node);
        if let Some((_, heard)) = self.heard.get_mut(&node)
            && counts
        {
            *heard = now_ms.max(*heard);
        }
    }

    /// Neighbours that have not answered, and for how long. Empty if this process has stood still
    /// since it last asked.
    pub(crate) fn unheard(&self, now_ms: u64) -> Vec<Unheard> {
        if now_ms.saturating_sub(self.asked_ms) > WELL_MS {
            return Vec::new();
        }
        let silent = self
            .heard
            .iter()
            .map(|(&node, &(process, heard))| (node, process, now_ms.saturating_sub(heard)));
        silent
            .filter(|&(.., ms)| ms > WELL_MS)
            .map(|(node, process, ms)| Unheard {
                node,
                process,
                ms: u32::try_from(ms).unwrap_or(u32::MAX),
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forgotten_work_is_no_sample_when_it_ends() {
        let meter = Meter::default();
        (0..SAMPLES).for_each(|_| meter.measure(|| ()));
        meter.measure(|| meter.forget_all());
        let pace = meter.pace();
        assert_eq!((pace.median_us, pace.running_us, pace.done), (None, 0, SAMPLES as u32));
    }

    #[test]
    fn a_pace_is_a_median_of_the_recent() {
        let mut meter = PaceMeter::default();
        let mut now = 0;
        let mut work = |meter: &mut PaceMeter, us: u64| {
            let id = meter.begin(now);
            now += us;
            meter.end(id, now);
            now
        };
        let _ = work(&mut meter, 1_000);
        let at = work(&mut meter, 900_000);
        assert_eq!(meter.pace(at).median_us, None, "two samples are too few");
        let at = work(&mut meter, 1_200);
        assert_eq!(
            meter.pace(at).median_us,
            Some(1_200),
            "a single slow one does not count"
        );
        for _ in 0..5 {
            let _ = work(&mut meter, 1_000);
        }
        let _ = work(&mut meter, 100_000);
        let at = work(&mut meter, 100_000);
        assert_eq!(meter.pace(at).median_us, Some(1_000));
        let running = meter.begin(at);
        assert_eq!(
            meter.pace(at + 50_000).median_us,
            Some(50_000),
            "the third already takes longer"
        );
        meter.end(running, at + 100_000);
        let pace = meter.pace(at + 100_000);
        assert_eq!((pace.median_us, pace.running_us), (Some(100_000), 0));
        assert_eq!(meter.pace(at + 3_000_000).median_us, None, "long ago");
        let _ = meter.begin(at + 3_000_000);
        assert_eq!(meter.pace(at + 3_700_000).running_us, 700_000);
    }

    #[test]
    fn larger_work_is_seen_while_it_hangs_and_is_no_measure() {
        let mut meter = PaceMeter::default();
        let mut now = 0;
        for _ in 0..3 {
            let small = meter.begin(now);
            now += 1_000;
            meter.end(small, now);
            for _ in 0..5 {
                let large = meter.begin(now);
                now += 25_000;
                meter.forget(large);
            }
        }
        let pace = meter.pace(now);
        assert_eq!((pace.median_us, pace.running_us, pace.done), (Some(1_000), 0, 3));
        let _ = meter.begin(now);
        let pace = meter.pace(now + 700_000);
        assert_eq!((pace.median_us, pace.running_us), (Some(1_000), 700_000));
    }

    #[test]
    fn a_neighbour_is_spoken_of_when_it_does_not_answer() {
        let both = [(StorageId(2), Incarnation(1)), (StorageId(3), Incarnation(1))].into();
        let mut neighbours = Neighbours::default();
        for now in (0..=1_000).step_by(100) {
            neighbours.ask(now, &both, 100);
            neighbours.answered(StorageId(2), now);
            if now < 300 {
                neighbours.answered(StorageId(3), now);
            }
        }
        let unheard = Unheard {
            node: StorageId(3),
            process: Incarnation(1),
            ms: 850,
        };
        assert_eq!(neighbours.unheard(1_050), [unheard]);
        neighbours.answered(StorageId(3), 1_000);
        neighbours.answered(StorageId(3), 100);
        assert_eq!(neighbours.unheard(1_050), []);
        // It is no longer a neighbour.
        neighbours.ask(1_100, &[(StorageId(2), Incarnation(1))].into(), 100);
        assert_eq!(neighbours.unheard(1_200), []);
    }

    #[test]
    fn who_comes_back_was_not_silent_before() {
        let mut neighbours = Neighbours::default();
        let process = |number| [(StorageId(2), Incarnation(number))].into();
        for now in (0..=3_000).step_by(100) {
            neighbours.ask(now, &process(1), 100);
        }
        assert_eq!(neighbours.unheard(3_050).len(), 1);
        neighbours.ask(3_100, &process(2), 100);
        assert_eq!(neighbours.unheard(3_150), []);
        for now in (3_200..=3_600).step_by(100) {
            neighbours.ask(now, &process(2), 100);
        }
        assert_eq!(neighbours.unheard(3_650)[0].ms, 550, "but it has to answer");
    }

    #[test]
    fn a_process_that_stood_still_blames_nobody() {
        let other = [(StorageId(2), Incarnation(1))].into();
        let mut neighbours = Neighbours::default();
        neighbours.ask(0, &other, 100);
        neighbours.answered(StorageId(2), 0);
        assert_eq!(neighbours.unheard(5_000), [], "has not asked meanwhile");
        neighbours.ask(5_000, &other, 100);
        assert_eq!(neighbours.unheard(5_010), []);
        neighbours.ask(5_100, &other, 100);
        neighbours.ask(5_200, &other, 100);
        assert_eq!(
            neighbours.unheard(5_250).len(),
            1,
            "but silence counts again from then on"
        );
    }

    #[test]
    fn a_neighbour_is_barred_only_while_another_is_open() {
        let (mut neighbours, [second, third]) = (Neighbours::default(), [2, 3].map(StorageId));
        for (other, tests, is_barred) in [
            (Entrance::Barred, 9, false),
            (Entrance::Open, 2, false),
            (Entrance::Open, 1, true),
        ] {
            (0..tests).for_each(|_| neighbours.note_entrances(&[(second, Entrance::Barred), (third, other)].into()));
            assert_eq!(neighbours.is_barred(second), is_barred);
        }
        neighbours.note_entrances(&[(second, Entrance::Open)].into());
        assert!(neighbours.doubted().is_empty());
    }
}
