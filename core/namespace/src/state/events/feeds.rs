//! The positions of feeds.

use std::collections::BTreeMap;

use dfs_common::Timestamp;
use dfs_common::wire::feed::{FEEDS_MAX, Feed, FeedChange, FeedName, FeedStatus, Feeds};

use super::{EventSettings, Refusal};
use crate::command::Outcome;
use crate::state::applier::Applier;
use crate::state::machine::State;
use crate::store::{self, Store, StoreError, keys};

/// All feeds are one row, because no key may contain a name.
type FeedsRow = BTreeMap<FeedName, Feed>;

fn change_row<'a>(feeds: &mut FeedsRow, change: &'a FeedChange, records: u64) -> Result<(), Refusal<'a>> {
    match change {
        FeedChange::Add(_, Feed { next: position, .. }) | FeedChange::Advance { next: position, .. }
            if *position > records =>
        {
            return Err(Refusal::BeyondEnd {
                position: *position,
                records,
            });
        }
        FeedChange::Add(name, _) if feeds.contains_key(name) => return Err(Refusal::FeedExists(name)),
        FeedChange::Add(..) if feeds.len() >= FEEDS_MAX => return Err(Refusal::TooManyFeeds),
        FeedChange::Add(name, feed) => drop(feeds.insert(
            name.clone(),
            Feed {
                number: records,
                ..*feed
            },
        )),
        FeedChange::Advance { name, number, next } => {
            let feed = feeds
                .get_mut(name)
                .filter(|feed| feed.number == *number)
                .ok_or(Refusal::NoFeed(name))?;
            feed.next = feed.next.max(*next);
        }
        FeedChange::SetMaxLag(name, seconds) => {
            feeds.get_mut(name).ok_or(Refusal::NoFeed(name))?.max_lag_seconds = *seconds;
        }
        FeedChange::Remove(name) => drop(feeds.remove(name).ok_or(Refusal::NoFeed(name))?),
        FeedChange::RecordWrites(_) => {}
    }
    Ok(())
}

impl<S: Store> Applier<'_, S> {
    pub(in crate::state) fn change_feed(&mut self, change: &FeedChange) -> Result<Outcome, StoreError> {
        if let FeedChange::RecordWrites(records_writes) = *change {
            let since = super::settings(&self.rows)?.map_or(self.audit.records(), |settings| settings.since);
            self.rows
                .put(keys::EVENTS, store::encode(&EventSettings { since, records_writes })?);
        }
        let mut feeds: FeedsRow = store::get(&self.rows, &keys::FEEDS)?.unwrap_or_default();
        let changed = change_row(&mut feeds, change, self.audit.records());
        self.rows.put(keys::FEEDS, store::encode(&feeds)?);
        Ok(Outcome::Administered(changed.map_err(Into::into)))
    }
}

impl<S: Store> State<S> {
    pub fn feeds(&self, now: Timestamp) -> Result<Feeds, StoreError> {
        let (row, settings, records) = {
            let cache = self.cache.read();
            let row: Option<FeedsRow> = store::get(&self.store, &keys::FEEDS)?;
            (row, super::settings(&self.store)?, cache.records)
        };
        let mut feeds = BTreeMap::new();
        for (name, feed) in row.unwrap_or_default() {
            let age_nanos = self
                .record_time(feed.next)?
                .map_or(0, |time| now.nanos.saturating_sub(time.nanos).max(0));
            let status = FeedStatus {
                feed,
                unread_records: records.saturating_sub(feed.next),
                lag_seconds: u32::try_from(age_nanos / 1_000_000_000).unwrap_or(u32::MAX),
                has_gap: feed.next < self.oldest_event()?,
            };
            feeds.insert(name, status);
        }
        Ok(Feeds {
            feeds,
            records_writes: settings.is_none_or(|settings| settings.records_writes),
        })
    }
}
