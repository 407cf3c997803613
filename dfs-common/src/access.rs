//! Who may do what: users and their roles, access lists, and capabilities.
//!
//! A certificate of a client belongs either to a *host*, which is trusted to say for which local
//! user it acts, or to a *user* of the cluster, who is bound by permission bits and access lists
//! whatever the machine says. The number in the certificate shows which of the two it is.
//!
//! A capability lets a user reach the data of one file on storage nodes, which know neither names
//! nor permissions. It is authenticated with a key that only servers have, and counts only for the
//! certificate and session for which it was made (like the block tokens of HDFS).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::cut::CutEpoch;
use crate::error::Error;
use crate::id::{ChainTableId, DataId, NodeName, Role, SessionId};
use crate::snapshot::SnapshotSlot;
use crate::volume::VolumeId;

/// Certificates of clients from this number on belong to users. Lower ones belong to hosts.
pub const FIRST_USER: u64 = 1_000;

/// Longest name of a user or a role.
pub const PRINCIPAL_NAME_MAX_BYTES: usize = 32;

/// Longest name that is an e-mail address.
pub const ADDRESS_MAX_BYTES: usize = 100;

/// Entries of one access list.
pub const ACCESS_LIST_MAX: usize = 64;

/// Groups of one user, as many as NFS passes.
pub const GROUPS_MAX: usize = 16;

/// Roles of one user.
pub const ROLES_MAX: usize = 16;

/// Longest text of an access list.
pub const ACCESS_TEXT_MAX_BYTES: usize = 8 << 10;

/// Extended attribute with the access list of a file or directory.
pub const ACCESS_ATTRIBUTE: &str = "user.dfs.access";

/// The role that may do everything, whatever the access list says, so that nobody can be locked out
/// for good.
pub const ADMIN: &str = "admin";

/// A user of the cluster: the number in the certificate. Never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct UserId(pub u64);

impl UserId {
    /// Whoever calls a gateway without credentials. No certificate has this number.
    pub const ANONYMOUS: Self = Self(i64::MAX.cast_unsigned());

    /// The user to whom the certificate belongs, if it is a user's.
    #[must_use]
    pub fn of(name: NodeName) -> Option<Self> {
        (name.role == Role::Client && name.number >= FIRST_USER).then_some(Self(name.number))
    }
}

impl From<UserId> for NodeName {
    fn from(user: UserId) -> Self {
        Self::new(Role::Client, user.0)
    }
}

/// Name of a user or a role: lower-case letters, digits, `-`, `_` and `.`, beginning with a letter.
/// Or an e-mail address, which may also have `+` and begin with a digit, and is kept in lower case.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PrincipalName(String);

impl PrincipalName {
    /// For a name that the code has made, and that [`FromStr`] accepts.
    pub(crate) const fn built_in(name: String) -> Self {
        Self(name)
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for PrincipalName {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let fits = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_.".contains(&byte);
        let starts = text.bytes().next().is_some_and(|byte| byte.is_ascii_lowercase());
        if starts && text.len() <= PRINCIPAL_NAME_MAX_BYTES && text.bytes().all(fits) {
            return Ok(Self(text.to_owned()));
        }
        let address = text.to_ascii_lowercase();
        let is_part = |part: &str| {
            part.starts_with(|c: char| c.is_ascii_alphanumeric()) && part.bytes().all(|byte| fits(byte) || byte == b'+')
        };
        match address.split_once('@') {
            Some((local, domain)) if is_part(local) && is_part(domain) && text.len() <= ADDRESS_MAX_BYTES => {
                Ok(Self(address))
            }
            _ => Err(Invalid::Name(text).into()),
        }
    }
}

impl TryFrom<String> for PrincipalName {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        text.parse()
    }
}

impl From<PrincipalName> for String {
    fn from(name: PrincipalName) -> Self {
        name.0
    }
}

impl fmt::Display for PrincipalName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// What an access list grants.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, derive_more::Debug)]
#[serde(transparent)]
#[debug("Permissions({self})")]
pub struct Permissions(u8);

impl Permissions {
    pub const NONE: Self = Self(0);
    /// Read files, list directories.
    pub const READ: Self = Self(1);
    /// Write to files, make and rename entries, change attributes.
    pub const WRITE: Self = Self(2);
    /// Remove or replace.
    pub const DELETE: Self = Self(4);
    /// Change the access list.
    pub const SHARE: Self = Self(8);
    pub const ALL: Self = Self(15);

