//! POSIX access control lists (acl(5)), in the form in which Linux passes them as extended
//! attributes. Pure.
//!
//! A host's kernel enforces them; for users, the module `access` does. Here they are kept
//! consistent with the permission bits, by the rules of POSIX 1003.1e draft 17 as Linux applies
//! them: the bits of owner and others are those of their entries, and the group's bits are the
//! mask, or the group's entry without a mask.

use dfs_common::User;
use dfs_common::wire::namespace::NewMode;

/// The attribute in which Linux stores the capabilities of a program.
pub(crate) const CAPABILITY: &[u8] = b"security.capability";

/// The attribute with the list of an inode.
pub(crate) const ACCESS: &[u8] = b"system.posix_acl_access";

/// The attribute with the list that new inodes in a directory get.
pub(crate) const DEFAULT: &[u8] = b"system.posix_acl_default";

/// Whether an extended attribute is an access control list.
pub(crate) fn is_acl(name: &[u8]) -> bool {
    name == ACCESS || name == DEFAULT
}

/// The version of the format, which comes before the entries.
const VERSION: u32 = 2;
const HEADER_BYTES: usize = 4;
const ENTRY_BYTES: usize = 8;

const PERMISSION_BITS: u32 = 0o777;

/// What an entry applies to, in the order in which entries must be. Named entries of one kind can
/// have any order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tag {
    Owner,
    User(u32),
    Group,
    NamedGroup(u32),
    Mask,
    Others,
}

impl Tag {
    fn decode(tag: u16, id: u32) -> Option<Self> {
        Some(match tag {
            0x01 => Self::Owner,
            0x02 => Self::User(id),
            0x04 => Self::Group,
            0x08 => Self::NamedGroup(id),
            0x10 => Self::Mask,
            0x20 => Self::Others,
            _ => return None,
        })
    }

    const fn encode(self) -> (u16, u32) {
        const NO_ID: u32 = u32::MAX;
        match self {
            Self::Owner => (0x01, NO_ID),
            Self::User(id) => (0x02, id),
            Self::Group => (0x04, NO_ID),
            Self::NamedGroup(id) => (0x08, id),
            Self::Mask => (0x10, NO_ID),
            Self::Others => (0x20, NO_ID),
        }
    }

    const fn is_named(self) -> bool {
        matches!(self, Self::User(_) | Self::NamedGroup(_))
    }
}

/// Why bytes are no list.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Invalid {
    #[error("access control list: it is not of version 2")]
    Version,
    #[error("access control list: its last entry is cut off")]
    CutOff,
    #[error("access control list: it has an unknown entry")]
    Entry,
    #[error("access control list: its entries are not in order")]
    Order,
    #[error("access control list: an entry that it needs is missing")]
    Missing,
}

dfs_common::error_code!(Invalid => InvalidArgument);

/// A valid list: it has exactly one entry each for the owner, the group and others, and a mask if
/// it names users or groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Acl {
    entries: Vec<(Tag, u32)>,
}

impl Acl {
    pub(crate) fn decode(value: &[u8]) -> Result<Self, Invalid> {
        let entries = match value.split_first_chunk::<HEADER_BYTES>() {
            Some((version, entries)) if u32::from_le_bytes(*version) == VERSION => entries,
            _ => return Err(Invalid::Version),
        };
        let (entries, []) = entries.as_chunks::<ENTRY_BYTES>() else {
            return Err(Invalid::CutOff);
        };
        let entries = entries.iter().map(|&[tag, tag_high, bits, bits_high, id @ ..]| {
            let tag = Tag::decode(u16::from_le_bytes([tag, tag_high]), u32::from_le_bytes(id))?;
            let bits = u32::from(u16::from_le_bytes([bits, bits_high]));
            (bits <= 0o7).then_some((tag, bits))
        });
        let entries: Vec<_> = entries.collect::<Option<_>>().ok_or(Invalid::Entry)?;
        let follows = |one: Tag, next: Tag| {
            let (one, next) = (one.encode().0, next.encode().0);
            one < next || (one == next && [0x02, 0x08].contains(&one))
        };
        if !entries.is_sorted_by(|one, next| follows(one.0, next.0)) {
            return Err(Invalid::Order);
        }
        let acl = Self { entries };
        let has = |tag| acl.bits(tag).is_some();
        let names = acl.entries.iter().any(|(tag, _)| tag.is_named());
        if !has(Tag::Owner) || !has(Tag::Group) || !has(Tag::Others) || (names && !has(Tag::Mask)) {
            return Err(Invalid::Missing);
        }
        Ok(acl)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut value = VERSION.to_le_bytes().to_vec();
        for (tag, bits) in &self.entries {
            let (tag, id) = tag.encode();
            value.extend(tag.to_le_bytes());
            value.extend((*bits as u16).to_le_bytes());
            value.extend(id.to_le_bytes());
        }
        value
    }

