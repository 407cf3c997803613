//! Conversions for lock requests, and the system call behind each request.
//!
//! Linux keeps the locks of `flock(2)` and `fcntl(2)` apart. A flag in the request tells which call
//! it comes from, but fuser 0.19 does not pass that flag on. The calling thread stays in the system
//! call until the request is answered, so `/proc/TID/syscall` names the call.

use std::time::Duration;

use dfs_client::LockWait;
use dfs_common::{LockFamily, LockKind, LockRange};
use fuser::LockOwner;

/// The last byte that a file can have. The kernel uses it for "to the end".
const KERNEL_END: u64 = i64::MAX as u64;

const ASLEEP_TRIES: u32 = 250;
const ASLEEP_PAUSE: Duration = Duration::from_micros(200);

/// What is known about the system call behind a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) family: LockFamily,
    /// How the call waits, if it is a blocking one.
    pub(crate) wait: LockWait,
}

/// The lock that a request is about.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lock {
    pub(crate) owner: u64,
    pub(crate) range: LockRange,
    /// `None` to remove the owner's locks in this range.
    pub(crate) kind: Option<LockKind>,
}

impl Lock {
    /// `start`, `end` and `typ` are those of `struct flock`, with the last byte included.
    pub(crate) const fn new(owner: LockOwner, (start, end): (u64, u64), typ: i32) -> Self {
        Self {
            owner: owner.0,
            range: range_of(start, end),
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

/// `thread` is 0 if this process cannot see the thread, for example one of another container.
pub(crate) fn call_of(thread: u32, range: LockRange) -> Call {
    let named = (thread != 0).then(|| when_asleep(|| std::fs::read_to_string(format!("/proc/{thread}/syscall")).ok()));
    call_named(named.flatten().as_deref().unwrap_or_default(), range)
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
fn call_named(syscall: &str, range: LockRange) -> Call {
    let mut words = syscall.split_whitespace();
    let number = words.next().and_then(|word| word.parse::<i64>().ok());
    let command = words
        .nth(1)
        .and_then(|word| i64::from_str_radix(word.trim_start_matches("0x"), 16).ok());
    let (family, wait) = match number {
        Some(libc::SYS_flock) => (LockFamily::Flock, LockWait::Always),
        // Deadlock detection covers only locks owned by a process, as in fcntl(2). An open file
        // description owns locks too, but no process that waits.
        Some(libc::SYS_fcntl) if command == Some(i64::from(libc::F_SETLKW)) => {
            (LockFamily::Record, LockWait::UnlessDeadlocked)
        }
        Some(libc::SYS_fcntl) => (LockFamily::Record, LockWait::Always),
        // flock(2) locks whole files only.
        _ if range != LockRange::WHOLE => (LockFamily::Record, LockWait::Always),
        _ => (LockFamily::Unknown, LockWait::Always),
    };
    Call { family, wait }
}

/// `None` for `F_UNLCK`, and for any value that is not a type of lock.
const fn kind_of(typ: i32) -> Option<LockKind> {
    match typ {
        libc::F_RDLCK => Some(LockKind::Shared),
        libc::F_WRLCK => Some(LockKind::Exclusive),
        _ => None,
    }
}

pub(crate) const fn kernel_kind(kind: LockKind) -> i32 {
    match kind {
        LockKind::Shared => libc::F_RDLCK,
        LockKind::Exclusive => libc::F_WRLCK,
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

    const PART: LockRange = LockRange { first: 0, last: 9 };

    #[test]
    fn the_system_call_tells_the_family() {
        let line = |number: i64, command: i32| format!("{number} 0x3 {command:#x} 0x7ffd 0x0 0x0 0x0 0x7ffc 0x7f10\n");
        let call = |line: &str| call_named(line, LockRange::WHOLE);
        let flock = call(&line(libc::SYS_flock, libc::LOCK_EX));
        assert_eq!((flock.family, flock.wait), (LockFamily::Flock, LockWait::Always));
        let process = call(&line(libc::SYS_fcntl, libc::F_SETLKW));
        assert_eq!(
            (process.family, process.wait),
            (LockFamily::Record, LockWait::UnlessDeadlocked)
        );
        let description = call(&line(libc::SYS_fcntl, libc::F_OFD_SETLKW));
        assert_eq!(
            (description.family, description.wait),
            (LockFamily::Record, LockWait::Always)
        );
        for unknown in ["", "running\n", "-1 0x0 0x0"] {
            assert_eq!(call(unknown).family, LockFamily::Unknown);
            assert_eq!(call_named(unknown, PART).family, LockFamily::Record);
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
