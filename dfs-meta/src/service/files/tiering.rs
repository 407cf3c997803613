//! Requests about classes and tiering: gives a tier its tables when it is first named, and tells
//! the mover which files mounts may write to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::callback::{CallbackKind, CallbackRequest, FileUse};
use dfs_common::wire::meta::MetaResponse;
use dfs_common::wire::tiering::{MOVER_SILENT_S, TierAnswer, TierChange, TierRequest, WRITERS_ASKED_MAX};
use dfs_common::{ErrorCode, HealthCode, InodeId, Problem, Result, SessionId, Tier};
use dfs_namespace::command::CommandKind;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::info;

use crate::service::ask::Ask;
use crate::service::request_error::RequestError;
use crate::service::requester::Requester;
use crate::service::shared::{Shared, not_leader};

/// How often the leader looks whether all sessions have reported.
const LOOK_EVERY: Duration = Duration::from_millis(100);

impl Shared {
    pub(in crate::service) fn check_tiering(&self) -> Result<()> {
        if self.state.protocol()? < 37 {
            return Err(dfs_common::wire::tiering::NotFinalized.into());
        }
        Ok(())
    }

    /// Why the rules are not carried out.
    pub(in crate::service) fn tiering_problem(&self) -> Result<Option<Problem>> {
        let (tiering, now) = (self.state.tiering()?, self.clock.command_time());
        let heard = tiering
            .mover
            .as_ref()
            .map_or(tiering.changed, |(at, _)| tiering.changed.max(*at));
        let last = tiering
            .mover
            .and_then(|(_, report)| report.last)
            .map(|(_, totals)| totals);
        let detail = if tiering.rules.is_empty() {
            None
        } else if now.nanos.saturating_sub(heard.nanos) > MOVER_SILENT_S.cast_signed() * 1_000_000_000 {
            Some("there are tiering rules, and no mover runs".to_owned())
        } else {
            last.filter(|it| it.failed > 0)
                .map(|it| format!("the mover's last pass could not move {} files", it.failed))
        };
        Ok(detail.map(|detail| Problem {
            code: HealthCode::TieringStalled,
            subject: String::new(),
            detail,
        }))
    }

    /// Gives the tier its first table. A coded one also needs replicas, for later writes.
    pub(in crate::service) async fn use_tier(&self, tier: Tier, time: Duration) -> Result<()> {
        self.check_tiering()?;
        let (routing, mut events) = (self.state.routing(), Vec::new());
        for tier in BTreeSet::from([tier, Tier::replicas(tier.class)]).into_iter().rev() {
            let planned = match dfs_chain::shortage(&routing, tier) {
                Some(shortage) => Err(shortage),
                None if routing.table_for(tier).is_some() => continue,
                None => dfs_chain::plan_tables(&routing, tier),
            };
            events.extend(planned?);
        }
        if !events.is_empty() {
            self.propose(CommandKind::Cluster(events), time).await?;
            info!(%tier, "the tier has its first table of chains");
        }
        Ok(())
    }
}

pub(in crate::service) async fn change(
    shared: &Arc<Shared>,
    by: Requester,
    change: TierChange,
    time: Duration,
) -> Result<MetaResponse> {
    shared.check_tiering()?;
    match change {
        TierChange::Use(tier) => return shared.use_tier(tier, time).await.map(|()| MetaResponse::Administered),
        TierChange::AddRule(_, rule) => shared.use_tier(rule.to, time).await?,
        _ => {}
    }
    if !matches!(change, TierChange::Report(_) | TierChange::GuessClass(..)) {
        info!(peer = %by.name, ?change, "an administrator's command");
    }
    shared.administer(by.once(CommandKind::Tier(change)), time).await
}

pub(in crate::service) async fn answer(
    shared: &Arc<Shared>,
    request: TierRequest,
    time: Duration,
) -> Result<TierAnswer> {
    shared.consensus.read_barrier().await?;
    match request {
        TierRequest::Status => {
            let status = shared.blocking(|state| {
                let (tiering, mut paths) = (state.tiering()?, BTreeMap::new());
                for &directory in tiering.rules.keys() {
                    paths.insert(directory, state.path_of(directory)?);
                }
                Result::<_>::Ok(TierAnswer::Status(Box::new(tiering), paths))
            });
            status.await
        }
        TierRequest::Writers(session, files) => writers(shared, session, files, time).await.map(TierAnswer::Writers),
    }
}

/// The files are marked as leaving, so whoever opens one from now on sees the mark. Earlier opens
/// are in the sessions' next reports, and those sessions are asked whether they only read.
async fn writers(shared: &Arc<Shared>, mover: SessionId, files: Vec<InodeId>, time: Duration) -> Result<Vec<InodeId>> {
    shared.check_tiering()?;
    if files.len() > WRITERS_ASKED_MAX {
        return Err(ErrorCode::BadMessage.into());
    }
    let (until, term) = (Instant::now() + time / 2, shared.leases(|table, _| table.term())?);
    let mut reports = shared.ask(|reply| Ask::Reports(None, reply)).await?;
    while reports.awaited != reports.silent && Instant::now() < until {
        tokio::time::sleep(LOOK_EVERY).await;
        reports = shared.ask(|reply| Ask::Reports(Some(reports.since), reply)).await?;
    }
    let openers = shared.ask(|reply| Ask::Openers(files.clone(), reply)).await?;
    let (mut busy, mut calls) = (Vec::new(), JoinSet::new());
    for (inode, openers) in files.into_iter().zip(openers) {
        // A silent session cannot have opened a file of a volume that it was never told about.
        let volume = shared
            .state
            .volume_of(inode)?
            .filter(|&it| it != dfs_common::VolumeId::DEFAULT);
        let is_unknown = shared.leases(|table, _| {
            let is_excused =
                |it| reports.silent.contains(&it) && volume.is_some_and(|volume| !table.has_used(it, volume));
            !reports.awaited.iter().copied().all(is_excused)
        })?;
        if is_unknown {
            busy.push(inode);
        } else if openers.iter().any(|&other| other != mover) {
            let (shared, kind) = (Arc::clone(shared), CallbackKind::Leaving);
            let request = CallbackRequest {
                session: mover,
                inode,
                kind,
            };
            calls.spawn(async move { (inode, shared.call_back(request, time / 3).await) });
        }
    }
    while let Some(called) = calls.join_next().await {
        let (inode, file_use) = called.map_err(RequestError::CutOff)?;
        busy.extend((file_use? == FileUse::Open).then_some(inode));
    }
    // The reports of one term say nothing about another.
    if shared.leases(|table, _| table.term())? != term {
        return Err(not_leader());
    }
    busy.sort_unstable();
    Ok(busy)
}