    const NAMED: [(Self, &str); 4] = [
        (Self::READ, "read"),
        (Self::WRITE, "write"),
        (Self::DELETE, "delete"),
        (Self::SHARE, "share"),
    ];

    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self((self.0 | other.0) & Self::ALL.0)
    }

    #[must_use]
    pub const fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    #[must_use]
    pub const fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

impl fmt::Display for Permissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let granted = Self::NAMED.iter().filter(|(permission, _)| self.contains(*permission));
        let names: Vec<&str> = granted.map(|(_, name)| *name).collect();
        f.write_str(if names.is_empty() { "none" } else { "" })?;
        f.write_str(&names.join(","))
    }
}

impl FromStr for Permissions {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let text = text.trim().to_ascii_lowercase();
        match text.as_str() {
            "none" => return Ok(Self::NONE),
            "all" => return Ok(Self::ALL),
            "ro" => return Ok(Self::READ),
            "rw" => return Ok(Self::READ.union(Self::WRITE)),
            _ => {}
        }
        let names = text
            .split([',', '+', ' '])
            .filter(|name| !name.is_empty() || text.is_empty());
        let all = names
            .map(|name| {
                let found = Self::NAMED.iter().find(|(_, known)| *known == name);
                found
                    .map(|(permission, _)| *permission)
                    .ok_or(Invalid::Permission(name))
            })
            .collect::<Result<Vec<_>, _>>()?;
        Ok(all.into_iter().reduce(Self::union).ok_or(Invalid::Permission(&text))?)
    }
}

/// What permission bits and access lists together let a user do with an inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Rights {
    pub read: bool,
    pub write: bool,
    /// Run a program, or use the names in a directory.
    pub execute: bool,
    /// The user's own uid and gid in the cluster.
    pub uid: u32,
    pub gid: u32,
}

/// A user of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub name: PrincipalName,
    pub roles: BTreeSet<PrincipalName>,
    /// Owner of what the user creates; never 0.
    pub uid: u32,
    pub gid: u32,
    /// Supplementary groups.
    pub groups: Vec<u32>,
    /// Every request is refused.
    pub disabled: bool,
}

impl User {
    /// The built-in user [`UserId::ANONYMOUS`], who may do only what grants allow anyone.
    #[must_use]
    pub fn anonymous() -> Self {
        Self {
            name: PrincipalName("anonymous@s3".to_owned()),
            roles: BTreeSet::new(),
            uid: u32::MAX,
            gid: u32::MAX,
            groups: Vec::new(),
            disabled: false,
        }
    }

    #[must_use]
    pub const fn is_anonymous(&self) -> bool {
        self.uid == u32::MAX
    }

    /// # Errors
    /// `InvalidArgument`: which limit it exceeds.
    pub fn check(&self) -> Result<(), Error> {
        if self.uid == 0 || self.uid == u32::MAX || self.gid == u32::MAX {
            return Err(Invalid::Ids(self).into());
        }
        if self.groups.len() > GROUPS_MAX || self.roles.len() > ROLES_MAX {
            return Err(Invalid::Memberships(self).into());
        }
        Ok(())
    }

    #[must_use]
    pub fn is_admin(&self) -> bool {
        self.roles.iter().any(|role| role.as_str() == ADMIN)
    }

    #[must_use]
    pub fn is_in(&self, gid: u32) -> bool {
        self.gid == gid || self.groups.contains(&gid)
    }
}

/// What an entry without permissions grants to these roles.
const USUAL_ROLES: [(&str, Permissions); 4] = [
    (ADMIN, Permissions::ALL),
    ("engineer", Permissions::READ.union(Permissions::WRITE)),
    ("analyst", Permissions::READ),
    ("public", Permissions::NONE),
];

/// The roles that every cluster has.
pub fn usual_roles() -> impl Iterator<Item = PrincipalName> {
    USUAL_ROLES.iter().map(|(role, _)| PrincipalName((*role).to_owned()))
}

/// Whom an entry of an access list is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
pub enum Subject {
    #[display("user:{_0}")]
    User(PrincipalName),
    #[display("role:{_0}")]
    Role(PrincipalName),
    #[display("everyone")]
    Everyone,
}

