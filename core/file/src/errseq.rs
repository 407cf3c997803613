//! Late write errors, reported once to every handle like Linux's errseq_t.
//!
//! Invariant: an error that happens while a handle is open is returned by one of the handle's fsync
//! or close calls, and by every fsync that is in progress at that moment. The next handle to be
//! opened also gets an error that has not been reported to any handle.

use dfs_common::Error;
use dfs_common::planted::{self, Bug};

/// What a handle has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ErrorCursor(u64);

/// The errors of one file.
#[derive(Debug, Default)]
pub struct LateErrors {
    count: u64,
    reported: u64,
    last: Option<Error>,
}

impl LateErrors {
    pub fn record(&mut self, error: Error) {
        if planted::is(Bug::ErrorForgotten) {
            return;
        }
        self.count += 1;
        self.last = Some(error);
    }

    /// The newest error, if it has not been reported to any handle.
    pub fn unreported(&self) -> Option<Error> {
        self.last.clone().filter(|_| self.reported < self.count)
    }

    /// How many there were.
    pub const fn total(&self) -> u64 {
        self.count
    }

    /// Whether an error has not been reported to this handle.
    pub const fn has_news(&self, seen: ErrorCursor) -> bool {
        seen.0 < self.count
    }

    /// The state of a new handle.
    pub fn sample(&self) -> ErrorCursor {
        ErrorCursor(self.reported)
    }

    /// The newest error, if it came since the last look and has not been reported to any handle.
    /// This does not count as a report; [`LateErrors::check`] does.
    pub fn peek(&self, looked: &mut ErrorCursor) -> Option<Error> {
        let news = looked.0.max(self.reported) < self.count;
        *looked = ErrorCursor(self.count);
        self.last.clone().filter(|_| news)
    }

    /// Returns the newest error if it has not been reported to this handle.
    pub fn check(&mut self, seen: &mut ErrorCursor) -> Result<(), Error> {
        if seen.0 >= self.count {
            return Ok(());
        }
        *seen = ErrorCursor(self.count);
        self.reported = self.count;
        match &self.last {
            Some(error) => Err(error.clone()),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::ErrorCode;

    use super::*;

    #[test]
    fn once_per_handle_and_to_the_next_opener_if_nobody_saw_it() {
        let mut errors = LateErrors::default();
        let (mut a, mut b) = (errors.sample(), errors.sample());
        assert!(errors.check(&mut a).is_ok());
        errors.record(Error::new(ErrorCode::Timeout, "late"));
        let mut unseen = errors.sample();
        assert!(errors.check(&mut a).is_err());
        assert!(errors.check(&mut a).is_ok());
        assert!(errors.check(&mut b).is_err());
        assert!(errors.check(&mut unseen).is_err());
        let mut later = errors.sample();
        assert!(errors.check(&mut later).is_ok());
        errors.record(Error::new(ErrorCode::NoSpace, "again"));
        assert!(errors.check(&mut later).is_err());
    }
}
