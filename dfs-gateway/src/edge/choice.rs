//! Decides whether a caller without a session gets one of its own. Pure.

/// Each has connections of its own, of which servers allow one host 1,024.
pub(super) const SESSIONS_MAX: usize = 128;
pub(super) const SESSIONS_OF_ONE_MAX: usize = SESSIONS_MAX / 4;
/// A user is busy with this many requests between two sweeps. They repay the opening of a session.
const BUSY_REQUESTS: u32 = 32;
/// With more recent callers, one who is not busy seldom calls again before the session is idle.
const EARLY_CALLERS_MAX: usize = 2 * SESSIONS_MAX;

/// What the gateway counts when a request arrives.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub(super) sessions: usize,
    pub(super) sessions_of_user: usize,
    /// Users who have called lately.
    pub(super) callers: usize,
    /// Since the last sweep.
    pub(super) requests_of_user: u32,
}

impl Counts {
    /// Busy users take no session from each other: that would open one for each request.
    pub(super) const fn earn_session(self, early_sessions: usize) -> bool {
        let has_room = self.sessions < SESSIONS_MAX && self.sessions_of_user < SESSIONS_OF_ONE_MAX;
        let is_early = self.sessions < early_sessions && self.callers <= EARLY_CALLERS_MAX;
        has_room && (is_early || self.requests_of_user >= BUSY_REQUESTS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn earns([sessions, sessions_of_user, callers]: [usize; 3], requests_of_user: u32) -> bool {
        let counts = Counts {
            sessions,
            sessions_of_user,
            callers,
            requests_of_user,
        };
        counts.earn_session(16)
    }

    #[test]
    fn a_quiet_user_gets_a_session_only_among_few_others() {
        assert!(earns([15, 0, EARLY_CALLERS_MAX], 1));
        assert!(!earns([16, 0, 1], BUSY_REQUESTS - 1));
        assert!(!earns([0, 0, EARLY_CALLERS_MAX + 1], BUSY_REQUESTS - 1));
        assert!(!Counts::default().earn_session(0));
    }

    #[test]
    fn a_busy_user_gets_one_while_there_is_room() {
        let most = [SESSIONS_MAX - 1, SESSIONS_OF_ONE_MAX - 1, 1_000_000];
        assert!(earns(most, BUSY_REQUESTS));
        assert!(!earns([SESSIONS_MAX, 0, 1], u32::MAX));
        assert!(!earns([SESSIONS_OF_ONE_MAX, SESSIONS_OF_ONE_MAX, 1], u32::MAX));
    }
}
