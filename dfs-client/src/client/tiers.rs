//! The tiers of files, and requests about tiering.

use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::FileAttributes;
use dfs_common::wire::tiering::{MoverReport, TierChange};
use dfs_common::{Error, ErrorCode, Result, Tier};

use super::Client;

/// A server of protocol 36 takes requests about tiers for garbage.
pub(crate) fn explained(error: Error) -> Error {
    if error.code != ErrorCode::BadMessage {
        return error;
    }
    dfs_common::wire::tiering::NotFinalized.into()
}

#[doc(hidden)]
impl Client {
    /// Where a file is. One that was written after its encoding counts as coded.
    pub async fn tier_of(&self, file: &FileAttributes) -> Result<Tier> {
        let (mount, table) = (
            self.mount(),
            file.layers.cold().map_or(file.layout, |it| it.layout).table,
        );
        let routing = mount.chunks.routing().with_table(table, mount.deadline()).await?;
        Ok(routing.classes.tier_of(table))
    }

    /// Gives the tier its tables. `InvalidArgument` says why it cannot keep data.
    pub async fn use_tier(&self, tier: Tier) -> Result<()> {
        self.ask_about_tiers(&Update::Tier(TierChange::Use(tier)).once(), Duration::ZERO)
            .await
            .map(drop)
    }

    /// `Busy`: another mover is at work.
    pub async fn report_as_mover(&self, mut report: MoverReport) -> Result<()> {
        report.session = self.mount().session.id();
        let request = Update::Tier(TierChange::Report(Box::new(report))).once();
        self.ask_about_tiers(&request, Duration::ZERO).await.map(drop)
    }

    /// `wait` is how long the leader may take.
    pub(crate) async fn ask_about_tiers(&self, request: &MetaRequest, wait: Duration) -> Result<MetaResponse> {
        let (deadline, what) = (self.mount().deadline() + wait, || "a request about tiers".to_owned());
        match self.leader().ask(request, deadline, wait, &what).await {
            Ok(MetaResponse::Failed(error)) | Err(error) => Err(explained(error)),
            answer => answer,
        }
    }
}
