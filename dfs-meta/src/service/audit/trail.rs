//! Answers requests about the audit trail.

use std::sync::Arc;
use std::time::Duration;

use dfs_audit::Note;
use dfs_common::wire::audit::{AUDIT_PATHS_MAX, AuditAnswer, AuditRequest};
use dfs_common::{ErrorCode, Result};
use dfs_namespace::command::CommandKind;
use dfs_net::BoxFuture;
use tokio::time::Instant;

use crate::service::request_error::{RequestError, check_items};
use crate::service::shared::{AppliedState, Shared};

/// Between two checks whether a new checkpoint has arrived here.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// What the leader answers.
pub(crate) fn answer(
    shared: &Arc<Shared>,
    request: AuditRequest,
    time: Duration,
) -> BoxFuture<'_, Result<AuditAnswer>> {
    Box::pin(async move {
        shared.consensus.read_barrier().await?;
        match request {
            AuditRequest::Read { from } => {
                let (first, segments) = shared.blocking(move |state| state.audit_segments(from)).await?;
                Ok(AuditAnswer::Segments { first, segments })
            }
            AuditRequest::Paths(inodes) => {
                check_items("inodes", inodes.len(), AUDIT_PATHS_MAX)?;
                let paths = shared.blocking(move |state| state.paths_of(&inodes)).await?;
                Ok(AuditAnswer::Paths(paths))
            }
            AuditRequest::Settings => Ok(AuditAnswer::Settings(shared.state.audit_settings()?)),
            AuditRequest::Days => Ok(AuditAnswer::Days(shared.state.audit_days()?)),
            AuditRequest::Checkpoint => {
                shared.propose(CommandKind::Checkpoint, time).await?;
                let checkpoint = shared.state.audit_checkpoint()?;
                Ok(AuditAnswer::Checkpoint(checkpoint.map_or(0, |last| last.records)))
            }
            AuditRequest::Refused { inode, writes } => {
                shared.denials.open(inode, if writes { "to write" } else { "to read" });
                Ok(AuditAnswer::Noted)
            }
            AuditRequest::RefusedByNode(refusals) => {
                shared.denials.by_node(refusals);
                Ok(AuditAnswer::Noted)
            }
            AuditRequest::Sign { records } => sign(shared, records, time).await,
        }
    })
}

/// Signs the last checkpoint. Waits until it has arrived here.
pub(crate) async fn sign(shared: &Arc<Shared>, records: u64, time: Duration) -> Result<AuditAnswer> {
    let until = Instant::now() + time;
    loop {
        let last = shared.state.audit_checkpoint()?.map_or(0, |last| last.records);
        if last >= records {
            break;
        }
        if Instant::now() >= until {
            return Err(RequestError::Behind { me: shared.me, last }.into());
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    match sign_last(shared).await? {
        Some((note, certificate)) => Ok(AuditAnswer::Signed {
            note: note.to_string(),
            certificate,
        }),
        None => Err(ErrorCode::NotFound.into()),
    }
}

/// Signs the last checkpoint, unless that is done. Returns it with this server's certificate.
pub(crate) async fn sign_last(shared: &Shared) -> Result<Option<(Note, Vec<u8>)>> {
    let Some(witness) = shared.witness.clone() else {
        return Ok(None);
    };
    let sign = move |state: &AppliedState| -> Result<_> {
        let Some(next) = state.audit_checkpoint()? else {
            return Ok(None);
        };
        let note = witness.sign(&next, |signed| Ok(state.audit_continues(signed, &next)?))?;
        Ok(Some((note, witness.certificate().to_vec())))
    };
    shared.blocking(sign).await
}
