//! Keeps keys out of the swap space.
//!
//! The cipher libraries copy keys to places of their own, so a process locks all of its memory or
//! none. That has a price: the allocator cannot return locked pages to the kernel, and beyond the
//! limit for locked memory every allocation fails. So a process locks only on a machine with swap
//! space, and only if no limit applies to it.

use std::fs;
use std::path::Path;

use rustix::io::Errno;
use rustix::mm::{MlockAllFlags, mlockall};
use rustix::process::{Resource, getrlimit};

/// The bit of `CAP_IPC_LOCK` in a set of capabilities.
const CAP_IPC_LOCK: u64 = 1 << 14;

/// The kernel gives the initial user namespace this number. Only there does `CAP_IPC_LOCK` lift the
/// limit.
const INITIAL_NAMESPACE: &str = "user:[4026531837]";

/// Whether the memory of this process can reach the swap space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protection {
    NoSwap,
    Locked,
    /// Not locked, because a limit applies.
    Limited,
    Failed(Errno),
}

impl Protection {
    /// Call this only after the start: a process that cannot start prints one line, the reason.
    pub(crate) fn log(self) {
        match self {
            Self::NoSwap => {}
            Self::Locked => tracing::info!("memory is locked, so that no key reaches the swap space"),
            Self::Limited => tracing::info!(
                "keys can reach the swap space: lift the limit of locked memory (ulimit -l, LimitMEMLOCK=infinity)"
            ),
            Self::Failed(error) => tracing::warn!(%error, "keys can reach the swap space: cannot lock memory"),
        }
    }
}

/// Locks the present and future memory of this process, if that is needed and safe.
pub(crate) fn protect() -> Protection {
    Circumstances::read().protect(lock_all)
}

/// Pages are locked when they are first used, so address space that is only reserved costs nothing.
fn lock_all() -> Result<(), Errno> {
    mlockall(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT)
}

struct Circumstances {
    /// The text of `/proc/swaps`: a heading, and a line for each swap space.
    swaps: String,
    /// `None`: unlimited.
    limit_bytes: Option<u64>,
    /// The text of `/proc/self/status`.
    status: String,
    is_in_initial_namespace: bool,
}

impl Circumstances {
    fn read() -> Self {
        let namespace = fs::read_link("/proc/self/ns/user");
        Self {
            swaps: fs::read_to_string("/proc/swaps").unwrap_or_default(),
            limit_bytes: getrlimit(Resource::Memlock).current,
            status: fs::read_to_string("/proc/self/status").unwrap_or_default(),
            is_in_initial_namespace: namespace.is_ok_and(|name| name == Path::new(INITIAL_NAMESPACE)),
        }
    }

    fn is_unlimited(&self) -> bool {
        let effective = self.status.lines().find_map(|line| line.strip_prefix("CapEff:"));
        let effective = effective.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
        let is_capable = effective.is_some_and(|mask| mask & CAP_IPC_LOCK != 0);
        self.limit_bytes.is_none() || (is_capable && self.is_in_initial_namespace)
    }

    fn protect(&self, lock: impl FnOnce() -> Result<(), Errno>) -> Protection {
        if self.swaps.lines().nth(1).is_none() {
            Protection::NoSwap
        } else if self.is_unlimited() {
            lock().map_or_else(Protection::Failed, |()| Protection::Locked)
        } else {
            Protection::Limited
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NO_SWAP: &str = "Filename\tType\tSize\tUsed\tPriority\n";
    const SWAP: &str = "Filename\tType\tSize\tUsed\tPriority\n/dev/vdb\tpartition\t1048572\t0\t-2\n";

    #[test]
    fn memory_is_locked_only_with_swap_space_and_without_a_limit() {
        let (capable, other) = ("0000000000004000", "000001ffffffbfff");
        let limit = Some(8 << 20);
        for (swaps, limit_bytes, mask, is_in_initial_namespace, expected) in [
            ("", None, capable, true, Protection::NoSwap),
            (NO_SWAP, None, capable, true, Protection::NoSwap),
            (SWAP, None, other, false, Protection::Locked),
            (SWAP, limit, capable, true, Protection::Locked),
            (SWAP, limit, capable, false, Protection::Limited),
            (SWAP, limit, other, true, Protection::Limited),
        ] {
            let circumstances = Circumstances {
                swaps: swaps.to_owned(),
                limit_bytes,
                status: format!("CapPrm:\t{capable}\nCapEff:\t{mask}\n"),
                is_in_initial_namespace,
            };
            let mut has_locked = false;
            let protection = circumstances.protect(|| {
                has_locked = true;
                Ok(())
            });
            assert_eq!((protection, has_locked), (expected, expected == Protection::Locked));
        }
    }

    #[test]
    fn the_kernel_locks_what_this_process_may_lock() {
        let with_swap = Circumstances {
            swaps: SWAP.to_owned(),
            ..Circumstances::read()
        };
        let protection = with_swap.protect(lock_all);
        let status = Circumstances::read().status;
        rustix::mm::munlockall().unwrap();
        let locked = status.lines().find_map(|line| line.strip_prefix("VmLck:")).unwrap();
        let expected = match locked.trim() {
            "0 kB" => Protection::Limited,
            _ => Protection::Locked,
        };
        assert_eq!(protection, expected);
    }
}
