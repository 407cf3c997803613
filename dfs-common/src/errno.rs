//! What the error of a system call on a disk says about that disk.
//!
//! A disk that fails may have lost data, so its data is copied again from other nodes. That is
//! right for a broken medium and disastrous for a shortage: if all nodes run out of descriptors or
//! memory at about the same time, they would give up sound stores one after the other. This module
//! therefore classifies every error number for every kind of call, and it is the only place that
//! does.

#![deny(clippy::disallowed_types)]

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// Kinds of calls on a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskCall {
    /// Creates, opens, renames, removes or lists files, or reserves space for them. No data written
    /// earlier is at risk.
    Name,
    Read,
    /// Writes to a file that is already open. A part that was written before the error may be
    /// written again.
    Write,
    /// `fsync` or `fdatasync` of an open file. Whatever its number, an error may be the only sign
    /// that earlier writes were lost.
    Sync,
}

impl DiskCall {
    pub const EVERY: [Self; 4] = [Self::Name, Self::Read, Self::Write, Self::Sync];
}

/// What has run out, or prevents the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(rename_all = "kebab-case")]
pub enum Scarce {
    #[display("space on its disk: free some")]
    Space,
    #[display("file descriptors: raise the limit (ulimit -n, LimitNOFILE=)")]
    Descriptors,
    #[display("memory")]
    Memory,
    /// The call was interrupted, or the resource was busy.
    #[display("a free resource of the system")]
    Turn,
    /// Someone has changed owners or modes.
    #[display("permission for its data directory: check its owner and mode")]
    Permission,
}

/// Meaning of an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// Everything is as it was before the call. It can be repeated later.
    NotNow(Scarce),
    /// The content of the medium is unknown.
    Broken,
}

const EPERM: i32 = 1;
const EINTR: i32 = 4;
pub const EIO: i32 = 5;
const EAGAIN: i32 = 11;
pub const ENOMEM: i32 = 12;
const EACCES: i32 = 13;
const EBUSY: i32 = 16;
const ENFILE: i32 = 23;
pub const EMFILE: i32 = 24;
const ETXTBSY: i32 = 26;
const EFBIG: i32 = 27;
pub const ENOSPC: i32 = 28;
const EDEADLK: i32 = 35;
const ENOLCK: i32 = 37;
const ERESTART: i32 = 85;
const EUSERS: i32 = 87;
const ENOBUFS: i32 = 105;
pub const EDQUOT: i32 = 122;
const ECANCELED: i32 = 125;

/// The meaning of this Linux error number for this kind of call.
#[must_use]
pub const fn meaning(call: DiskCall, errno: i32) -> Meaning {
    match (errno, call) {
        // The device may have failed an earlier write with any number (dm-crypt without memory:
        // ENOMEM). The kernel reports that only once and marks the pages as clean, so the next sync
        // would succeed.
        (_, DiskCall::Sync) => Meaning::Broken,
        (EMFILE | ENFILE, _) => Meaning::NotNow(Scarce::Descriptors),
        (ENOMEM | ENOBUFS, _) => Meaning::NotNow(Scarce::Memory),
        (EINTR | EAGAIN | EBUSY | ETXTBSY | EDEADLK | ENOLCK | ERESTART | EUSERS | ECANCELED, _) => {
            Meaning::NotNow(Scarce::Turn)
        }
        (ENOSPC | EDQUOT | EFBIG, _) => Meaning::NotNow(Scarce::Space),
        (EPERM | EACCES, DiskCall::Name) => Meaning::NotNow(Scarce::Permission),
        _ => Meaning::Broken,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The complete table for all error numbers of Linux.
    #[test]
    fn every_number_has_its_meaning_for_every_call() {
        let all_but_sync = &DiskCall::EVERY[..3];
        let not_now: [(&[i32], Scarce, &[DiskCall]); 5] = [
            (&[24, 23], Scarce::Descriptors, all_but_sync),
            (&[12, 105], Scarce::Memory, all_but_sync),
            (&[4, 11, 16, 26, 35, 37, 85, 87, 125], Scarce::Turn, all_but_sync),
            (&[28, 122, 27], Scarce::Space, all_but_sync),
            (&[1, 13], Scarce::Permission, &[DiskCall::Name]),
        ];
        for errno in 1..=133 {
            for call in DiskCall::EVERY {
                let row = not_now
                    .iter()
                    .find(|(numbers, _, calls)| numbers.contains(&errno) && calls.contains(&call));
                let expected = row.map_or(Meaning::Broken, |&(_, scarce, _)| Meaning::NotNow(scarce));
                assert_eq!(meaning(call, errno), expected, "{call:?} {errno}");
            }
        }
    }

    #[test]
    fn what_a_medium_says_is_never_taken_for_a_shortage() {
        // EIO, ENXIO, ENODEV, EROFS, ESTALE, EREMOTEIO, ENOMEDIUM, EUCLEAN, EBADMSG
        for errno in [5, 6, 19, 30, 116, 121, 123, 117, 74] {
            for call in DiskCall::EVERY {
                assert_eq!(meaning(call, errno), Meaning::Broken, "{call:?} {errno}");
            }
        }
    }
}