impl FromStr for Subject {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let (kind, name) = text.split_once(':').unwrap_or((text, ""));
        match kind.to_ascii_lowercase().as_str() {
            "everyone" if kind == text => Ok(Self::Everyone),
            "user" if kind != text => Ok(Self::User(name.parse()?)),
            "role" if kind != text => Ok(Self::Role(name.parse()?)),
            _ => Err(Invalid::Subject(text).into()),
        }
    }
}

/// Who may do what with a file, or with a directory and what is made in it.
///
/// As text: `role:engineer=read,write user:bob=none everyone=read`.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AccessList {
    pub entries: BTreeMap<Subject, Permissions>,
}

/// Why an access list grants what it grants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    /// The inode has no access list.
    NoList,
    /// The user has the role [`ADMIN`].
    Admin,
    /// The entry of the user counts before all others.
    User,
    /// The entries of these roles count, together.
    Roles(Vec<PrincipalName>),
    Everyone,
    /// No entry is about the user.
    NoEntry,
}

impl AccessList {
    /// # Errors
    /// `InvalidArgument` if it has too many entries.
    pub fn check(&self) -> Result<(), Error> {
        if self.entries.len() <= ACCESS_LIST_MAX {
            return Ok(());
        }
        Err(Invalid::TooManyEntries(self.entries.len()).into())
    }

    /// What the list grants a user. The entry for the user decides if there is one, else those of
    /// all roles together, else that for everyone.
    #[must_use]
    pub fn decide(&self, user: &User) -> (Permissions, Reason) {
        if user.is_admin() {
            return (Permissions::ALL, Reason::Admin);
        }
        if let Some(&granted) = self.entries.get(&Subject::User(user.name.clone())) {
            return (granted, Reason::User);
        }
        let of_role = |role: &PrincipalName| Some((role.clone(), *self.entries.get(&Subject::Role(role.clone()))?));
        let (roles, granted): (Vec<_>, Vec<_>) = user.roles.iter().filter_map(of_role).unzip();
        if !roles.is_empty() {
            let granted = granted.into_iter().fold(Permissions::NONE, Permissions::union);
            return (granted, Reason::Roles(roles));
        }
        match self.entries.get(&Subject::Everyone) {
            Some(&granted) => (granted, Reason::Everyone),
            None => (Permissions::NONE, Reason::NoEntry),
        }
    }
}

impl fmt::Display for AccessList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries = self.entries.iter();
        let entries: Vec<String> = entries
            .map(|(subject, granted)| format!("{subject}={granted}"))
            .collect();
        f.write_str(&entries.join(" "))
    }
}

impl FromStr for AccessList {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let mut list = Self::default();
        for entry in text.replace(", ", ",").split_whitespace() {
            let usual = || {
                USUAL_ROLES
                    .iter()
                    .find(|(role, _)| entry.strip_prefix("role:") == Some(*role))
            };
            let (subject, granted) = match (entry.split_once('='), usual()) {
                (Some((subject, granted)), _) => (subject, granted.parse()?),
                (None, Some((_, granted))) => (entry, *granted),
                (None, None) => return Err(Invalid::Entry(entry).into()),
            };
            if list.entries.insert(subject.parse()?, granted).is_some() {
                return Err(Invalid::NamedTwice(subject).into());
            }
        }
        if list.entries.is_empty() {
            return Err(Invalid::NoEntries.into());
        }
        list.check()?;
        Ok(list)
    }
}

/// Counts the changes of users and access lists. Capabilities of earlier epochs are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AccessEpoch(pub u64);

/// The key with which servers make and check capabilities, and the present epoch.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, derive_more::Debug)]
#[debug("AccessKey(epoch {})", epoch.0)]
pub struct AccessKey {
    pub epoch: AccessEpoch,
    pub secret: [u8; 32],
}

/// Lets a user reach the data of one file in one session, or write that of files to come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capability {
    pub session: SessionId,
    pub data: DataId,
    /// How many numbers after `data` it covers as well. Those belong to files that the session may
    /// still create. They can be written, but not read, in any table.
    pub following: u64,
    pub read: bool,
    pub write: bool,
    /// The file's truncation epoch. Chunks remember the highest that they are told, so a user
    /// cannot name a higher one.
    pub cut: CutEpoch,
    /// The file's chunks may be written only to chains of this table.
    pub table: ChainTableId,
    /// The user's word on the volume would let a write bypass its snapshots.
    pub volume: VolumeId,
    /// It is only for the data as it was in this snapshot.
    pub snapshot: Option<SnapshotSlot>,
    pub epoch: AccessEpoch,
    pub tag: [u8; 16],
}

