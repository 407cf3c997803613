//! Whether reading changes the atime. The kernel leaves that to a FUSE file system.

use std::time::{Duration, SystemTime};

use dfs_client::Client;
use dfs_common::wire::namespace::{Attributes, Caller, SetAttributes, SetTime};
use dfs_common::{InodeId, Timestamp};

/// The atime of an unchanged file is renewed after this time.
const RENEWED_AFTER: Duration = Duration::from_hours(24);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessTimes {
    /// Reading changes nothing (`noatime`).
    Kept,
    /// The first read after a change sets the atime, and so does the first of each day
    /// (`relatime`).
    Relative,
}

impl AccessTimes {
    /// Whether the next read would set the atime. It must not come from the kernel's cache then.
    pub(crate) fn is_due(self, attributes: &Attributes) -> bool {
        let times = [attributes.atime, attributes.mtime, attributes.ctime];
        self == Self::Relative
            && attributes.inode.snapshot().is_none()
            && is_outdated(times, crate::convert::timestamp_from_kernel(SystemTime::now()))
    }

    /// A read does not fail for the sake of its atime.
    pub(crate) async fn note_read(self, client: &Client, inode: InodeId) {
        if self == Self::Kept {
            return;
        }
        let Some(attributes) = client.attributes(inode).await.ok().filter(|found| self.is_due(found)) else {
            return;
        };
        let set = SetAttributes {
            atime: Some(SetTime::Now),
            // A ctime never goes back, so this leaves it as it is.
            ctime: Some(attributes.ctime),
            ..SetAttributes::default()
        };
        let root = Caller { uid: 0, gid: 0 };
        if let Err(error) = client.set_attributes(root, inode, set, None, None).await {
            tracing::debug!(%inode, "its atime is not set: {error}");
        }
    }
}

/// An mtime in the future does not count, since every read would be a change then.
fn is_outdated([atime, mtime, ctime]: [Timestamp; 3], now: Timestamp) -> bool {
    let age_ns = i128::from(now.nanos) - i128::from(atime.nanos);
    atime <= ctime || (atime <= mtime && mtime <= now) || age_ns >= RENEWED_AFTER.as_nanos().cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_read_after_a_change_and_the_first_of_a_day_count() {
        let at = |hours: i64| Timestamp::from_nanos(hours * 3_600_000_000_000);
        let counts = |times: [i64; 3], now| is_outdated(times.map(at), at(now));
        assert!(counts([1, 1, 1], 2) && counts([2, 1, 3], 4) && counts([2, 1, 1], 26));
        assert!(!counts([2, 1, 1], 25) && !counts([2, 99, 1], 3));
    }
}
