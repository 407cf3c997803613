//! Runs many seeds at once, and adds up their results.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use dfs_sim::{Log, Outcome, Schedule, run};

/// Returns the sum of all results and the seeds that failed. The run stops early if one thread has
/// met `failures` of these.
pub(crate) fn many(from: u64, seeds: u64, cores: usize, failures: usize) -> (Outcome, Vec<u64>) {
    let next = AtomicU64::new(from);
    let enough = AtomicBool::new(false);
    let result = Mutex::new((Outcome::default(), Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                let mut total = Outcome::default();
                let mut failed = Vec::new();
                while !enough.load(Ordering::Relaxed) {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= from + seeds {
                        break;
                    }
                    let outcome = run(&Schedule::draw(seed), Log::Off);
                    add(&mut total, &outcome);
                    if outcome.violation.is_some() {
                        failed.push(seed);
                        enough.store(failed.len() >= failures, Ordering::Relaxed);
                    }
                }
                if let Ok(mut result) = result.lock() {
                    add(&mut result.0, &total);
                    result.1.extend(failed);
                }
            });
        }
    });
    let (total, mut failed) = result.into_inner().unwrap_or_default();
    failed.sort_unstable();
    (total, failed)
}

pub(crate) fn add(total: &mut Outcome, one: &Outcome) {
    total.hash ^= one.hash;
    total.events += one.events;
    total.answers += one.answers;
    total.simulated_ms += one.simulated_ms;
    total.undecided += one.undecided;
    total.amnesties += one.amnesties;
    for (&kind, count) in &one.fired {
        *total.fired.entry(kind).or_default() += count;
    }
}
