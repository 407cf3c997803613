//! Reduces a failing schedule: removes steps without which it still fails, in large blocks first,
//! then one by one.

use crate::outcome::Outcome;
use crate::run::run;
use crate::schedule::Schedule;
use crate::trace::Log;

/// Bound on the runs of one search.
const RUNS: usize = 400;

/// Returns the places of the steps that are needed, and the outcome of the smallest schedule. Any
/// violation of the same invariant counts.
#[must_use]
pub fn shrink(schedule: &Schedule, invariant: &str) -> (Vec<usize>, Outcome) {
    let mut keep: Vec<usize> = (0..schedule.steps.len()).collect();
    let mut runs = 0;
    let mut size = keep.len() / 2;
    while size > 0 && runs < RUNS {
        let mut at = 0;
        while at < keep.len() && runs < RUNS {
            let end = (at + size).min(keep.len());
            let fewer: Vec<usize> = keep[..at].iter().chain(&keep[end..]).copied().collect();
            runs += 1;
            let still = run(&schedule.only(&fewer), Log::Off);
            if still
                .violation
                .is_some_and(|violation| violation.invariant == invariant)
            {
                keep = fewer;
            } else {
                at = end;
            }
        }
        size /= 2;
    }
    let outcome = run(&schedule.only(&keep), Log::On);
    (keep, outcome)
}
