//! Answers gateways, and the administrators who manage their keys and limits.

use std::sync::Arc;

use dfs_common::wire::gateway::{Credential, GATEWAY_HOLDER, GatewayAnswer, GatewayRequest, Identity, Proof};
use dfs_common::wire::meta::MetaResponse;
use dfs_common::{ErrorCode, Reason, Result};
use dfs_net::BoxFuture;

use super::tokens;
use crate::service::shared::{Applied, Shared};

const NAME_MAX_BYTES: usize = 400;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("there is no such key or token: it was revoked, has expired, or is from another cluster")]
    Unknown,
    #[error("the token is bound to a certificate; ask for one that is not: dfs s3 token")]
    Bound,
}

impl Reason for Refusal {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Unknown => ErrorCode::NotFound,
            Self::Bound => ErrorCode::Unauthorized,
        }
    }
}

pub(crate) fn answer(shared: &Arc<Shared>, request: GatewayRequest) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        let (term, now_ms) = (shared.consensus.leadership().borrow().term, shared.now_ms());
        if !matches!(request, GatewayRequest::Borrow(_) | GatewayRequest::Leave(_)) {
            shared.consensus.read_barrier().await?;
        }
        Ok(MetaResponse::Gateway(match request {
            GatewayRequest::Identify(credential) => GatewayAnswer::Identity(identify(shared, &credential)?),
            GatewayRequest::Borrow(user) => {
                let rate = shared.state.rate_limits()?.of(&shared.state.enabled_user(user)?);
                GatewayAnswer::Loan(shared.gateways.lock().lend((term, now_ms), user, rate))
            }
            GatewayRequest::Report(name) if name.len() > NAME_MAX_BYTES => return Err(ErrorCode::NameTooLong.into()),
            GatewayRequest::Report(name) => {
                shared.gateways.lock().report(term, now_ms, name);
                GatewayAnswer::Noted
            }
            GatewayRequest::Leave(name) => {
                shared.gateways.lock().leave(&name);
                GatewayAnswer::Noted
            }
            GatewayRequest::S3Keys => GatewayAnswer::S3Keys(shared.blocking(Applied::s3_keys).await?),
            GatewayRequest::Limits => GatewayAnswer::Limits(shared.state.rate_limits()?),
        }))
    })
}

fn identify(shared: &Shared, credential: &Credential) -> Result<Identity> {
    let (id, proof) = match credential {
        Credential::S3Key(id) => (*id, Proof::S3Key),
        Credential::Bearer(text) => {
            let claims = tokens::verified(shared, text)?;
            if claims.cnf.kid != GATEWAY_HOLDER {
                return Err(Refusal::Bound.into());
            }
            (claims.jti.parse()?, Proof::Bearer)
        }
    };
    Ok(shared
        .state
        .identify(id, proof, shared.clock.command_time())?
        .ok_or(Refusal::Unknown)?)
}
