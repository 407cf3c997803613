//! Reads the feed of changes, manages feeds, and adds up trees.

use std::collections::BTreeSet;
use std::time::Duration;

use dfs_common::wire::feed::{EventPage, EventQuery, FeedChange, Feeds};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::usage::{TreeUsage, UNREAD_MAX, Unread};
use dfs_common::{InodeId, Result};
use tokio::time::Instant;

use super::{AdminClient, mismatch};

impl AdminClient {
    /// The next events that the caller may see. If nothing new has been recorded, it waits up to
    /// `wait` for that.
    pub async fn file_events(&self, query: EventQuery, wait: Duration) -> Result<EventPage> {
        let request = MetaRequest::FileEvents {
            query,
            token: self.token.clone(),
            wait_ms: u32::try_from(wait.as_millis()).unwrap_or(u32::MAX),
        };
        let (deadline, what) = (Instant::now() + self.deadline + wait, || "events of files".to_owned());
        match self.leader.ask(&request, deadline, wait, &what).await? {
            MetaResponse::FileEvents(page) => Ok(page),
            _ => Err(mismatch("metadata server")),
        }
    }

    pub async fn feeds(&self) -> Result<Feeds> {
        match self.ask(&MetaRequest::Feeds, "the list of feeds").await? {
            MetaResponse::Feeds(feeds) => Ok(feeds),
            _ => Err(mismatch("metadata server")),
        }
    }

    pub async fn change_feed(&self, change: FeedChange) -> Result<()> {
        self.have_done(Update::ChangeFeed(change), "a change of a feed").await
    }

    /// Adds up this directory and everything below it. What moves meanwhile may be counted twice,
    /// or not at all.
    pub async fn usage_below(&self, directory: InodeId) -> Result<TreeUsage> {
        let mut total = TreeUsage {
            directories: 1,
            ..TreeUsage::default()
        };
        let (mut left, mut counted) = (vec![Unread { directory, slot: 0 }], BTreeSet::new());
        while !left.is_empty() {
            let request = MetaRequest::Usage {
                unread: left.split_off(left.len().saturating_sub(UNREAD_MAX)),
                token: self.token.clone(),
            };
            let MetaResponse::Usage(page) = self.ask(&request, "the size of a tree").await? else {
                return Err(mismatch("metadata server"));
            };
            total.add(page.usage);
            left.extend(page.unread);
            for (inode, bytes) in page.linked {
                if counted.insert(inode) {
                    total.add_file(bytes);
                }
            }
        }
        Ok(total)
    }
}
