//! Decides what to do after a request failed.
//!
//! Invariants: a retry never changes what the request does, so it keeps the request id. Every path
//! ends, because the caller gives up at its deadline, whatever is returned here.

use std::time::Duration;

use dfs_common::{Backoff, ErrorCode, RetryClass};

/// The metadata group needs about a hundred of the first pauses to elect a leader. A failover may
/// be noticed later by the longest pause.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(200));

/// The next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Trying again cannot help.
    Fail,
    /// Ask another replica at once.
    NextMember,
    /// Ask for newer routing, and continue when it arrives, or after this long.
    Refresh(Duration),
    /// Send the same request again after this long.
    Again(Duration),
}

pub fn pause(attempt: u32) -> Duration {
    PAUSES.after(attempt)
}

/// The step after a request to a replica failed. For reads, `untried` is the number of serving
/// members that have not been asked in this round.
pub fn after_replica(code: ErrorCode, attempt: u32, untried: usize) -> Step {
    let other_may_help = matches!(
        code,
        ErrorCode::Corrupt
            // Perhaps its disk cannot return the data, and another one can.
            | ErrorCode::Internal
            | ErrorCode::LeaseLost
            | ErrorCode::Unreachable
            | ErrorCode::Timeout
            | ErrorCode::Poisoned
            | ErrorCode::Overloaded
            | ErrorCode::NotInChain
            | ErrorCode::Behind
    );
    if untried > 0 && other_may_help {
        return Step::NextMember;
    }
    match code.retry_class() {
        RetryClass::Refresh => Step::Refresh(pause(attempt)),
        // A silent replica is most likely gone, so the next configuration is needed.
        RetryClass::Retry if matches!(code, ErrorCode::Unreachable | ErrorCode::Timeout) => {
            Step::Refresh(pause(attempt))
        }
        RetryClass::Retry => Step::Again(pause(attempt)),
        RetryClass::Fatal => Step::Fail,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_has_its_step() {
        for &code in ErrorCode::EVERY {
            for attempt in [0, 1, 40] {
                let step = after_replica(code, attempt, 0);
                assert_eq!(step == Step::Fail, code.retry_class() == RetryClass::Fatal, "{code}");
                assert_ne!(step, Step::NextMember);
                if let Step::Refresh(pause) | Step::Again(pause) = step {
                    assert!((PAUSES.after(0)..=PAUSES.after(9)).contains(&pause));
                }
            }
        }
        assert_eq!(after_replica(ErrorCode::Corrupt, 0, 1), Step::NextMember);
        assert_eq!(after_replica(ErrorCode::Corrupt, 0, 0), Step::Fail);
        assert_eq!(after_replica(ErrorCode::NoSpace, 0, 2), Step::Fail);
        assert_eq!(after_replica(ErrorCode::ConditionFailed, 0, 0), Step::Fail);
        assert!(matches!(after_replica(ErrorCode::StaleEpoch, 0, 2), Step::Refresh(_)));
    }

    #[test]
    fn a_replica_whose_disk_fails_is_passed_over_and_no_other_is_asked_twice() {
        assert_eq!(after_replica(ErrorCode::Internal, 1, 2), Step::NextMember);
        assert_eq!(after_replica(ErrorCode::Internal, 1, 1), Step::NextMember);
        assert_eq!(after_replica(ErrorCode::Internal, 1, 0), Step::Fail);
    }
}
