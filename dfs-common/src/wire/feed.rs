//! The feed of changes: what happened to files, as derived from the audit trail.

use std::collections::BTreeMap;
use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::id::InodeId;
use crate::time::Timestamp;

/// The group stores all feeds in one row, and checks each for every status.
pub const FEEDS_MAX: usize = 64;

const NAME_MAX_BYTES: usize = 64;

/// The name of a feed. It is also valid as part of a NATS subject or stream name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Display)]
#[serde(try_from = "String")]
pub struct FeedName(String);

#[derive(Debug, thiserror::Error)]
#[error("the name of a feed has 1 to {NAME_MAX_BYTES} letters, digits, - and _")]
struct BadName;

crate::error::error_code!(BadName => InvalidArgument);

impl TryFrom<String> for FeedName {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        let is_plain = text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        if is_plain && (1..=NAME_MAX_BYTES).contains(&text.len()) {
            Ok(Self(text))
        } else {
            Err(BadName.into())
        }
    }
}

impl FromStr for FeedName {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        text.to_owned().try_into()
    }
}

/// A consumer whose position the group stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Feed {
    /// Tells it from an earlier feed of its name. The group assigns it.
    pub number: u64,
    /// It gets the events below this directory.
    pub directory: InodeId,
    /// All events with lower ids have been delivered.
    pub next: u64,
    /// Health reports the feed when it is further behind.
    pub max_lag_seconds: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedChange {
    Add(FeedName, Feed),
    /// Raises [`Feed::next`] of the feed with this name and number. It never falls.
    Advance {
        name: FeedName,
        number: u64,
        next: u64,
    },
    SetMaxLag(FeedName, u32),
    Remove(FeedName),
    /// Whether finished writes are recorded.
    RecordWrites(bool),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedStatus {
    pub feed: Feed,
    /// Records of the audit trail that it has not read. Not each is an event for it.
    pub unread_records: u64,
    /// The age of the first of them that still exists.
    pub lag_seconds: u32,
    /// The trail has dropped records that it has not read.
    pub has_gap: bool,
}

impl FeedStatus {
    #[must_use]
    pub const fn is_behind(&self) -> bool {
        self.has_gap || self.lag_seconds > self.feed.max_lag_seconds
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Feeds {
    pub feeds: BTreeMap<FeedName, FeedStatus>,
    pub records_writes: bool,
}

/// Where reading begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventStart {
    /// After all that has happened so far.
    Now,
    /// At the oldest event that the trail still has.
    Oldest,
    /// At the event with this id, or the next one.
    At(u64),
}

/// Where the paths of events begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PathOrigin {
    /// At the directory that is watched.
    Watched,
    /// At the root of the cluster. Users get [`Self::Watched`] instead.
    Root,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventQuery {
    /// Only what happened below this directory.
    pub directory: InodeId,
    pub start: EventStart,
    pub paths: PathOrigin,
}

/// Consecutive events. It may be empty although more follow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventPage {
    pub events: Vec<FileEvent>,
    /// Where the next page begins.
    pub next: u64,
    /// Whether the trail has records from `next` on.
    pub has_more: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEvent {
    /// The number of its record in the audit trail.
    pub id: u64,
    pub time: Timestamp,
    pub kind: EventKind,
    /// `None` for a gap.
    pub inode: Option<InodeId>,
    pub is_directory: bool,
    /// The path at that time. It begins with a slash. `None` for a gap, and if it is unknown.
    pub path: Option<Vec<u8>>,
    /// As the audit trail names them. Only administrators are told.
    pub by: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// Also a move from a place that the reader does not watch or may not see.
    Create,
    /// A file that was written to has been closed.
    Write {
        length_bytes: u64,
    },
    Rename {
        from: Vec<u8>,
    },
    /// The inode that was at the event's path is now at `from`.
    Exchange {
        from: Vec<u8>,
    },
    /// Also a move to a place that the reader does not watch or may not see.
    Remove,
    /// The watched directory, or one above it, has moved. Only with [`PathOrigin::Watched`].
    Moved,
    /// Events are missing. `None`: they were not recorded, so their number is unknown.
    Gap {
        records: Option<u64>,
    },
}

impl EventKind {
    /// The earlier path of what has moved.
    #[must_use]
    pub fn earlier_path(&self) -> Option<&[u8]> {
        match self {
            Self::Rename { from } | Self::Exchange { from } => Some(from),
            _ => None,
        }
    }
}
