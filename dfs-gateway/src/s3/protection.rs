//! Reads all that decides who may use an inode.
//!
//! The host's session reads it, because a grant may let a caller write where it shows nothing. None
//! of it goes into an answer unchecked.

use dfs_common::grants::{GRANTS_ATTRIBUTE, Grants};
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, Result, ValidName};

use super::bucket::{ATTEMPTS, Bucket};
use super::error::is_gone;
use super::record::IMPLICIT;

const POSIX_ACCESS: &[u8] = b"system.posix_acl_access";
const POSIX_DEFAULT: &[u8] = b"system.posix_acl_default";
const SETGID: u32 = 0o2000;
/// Tags of entries in a POSIX list.
const OWNER: u8 = 0x01;
const GROUP: u8 = 0x04;
const MASK: u8 = 0x10;
const OTHERS: u8 = 0x20;

/// The entries of a POSIX list. Each begins with its tag, and has its bits in the third byte.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct PosixList(Vec<[u8; 8]>);

impl PosixList {
    fn new(value: &[u8]) -> Self {
        Self(value.get(4..).unwrap_or_default().as_chunks().0.to_vec())
    }

    fn bits(&self, tag: u8) -> Option<u32> {
        self.0.iter().find(|it| it[0] == tag).map(|it| it[2].into())
    }

    fn mode(&self) -> Option<u32> {
        Some(self.bits(OWNER)? << 6 | self.bits(MASK).or(self.bits(GROUP))? << 3 | self.bits(OTHERS)?)
    }

    pub(super) const fn is_set(&self) -> bool {
        !self.0.is_empty()
    }

    /// The entries that the mode does not show.
    pub(super) fn hidden(&self) -> Vec<[u8; 8]> {
        let has_mask = self.bits(MASK).is_some();
        self.0
            .iter()
            .copied()
            .filter(|it| has_mask && ![OWNER, MASK, OTHERS].contains(&it[0]))
            .collect()
    }
}

#[derive(Debug)]
pub(super) struct Protection {
    pub(super) attributes: Attributes,
    /// The inode whose access list governs it.
    pub(super) list: Option<InodeId>,
    pub(super) posix: PosixList,
    pub(super) default: PosixList,
    pub(super) grants: Grants,
    xattrs: Vec<Vec<u8>>,
}

impl Protection {
    pub(super) async fn of(bucket: &Bucket, inode: InodeId) -> Result<Self> {
        Ok(Self::of_all(bucket, &[inode])
            .await?
            .pop()
            .ok_or(ErrorCode::BadMessage)?)
    }

    pub(super) async fn of_all(bucket: &Bucket, inodes: &[InodeId]) -> Result<Vec<Self>> {
        let mut reads = Vec::new();
        for &inode in inodes {
            reads.extend([
                NamespaceRead::GetAttributes { inode },
                NamespaceRead::Access { inode, user: None },
                NamespaceRead::ListXattr { inode },
            ]);
            reads.extend(
                [POSIX_ACCESS, POSIX_DEFAULT, GRANTS_ATTRIBUTE].map(|name| NamespaceRead::GetXattr {
                    inode,
                    name: name.to_vec(),
                }),
            );
        }
        let mut answers = bucket.visitor.host.read_uncached(&reads).await?.into_iter();
        inodes.iter().map(|_| Self::of_answers(&mut answers)).collect()
    }

    fn of_answers(answers: &mut impl Iterator<Item = Result<NamespaceAnswer>>) -> Result<Self> {
        let mut next = || answers.next().ok_or(ErrorCode::BadMessage)?;
        let (
            NamespaceAnswer::Attributes(attributes),
            NamespaceAnswer::Access(access),
            NamespaceAnswer::XattrNames(xattrs),
        ) = (next()?, next()?, next()?)
        else {
            return Err(ErrorCode::BadMessage.into());
        };
        let mut value = || match next() {
            Ok(NamespaceAnswer::Xattr(value)) => Ok(value),
            Err(error) if error.code != ErrorCode::NoAttribute => Err(error),
            _ => Ok(Vec::new()),
        };
        Ok(Self {
            attributes,
            list: access.list.map(|(from, _)| from),
            posix: PosixList::new(&value()?),
            default: PosixList::new(&value()?),
            grants: Grants::stored(&value()?),
            xattrs,
        })
    }

    /// The bucket, and as much of the path as exists.
    pub(super) async fn along(bucket: &Bucket, path: &[ValidName]) -> Result<Vec<Self>> {
        for _ in 0..ATTEMPTS {
            match async { Self::of_all(bucket, &bucket.inodes(path).await?).await }.await {
                Err(error) if is_gone(&error) && error.code != ErrorCode::NotDirectory => {}
                all => return all,
            }
        }
        Err(ErrorCode::ConditionFailed.into())
    }

    /// The mode of a directory that a PUT creates in this one.
    pub(super) fn new_mode(&self, bucket: &Bucket) -> u32 {
        self.default.mode().unwrap_or(bucket.mode(0o777).masked())
    }

    /// The group of what somebody with this group creates in it.
    pub(super) const fn new_gid(&self, own: u32) -> u32 {
        if self.attributes.mode & SETGID == 0 {
            own
        } else {
            self.attributes.gid
        }
    }

    /// Whether both let the same users through, apart from their owners.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        (self.attributes.mode, self.attributes.gid, &self.posix, &self.grants)
            == (other.attributes.mode, other.attributes.gid, &other.posix, &other.grants)
    }

    pub(super) fn is_implicit(&self) -> bool {
        self.xattrs.iter().any(|it| it == IMPLICIT)
    }

    /// Whether a PUT by somebody with this group would make the directory again as it is.
    pub(super) fn is_as_new(&self, parent: &Self, bucket: &Bucket, gid: u32) -> bool {
        let (own, above) = (&self.attributes, &parent.attributes);
        own.mode == parent.new_mode(bucket) | above.mode & SETGID
            && (own.gid == parent.new_gid(gid) || own.mode >> 3 & 7 == own.mode & 7)
            && (self.list, own.policy, &self.default) == (parent.list, above.policy, &parent.default)
            && self.posix.hidden() == parent.default.hidden()
            && self
                .xattrs
                .iter()
                .all(|it| [IMPLICIT, POSIX_ACCESS, POSIX_DEFAULT].contains(&&it[..]))
    }
}
