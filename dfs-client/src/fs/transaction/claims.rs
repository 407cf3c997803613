//! Tells the leader that a transaction runs, and takes its locks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use dfs_common::wire::inline::{FoundFile, InlineAnswer, InlineRequest};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::transaction::{
    CLAIM_EVERY_MS, Claim, LABEL_MAX_BYTES, LockName, TRANSACTION_MAX_SECONDS, TransactionAnswer, TransactionId,
    TransactionRequest,
};
use dfs_common::{ErrorCode, InodeId, Result, ValidName};
use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::client::Client;
use crate::leader::mismatch;

const EVERY: Duration = Duration::from_millis(CLAIM_EVERY_MS);
const LONGEST: Duration = Duration::from_secs(TRANSACTION_MAX_SECONDS);

static NUMBERS: AtomicU64 = AtomicU64::new(1);

#[derive(Debug, thiserror::Error)]
#[error("a transaction may take {} minutes; nothing is changed", TRANSACTION_MAX_SECONDS / 60)]
struct TooOld;

dfs_common::error_code!(TooOld => Timeout);

#[derive(Debug)]
struct ClaimState {
    client: Client,
    id: TransactionId,
    label: String,
    begun: Instant,
    granted: Mutex<Vec<LockName>>,
    /// The leader may know it, so it has to hear of its end.
    is_known: AtomicBool,
}

impl ClaimState {
    async fn ask(&self, request: MetaRequest) -> Result<MetaResponse> {
        let what = || format!("locks of transaction {}", self.id);
        self.client
            .leader()
            .ask(&request, self.client.mount().deadline(), EVERY, &what)
            .await
    }

    /// Looks the names up once it has the locks. `None`: it does not have them yet.
    async fn claim(
        &self,
        locks: Vec<LockName>,
        names: &[(InodeId, ValidName)],
    ) -> Result<Option<Vec<Result<FoundFile>>>> {
        self.is_known.store(true, Ordering::Release);
        let claim = Claim {
            id: self.id,
            label: self.label.clone(),
            age_ms: self.begun.elapsed().as_millis() as u64,
            locks,
        };
        let request = if names.is_empty() {
            MetaRequest::Transaction(TransactionRequest::Claim(claim))
        } else {
            let (claim, names) = (Some(claim), names.to_vec());
            MetaRequest::Inline(self.id.session, InlineRequest::Files { claim, names })
        };
        match self.ask(request).await? {
            MetaResponse::Transaction(TransactionAnswer::Granted) => Ok(Some(Vec::new())),
            MetaResponse::Inline(InlineAnswer::Files(found)) => Ok(Some(found)),
            MetaResponse::Transaction(TransactionAnswer::Waiting) | MetaResponse::Inline(InlineAnswer::Waiting) => {
                Ok(None)
            }
            _ => Err(mismatch()),
        }
    }
}

/// Dropping it releases the locks.
#[derive(Debug)]
pub(super) struct Claims {
    shared: Arc<ClaimState>,
    renewing: JoinHandle<()>,
    runtime: tokio::runtime::Handle,
}

impl Claims {
    pub(super) fn begin(client: Client, label: &str) -> Self {
        let label = label.replace(char::is_control, " ");
        let shared = Arc::new(ClaimState {
            id: TransactionId {
                session: client.mount().session.id(),
                number: NUMBERS.fetch_add(1, Ordering::Relaxed),
            },
            client,
            label: label[..label.floor_char_boundary(LABEL_MAX_BYTES)].to_owned(),
            begun: Instant::now(),
            granted: Mutex::default(),
            is_known: AtomicBool::new(false),
        });
        let own = Arc::clone(&shared);
        let renewing = dfs_tasks::spawn(async move {
            while own.begun.elapsed() < LONGEST {
                tokio::time::sleep(EVERY).await;
                let granted = own.granted.lock().clone();
                // Without its locks, it is still protected by its guards.
                let _ = own.claim(granted, &[]).await;
            }
        });
        Self {
            shared,
            renewing,
            runtime: tokio::runtime::Handle::current(),
        }
    }

    pub(super) fn label(&self) -> &str {
        &self.shared.label
    }

    pub(super) fn check_age(&self) -> Result<()> {
        Ok((self.shared.begun.elapsed() < LONGEST).then_some(()).ok_or(TooOld)?)
    }

    pub(super) async fn lock(
        &self,
        more: Vec<LockName>,
        names: &[(InodeId, ValidName)],
    ) -> Result<Vec<Result<FoundFile>>> {
        let mut all = self.shared.granted.lock().clone();
        for name in more {
            if !all.contains(&name) {
                all.push(name);
            }
        }
        loop {
            self.check_age()?;
            match self.shared.claim(all.clone(), names).await {
                Ok(None) => {}
                Ok(Some(found)) => {
                    *self.shared.granted.lock() = all;
                    return Ok(found);
                }
                // The answer that made it the victim of a deadlock was lost.
                Err(error) if error.code == ErrorCode::BadHandle => return Err(ErrorCode::Deadlock.into()),
                Err(error) => return Err(error),
            }
        }
    }

    /// Its number for the commit, which ends it at the leader. `None`: the leader does not know it.
    pub(super) fn number(&self) -> Option<u64> {
        self.shared
            .is_known
            .load(Ordering::Acquire)
            .then_some(self.shared.id.number)
    }

    /// The leader has answered a commit with this number.
    pub(super) fn note_ended(&self, number: Option<u64>) {
        self.shared.is_known.fetch_and(number.is_none(), Ordering::AcqRel);
    }
}

impl Drop for Claims {
    fn drop(&mut self) {
        self.renewing.abort();
        if self.number().is_some() {
            let shared = Arc::clone(&self.shared);
            self.runtime.spawn(async move {
                shared
                    .ask(MetaRequest::Transaction(TransactionRequest::End(shared.id)))
                    .await
            });
        }
    }
}
