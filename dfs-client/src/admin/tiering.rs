//! Calls about classes and tiering rules.

use std::collections::BTreeMap;

use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::tiering::{TierAnswer, TierChange, TierRequest, Tiering};
use dfs_common::{InodeId, Result};

use super::{AdminClient, mismatch};
use crate::client::tiers::explained;

impl AdminClient {
    pub async fn change_tiering(&self, change: TierChange) -> Result<()> {
        let answer = self.ask(&Update::Tier(change).once(), "a change of tiering").await;
        answer.map(drop).map_err(explained)
    }

    /// With the paths of the directories that have rules.
    pub async fn tiering(&self) -> Result<(Tiering, BTreeMap<InodeId, String>)> {
        let answer = self
            .ask(&MetaRequest::Tier(TierRequest::Status), "the rules of tiering")
            .await;
        match answer.map_err(explained)? {
            MetaResponse::Tier(TierAnswer::Status(tiering, paths)) => Ok((*tiering, paths)),
            _ => Err(mismatch("metadata server")),
        }
    }
}
