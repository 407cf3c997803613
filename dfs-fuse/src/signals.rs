//! Detects that the process behind a slow request has been killed.
//!
//! The kernel sends FUSE_INTERRUPT for the first signal of any kind, and nothing for a later
//! SIGKILL. That suits a wait for a lock, but programs expect other calls on files to outlast their
//! signals. So a slow request checks its caller's pending signals in /proc, and is answered with
//! EINTR when one of them ends the process.

use std::time::Duration;

use crate::callers::UNSEEN;
use crate::processes::field;

/// Faster requests are never checked, so the common path costs one timer.
const SLOW: Duration = Duration::from_millis(300);

/// How often the caller of a slow request is checked.
const POLL: Duration = Duration::from_millis(100);

/// Returns when `thread` has a fatal signal pending. Never returns if it gets none, or if the
/// thread is unseen.
pub(crate) async fn killed(thread: u32) {
    if thread == UNSEEN {
        return std::future::pending().await;
    }
    let path = format!("/proc/{thread}/status");
    tokio::time::sleep(SLOW).await;
    loop {
        // procfs answers from memory, so this does not block.
        match std::fs::read_to_string(&path) {
            Ok(status) if fatal_signal_pending(&status) => return,
            Ok(_) => {}
            // The thread is gone, so it cannot be waiting.
            Err(_) => return std::future::pending().await,
        }
        tokio::time::sleep(POLL).await;
    }
}

/// How often a thread that waits for a lock is checked.
const POLL_WAITER: Duration = Duration::from_millis(50);

/// Returns when the thread has any signal to handle. That ends the wait for a lock on a local disk
/// too. It covers the requests for which no FUSE_INTERRUPT arrives: those that an earlier program
/// has read, and all on a connection where one has answered it with ENOSYS.
pub(crate) async fn interrupted(thread: u32) {
    if thread == UNSEEN {
        return std::future::pending().await;
    }
    let path = format!("/proc/{thread}/status");
    let mut was_seen = false;
    loop {
        tokio::time::sleep(POLL_WAITER).await;
        match std::fs::read_to_string(&path) {
            Ok(status) if !signal_pending(&status) && !has_ended(&status) => was_seen = true,
            // /proc may hide the processes of other users.
            Err(_) if !was_seen => return std::future::pending().await,
            // Also when the thread is gone, since nobody waits for the lock any more.
            Ok(_) | Err(_) => return,
        }
    }
}

/// Whether `/proc/PID/status` shows a pending signal that the thread does not block. Linux does not
/// even queue the ones that the process ignores.
fn signal_pending(status: &str) -> bool {
    (mask(status, "SigPnd") | mask(status, "ShdPnd")) & !mask(status, "SigBlk") != 0
}

/// Whether the thread has ended, and its parent has yet to reap it.
fn has_ended(status: &str) -> bool {
    field(status, "State").is_some_and(|state| state.starts_with(['Z', 'X']))
}

/// One of the signal masks in `/proc/PID/status`.
fn mask(status: &str, name: &str) -> u64 {
    field(status, name)
        .and_then(|hex| u64::from_str_radix(hex, 16).ok())
        .unwrap_or(0)
}

/// Whether `/proc/PID/status` shows a pending signal that will end the process.
pub(crate) fn fatal_signal_pending(status: &str) -> bool {
    let mask = |name| mask(status, name);
    let pending = mask("SigPnd") | mask("ShdPnd");
    let held_back = mask("SigBlk") | mask("SigIgn") | mask("SigCgt") | HARMLESS;
    // Linux turns a fatal signal into SIGKILL for every thread, except signals that dump core,
    // which stay as they are.
    pending & bit(libc::SIGKILL) != 0 || pending & !held_back != 0
}

const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// Signals whose default action does not end the process.
const HARMLESS: u64 = bit(libc::SIGCHLD)
    | bit(libc::SIGCONT)
    | bit(libc::SIGSTOP)
    | bit(libc::SIGTSTP)
    | bit(libc::SIGTTIN)
    | bit(libc::SIGTTOU)
    | bit(libc::SIGURG)
    | bit(libc::SIGWINCH);

#[cfg(test)]
mod tests {
    use super::*;

    fn status(thread: u64, shared: u64, blocked: u64, ignored: u64, caught: u64) -> String {
        format!(
            "Name:\tdd\nSigQ:\t1/2\nSigPnd:\t{thread:016x}\nShdPnd:\t{shared:016x}\nSigBlk:\t{blocked:016x}\n\
             SigIgn:\t{ignored:016x}\nSigCgt:\t{caught:016x}\n"
        )
    }

    #[test]
    fn only_signals_that_end_the_process_count() {
        let (kill, term, child) = (bit(libc::SIGKILL), bit(libc::SIGTERM), bit(libc::SIGCHLD));
        assert!(!fatal_signal_pending(&status(0, 0, 0, 0, 0)));
        assert!(fatal_signal_pending(&status(kill, 0, 0, 0, 0)));
        assert!(fatal_signal_pending(&status(0, kill, u64::MAX, u64::MAX, u64::MAX)));
        assert!(fatal_signal_pending(&status(0, term, 0, 0, 0)));
        assert!(!fatal_signal_pending(&status(0, term, term, 0, 0)));
        assert!(!fatal_signal_pending(&status(0, term, 0, term, 0)));
        assert!(!fatal_signal_pending(&status(0, term, 0, 0, term)));
        assert!(!fatal_signal_pending(&status(child, child, 0, 0, 0)));
        assert!(!fatal_signal_pending("nonsense"));
    }

    #[test]
    fn any_signal_that_is_not_held_back_ends_a_wait() {
        let alarm = bit(libc::SIGALRM);
        assert!(!signal_pending(&status(0, 0, 0, 0, alarm)));
        assert!(signal_pending(&status(0, alarm, 0, 0, alarm)));
        assert!(signal_pending(&status(alarm, 0, 0, 0, 0)));
        assert!(!signal_pending(&status(0, alarm, alarm, 0, alarm)));
        assert!(has_ended("Name:\tdd\nState:\tZ (zombie)\n") && !has_ended("State:\tS (sleeping)\n"));
    }

    #[test]
    fn this_process_is_not_being_killed() {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        assert!(status.contains("SigPnd:"));
        assert!(!fatal_signal_pending(&status));
    }
}
