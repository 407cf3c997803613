//! How full the tables are that have a fixed size.

use dfs_common::clone::BASES_MAX;
use dfs_common::principal::ROSTER_MAX;
use dfs_common::snapshot::{SCHEDULES_MAX, SNAPSHOTS_MAX};
use dfs_common::wire::feed::FEEDS_MAX;
use dfs_common::wire::gateway::OVERRIDES_MAX;
use dfs_common::wire::members::REVOKED_MAX;
use dfs_common::wire::snapshots::BACKUPS_MAX;

use super::machine::State;
use super::snapshots::SHARE_DIVISOR;
use crate::store::{Store, StoreError};
use crate::volumes;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NearLimit {
    /// The entries, in the plural.
    pub what: &'static str,
    pub used: usize,
    pub limit: usize,
}

impl NearLimit {
    /// The tables of which four fifths are used. Each is given as `(what, used, limit)`.
    pub fn among(tables: impl IntoIterator<Item = (&'static str, usize, usize)>) -> Vec<Self> {
        let near = tables.into_iter().filter(|(_, used, limit)| 5 * used >= 4 * limit);
        near.map(|(what, used, limit)| Self { what, used, limit }).collect()
    }
}

impl<S: Store> State<S> {
    pub fn near_limits(&self) -> Result<Vec<NearLimit>, StoreError> {
        let (catalog, roster) = (self.catalog(), self.roster()?);
        let feeds = self.feeds(dfs_common::Timestamp::from_nanos(0))?.feeds;
        let kept = catalog
            .protection
            .schedules
            .values()
            .map(|it| it.retention.total() as usize);
        // A volume gets no more than its share of the room that the others leave.
        let needed = kept.clone().sum::<usize>() + SHARE_DIVISOR * kept.max().unwrap_or(0);
        let all = [
            ("snapshots", catalog.count(), SNAPSHOTS_MAX),
            ("bases of clones", catalog.bases.len(), BASES_MAX),
            ("schedules", catalog.protection.schedules.len(), SCHEDULES_MAX),
            ("places that schedules of snapshots need", needed, SNAPSHOTS_MAX),
            (
                "volumes that record opens",
                volumes::recorded(&self.store)?.len(),
                volumes::RECORDED_MAX,
            ),
            ("backups", catalog.protection.backups.len(), BACKUPS_MAX),
            ("feeds", feeds.len(), FEEDS_MAX),
            ("roles and groups", roster.roles.len() + roster.groups.len(), ROSTER_MAX),
            ("revoked names", self.revoked()?.len(), REVOKED_MAX),
            ("rate limits", self.rate_limits()?.0.len(), OVERRIDES_MAX),
        ];
        Ok(NearLimit::among(all))
    }
}
