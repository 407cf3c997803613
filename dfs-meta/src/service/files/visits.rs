//! Answers the requests that a gateway makes for many users in one session.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::hold::ListGrant;
use dfs_common::wire::meta::{ChangeAnswer, ChangeRequest, MetaResponse};
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead};
use dfs_common::wire::visit::{Purpose, Visit, VisitRequest};
use dfs_common::{Error, ErrorCode, InodeId, NodeName, Result, TokenId};
use dfs_namespace::command::{CommandKind, Open, Outcome};
use dfs_namespace::state::Sender;
use dfs_net::BoxFuture;
use tokio::time::Instant;

use super::{inline, namespace, transactions, volumes};
use crate::service::audit::asker;
use crate::service::grants::caching::ChangeOutcome;
use crate::service::request_error::check_items;
use crate::service::shared::{Shared, unexpected};

/// A bucket, and the directories of the deepest key.
const ABOVE_MAX: usize = 64;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("token {0} was revoked or has expired; ask for a new one")]
    Ended(TokenId),
    #[error("the user may not open inode {0} {1}")]
    NotInThisWay(InodeId, &'static str),
    #[error("a gateway can only stage and commit for its callers, without holds and in its own session")]
    OtherChange,
}

dfs_common::error_code!(Refusal {
    Ended => Unauthorized,
    NotInThisWay => AccessDenied,
    OtherChange => BadMessage,
});

pub(crate) fn answer(shared: &Arc<Shared>, visit: Visit, time: Duration) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        let Visit {
            session,
            token,
            request,
        } = visit;
        shared.consensus.read_barrier().await?;
        shared.check_indexes()?;
        // The state checks everything else together with the request, but it has no clock.
        let now = shared.clock.command_time();
        let found = shared.state.token(token)?.filter(|it| it.until > now);
        let user = match (found, &request) {
            (Some(found), _) => NodeName::from(found.user),
            // A change that was made may come again.
            (None, VisitRequest::Change(change)) if shared.state.is_answered(session, change.sequence)? => {
                asker::asker().ok_or(ErrorCode::Internal)?
            }
            (None, _) => return Err(Refusal::Ended(token).into()),
        };
        let sender = Sender {
            session,
            visitor: Some(token),
        };
        // So the audit trail names the user, and not the gateway.
        asker::answering(user, act(shared, (sender, user), request, time)).await
    })
}

async fn act(
    shared: &Arc<Shared>,
    (sender, user): (Sender, NodeName),
    request: VisitRequest,
    time: Duration,
) -> Result<MetaResponse> {
    match request {
        VisitRequest::Read(reads) => {
            let (answers, _) = namespace::read_marked(shared, sender, &Arc::new(reads), time).await?;
            Ok(MetaResponse::Read(answers))
        }
        VisitRequest::Lookup {
            mut parent,
            above,
            name,
            xattr,
            opens,
        } => {
            check_items("directories", above.len(), ABOVE_MAX)?;
            let mut answers = Vec::new();
            for name in above {
                let reads = Arc::new(vec![NamespaceRead::Lookup { parent, name }]);
                answers.extend(namespace::read_marked(shared, sender, &reads, time).await?.0);
                let Some(Ok(NamespaceAnswer::Attributes(found))) = answers.last() else {
                    return Ok(MetaResponse::Read(answers));
                };
                parent = found.inode;
            }
            let (last, _) = inline::lookup(shared, sender, NamespaceRead::Lookup { parent, name }, xattr, time).await?;
            if let Some(Ok(NamespaceAnswer::Attributes(found))) = last.first()
                && opens
                && found.file.is_some()
                && let Some(rights) = found.rights.filter(|may| may.read)
            {
                note_read(shared, (sender, user), found.inode, rights.uid).await?;
            }
            answers.extend(last);
            Ok(MetaResponse::Read(answers))
        }
        VisitRequest::Change(change) => Ok(MetaResponse::Change(ChangeAnswer {
            outcome: Box::pin(make(shared, sender, change, time)).await?.outcome,
            parents: Vec::new(),
            list: ListGrant::NoList,
        })),
        VisitRequest::Open(inode, purpose) => open(shared, (sender, user), (inode, purpose), time).await,
    }
}

async fn make(shared: &Arc<Shared>, sender: Sender, change: ChangeRequest, time: Duration) -> Result<ChangeOutcome> {
    let is_plain = change.session == sender.session && change.hold.is_none() && change.shown.is_none();
    let (token, until) = (sender.visitor.filter(|_| is_plain), Instant::now() + time);
    let token = token.ok_or(Refusal::OtherChange)?;
    namespace::check_room(shared, &change)?;
    let directory = match &change.op {
        NamespaceOp::Atomic(atomic) => {
            return transactions::commit(shared, (&change, Some(token)), atomic, until).await;
        }
        NamespaceOp::CreateUnnamed { parent, .. } => *parent,
        _ => return Err(Refusal::OtherChange.into()),
    };
    volumes::await_inode(shared, (&change, Some(token)), time).await?;
    // The directory does not change, so nobody's lease ends.
    let command = CommandKind::VisitorChange(token, change);
    let outcome = match shared.propose_claimed(command, sender.session, &[], until).await?.0 {
        Outcome::Change(outcome) => outcome,
        other => return Err(unexpected(&other)),
    };
    if let Ok(NamespaceChange::Entry { attributes, .. }) = &outcome {
        shared.note_volumes(sender.session, [attributes]);
    }
    let made = ChangeOutcome {
        outcome,
        affected: Vec::new(),
        since: None,
    };
    volumes::recall_room_for(shared, &made, Some(directory))?;
    Ok(made)
}

async fn open(
    shared: &Arc<Shared>,
    (sender, user): (Sender, NodeName),
    (inode, purpose): (InodeId, Purpose),
    time: Duration,
) -> Result<MetaResponse> {
    let reads = Arc::new(vec![NamespaceRead::GetAttributes { inode }]);
    let (mut answers, _) = namespace::read_marked(shared, sender, &reads, time).await?;
    let Some(NamespaceAnswer::Attributes(found)) = answers.pop().transpose()? else {
        return Err(ErrorCode::Internal.into());
    };
    let rights = found.rights.unwrap_or_default();
    let (is_allowed, detail) = match purpose {
        Purpose::Read => (rights.read, "to read"),
        Purpose::Write => (rights.write, "to write"),
    };
    if !is_allowed {
        shared.denials.open(inode, detail);
        return Err(Error::from(Refusal::NotInThisWay(inode, detail)));
    }
    if purpose == Purpose::Read {
        note_read(shared, (sender, user), inode, rights.uid).await?;
    }
    Ok(MetaResponse::Read(vec![Ok(NamespaceAnswer::Attributes(found))]))
}

async fn note_read(shared: &Shared, (sender, user): (Sender, NodeName), inode: InodeId, uid: u32) -> Result<()> {
    let open = Open {
        session: sender.session,
        asker: user,
        inode,
        uid: Some(uid),
    };
    volumes::note_open(shared, open).await
}