    fn bits(&self, tag: Tag) -> Option<u32> {
        let found = self.entries.iter().find(|entry| entry.0 == tag);
        found.map(|entry| entry.1)
    }

    /// The bits that this list gives a user, for an inode of this owner and group.
    pub(crate) fn allows(&self, user: &User, (uid, gid): (u32, u32)) -> u32 {
        let mask = self.bits(Tag::Mask).unwrap_or(0o7);
        if user.uid == uid {
            return self.bits(Tag::Owner).unwrap_or(0);
        }
        if let Some(bits) = self.bits(Tag::User(user.uid)) {
            return bits & mask;
        }
        let of_group = |tag| match tag {
            Tag::Group => user.is_in(gid),
            Tag::NamedGroup(group) => user.is_in(group),
            _ => false,
        };
        let groups = self.entries.iter().filter(|(tag, _)| of_group(*tag));
        match groups.map(|(_, bits)| *bits).reduce(|all, bits| all | bits) {
            Some(bits) => bits & mask,
            None => self.bits(Tag::Others).unwrap_or(0),
        }
    }

    /// The bits that this list gives to any of several users, who have these uids and gids.
    pub(crate) fn allows_any(
        &self,
        is: impl Fn(u32) -> bool,
        is_in: impl Fn(u32) -> bool,
        (uid, gid): (u32, u32),
    ) -> u32 {
        let mask = self.bits(Tag::Mask).unwrap_or(0o7);
        let given = self.entries.iter().map(|&(tag, bits)| match tag {
            Tag::Owner if is(uid) => bits,
            Tag::User(user) if is(user) => bits & mask,
            Tag::Group if is_in(gid) => bits & mask,
            Tag::NamedGroup(group) if is_in(group) => bits & mask,
            Tag::Others => bits,
            _ => 0,
        });
        given.fold(0, |all, bits| all | bits)
    }

    /// Whether permission bits alone can express this list.
    pub(crate) fn is_minimal(&self) -> bool {
        self.entries.len() == 3
    }

    /// The permission bits that belong to this list.
    pub(crate) fn mode(&self) -> u32 {
        self.entries.iter().fold(0, |mode, (tag, bits)| match tag {
            Tag::Owner => mode | bits << 6,
            Tag::Group => mode | bits << 3,
            Tag::Mask => mode & !0o070 | bits << 3,
            Tag::Others => mode | bits,
            Tag::User(_) | Tag::NamedGroup(_) => mode,
        })
    }

    /// Changes the list as chmod(2) does.
    pub(crate) fn set_mode(&mut self, mode: u32) {
        let has_mask = self.bits(Tag::Mask).is_some();
        for (tag, bits) in &mut self.entries {
            match tag {
                Tag::Owner => *bits = mode >> 6 & 0o7,
                Tag::Mask => *bits = mode >> 3 & 0o7,
                Tag::Group if !has_mask => *bits = mode >> 3 & 0o7,
                Tag::Others => *bits = mode & 0o7,
                Tag::Group | Tag::User(_) | Tag::NamedGroup(_) => {}
            }
        }
    }

