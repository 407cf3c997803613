//! Commits transactions, and answers their claims of locks.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::{ChangeRequest, MetaResponse};
use dfs_common::wire::namespace::{NamespaceOp, NamespaceRead, StatFs};
use dfs_common::wire::transaction::{
    Atomic, CLAIM_EVERY_MS, COMMIT_MAX_BYTES, Claim, Content, Guard, LABEL_MAX_BYTES, LOCKS_MAX, LockName,
    TransactionAnswer, TransactionId, TransactionRequest,
};
use dfs_common::{ErrorCode, InodeId, Result, SessionId, TokenId, codec};
use dfs_lease::Access;
use dfs_namespace::command::{CommandKind, Outcome};
use dfs_namespace::is_denial;
use dfs_net::BoxFuture;
use tokio::time::Instant;

use crate::service::grants::caching::ChangeOutcome;
use crate::service::request_error::{RequestError, check_items, check_length};
use crate::service::shared::{Shared, unexpected};

/// With more guards and steps, a rehearsal would delay the thread that answers heartbeats.
const SHORT_MAX: usize = 32;

/// A refusal goes through the log too, because an earlier copy of the request may have succeeded.
pub(super) async fn commit(
    shared: &Arc<Shared>,
    (change, visitor): (&ChangeRequest, Option<TokenId>),
    atomic: &Atomic,
    until: Instant,
) -> Result<ChangeOutcome> {
    check_length("a transaction", codec::encode(atomic)?.len(), COMMIT_MAX_BYTES)?;
    check_length("a label", atomic.label.as_ref().map_or(0, String::len), LABEL_MAX_BYTES)?;
    if atomic.has_inline_content() {
        shared.check_inline_files()?;
    }
    let read = atomic.guards.iter().filter_map(|guard| match guard {
        Guard::Unchanged(version) => Some(version.inode),
        Guard::Name { .. } => None,
    });
    let read: Vec<InodeId> = read.collect();
    while Instant::now() < until {
        let claimed = rehearse(shared, (change, visitor), atomic, until).await?;
        // What mounts have written to these files and not yet reported must fail the guards.
        let _read = match claimed {
            Some(_) => shared.claim_written(SessionId::SYSTEM, read.clone(), until).await?,
            None => None,
        };
        let _restricting = match claimed {
            Some(_) => shared.restrict_for_commit(atomic).await?,
            None => None,
        };
        let claimed = claimed.unwrap_or_default();
        let claim = shared.claim(SessionId::SYSTEM, Access::Change, &claimed, until).await?;
        let op = NamespaceOp::Atomic(Box::new(Atomic {
            claimed,
            ..atomic.clone()
        }));
        let request = ChangeRequest {
            op,
            hold: None,
            shown: None,
            ..*change
        };
        let command = match visitor {
            Some(token) => CommandKind::VisitorChange(token, request),
            None => CommandKind::CheckedChange(request),
        };
        match claim.propose(command, until).await?.0 {
            Outcome::Obstructed(obstacle) => shared.clear(obstacle, until).await?,
            Outcome::Change(Err(error)) if error.code == ErrorCode::Overloaded => {}
            Outcome::Change(outcome) => {
                if outcome.is_ok() {
                    let inline = atomic.contents().filter(|it| matches!(it, Content::Inline(_)));
                    dfs_metrics::Count::InlineWrites.add(inline.count() as u64);
                }
                if let Some(number) = atomic.number {
                    let session = change.session;
                    end(shared, TransactionId { session, number });
                }
                let made = ChangeOutcome {
                    outcome,
                    affected: Vec::new(),
                    since: None,
                };
                super::volumes::recall_room_for(shared, &made, Some(inode_in_volume(atomic)))?;
                return Ok(made);
            }
            other => return Err(unexpected(&other)),
        }
    }
    Err(RequestError::InUse.into())
}

/// The root of a transaction may lie above its volume, but a staged file is in it.
fn inode_in_volume(atomic: &Atomic) -> InodeId {
    let staged = atomic.contents().find_map(|content| match content {
        Content::Staged(inode) => Some(*inode),
        _ => None,
    });
    staged.unwrap_or(atomic.root)
}

async fn rehearse(
    shared: &Arc<Shared>,
    (change, visitor): (&ChangeRequest, Option<TokenId>),
    atomic: &Atomic,
    until: Instant,
) -> Result<Option<Vec<InodeId>>> {
    loop {
        let now = shared.clock.command_time();
        let outcome = if atomic.guards.len() + atomic.steps.len() <= SHORT_MAX {
            shared.state.rehearse((change, visitor), atomic, now)
        } else {
            let (change, atomic) = (change.clone(), atomic.clone());
            shared
                .blocking(move |state| Result::<_>::Ok(state.rehearse((&change, visitor), &atomic, now)))
                .await?
        };
        match outcome {
            Ok(changed) => return Ok(changed),
            Err(obstacle) => shared.clear(obstacle, until).await?,
        }
    }
}

fn end(shared: &Shared, id: TransactionId) {
    shared.transactions.lock().end(shared.now_ms(), id);
    shared.locks_freed.notify_waiters();
}

pub(crate) fn answer(
    shared: &Arc<Shared>,
    request: TransactionRequest,
    time: Duration,
) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        Ok(MetaResponse::Transaction(match request {
            TransactionRequest::Claim(wanted) => claim(shared, &wanted, time).await?,
            TransactionRequest::End(id) => {
                end(shared, id);
                TransactionAnswer::Ended
            }
            TransactionRequest::List => TransactionAnswer::List(shared.transactions.lock().list(shared.now_ms())),
        }))
    })
}

pub(super) async fn claim(shared: &Arc<Shared>, claim: &Claim, time: Duration) -> Result<TransactionAnswer> {
    let until = Instant::now() + time.min(Duration::from_millis(CLAIM_EVERY_MS));
    check_length("a label", claim.label.len(), LABEL_MAX_BYTES)?;
    check_items("locks", claim.locks.len(), LOCKS_MAX)?;
    let new = shared.transactions.lock().new_locks(claim);
    let mut directories: Vec<_> = new.iter().map(|lock: &LockName| lock.directory).collect();
    directories.dedup();
    for inode in directories {
        // As with flock(2), whoever may look into a directory may lock there.
        let reads = [NamespaceRead::Parent { inode }];
        let answer = loop {
            match shared.state.read(claim.id.session, &reads, StatFs::default()) {
                Ok(mut answers) => break answers.pop(),
                Err(obstacle) => shared.clear(obstacle, Instant::now() + time).await?,
            }
        };
        if let Some(Err(error)) = answer.filter(|answer| answer.as_ref().is_err_and(|error| is_denial(error.code))) {
            return Err(error);
        }
        tokio::task::coop::consume_budget().await;
    }
    loop {
        let freed = shared.locks_freed.notified();
        let claimed = shared.transactions.lock().claim(shared.now_ms(), claim);
        if claimed.inspect_err(|_| shared.locks_freed.notify_waiters())? {
            return Ok(TransactionAnswer::Granted);
        }
        if tokio::time::timeout_at(until, freed).await.is_err() {
            return Ok(TransactionAnswer::Waiting);
        }
    }
}
