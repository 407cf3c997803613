//! Answers reads of inline files.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::inline::SealedBlock;
use dfs_common::wire::inline::{FoundFile, InlineAnswer, InlineRequest};
use dfs_common::wire::lease::{Grant, LeasedAnswer};
use dfs_common::wire::meta::MetaResponse;
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead, StatFs};
use dfs_common::wire::transaction::TransactionAnswer;
use dfs_common::{ErrorCode, InodeId, NodeName, Result, SessionId, UserId, ValidName, VolumeId};
use dfs_namespace::command::Open;
use dfs_namespace::state::Sender;
use dfs_net::BoxFuture;
use tokio::time::Instant;

use super::{namespace, transactions, volumes};
use crate::service::access::users::unobstructed;
use crate::service::shared::Shared;

pub(crate) fn answer(
    shared: &Arc<Shared>,
    (asker, session): (NodeName, SessionId),
    request: InlineRequest,
    time: Duration,
) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        let until = Instant::now() + time;
        shared.check_inline_files()?;
        Ok(MetaResponse::Inline(match request {
            InlineRequest::Limit(volume) => InlineAnswer::Limit(limit(shared, volume)?),
            InlineRequest::Block(inode) => {
                shared.consensus.read_barrier().await?;
                let block = unobstructed(shared, until, || shared.state.inline_block(session, inode)).await?;
                // As with a capability, a user's own program cannot read without a record.
                if block.is_some() && UserId::of(asker).is_some() {
                    volumes::note_open(
                        shared,
                        Open {
                            session,
                            asker,
                            inode,
                            uid: None,
                        },
                    )
                    .await?;
                }
                InlineAnswer::Block(block)
            }
            InlineRequest::Lookup { parent, name, xattr } => {
                let (answers, grant) = lookup(
                    shared,
                    session.into(),
                    NamespaceRead::Lookup { parent, name },
                    xattr,
                    time,
                )
                .await?;
                return Ok(MetaResponse::Leased(LeasedAnswer::Read { answers, grant }));
            }
            InlineRequest::Files { claim, names } => {
                if let Some(claim) = claim {
                    if claim.id.session != session {
                        return Err(ErrorCode::BadMessage.into());
                    }
                    if transactions::claim(shared, &claim, time).await? != TransactionAnswer::Granted {
                        return Ok(MetaResponse::Inline(InlineAnswer::Waiting));
                    }
                }
                InlineAnswer::Files(files(shared, session, names, until).await?)
            }
        }))
    })
}

/// What is left of a low disk is kept for names.
fn limit(shared: &Shared, volume: VolumeId) -> Result<u32> {
    if shared
        .consensus
        .status()
        .self_reports
        .values()
        .any(|it| it.room.is_low())
    {
        return Ok(0);
    }
    Ok(shared.state.inline_limit(volume)?)
}

pub(super) async fn lookup(
    shared: &Arc<Shared>,
    sender: Sender,
    read: NamespaceRead,
    xattr: Vec<u8>,
    time: Duration,
) -> Result<(Vec<Result<NamespaceAnswer>>, Option<Grant>)> {
    let (reads, session) = (Arc::new(vec![read]), sender.session);
    let (mut answers, since) = namespace::read_marked(shared, sender, &reads, time).await?;
    let answer = answers.first().ok_or(ErrorCode::Internal)?;
    let grant = match sender.visitor {
        None => shared.grant(session, since, dfs_lease::subjects(&reads[0], answer)),
        Some(_) => None,
    };
    if let Ok(NamespaceAnswer::Attributes(found)) = answer
        && found.file.is_some()
        && found.rights.is_none_or(|may| may.read)
    {
        let (inode, block) = (found.inode, unopened_block(shared, found));
        let wanted = [NamespaceRead::GetXattr { inode, name: xattr }];
        let values = if found.has_xattrs {
            shared.state.read_for(sender, &wanted, StatFs::default())
        } else {
            Ok(vec![Err(ErrorCode::NoAttribute.into())])
        };
        if let Ok(values) = values {
            shared.denials.reads(session, &wanted, &values);
            answers.extend(values);
            answers.extend(block.map(|it| Ok(NamespaceAnswer::Xattr(it.0))));
        }
    }
    Ok((answers, grant))
}

async fn files(
    shared: &Arc<Shared>,
    session: SessionId,
    names: Vec<(InodeId, ValidName)>,
    until: Instant,
) -> Result<Vec<Result<FoundFile>>> {
    let lookups = names
        .into_iter()
        .map(|(parent, name)| NamespaceRead::Lookup { parent, name });
    let time = until.saturating_duration_since(Instant::now());
    let (answers, _) = namespace::read_marked(shared, session.into(), &Arc::new(lookups.collect()), time).await?;
    let found = |answer: Result<NamespaceAnswer>| match answer? {
        NamespaceAnswer::Attributes(attributes) => Ok(FoundFile {
            block: unopened_block(shared, &attributes),
            attributes,
        }),
        _ => Err(ErrorCode::Internal.into()),
    };
    Ok(answers.into_iter().map(found).collect())
}

/// The block of a file that a lookup has just shown, unless an open would be refused or recorded.
fn unopened_block(shared: &Shared, found: &Attributes) -> Option<SealedBlock> {
    let is_readable = found.file.as_ref()?.placement.is_in_metadata() && found.rights.is_none_or(|may| may.read);
    if !is_readable || shared.notices().ok()?.recorded.contains(&found.volume) {
        return None;
    }
    shared.state.inline_block(SessionId::SYSTEM, found.inode).ok()?.ok()?
}
