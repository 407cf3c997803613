//! Answers gateways, and the administrators who manage their keys and limits.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::gateway::{
    Credential, GATEWAY_DOWN_MS, GATEWAY_HOLDER, GatewayAnswer, GatewayRequest, GatewayStatus, Identity, Loan, Proof,
};
use dfs_common::wire::meta::MetaResponse;
use dfs_common::{ErrorCode, HealthCode, Result, UserId};
use dfs_namespace::command::{CommandKind, HealthCommand};
use dfs_net::BoxFuture;
use parking_lot::MutexGuard;

use super::buckets::Gateways;
use super::tokens;
use crate::service::cluster::losses::FIRST_PROTOCOL;
use crate::service::shared::{AppliedState, Shared};

const NAME_MAX_BYTES: usize = 400;

/// In Byzantine mode, the other servers come to the same command within this time.
const RECORD_DEADLINE: Duration = Duration::from_secs(3);

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("there is no such key or token: it was revoked, has expired, or is from another cluster")]
    Unknown,
    #[error("the token is bound to a certificate; ask for one that is not: dfs s3 token")]
    Bound,
}

dfs_common::error_code!(Refusal {
    Unknown => NotFound,
    Bound => Unauthorized,
});

pub(crate) fn answer(shared: &Arc<Shared>, request: GatewayRequest) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        let (term, now_ms) = (shared.consensus.leadership().borrow().term, shared.now_ms());
        if !matches!(request, GatewayRequest::Borrow(_) | GatewayRequest::Leave(_)) {
            shared.consensus.read_barrier().await?;
        }
        let lend = |user: UserId| -> Result<Loan> {
            let rate = shared.state.rate_of(&shared.state.enabled_user(user)?)?;
            Ok(shared.gateways_in(term).lend(now_ms, user, rate))
        };
        Ok(MetaResponse::Gateway(match request {
            GatewayRequest::Identify(credential) => GatewayAnswer::Identity(identify(shared, &credential)?),
            GatewayRequest::Borrow(user) => GatewayAnswer::Loan(lend(user)?),
            GatewayRequest::IdentifyAndBorrow(credential) => {
                let identity = identify(shared, &credential)?;
                let loan = lend(identity.id)?;
                GatewayAnswer::IdentityAndLoan(identity, loan)
            }
            GatewayRequest::Report(name) if name.len() > NAME_MAX_BYTES => return Err(ErrorCode::NameTooLong.into()),
            GatewayRequest::Report(name) => {
                shared.gateways_in(term).report(now_ms, name);
                GatewayAnswer::Noted
            }
            GatewayRequest::Leave(name) => {
                shared.gateways_in(term).leave(&name);
                // This server may stop next, and its successor must not miss the gateway.
                let _ = record(shared, term).await;
                GatewayAnswer::Noted
            }
            GatewayRequest::S3Keys => GatewayAnswer::S3Keys(shared.blocking(AppliedState::s3_keys).await?),
            GatewayRequest::Limits => GatewayAnswer::Limits(shared.state.rate_limits()?),
        }))
    })
}

impl Shared {
    pub(crate) fn gateways_in(&self, term: u64) -> MutexGuard<'_, Gateways> {
        let recorded = || {
            let running = self.state.known_gateways().unwrap_or_default().into_iter();
            let findings = self.state.health().unwrap_or_default();
            let down = findings.present().filter(|it| it.code == HealthCode::GatewayDown);
            let down =
                down.filter_map(|it| Some((it.subject.strip_prefix("gateway ")?.to_owned(), GATEWAY_DOWN_MS + 1)));
            let all = running.map(|name| (name, 0)).chain(down);
            all.map(|(name, silent_ms)| GatewayStatus { name, silent_ms }).collect()
        };
        let mut gateways = self.gateways.lock();
        gateways.enter(term, self.now_ms(), recorded);
        gateways
    }
}

/// Records which gateways there are, so that the next leader misses one that dies with this one.
pub(crate) async fn record(shared: &Shared, term: u64) -> Result<()> {
    let known = shared.gateways_in(term).status(shared.now_ms());
    let names: BTreeSet<String> = known.into_iter().map(|it| it.name).collect();
    if names != shared.state.known_gateways()? && shared.state.protocol()? >= FIRST_PROTOCOL {
        let command = CommandKind::Health(HealthCommand::Gateways(names));
        shared.propose(command, RECORD_DEADLINE).await?;
    }
    Ok(())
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
