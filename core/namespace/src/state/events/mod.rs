//! The feed of changes. An event is a record of the audit trail with its paths resolved, and its id
//! is the record's number. So events are ordered and replicated, and readers delay no writer.
//!
//! A record names a place by the inode of its directory. To find the path that the directory had at
//! that time and who could see it, each move, removal or change of its mode leaves a [`Departure`].
//!
//! Invariant: a departure exists for as long as any record before it does.

mod feeds;
mod history;
mod read;
mod record;

use dfs_common::wire::feed::{FEEDS_MAX, FeedName};
use dfs_common::{InodeId, ValidName};
use serde::{Deserialize, Serialize};

use crate::rows::InodeRow;
use crate::store::{self, Rows, StoreError, keys};

/// How the details of records begin or end. Readers parse them.
const EXCHANGES: &str = "exchanges with inode ";
const BYTES: &str = " bytes";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct EventSettings {
    /// Earlier records lack what events need.
    since: u64,
    records_writes: bool,
}

/// Where a directory was until a record changed it, and its row at that time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Departure {
    parent: InodeId,
    name: ValidName,
    row: InodeRow,
}

#[derive(Debug, thiserror::Error)]
enum Refusal<'a> {
    #[error("there is no feed {0}; see: dfs feed list")]
    NoFeed(&'a FeedName),
    #[error("feed {0} exists already")]
    FeedExists(&'a FeedName),
    #[error("there are {FEEDS_MAX} feeds already; remove one with: dfs feed remove NAME")]
    TooManyFeeds,
    #[error("changes by hosts are not recorded, so events would be missing; run: dfs audit settings --hosts true")]
    WithoutHosts,
    #[error("position {position} lies after the end of the audit trail, which has {records} records")]
    BeyondEnd { position: u64, records: u64 },
    #[error("the directory was removed")]
    Removed,
}

dfs_common::error_code!(Refusal<'_> {
    NoFeed | Removed => NotFound,
    FeedExists => Exists,
    TooManyFeeds | WithoutHosts | BeyondEnd => InvalidArgument,
});

/// `None`: events have not begun.
pub(super) fn settings<R: Rows + ?Sized>(rows: &R) -> Result<Option<EventSettings>, StoreError> {
    store::get(rows, &keys::EVENTS)
}
