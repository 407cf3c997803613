//! A record and its text.
//!
//! ```text
//! 1764411330123456789 client-3/1000 17 create inode=4711 at=1/plan
//! 1764411331000000000 user:bob 18 remove at=1/plan denied=AccessDenied
//! ```
//!
//! Time (nanoseconds since 1970), who, session and action, then what else is known. A name is
//! preceded by the inode of its directory. `detail` comes last and extends to the end of the line.

use std::borrow::Cow;
use std::fmt::{self, Write};

use dfs_common::{InodeId, NodeName, SessionId, Timestamp};

use crate::malformed::ParseError;

/// Longest detail. An access list of 64 entries fits.
pub const DETAIL_MAX_BYTES: usize = 4 << 10;

/// Something that was done, or refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// By the clock of the metadata group.
    pub time: Timestamp,
    pub by: Actor<'a>,
    /// 0: none.
    pub session: SessionId,
    /// One word, such as `create`.
    pub action: Cow<'a, str>,
    pub inode: Option<InodeId>,
    pub at: Option<RecordedPlace<'a>>,
    /// The new place of something that was moved.
    pub to: Option<RecordedPlace<'a>>,
    /// Why it was refused: the name of an error code. `None`: it was done.
    pub denied: Option<Cow<'a, str>>,
    /// For people. Empty if there is nothing to add.
    pub detail: Cow<'a, str>,
}

/// Who did it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Actor<'a> {
    /// A user of the cluster.
    User(Cow<'a, str>),
    /// A local user of a host. The host's certificate is proven, the uid is what the host states.
    Local { host: NodeName, uid: u32 },
    /// Whoever has this certificate.
    Certificate(NodeName),
    /// The metadata group by itself.
    Group,
}

/// A name in a directory, as a record has it: the name need not be a valid one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedPlace<'a> {
    pub directory: InodeId,
    pub name: Cow<'a, [u8]>,
}

impl<'a> RecordedPlace<'a> {
    pub fn new(directory: InodeId, name: &'a [u8]) -> Self {
        let name = Cow::Borrowed(name);
        Self { directory, name }
    }
}

impl<'a> Record<'a> {
    pub fn new(time: Timestamp, by: Actor<'a>, session: SessionId, action: impl Into<Cow<'a, str>>) -> Self {
        Self {
            time,
            by,
            session,
            action: action.into(),
            inode: None,
            at: None,
            to: None,
            denied: None,
            detail: Cow::Borrowed(""),
        }
    }

    /// # Errors
    /// What is wrong with the line.
    pub fn parse(line: &'a str) -> Result<Self, ParseError> {
        let bad = || ParseError::new(format!("{line:?} is no record"));
        let mut parts = line.splitn(5, ' ');
        let mut next = || parts.next().ok_or_else(bad);
        let nanos = next()?.parse().map_err(|_| bad())?;
        let by = Actor::parse(next()?).ok_or_else(bad)?;
        let session = SessionId(next()?.parse().map_err(|_| bad())?);
        let mut record = Self::new(Timestamp::from_nanos(nanos), by, session, next()?);
        let mut rest = parts.next();
        while let Some(text) = rest {
            let (key, value) = text.split_once('=').ok_or_else(bad)?;
            if key == "detail" {
                record.detail = value.into();
                break;
            }
            let (value, after) = value
                .split_once(' ')
                .map_or((value, None), |(value, after)| (value, Some(after)));
            rest = after;
            match key {
                "inode" => record.inode = Some(InodeId(value.parse().map_err(|_| bad())?)),
                "at" => record.at = Some(RecordedPlace::parse(value).ok_or_else(bad)?),
                "to" => record.to = Some(RecordedPlace::parse(value).ok_or_else(bad)?),
                "denied" => record.denied = Some(value.into()),
                _ => return Err(bad()),
            }
        }
        Ok(record)
    }
}

impl fmt::Display for Record<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {} {}", self.time.nanos, self.by, self.session.0, self.action)?;
        if let Some(inode) = self.inode {
            write!(f, " inode={}", inode.0)?;
        }
        if let Some(at) = &self.at {
            write!(f, " at={at}")?;
        }
        if let Some(to) = &self.to {
            write!(f, " to={to}")?;
        }
        if let Some(denied) = &self.denied {
            write!(f, " denied={denied}")?;
        }
        if self.detail.is_empty() {
            return Ok(());
        }
        f.write_str(" detail=")?;
        let end = self.detail.floor_char_boundary(DETAIL_MAX_BYTES);
        let line = self.detail[..end].chars();
        line.map(|char| if char.is_control() { ' ' } else { char })
            .try_for_each(|char| f.write_char(char))
    }
}

impl Actor<'_> {
    fn parse(text: &str) -> Option<Actor<'_>> {
        if text == "group" {
            return Some(Actor::Group);
        }
        if let Some(name) = text.strip_prefix("user:") {
            return Some(Actor::User(name.into()));
        }
        Some(match text.split_once('/') {
            Some((host, uid)) => Actor::Local {
                host: host.parse().ok()?,
                uid: uid.parse().ok()?,
            },
            None => Actor::Certificate(text.parse().ok()?),
        })
    }
}

impl fmt::Display for Actor<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name) => write!(f, "user:{name}"),
            Self::Local { host, uid } => write!(f, "{host}/{uid}"),
            Self::Certificate(name) => write!(f, "{name}"),
            Self::Group => f.write_str("group"),
        }
    }
}

impl RecordedPlace<'_> {
    fn parse(text: &str) -> Option<RecordedPlace<'_>> {
        let (directory, name) = text.split_once('/')?;
        Some(RecordedPlace {
            directory: InodeId(directory.parse().ok()?),
            name: unescape(name)?,
        })
    }
}

impl fmt::Display for RecordedPlace<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/", self.directory.0)?;
        if self.name.iter().all(|&byte| byte.is_ascii_graphic() && byte != b'%') {
            return std::str::from_utf8(&self.name).map_or(Err(fmt::Error), |name| f.write_str(name));
        }
        for chunk in self.name.utf8_chunks() {
            for char in chunk.valid().chars() {
                if char.is_control() || char.is_whitespace() || char == '%' {
                    let mut bytes = [0; 4];
                    escape(f, char.encode_utf8(&mut bytes).as_bytes())?;
                } else {
                    f.write_char(char)?;
                }
            }
            escape(f, chunk.invalid())?;
        }
        Ok(())
    }
}

fn escape(f: &mut fmt::Formatter<'_>, bytes: &[u8]) -> fmt::Result {
    bytes.iter().try_for_each(|byte| write!(f, "%{byte:02X}"))
}

fn unescape(text: &str) -> Option<Cow<'_, [u8]>> {
    if !text.contains('%') {
        return Some(text.as_bytes().into());
    }
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&byte, after)) = rest.split_first() {
        rest = after;
        if byte == b'%' {
            let digits = std::str::from_utf8(after.get(..2)?).ok()?;
            bytes.push(u8::from_str_radix(digits, 16).ok()?);
            rest = &after[2..];
        } else {
            bytes.push(byte);
        }
    }
    Some(bytes.into())
}