/// What a [`Capability`] is bound to.
#[derive(Clone, Copy, Debug, Default)]
pub struct DataPlace {
    pub data: DataId,
    pub cut: CutEpoch,
    pub table: ChainTableId,
    pub volume: VolumeId,
    pub snapshot: Option<SnapshotSlot>,
}

impl Capability {
    #[must_use]
    pub fn covers(&self, data: DataId) -> bool {
        let distance = data.number.checked_sub(self.data.number);
        data.origin == self.data.origin && distance.is_some_and(|distance| distance <= self.following)
    }
}

impl AccessKey {
    /// Authenticates everything in the capability, and the user who may use it.
    fn tag(&self, user: UserId, capability: &Capability) -> [u8; 16] {
        let mut hasher = blake3::Hasher::new_keyed(&self.secret);
        for number in [
            user.0,
            capability.session.0,
            capability.data.origin.0,
            capability.data.number,
            capability.following,
            capability.cut.0,
            u64::from(capability.table.0),
            u64::from(capability.volume.0),
            capability.snapshot.map_or(u64::MAX, |slot| slot.0.into()),
            capability.epoch.0,
            u64::from(capability.read) | u64::from(capability.write) << 1,
        ] {
            hasher.update(&number.to_le_bytes());
        }
        let mut tag = [0; 16];
        tag.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
        tag
    }

    /// A capability of the present epoch.
    #[must_use]
    pub fn grant(&self, user: UserId, session: SessionId, place: DataPlace, (read, write): (bool, bool)) -> Capability {
        let capability = Capability {
            session,
            data: place.data,
            following: 0,
            read,
            write,
            cut: place.cut,
            table: place.table,
            volume: place.volume,
            snapshot: place.snapshot,
            epoch: self.epoch,
            tag: [0; 16],
        };
        self.tagged(user, capability)
    }

    /// A capability for the data of the files that will get these reserved inode numbers.
    #[must_use]
    pub fn grant_reserved(&self, user: UserId, session: SessionId, numbers: Range<u64>) -> Option<Capability> {
        let place = DataPlace {
            data: DataId::numbered(numbers.start),
            volume: VolumeId::UNKNOWN,
            ..DataPlace::default()
        };
        let mut capability = self.grant(user, session, place, (false, true));
        capability.following = numbers
            .end
            .saturating_sub(numbers.start)
            .checked_sub(1)
            .filter(|&it| it > 0)?;
        Some(self.tagged(user, capability))
    }

    /// The same capability with the tag of this key.
    #[must_use]
    pub fn tagged(&self, user: UserId, capability: Capability) -> Capability {
        Capability {
            tag: self.tag(user, &capability),
            ..capability
        }
    }

    /// Whether a server made this capability for that user. It may be of an earlier epoch.
    #[must_use]
    pub fn made(&self, user: UserId, capability: &Capability) -> bool {
        // Hashes compare in constant time.
        let wide = |tag: [u8; 16]| {
            let mut bytes = [0; 32];
            bytes[..16].copy_from_slice(&tag);
            blake3::Hash::from_bytes(bytes)
        };
        wide(self.tag(user, capability)) == wide(capability.tag)
    }
}

