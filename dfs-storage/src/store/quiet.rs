//! Tracks how long the store has been at rest, so that dead space can be returned to the disk.

use std::time::{Duration, Instant};

/// How much that is dead the store may keep, in the log and in shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slack {
    /// Much, so that writes seldom have to share the disk with upkeep.
    InUse,
    /// Less, because nobody writes.
    AtRest,
}

/// The current period of rest.
#[derive(Debug)]
pub(super) struct Quiet {
    since: Instant,
    /// Bytes that had been appended when the rest began, plus what maintenance has appended since.
    pub(super) appended_bytes: u64,
    /// How many more segments may be compacted only because the store is at rest. It begins with
    /// the number of segments that there were then: compacting the output of this compaction again
    /// would gain too little.
    pub(super) victims: Option<u32>,
}

impl Default for Quiet {
    fn default() -> Self {
        Self {
            since: Instant::now(),
            appended_bytes: 0,
            victims: None,
        }
    }
}

impl Quiet {
    /// Returns how long the store has been at rest. `appended_bytes` is the total so far; writers
    /// that append at least `bound_bytes` end the rest.
    pub(super) fn look(&mut self, appended_bytes: u64, bound_bytes: u64) -> Duration {
        if appended_bytes.saturating_sub(self.appended_bytes) >= bound_bytes {
            (self.since, self.appended_bytes) = (Instant::now(), appended_bytes);
            self.victims = None;
        }
        self.since.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trickle_lets_it_rest_and_a_stream_does_not() {
        let mut quiet = Quiet {
            victims: Some(3),
            ..Quiet::default()
        };
        std::thread::sleep(Duration::from_millis(30));
        assert!(quiet.look(99, 100) >= Duration::from_millis(30));
        assert_eq!(quiet.victims, Some(3));
        assert!(quiet.look(100, 100) < Duration::from_millis(30));
        assert_eq!(quiet.victims, None);
        std::thread::sleep(Duration::from_millis(30));
        // What maintenance appends does not end the rest.
        quiet.appended_bytes += 500;
        assert!(quiet.look(650, 100) >= Duration::from_millis(30));
    }
}
