//! Locks that keep a second run of a command out.

use std::fs::{File, TryLockError};
use std::thread;
use std::time::{Duration, Instant};

/// A process that is killed keeps its locks until the kernel has ended all its threads.
const PATIENCE: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Like [`File::try_lock`], but a command can be started again right after it was killed.
pub fn take(file: &File) -> Result<(), TryLockError> {
    let start = Instant::now();
    loop {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) if start.elapsed() < PATIENCE => thread::sleep(LOOK_EVERY),
            outcome => return outcome,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_holder_that_is_ending_is_awaited_and_one_that_stays_is_not() {
        let directory = tempfile::tempdir().unwrap();
        let [ending, next, third] = [(); 3].map(|()| File::open(&directory).unwrap());
        take(&ending).unwrap();
        thread::spawn(move || {
            thread::sleep(Duration::from_millis(100));
            drop(ending);
        });
        take(&next).unwrap();
        assert!(matches!(take(&third), Err(TryLockError::WouldBlock)));
    }
}
