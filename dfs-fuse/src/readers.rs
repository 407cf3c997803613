//! The threads that may be reading a file through the kernel's pages.
//!
//! The kernel fills the last page with zeros. A read first takes its pages, and then looks at the
//! length. If it loses its processor in between while the file grows, it returns those zeros, even
//! though the page has been dropped. So the length is raised only when these threads have run.

use std::time::{Duration, Instant};

/// A thread that has asked nothing for this long has finished its read.
const READS_FOR: Duration = Duration::from_millis(500);

/// Each may delay an extension.
const THREADS_MAX: usize = 16;

/// Each with the time at which it was last seen, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Readers(Vec<(u32, Instant)>);

impl Readers {
    /// The thread gets pages, or attributes by which it checks them.
    pub(crate) fn note(&mut self, thread: u32, now: Instant) {
        self.0.retain(|&(other, _)| other != thread);
        if self.0.len() == THREADS_MAX {
            self.0.remove(0);
        }
        self.0.push((thread, now));
    }

    pub(crate) fn at(&self, now: Instant) -> Vec<u32> {
        let recent = self.0.iter().filter(|&&(_, seen)| now < seen + READS_FOR);
        recent.map(|&(thread, _)| thread).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_threads_count_once_each_and_for_a_while() {
        let (mut readers, start) = (Readers::default(), Instant::now());
        for thread in 0..=THREADS_MAX as u32 {
            readers.note(thread, start);
        }
        readers.note(3, start + READS_FOR / 2);
        let all = readers.at(start + READS_FOR / 2);
        assert_eq!((all.len(), all[0], all[THREADS_MAX - 1]), (THREADS_MAX, 1, 3));
        assert_eq!(readers.at(start + READS_FOR), [3]);
    }
}