#[derive(Debug, thiserror::Error)]
enum Invalid<'a> {
    #[error(
        "{0:?} is not a name for a user, role or group: use up to {PRINCIPAL_NAME_MAX_BYTES} lower-case letters, digits and -_., beginning with a letter, or an e-mail address of up to {ADDRESS_MAX_BYTES} characters"
    )]
    Name(&'a str),
    #[error("permission {0:?} is none of read, write, delete, share; or say none or all")]
    Permission(&'a str),
    #[error(
        "user {}: uid {} and gid {} are not allowed; 0 is root, for whom only hosts can act",
        .0.name, .0.uid, .0.gid
    )]
    Ids(&'a User),
    #[error("user {}: at most {} groups and {} roles are allowed", .0.name, GROUPS_MAX, ROLES_MAX)]
    Memberships(&'a User),
    #[error("{0:?} is none of user:NAME, role:NAME and everyone")]
    Subject(&'a str),
    #[error("{0:?} is not like role:builder=read,write")]
    Entry(&'a str),
    #[error("{0} is named twice")]
    NamedTwice(&'a str),
    #[error("an access list needs an entry, such as role:engineer=read,write")]
    NoEntries,
    #[error("an access list has {0} entries, and {ACCESS_LIST_MAX} are allowed: give the users a role")]
    TooManyEntries(usize),
}

crate::error::error_code!(Invalid<'_> => InvalidArgument);

#[cfg(test)]
mod tests {
    use super::*;

    fn user(name: &str, roles: &[&str]) -> User {
        User {
            name: name.parse().unwrap(),
            roles: roles.iter().map(|role| role.parse().unwrap()).collect(),
            uid: 5_000,
            gid: 5_000,
            groups: vec![7],
            disabled: false,
        }
    }

    #[test]
    fn a_list_reads_as_it_is_written() {
        let text = "user:bob=none role:engineer=read,write everyone=read";
        let list: AccessList = text.parse().unwrap();
        assert_eq!(list.to_string(), text);
        for (bad, says) in [
            ("", "needs an entry"),
            ("role:builder", "is not like"),
            ("group:x=read", "none of user:NAME"),
            ("role:Engineer=read", "lower-case"),
            ("role:a=run", "none of read, write, delete, share"),
            ("role:a=read role:a=write", "twice"),
        ] {
            let error = bad.parse::<AccessList>().unwrap_err();
            assert!(error.detail.contains(says), "{bad:?}: {error}");
        }
    }

    #[test]
    fn usual_roles_need_no_permissions() {
        let list: AccessList = "role:engineer role:analyst role:public".parse().unwrap();
        assert_eq!(
            list.to_string(),
            "role:analyst=read role:engineer=read,write role:public=none"
        );
    }

    #[test]
    fn the_most_specific_entry_decides() {
        let list: AccessList = "user:bob=none role:engineer=read,write role:auditor=share everyone=read"
            .parse()
            .unwrap();
        let decide = |name, roles: &[&str]| list.decide(&user(name, roles));
        let roles = |names: &[&str]| Reason::Roles(names.iter().map(|name| name.parse().unwrap()).collect());
        assert_eq!(decide("bob", &["engineer"]), (Permissions::NONE, Reason::User));
        assert_eq!(decide("bob", &["admin"]), (Permissions::ALL, Reason::Admin));
        assert_eq!(
            decide("eve", &["engineer"]),
            (Permissions::READ.union(Permissions::WRITE), roles(&["engineer"]))
        );
        let both = Permissions::READ.union(Permissions::WRITE).union(Permissions::SHARE);
        assert_eq!(
            decide("eve", &["engineer", "auditor"]),
            (both, roles(&["auditor", "engineer"]))
        );
        assert_eq!(decide("eve", &["guest"]), (Permissions::READ, Reason::Everyone));
        let closed: AccessList = "role:engineer=all".parse().unwrap();
        assert_eq!(closed.decide(&user("eve", &[])), (Permissions::NONE, Reason::NoEntry));
    }

    #[test]
    fn a_capability_counts_only_as_it_was_made() {
        let key = AccessKey {
            epoch: AccessEpoch(3),
            secret: [8; 32],
        };
        let made = key.grant(
            UserId(1_001),
            SessionId(5),
            DataPlace {
                data: DataId::numbered(9),
                cut: CutEpoch(2),
                table: ChainTableId(1),
                volume: VolumeId::DEFAULT,
                snapshot: None,
            },
            (true, false),
        );
        assert!(key.made(UserId(1_001), &made));
        assert!(!key.made(UserId(1_002), &made), "another user's");
        let changes: [fn(&mut Capability); 8] = [
            |it| it.cut = CutEpoch(4),
            |it| it.session = SessionId(6),
            |it| it.data.number = 10,
            |it| it.data.origin = SessionId(5),
            |it| it.write = true,
            |it| it.read = false,
            |it| it.epoch = AccessEpoch(4),
            |it| it.tag[15] ^= 1,
        ];
        for change in changes {
            let mut forged = made;
            change(&mut forged);
            assert!(!key.made(UserId(1_001), &forged), "{forged:?}");
        }
        let other = AccessKey { secret: [9; 32], ..key };
        assert!(!other.made(UserId(1_001), &made));
    }

    #[test]
    fn the_number_in_a_certificate_shows_whose_it_is() {
        assert_eq!(UserId::of(NodeName::new(Role::Client, 1)), None);
        assert_eq!(UserId::of(NodeName::new(Role::Client, 1_000)), Some(UserId(1_000)));
        assert_eq!(UserId::of(NodeName::new(Role::Admin, 1_000)), None);
    }
}
