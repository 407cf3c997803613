//! Checks that a caller may change the mode or the owner of a file.
//!
//! The kernel checks that too, but against the owner that it heard of last, and it does not ask
//! again first. After a `chown` at another mount, it would let the former owner go on.

use dfs_common::wire::namespace::{Attributes, Caller, SetAttributes};
use dfs_common::{ErrorCode, InodeId};

/// Bits of `CapEff` (`capabilities(7)`).
const CAP_CHOWN: u64 = 1 << 0;
pub(crate) const CAP_DAC_OVERRIDE: u64 = 1 << 1;
pub(crate) const CAP_DAC_READ_SEARCH: u64 = 1 << 2;
const CAP_FOWNER: u64 = 1 << 3;

#[derive(Debug, thiserror::Error)]
#[error("inode {0} has been given to another user")]
pub(crate) struct NotOwner(InodeId);

dfs_common::error_code!(NotOwner => NotPermitted);

/// `present` must be the file's attributes as they are now. The caller's thread is 0 if this
/// process cannot see it; the kernel is believed then.
pub(crate) fn check(
    present: &Attributes,
    (caller, thread): (Caller, u32),
    set: &SetAttributes,
) -> Result<(), NotOwner> {
    if caller.uid == 0 || caller.uid == present.uid || thread == 0 {
        return Ok(());
    }
    let needed = if set.mode.is_some() { CAP_FOWNER } else { CAP_CHOWN };
    // procfs answers from memory, so this does not block.
    let read = |name| std::fs::read_to_string(format!("/proc/{thread}/{name}")).unwrap_or_default();
    if has_capability(&read("status"), needed) && is_mapped(&read("uid_map"), present.uid) {
        return Ok(());
    }
    Err(NotOwner(present.inode))
}

/// The metadata group knows only a caller's uid. Returns the uid that overcomes this refusal about
/// a file of `owner`, if the thread's capabilities do.
pub(crate) fn stand_in(thread: u32, owner: u32, refusal: ErrorCode) -> Option<u32> {
    let needed = if refusal == ErrorCode::NotPermitted {
        CAP_FOWNER
    } else {
        CAP_DAC_OVERRIDE
    };
    let read = |name| std::fs::read_to_string(format!("/proc/{thread}/{name}")).unwrap_or_default();
    if !has_capability(&read("status"), needed) {
        return None;
    }
    let uid_map = read("uid_map");
    [0, owner].into_iter().find(|&uid| is_mapped(&uid_map, uid))
}

pub(crate) fn has_capability(status: &str, capability: u64) -> bool {
    let bits = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    bits.and_then(|bits| u64::from_str_radix(bits.trim(), 16).ok())
        .is_some_and(|bits| bits & capability != 0)
}

/// Anybody can have all capabilities in a user namespace. They count only for files whose owner is
/// mapped into it (`user_namespaces(7)`).
pub(crate) fn is_mapped(uid_map: &str, uid: u32) -> bool {
    uid_map.lines().any(|line| {
        let numbers: Vec<u32> = line.split_whitespace().map_while(|word| word.parse().ok()).collect();
        matches!(numbers[..], [_, first, count] if uid.checked_sub(first).is_some_and(|above| above < count))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_capability_counts_for_the_owners_that_its_namespace_has() {
        let status = "CapPrm:\t00000000000000ff\nCapEff:\t0000000000000008\n";
        assert!(has_capability(status, CAP_FOWNER) && !has_capability(status, CAP_CHOWN));
        assert!(!has_capability("", CAP_FOWNER));
        assert!(is_mapped("         0          0 4294967295\n", 0));
        let container = "0 1000 1\n1 100000 65536\n";
        let mapped = [0, 1_000, 1_001, 165_535, 165_536].map(|uid| is_mapped(container, uid));
        assert_eq!(mapped, [false, true, false, true, false]);
    }
}
