//! Conversions for lock requests, and the system call behind one that waits.
//!
//! A request does not tell whether a record lock belongs to a process or to an open file
//! description. The calling thread stays in the system call until the request is answered, so
//! `/proc/TID/syscall` names the call.

use std::time::Duration;

use dfs_client::LockWait;
use dfs_common::{LockFamily, LockKind, LockRange};
use fuser::{LockOwner, LockType};

/// The last byte that a file can have. The kernel uses it for "to the end".
const KERNEL_END: u64 = i64::MAX as u64;

const ASLEEP_TRIES: u32 = 250;
const ASLEEP_PAUSE: Duration = Duration::from_micros(200);

/// The lock that a request is about.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lock {
    pub(crate) family: LockFamily,
    pub(crate) owner: u64,
    pub(crate) range: LockRange,
    /// `None` to remove the owner's locks in this range.
    pub(crate) kind: Option<LockKind>,
}

impl Lock {
    /// `start`, `end` and `typ` are those of `struct flock`, with the last byte included.
    pub(crate) const fn record(owner: LockOwner, (start, end): (u64, u64), typ: LockType) -> Self {
        Self {
            family: LockFamily::Record,
            owner: owner.0,
            range: range_of(start, end),
            kind: kind_of(typ),
        }
    }

    pub(crate) const fn flock(owner: LockOwner, typ: LockType) -> Self {
        Self {
            family: LockFamily::Flock,
            owner: owner.0,
            range: LockRange::WHOLE,
            kind: kind_of(typ),
        }
    }
}

/// What happens to a request for a lock while another owner's lock conflicts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnConflict {
    Fail,
    Wait,
}

impl From<bool> for OnConflict {
    /// From the kernel's flag, which is set for blocking calls.
    fn from(sleeps: bool) -> Self {
        if sleeps { Self::Wait } else { Self::Fail }
    }
}

/// How a blocking call waits. `None`: this process cannot see the call, for example in another
/// container.
pub(crate) fn wait_of(family: LockFamily, thread: u32) -> Option<LockWait> {
    if family != LockFamily::Record {
        return Some(LockWait::Always);
    }
    let named = when_asleep(|| std::fs::read_to_string(format!("/proc/{thread}/syscall")).ok());
    named.as_deref().map(wait_in)
}

/// The kernel names the call only of a thread that sleeps. On a busy machine the request can arrive
/// before its thread has got that far.
fn when_asleep(mut read: impl FnMut() -> Option<String>) -> Option<String> {
    for _ in 0..ASLEEP_TRIES {
        match read() {
            Some(named) if named.starts_with("running") => std::thread::sleep(ASLEEP_PAUSE),
            named => return named,
        }
    }
    None
}

/// Evaluates the contents of `/proc/TID/syscall`: the call's number and arguments.
fn wait_in(syscall: &str) -> LockWait {
    let mut words = syscall.split_whitespace();
    let number = words.next().and_then(|word| word.parse::<i64>().ok());
    let command = words
        .nth(1)
        .and_then(|word| i64::from_str_radix(word.trim_start_matches("0x"), 16).ok());
    // Deadlock detection covers only locks owned by a process, as in fcntl(2). An open file
    // description owns locks too, but no process that waits.
    if number == Some(libc::SYS_fcntl) && command == Some(i64::from(libc::F_SETLKW)) {
        LockWait::UnlessDeadlocked
    } else {
        LockWait::Always
    }
}

const fn kind_of(typ: LockType) -> Option<LockKind> {
    match typ {
        LockType::Read => Some(LockKind::Shared),
        LockType::Write => Some(LockKind::Exclusive),
        LockType::Unlock => None,
    }
}

pub(crate) const fn kernel_kind(kind: LockKind) -> LockType {
    match kind {
        LockKind::Shared => LockType::Read,
        LockKind::Exclusive => LockType::Write,
    }
}

const fn range_of(start: u64, end: u64) -> LockRange {
    LockRange {
        first: start,
        last: if end >= KERNEL_END { u64::MAX } else { end },
    }
}

pub(crate) const fn kernel_range(range: LockRange) -> (u64, u64) {
    let last = if range.last > KERNEL_END {
        KERNEL_END
    } else {
        range.last
    };
    (range.first, last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_process_that_waits_for_a_record_lock_can_deadlock() {
        let line = |number: i64, command: i32| format!("{number} 0x3 {command:#x} 0x7ffd 0x0 0x0 0x0 0x7ffc 0x7f10\n");
        assert_eq!(
            wait_in(&line(libc::SYS_fcntl, libc::F_SETLKW)),
            LockWait::UnlessDeadlocked
        );
        assert_eq!(wait_in(&line(libc::SYS_fcntl, libc::F_OFD_SETLKW)), LockWait::Always);
        assert_eq!(wait_in(&line(libc::SYS_flock, libc::F_SETLKW)), LockWait::Always);
        for unknown in ["", "running\n", "-1 0x0 0x0"] {
            assert_eq!(wait_in(unknown), LockWait::Always);
        }
    }

    #[test]
    fn a_thread_that_still_runs_is_asked_again() {
        let mut answers = ["running\n", "running\n", "73 0x9"].into_iter();
        let named = when_asleep(|| answers.next().map(str::to_owned));
        assert_eq!(named.as_deref(), Some("73 0x9"));
    }

    #[test]
    fn to_the_end_is_to_the_end() {
        assert_eq!(range_of(0, KERNEL_END), LockRange::WHOLE);
        assert_eq!(kernel_range(LockRange::WHOLE), (0, KERNEL_END));
        assert_eq!(kernel_range(range_of(5, 9)), (5, 9));
    }
}
