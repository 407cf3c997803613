//! Calls about the audit trail.

use dfs_common::wire::audit::{AuditAnswer, AuditRequest, AuditSettings};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::{InodeId, MetaId, Result};
use tokio::task::JoinSet;

use super::{AdminClient, mismatch};

/// A checkpoint as one metadata server has signed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedCheckpoint {
    /// A signed note.
    pub note: String,
    /// The server's certificate, in DER.
    pub certificate: Vec<u8>,
}

impl AdminClient {
    /// Segments from this number on (`None`: only the last one), and the number of the first of
    /// them. Empty if there are no more.
    pub async fn audit_segments(&self, from: Option<u64>) -> Result<(u64, Vec<Vec<u8>>)> {
        match self.ask_audit(AuditRequest::Read { from }).await? {
            AuditAnswer::Segments { first, segments } => Ok((first, segments)),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// The present path of each inode; `None` if it cannot be found quickly. Takes at most
    /// [`AUDIT_PATHS_MAX`](dfs_common::wire::audit::AUDIT_PATHS_MAX) inodes.
    pub async fn paths_of(&self, inodes: Vec<InodeId>) -> Result<Vec<Option<Vec<u8>>>> {
        match self.ask_audit(AuditRequest::Paths(inodes)).await? {
            AuditAnswer::Paths(paths) => Ok(paths),
            _ => Err(mismatch("metadata server")),
        }
    }

    pub async fn audit_settings(&self) -> Result<AuditSettings> {
        match self.ask_audit(AuditRequest::Settings).await? {
            AuditAnswer::Settings(settings) => Ok(settings),
            _ => Err(mismatch("metadata server")),
        }
    }

    pub async fn set_audit(&self, settings: AuditSettings) -> Result<AuditSettings> {
        self.have_done(Update::SetAudit(settings), "the settings of the audit trail")
            .await?;
        Ok(settings)
    }

    /// Health warns when the trail reaches back less than this many days.
    pub async fn audit_days(&self) -> Result<u32> {
        match self.ask_audit(AuditRequest::Days).await? {
            AuditAnswer::Days(days) => Ok(days),
            _ => Err(mismatch("metadata server")),
        }
    }

    pub async fn set_audit_days(&self, days: u32) -> Result<()> {
        self.have_done(Update::SetAuditDays(days), "the settings of the audit trail")
            .await
    }

    /// Makes a checkpoint of all records so far, and has every metadata server sign it.
    pub async fn audit_checkpoint(&self) -> Result<Vec<(MetaId, Result<SignedCheckpoint>)>> {
        let AuditAnswer::Checkpoint(records) = self.ask_audit(AuditRequest::Checkpoint).await? else {
            return Err(mismatch("metadata server"));
        };
        let table = self.table().await.unwrap_or_default();
        let mut calls = JoinSet::new();
        for &(id, configured) in &self.servers {
            let server = (id, table.meta.get(&id).copied().unwrap_or(configured));
            let (network, deadline) = (self.network.clone(), self.deadline);
            calls.spawn(async move {
                let request = MetaRequest::Audit(AuditRequest::Sign { records });
                let answer = network.meta(server, &request, deadline).await;
                let signed = answer.and_then(|answer| match answer {
                    MetaResponse::Audit(AuditAnswer::Signed { note, certificate }) => {
                        Ok(SignedCheckpoint { note, certificate })
                    }
                    MetaResponse::Failed(error) => Err(error),
                    _ => Err(mismatch("metadata server")),
                });
                (id, signed)
            });
        }
        let mut signed = calls.join_all().await;
        signed.sort_by_key(|(id, _)| *id);
        Ok(signed)
    }

    async fn ask_audit(&self, request: AuditRequest) -> Result<AuditAnswer> {
        let request = MetaRequest::Audit(request);
        match self.ask(&request, "the audit trail").await? {
            MetaResponse::Audit(answer) => Ok(answer),
            _ => Err(mismatch("metadata server")),
        }
    }
}