    /// The list and the mode of a new inode in a directory with this default list. The program gets
    /// no permission that it did not ask for, and its umask does not apply.
    pub(crate) fn inherited(mut self, new: NewMode) -> (Self, u32) {
        let mode = new.mode & (self.mode() | !PERMISSION_BITS);
        self.set_mode(mode);
        (self, mode)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acl(entries: &[(Tag, u32)]) -> Acl {
        let entries = entries.to_vec();
        Acl { entries }
    }

    fn with_user() -> Acl {
        acl(&[
            (Tag::Owner, 7),
            (Tag::User(1000), 6),
            (Tag::Group, 5),
            (Tag::NamedGroup(50), 7),
            (Tag::Mask, 7),
            (Tag::Others, 0),
        ])
    }

    #[test]
    fn a_list_is_read_as_it_was_written() {
        let list = with_user();
        let value = list.encode();
        // What setfacl(1) passes for this list, after the version.
        assert_eq!(value[4..20], [1, 0, 7, 0, 255, 255, 255, 255, 2, 0, 6, 0, 232, 3, 0, 0]);
        assert_eq!(Acl::decode(&value).unwrap(), list);
        assert_eq!(list.mode(), 0o770);
        assert!(!list.is_minimal());
    }

    #[test]
    fn an_invalid_list_is_refused() {
        let value = with_user().encode();
        for length in 0..value.len() {
            assert!(Acl::decode(&value[..length]).is_err(), "{length}");
        }
        let invalid = [
            vec![(Tag::Owner, 7), (Tag::Group, 5)],
            vec![(Tag::Group, 5), (Tag::Owner, 7), (Tag::Others, 5)],
            vec![(Tag::Owner, 7), (Tag::Group, 8), (Tag::Others, 5)],
            vec![(Tag::Owner, 7), (Tag::User(1), 7), (Tag::Group, 5), (Tag::Others, 5)],
            vec![(Tag::Owner, 7), (Tag::Owner, 7), (Tag::Group, 5), (Tag::Others, 5)],
        ];
        for entries in invalid {
            assert!(Acl::decode(&acl(&entries).encode()).is_err(), "{entries:?}");
        }
        let mut unknown = value;
        unknown[4] = 3;
        assert!(Acl::decode(&unknown).is_err());
    }

    #[test]
    fn the_first_entry_that_fits_decides_and_the_mask_limits_it() {
        let list = acl(&[
            (Tag::Owner, 7),
            (Tag::User(1000), 6),
            (Tag::Group, 1),
            (Tag::NamedGroup(50), 7),
            (Tag::Mask, 5),
            (Tag::Others, 2),
        ]);
        let allows = |uid, gid, groups: &[u32]| {
            let user = User {
                name: "u".parse().unwrap(),
                roles: std::collections::BTreeSet::new(),
                uid,
                gid,
                groups: groups.to_vec(),
                disabled: false,
            };
            list.allows(&user, (9, 8))
        };
        assert_eq!(allows(9, 50, &[]), 7, "the mask does not limit the owner");
        assert_eq!(allows(1000, 50, &[]), 4);
        assert_eq!(allows(1, 8, &[]), 1);
        assert_eq!(allows(1, 8, &[50]), 5);
        assert_eq!(allows(1, 2, &[3]), 2);
    }

    #[test]
    fn chmod_changes_the_mask_and_not_the_group() {
        let mut list = with_user();
        list.set_mode(0o640);
        assert_eq!(list.mode(), 0o640);
        assert_eq!(list.bits(Tag::Group), Some(5));
        let mut minimal = acl(&[(Tag::Owner, 7), (Tag::Group, 5), (Tag::Others, 5)]);
        minimal.set_mode(0o640);
        assert_eq!(minimal.bits(Tag::Group), Some(4));
    }

    #[test]
    fn a_new_inode_gets_what_the_program_and_the_directory_both_allow() {
        let new = NewMode {
            mode: 0o2666,
            umask: 0o077,
        };
        let (list, mode) = with_user().inherited(new);
        assert_eq!(mode, 0o2660, "the umask does not apply");
        assert_eq!(list.mode(), 0o660);
        assert_eq!(list.bits(Tag::NamedGroup(50)), Some(7), "the mask limits it");
    }

    #[test]
    fn damaged_lists() {
        dfs_fuzz::decoder(&[with_user().encode()], 8 << 10, dfs_fuzz::no_checksums, Acl::decode);
    }
}
