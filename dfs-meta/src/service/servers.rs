//! Carries out `dfs meta move` and `dfs meta replace` on the leader.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::MetaResponse;
use dfs_common::{CertificateIssue, ErrorCode, MetaId, MetaPlace, NodeName, Reason, Result};
use tokio::time::Instant;
use tracing::info;

use super::shared::Shared;
use super::status::ALIVE_WITHIN_MS;
use dfs_namespace::command::{CommandKind, Outcome};

/// How often the leader checks the reports of the other servers.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Why a metadata server is not moved.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{0} is none of the metadata servers; see: dfs status")]
    Unknown(NodeName),
    #[error(
        "{late} has not confirmed yet that it refuses the old machine of {name}: make sure that it runs \
         and has room on its disk, and run this again"
    )]
    Unconfirmed { late: NodeName, name: NodeName },
    #[error("{0} runs and answers: stop it first, or only give it another address (dfs meta move)")]
    Runs(NodeName),
}

impl Reason for Refusal {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Unknown(_) => ErrorCode::NotFound,
            Self::Unconfirmed { .. } => ErrorCode::Unreachable,
            Self::Runs(_) => ErrorCode::Busy,
        }
    }
}

/// Moves a metadata server to another address or, with a higher certificate issue, to another
/// machine. A replaced machine and its successor must never both vote. So a replacement succeeds
/// only when every other server refuses the old machine, and will still do so after a restart.
///
/// # Errors
/// `NotFound` for a server that is not in the group, `InvalidArgument` for an unusable address,
/// `Busy` for the replacement of a server that still answers, `Unreachable` if another server has
/// not confirmed in time that it refuses the old machine.
pub(super) async fn move_meta(
    shared: &Shared,
    peer: NodeName,
    (server, place): (MetaId, MetaPlace),
    time: Duration,
) -> Result<MetaResponse> {
    info!(%peer, %server, ?place, "an administrator moves a metadata server");
    let until = Instant::now() + time;
    let name = NodeName::from(server);
    let routing = Arc::clone(&shared.routing.borrow());
    if !routing.meta.contains_key(&server) {
        return Err(Refusal::Unknown(name).into());
    }
    dfs_chain::check_place(&routing, server, place)?;
    let issue = routing
        .moved
        .get(&server)
        .map(|before| before.issue)
        .unwrap_or_default();
    let replaces = place.issue > issue;
    if replaces {
        check_replaceable(shared, server)?;
    }
    let done = shared.propose(CommandKind::MoveMeta { server, place }, time).await?;
    match done {
        Outcome::Administered(done) => done?,
        _ => return Err(ErrorCode::Internal.into()),
    }
    // Not `!replaces`: a repeated request finds its change already applied, and still has to wait.
    if place.issue == CertificateIssue::default() {
        return Ok(MetaResponse::Administered);
    }
    let others: Vec<MetaId> = routing.meta.keys().copied().filter(|&id| id != server).collect();
    loop {
        let self_reports = shared.consensus.status().self_reports;
        let refuses = |id: &MetaId| {
            let required = self_reports
                .get(id)
                .and_then(|report| report.service.requires.get(&server));
            required.is_some_and(|&required| required >= place.issue)
        };
        match others.iter().find(|id| !refuses(id)) {
            None => return Ok(MetaResponse::Administered),
            Some(_) if Instant::now() < until => tokio::time::sleep(LOOK_EVERY).await,
            Some(&id) => {
                return Err(Refusal::Unconfirmed {
                    late: NodeName::from(id),
                    name,
                }
                .into());
            }
        }
    }
}

fn check_replaceable(shared: &Shared, server: MetaId) -> Result<()> {
    let name = NodeName::from(server);
    let answered = shared.consensus.status().answered_ms_ago.get(&server).copied();
    if server == shared.me || answered.is_some_and(|ms| ms < ALIVE_WITHIN_MS) {
        return Err(Refusal::Runs(name).into());
    }
    Ok(())
}
