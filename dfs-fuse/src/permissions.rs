//! The kernel's check of permission bits and access control lists, for opens that it has not
//! checked or may have checked against an old mode.
//!
//! It checks nothing for a file that it believes it has just created. And it keeps the old mode if
//! it ignores the answer with the new one, as it does while the file is being written.

use dfs_common::wire::namespace::Caller;
use fuser::FileAttr;

use crate::ownership::{CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH, has_capability, is_mapped};
use crate::processes::field;

pub(crate) const READ: u32 = 4;
pub(crate) const WRITE: u32 = 2;
pub(crate) const EXECUTE: u32 = 1;

/// Tags of the entries of a list (`acl(5)`).
const USER: u16 = 0x02;
const OWNING_GROUP: u16 = 0x04;
const GROUP: u16 = 0x08;
const MASK: u16 = 0x10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Allowed,
    Denied,
    /// procfs does not show the credentials with which the request was made.
    Unknown,
}

/// Everything is in the ids of this machine. `list` is the file's access control list.
pub(crate) fn check(file: &FileAttr, list: Option<&[u8]>, (caller, thread): (Caller, u32), wanted: u32) -> Verdict {
    let mode = u32::from(file.perm);
    if caller.uid == file.uid && mode >> 6 & wanted == wanted {
        return Verdict::Allowed;
    }
    // procfs answers from memory, so this does not block.
    let read = |name| std::fs::read_to_string(format!("/proc/{thread}/{name}")).unwrap_or_default();
    let status = read("status");
    let numbers = |name| {
        field(&status, name)
            .unwrap_or_default()
            .split_whitespace()
            .map_while(|word| word.parse().ok())
    };
    // The last of the four is the one for file systems.
    if numbers("Uid").last() != Some(caller.uid) {
        return if caller.uid == 0 {
            Verdict::Allowed
        } else {
            Verdict::Unknown
        };
    }
    let groups: Vec<u32> = numbers("Groups").chain([caller.gid]).collect();
    let may_override = has_capability(&status, CAP_DAC_OVERRIDE) && (wanted & EXECUTE == 0 || mode & 0o111 != 0);
    let may_read = wanted == READ && has_capability(&status, CAP_DAC_READ_SEARCH);
    if (caller.uid != file.uid && allows_others((mode, file.gid), list, (caller.uid, &groups), wanted))
        || ((may_override || may_read) && is_mapped(&read("uid_map"), file.uid))
    {
        return Verdict::Allowed;
    }
    Verdict::Denied
}

/// What a file with this mode and group allows somebody who does not own it.
fn allows_others((mode, gid): (u32, u32), list: Option<&[u8]>, (uid, groups): (u32, &[u32]), wanted: u32) -> bool {
    let grants = |bits: u32| bits & wanted == wanted;
    // Linux does not look at a list whose mask is empty.
    let Some(list) = list.filter(|_| mode & 0o070 != 0) else {
        return grants(if groups.contains(&gid) { mode >> 3 } else { mode });
    };
    // A version of 4 bytes, then entries of tag (2), permissions (2) and id (4).
    let entries = list.get(4..).unwrap_or_default().as_chunks::<8>().0.iter();
    let entries = entries.map(|&[tag, tag_high, bits, _, id @ ..]| {
        (
            u16::from_le_bytes([tag, tag_high]),
            u32::from(bits),
            u32::from_le_bytes(id),
        )
    });
    let mask = entries
        .clone()
        .find(|&(tag, ..)| tag == MASK)
        .map_or(0o7, |(_, bits, _)| bits);
    if let Some((_, bits, _)) = entries.clone().find(|&(tag, _, id)| tag == USER && id == uid) {
        return grants(bits & mask);
    }
    let is_member = |&(tag, _, id): &(u16, u32, u32)| {
        (tag == GROUP && groups.contains(&id)) || (tag == OWNING_GROUP && groups.contains(&gid))
    };
    let mut own = entries.filter(is_member).peekable();
    if own.peek().is_none() {
        return grants(mode);
    }
    own.any(|(_, bits, _)| grants(bits & mask))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(entries: &[(u16, u16, u32)]) -> Vec<u8> {
        let entry = |&(tag, bits, id): &(u16, u16, u32)| {
            [&tag.to_le_bytes()[..], &bits.to_le_bytes(), &id.to_le_bytes()].concat()
        };
        2_u32
            .to_le_bytes()
            .into_iter()
            .chain(entries.iter().flat_map(entry))
            .collect()
    }

    #[test]
    fn the_first_class_that_fits_decides() {
        assert!(allows_others((0o604, 5), None, (9, &[6]), READ));
        assert!(!allows_others((0o604, 5), None, (9, &[6, 5]), READ));
        let list = list(&[
            (USER, 6, 8),
            (USER, 0, 9),
            (OWNING_GROUP, 0, 0),
            (GROUP, 6, 6),
            (MASK, 4, 0),
        ]);
        let allows = |uid, groups: &[u32], wanted| allows_others((0o646, 5), Some(&list), (uid, groups), wanted);
        assert!(
            allows(8, &[], READ) && !allows(8, &[], WRITE),
            "the mask bounds a named user"
        );
        assert!(!allows(9, &[6], READ));
        assert!(allows(7, &[5, 6], READ) && !allows(7, &[5], READ));
        assert!(allows(7, &[1], READ | WRITE));
    }
}
